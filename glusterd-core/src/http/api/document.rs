//! What the OpenAPI document says beside the calls, for people and generators of clients.

use crate::http::problem::Problem;
use serde_json::{Map, Value, json};
use utoipa::OpenApi;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa_axum::router::OpenApiRouter;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "glusterd",
        description = "Nodes, volumes and health of a GlusterFS pool. Every node answers for all.\n\n\
                       Changes need a token that may change. Whatever is refused says why in `error`. A volume's `ETag` in \
                       `If-Match` carries a change out only if nobody has changed the volume meanwhile. What takes long is \
                       a task: `Location` leads to it."
    ),
    components(schemas(Problem)),
    security((), ("token" = []))
)]
struct Document;

/// For the calls to be put into.
pub fn begun<S: Clone + Send + Sync + 'static>() -> OpenApiRouter<S> {
    let mut document = Document::openapi();
    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build();
    let parts = document.components.get_or_insert_default();
    parts.add_security_scheme("token", SecurityScheme::Http(token));
    OpenApiRouter::with_openapi(document)
}

/// With what the macros of the calls cannot know.
pub fn finished(document: &utoipa::openapi::OpenApi) -> Value {
    let mut document = serde_json::to_value(document).expect("the document is JSON");
    let paths = document["paths"].as_object_mut().into_iter().flat_map(Map::values_mut);
    for (method, call) in paths.filter_map(Value::as_object_mut).flatten() {
        if method != "get" {
            call["security"] = json!([{"token": []}]);
        }
        if let Some(events) = call.pointer_mut("/responses/200/content/text~1event-stream") {
            events["schema"] = event(events["schema"].take());
        }
    }
    let schemas = document["components"]["schemas"].as_object_mut();
    schemas.into_iter().flat_map(Map::values_mut).for_each(all_are_there);
    document
}

/// Of a stream of events OpenAPI 3.1 describes each one, with its fields.
fn event(data: Value) -> Value {
    let data = json!({
        "type": "string", "contentMediaType": "application/json", "contentSchema": data,
    });
    let id = json!({"type": "string", "description": "For 'Last-Event-ID'"});
    json!({"type": "object", "required": ["id", "data"], "properties": {"id": id, "data": data}})
}

/// An answer has all of its fields: what may be left out when it is read by a later build is there when it is sent.
/// What is asked has no others, by which it is told apart.
fn all_are_there(schema: &mut Value) {
    if let Some(parts) = schema.get_mut("allOf").and_then(Value::as_array_mut) {
        parts.iter_mut().for_each(all_are_there);
    }
    let Some(schema) = schema.as_object_mut() else { return };
    if schema.get("additionalProperties") == Some(&Value::Bool(false)) {
        return;
    }
    plain(schema);
    let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) else { return };
    fields.values_mut().filter_map(Value::as_object_mut).for_each(plain);
    let names: Vec<&String> = fields.keys().collect();
    let names = json!(names);
    schema.insert("required".to_owned(), names);
}

/// Without a default; then one schema need not be wrapped, either.
fn plain(schema: &mut Map<String, Value>) {
    schema.remove("default");
    let only = schema.get("oneOf").and_then(Value::as_array).filter(|all| all.len() == 1);
    if let Some(Value::Object(only)) = only.map(|all| all[0].clone()) {
        schema.remove("oneOf");
        schema.extend(only);
    }
}
