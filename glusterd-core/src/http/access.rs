//! Who may ask: a token where one is needed, and no stranger's web page in between.
//!
//! A token that may change things is root's: while other users can read or change the file that it stands in, it counts
//! for nothing.

use super::places::RequestPlace;
use super::problem::Problem;
use super::tokens::{Right, Token, find, parse};
use crate::host::Host;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, HOST};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// Of the file of tokens: hundreds of them.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Says where the page is from that asks, if it is a browser that sends the request.
const FETCH_SITE: &str = "sec-fetch-site";

/// How a listener decides.
#[derive(Clone, Debug)]
pub struct AccessRules {
    pub host: Arc<dyn Host>,
    pub token_file: Option<PathBuf>,
    /// Only this machine reaches the listener: whoever is on it may read.
    pub is_local: bool,
}

/// Who asks, for handlers and the history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    /// `None`: somebody on this machine.
    pub name: Option<String>,
    pub right: Right,
    /// Of those without a name, as far as the kernel tells.
    pub user: Option<u32>,
}

/// What a request has shown to be let in, for answers that go on after it.
#[derive(Clone, derive_more::Debug)]
#[debug("ShownToken")]
pub struct ShownToken {
    rules: AccessRules,
    secret: Option<String>,
}

impl ShownToken {
    /// Whether the caller would be let in to read now.
    pub async fn still_holds(&self) -> bool {
        let (is_local, secret) = (self.rules.is_local, self.secret.as_deref());
        let known = self.rules.tokens().await;
        known.is_ok_and(|known| judge(is_local, &known, secret, Right::Read).is_ok())
    }
}

