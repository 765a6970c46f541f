//! The REST API below `/api/v1`, and the OpenAPI document that is made from it.
//!
//! What is shown is the view, what is changed goes by the commands of `cli/`: the same refusals in the same
//! words. A new call is a function with `#[utoipa::path]` and its place in `calls`.

mod answers;
mod bitrot;
mod bricks;
mod changes;
mod diagnostics;
mod document;
mod heal_files;
mod input;
pub(super) mod model;
mod nodes;
mod options;
mod pool;
mod profile;
mod quota;
mod replication;
mod snapshot_settings;
mod snapshots;
mod tasks;
mod volumes;
mod watch;

use super::context::HttpContext;
use axum::http::header::CONTENT_TYPE;
use axum::{Router, routing::get};
use std::sync::LazyLock;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// Made at the first request, and kept as text: as a tree of values it takes megabytes, and a router copies what its handlers
/// hold.
static DOCUMENT: LazyLock<String> =
    LazyLock::new(|| document::finished(calls().get_openapi()).to_string());

/// The calls, and the document beside them.
pub fn routes(context: &HttpContext) -> (Router, Router) {
    let (router, _) = calls().with_state(context.clone()).split_for_parts();
    let shown = get(|| async { ([(CONTENT_TYPE, "application/json")], DOCUMENT.as_str()) });
    (router, Router::new().route("/api/v1/openapi.json", shown))
}

fn calls() -> OpenApiRouter<HttpContext> {
    let calls = OpenApiRouter::default()
        .routes(routes!(pool::health))
        .routes(routes!(pool::history))
        .routes(routes!(pool::undo))
        .routes(routes!(pool::coordination))
        .routes(routes!(watch::watch))
        .routes(routes!(nodes::list, nodes::probe))
        .routes(routes!(nodes::detach))
        .routes(routes!(nodes::rename))
        .routes(routes!(nodes::replace))
        .routes(routes!(volumes::list, volumes::create))
        .routes(routes!(volumes::show, volumes::delete))
        .routes(routes!(changes::start))
        .routes(routes!(changes::stop))
        .routes(routes!(changes::heal, bricks::backlog))
        .routes(routes!(options::list, options::change))
        .routes(routes!(bricks::status))
        .routes(routes!(bricks::trend))
        .routes(routes!(bricks::add))
        .routes(routes!(bricks::replace))
        .routes(routes!(bricks::reset))
        .routes(routes!(tasks::rebalance))
        .routes(routes!(tasks::remove_bricks))
        .routes(routes!(tasks::list))
        .routes(routes!(tasks::show))
        .routes(routes!(snapshots::list, snapshots::create))
        .routes(routes!(snapshots::show, snapshots::delete))
        .routes(routes!(snapshots::activate))
        .routes(routes!(snapshots::deactivate))
        .routes(routes!(snapshots::restore))
        .routes(routes!(snapshots::clone))
        .routes(routes!(snapshots::status))
        .routes(routes!(snapshot_settings::show, snapshot_settings::configure))
        .routes(routes!(heal_files::list))
        .routes(routes!(heal_files::resolve))
        .routes(routes!(quota::switch))
        .routes(routes!(quota::list, quota::limit))
        .routes(routes!(bitrot::status, bitrot::switch, bitrot::configure))
        .routes(routes!(profile::show, profile::switch))
        .routes(routes!(profile::top))
        .routes(routes!(diagnostics::clients))
        .routes(routes!(diagnostics::internals))
        .routes(routes!(diagnostics::rotate_logs))
        .routes(routes!(diagnostics::dump_state))
        .routes(routes!(diagnostics::barrier))
        .routes(routes!(diagnostics::clear_locks))
        .routes(routes!(replication::keys))
        .routes(routes!(replication::list, replication::switch, replication::configure))
        .routes(routes!(replication::workers))
        .routes(routes!(pool::ganesha));
    document::begun().nest("/api/v1", calls)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Calls that tell of the files in a volume.
    const OF_FILES: [&str; 5] =
        ["files_to_heal", "list_quota_limits", "scrub_status", "top_files", "brick_internals"];

    /// What generators of clients stumble over.
    #[test]
    fn each_call_has_a_name_and_parameters_where_they_are_looked_for() {
        let document = document::finished(calls().get_openapi());
        let mut names = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, call) in methods.as_object().unwrap() {
                let name = call["operationId"].as_str().unwrap().to_owned();
                assert!(names.insert(name.clone()), "{name} stands twice");
                let none = Vec::new();
                for parameter in call["parameters"].as_array().unwrap_or(&none) {
                    let part = format!("{{{}}}", parameter["name"].as_str().unwrap());
                    assert_eq!(parameter["in"] == "path", path.contains(&part), "{name}: {part}");
                    assert_eq!(
                        parameter["required"] == true,
                        parameter["in"] == "path",
                        "{name}: {part}"
                    );
                }
                for (status, response) in call["responses"].as_object().unwrap() {
                    let description = response["description"].as_str();
                    assert!(description.is_some_and(|it| !it.is_empty()), "{name}: {status}");
                }
                let needs_token = call["security"] == serde_json::json!([{"token": []}]);
                assert_eq!(needs_token, method != "get" || OF_FILES.contains(&&*name), "{name}");
            }
        }
        assert!(names.len() > 30 && names.contains("create_volume"), "{names:?}");
        assert_eq!(document["info"]["title"], "glusterd");
        let finding = &document["components"]["schemas"]["Finding"];
        assert_eq!(finding["required"].as_array().unwrap().len(), 7, "{finding}");
    }
}
