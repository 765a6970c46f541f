//! Which path is answered by what, and the bounds that hold for all of them.

use super::access::{self, AccessRules};
use super::context::HttpContext;
use super::problem::Problem;
use super::{api, metrics, page};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use std::time::Duration;
use tokio::time::timeout;

/// Of what a request brings.
const BODY_BYTES_MAX: usize = 256 << 10;
/// Until an answer begins. Commands take their time; the `gluster` command waits as long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

pub fn router(context: HttpContext, access: AccessRules) -> Router {
    let (calls, document) = api::routes(&context);
    Router::new()
        .merge(metrics::routes(&context))
        .merge(calls)
        .method_not_allowed_fallback(no_such_method)
        .layer(from_fn_with_state(access, access::check))
        .merge(document)
        .merge(page::routes())
        .route("/healthz", get(|| async { "ok\n" }))
        .method_not_allowed_fallback(no_such_method)
        .fallback(|| async { Problem::new(StatusCode::NOT_FOUND, "there is nothing at this path") })
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(bounded))
}

async fn no_such_method() -> Problem {
    let text = "this path does not know the method: 'Allow' names those that it knows";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, text)
}

async fn bounded(request: Request, next: Next) -> Response {
    let changes = !matches!(*request.method(), Method::GET | Method::HEAD);
    let answer = next.run(request);
    let answer = async {
        match changes {
            // In a task of its own: a change that was begun is finished, whether or not somebody waits for the answer.
            true => tokio::spawn(answer).await,
            // A look that waits for its turn ends with its caller: whoever asks and goes could pile up any number of them.
            false => Ok(answer.await),
        }
    };
    match timeout(ANSWER_TIMEOUT, answer).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Problem::daemon_failed().into_response(),
        Err(_) => {
            let text = "no answer in time; a change that has begun goes on";
            Problem::new(StatusCode::GATEWAY_TIMEOUT, text).into_response()
        }
    }
}