/// The user of this machine who holds the other end of a request's connection.
#[derive(Clone, Copy, Debug)]
pub struct LocalUser(pub Option<u32>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Denied {
    /// No token, or one that is not known.
    Unknown,
    /// The token gives less.
    Lacking,
    /// Others can read it, or write their own.
    Exposed,
}

/// What the file of tokens says.
#[derive(Clone, Debug, Default)]
struct KnownTokens {
    tokens: Vec<Token>,
    /// Other users than root can read or change them.
    are_open: bool,
}

/// Lets a request through, with its [`Caller`] and [`ShownToken`], or answers why not.
pub async fn check(
    State(access): State<AccessRules>,
    mut request: Request,
    next: Next,
) -> Response {
    if access.is_local && !is_own_name(request.headers()) {
        // A page of a stranger's, open in a browser here, whose name leads to this machine.
        let text = "this address is asked as localhost or by its number";
        return Problem::new(StatusCode::MISDIRECTED_REQUEST, text).into_response();
    }
    if request.headers().get(FETCH_SITE).is_some_and(|site| site == "cross-site") {
        let text = "pages of other sites may not ask here";
        return Problem::new(StatusCode::FORBIDDEN, text).into_response();
    }
    let known = match access.tokens().await {
        Ok(known) => known,
        Err(why) => {
            tracing::error!("{why}");
            let text = "the tokens cannot be read";
            return Problem::new(StatusCode::SERVICE_UNAVAILABLE, text).into_response();
        }
    };
    let needed = match *request.method() {
        Method::GET | Method::HEAD => Right::Read,
        _ => Right::Change,
    };
    match judge(access.is_local, &known, secret(request.headers()), needed) {
        Ok(mut caller) => {
            let place = request.extensions().get::<RequestPlace>();
            if needed == Right::Change && place.is_some_and(|place| !place.keep()) {
                let text = "the connection has ended, and nothing was changed";
                return Problem::new(StatusCode::SERVICE_UNAVAILABLE, text).into_response();
            }
            if caller.name.is_none() {
                caller.user = request.extensions().get::<LocalUser>().and_then(|user| user.0);
            }
            let secret = secret(request.headers()).map(str::to_owned);
            request.extensions_mut().insert(caller);
            request.extensions_mut().insert(ShownToken { rules: access, secret });
            next.run(request).await
        }
        Err(Denied::Unknown) => Problem::no_token().into_response(),
        Err(Denied::Lacking) => {
            Problem::new(StatusCode::FORBIDDEN, "this token may only read").into_response()
        }
        Err(Denied::Exposed) => {
            let path = access.token_file.unwrap_or_default();
            tracing::warn!(
                "others than root can read or change {0}, so its tokens that may change things count for nothing: \
                 'chown root {0}' and 'chmod 600 {0}'",
                path.display()
            );
            let text =
                "others than root can read or change this node's tokens: its log says what to do";
            Problem::new(StatusCode::FORBIDDEN, text).into_response()
        }
    }
}

impl AccessRules {
    /// Read anew each time: a token that was taken back is worth nothing at once.
    async fn tokens(&self) -> Result<KnownTokens, String> {
        let Some(path) = &self.token_file else { return Ok(KnownTokens::default()) };
        let path = path.display().to_string();
        let read = async {
            // It may be a link.
            let real = self.host.real_path(&path).await?;
            self.host.read_secret(&real, FILE_BYTES_MAX).await
        };
        let (is_roots_alone, bytes) = read.await.map_err(|error| format!("{path}: {error}"))?;
        let tokens = parse(&String::from_utf8_lossy(&bytes));
        let tokens = tokens.map_err(|why| format!("{path}: {why}"))?;
        Ok(KnownTokens { tokens, are_open: !is_roots_alone })
    }
}

fn judge(
    is_local: bool,
    known: &KnownTokens,
    secret: Option<&str>,
    needed: Right,
) -> Result<Caller, Denied> {
    let caller = match secret {
        Some(secret) => {
            let token = find(&known.tokens, secret).ok_or(Denied::Unknown)?;
            if known.are_open && token.right == Right::Change {
                return Err(Denied::Exposed);
            }
            Caller { name: Some(token.name.clone()), right: token.right, user: None }
        }
        None if is_local && needed == Right::Read => {
            Caller { name: None, right: Right::Read, user: None }
        }
        None => return Err(Denied::Unknown),
    };
    if caller.right < needed { Err(Denied::Lacking) } else { Ok(caller) }
}

fn secret(headers: &HeaderMap) -> Option<&str> {
    let (scheme, secret) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(secret.trim())
}

/// Whether the request was sent to `localhost` or a number, as it is from this machine. Browsers always say.
fn is_own_name(headers: &HeaderMap) -> bool {
    let Some(named) = headers.get(HOST) else { return true };
    let Ok(named) = named.to_str() else { return false };
    let host = match named.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => named.split(':').next().unwrap_or_default(),
    };
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(are_open: bool) -> KnownTokens {
        let file = "read r 11111111111111111111\nchange c 22222222222222222222\n";
        KnownTokens { tokens: parse(file).unwrap(), are_open }
    }

    fn check(is_local: bool, secret: Option<&str>, needed: Right, want: Result<&str, Denied>) {
        let caller = judge(is_local, &known(false), secret, needed);
        let name = caller.map(|caller| caller.name.unwrap_or_default());
        assert_eq!(name, want.map(str::to_owned), "{is_local} {secret:?} {needed:?}");
    }

    #[test]
    fn this_machine_reads_and_tokens_do_the_rest() {
        use Right::{Change, Read};
        let (reader, changer) = (Some("11111111111111111111"), Some("22222222222222222222"));
        check(true, None, Read, Ok(""));
        check(false, None, Read, Err(Denied::Unknown));
        for is_local in [true, false] {
            check(is_local, None, Change, Err(Denied::Unknown));
            check(is_local, reader, Read, Ok("r"));
            check(is_local, reader, Change, Err(Denied::Lacking));
            check(is_local, changer, Change, Ok("c"));
            check(is_local, Some("3"), Read, Err(Denied::Unknown));
        }
    }

    #[test]
    fn what_others_can_read_changes_nothing() {
        let right =
            |secret| judge(true, &known(true), Some(secret), Right::Read).map(|it| it.right);
        assert_eq!(right("22222222222222222222"), Err(Denied::Exposed));
        assert_eq!(right("11111111111111111111"), Ok(Right::Read));
    }

    #[test]
    fn a_strangers_name_for_this_machine_is_refused() {
        let is_own = |host: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, host.parse().unwrap());
            is_own_name(&headers)
        };
        assert!(
            ["localhost:24010", "127.0.0.1", "[::1]:24010", "LocalHost"].map(is_own) == [true; 4]
        );
        assert!(
            ["evil.example:24010", "127.0.0.1.evil.example", "[x]", ""].map(is_own) == [false; 4]
        );
        assert!(is_own_name(&HeaderMap::new()));
    }
}
