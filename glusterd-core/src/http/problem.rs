//! Why something is not answered or not done: the same JSON on every path, whoever refuses.

use crate::model::{Refusal, errno};
use crate::serve::CHANGED_MEANWHILE;
use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::openapi::{ContentBuilder, Ref, RefOr, ResponseBuilder};
use utoipa::{IntoResponses, ToSchema};

/// Seconds after which something may be possible that is not now.
const RETRY_S: &str = "5";

/// What a call answers with, unless it has headers or a status of its own.
pub type JsonResult<T> = Result<Json<T>, Problem>;

#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    #[serde(skip)]
    pub status: StatusCode,
    /// For people; of commands in the words that `gluster` has for it.
    pub error: String,
}

impl Problem {
    pub fn new(status: StatusCode, error: impl Into<String>) -> Problem {
        Problem { status, error: error.into() }
    }

    /// The request cannot be understood.
    pub fn malformed(error: impl Into<String>) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, error)
    }

    /// The request is understood, and cannot be carried out.
    pub fn conflict(error: impl Into<String>) -> Problem {
        Problem::new(StatusCode::CONFLICT, error)
    }

    pub fn no_token() -> Problem {
        Problem::new(StatusCode::UNAUTHORIZED, "a token is needed: 'Authorization: Bearer SECRET'")
    }

    /// The task of the request has panicked.
    pub fn daemon_failed() -> Problem {
        Problem::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "the daemon has failed here; its log says why",
        )
    }

    pub fn no_volume(name: &str) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, format!("Volume {name} does not exist"))
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        let status = match refusal.errno {
            CHANGED_MEANWHILE => StatusCode::PRECONDITION_FAILED,
            errno::NO_VOLUME | errno::NO_SNAPSHOT => StatusCode::NOT_FOUND,
            errno::ANOTHER_TRANSACTION | errno::NO_SERVICE => StatusCode::SERVICE_UNAVAILABLE,
            errno::OUTCOME_UNKNOWN => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::CONFLICT,
        };
        Problem::new(status, refusal.text)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = self.status;
        let mut response = (status, Json(self)).into_response();
        if status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, RETRY_S.parse().expect("a number"));
        }
        if status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, "Bearer".parse().expect("a word"));
        }
        response
    }
}

/// What any call may answer instead, for the document.
pub struct Problems;

const EACH: [(u16, &str); 11] = [
    (400, "The request cannot be understood"),
    (401, "A token is needed, or this one is not known"),
    (403, "The token may only read"),
    (404, "There is no such thing"),
    (409, "The command is refused; the text says why"),
    (412, "It was changed since it was read"),
    (413, "The request is too long"),
    (421, "The address is asked as localhost or by its number"),
    (500, "The daemon has failed; its log says why"),
    (503, "Not for now, and nothing was changed: 'Retry-After' says when to ask again"),
    (504, "No answer in time: whether a change is made shows later"),
];

impl IntoResponses for Problems {
    fn responses() -> BTreeMap<String, RefOr<utoipa::openapi::Response>> {
        let response = |text: &str| {
            let schema = Ref::from_schema_name("Problem");
            let content = ContentBuilder::new().schema(Some(schema)).build();
            ResponseBuilder::new().description(text).content("application/json", content).build()
        };
        EACH.iter().map(|(code, text)| (code.to_string(), response(text).into())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_knows_whether_to_ask_again() {
        let status = |errno| Problem::from(Refusal::staged("no").with_errno(errno)).status.as_u16();
        let all = [errno::INTERNAL, errno::NO_VOLUME, errno::ANOTHER_TRANSACTION];
        assert_eq!(all.map(status), [409, 404, 503]);
        assert_eq!([errno::NO_SERVICE, errno::OUTCOME_UNKNOWN].map(status), [503, 504]);
        let away = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "no").into_response();
        assert!(away.headers().contains_key(RETRY_AFTER));
    }
}
