//! Authenticates requests with the bearer token in `HAB_SUP_GATEWAY_AUTH_TOKEN`. Probe paths need no token.
//!
//! Stores only an HMAC of the token and compares in constant time.

use std::fmt;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use http::{HeaderMap, StatusCode, header};
use kubesup_settings::keys::TOKEN_VARIABLE;
use ring::hmac;

use super::client::Peer;
use super::reply::{self, HttpResponse};

/// Paths that need no token, because kubelet probes do not send a token by default.
const OPEN: [&str; 3] = ["/", "/livez", "/readyz"];

/// A bearer token verifier.
#[derive(Clone)]
pub struct Access {
    key: hmac::Key,
    /// The HMAC of the token. Tags are compared in constant time, regardless of the token length.
    tag: hmac::Tag,
}

/// The level of detail that an unauthenticated path returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Full details.
    All,
    /// Only the overall result, which is enough for a probe.
    ResultOnly,
}

/// A token that cannot be sent in an HTTP header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{TOKEN_VARIABLE}: byte {position} is whitespace or a control character, which is invalid in a bearer token; \
     fix the Secret (a trailing newline is the usual cause)"
)]
pub struct UnusableToken {
    /// The 1-based byte position.
    position: usize,
}

impl Access {
    /// Creates a verifier. Like Habitat, treats an empty token as no token.
    pub fn with_token(token: &[u8]) -> Result<Option<Access>, UnusableToken> {
        if token.is_empty() {
            return Ok(None);
        }
        if let Some(index) = token
            .iter()
            .position(|byte| byte.is_ascii_whitespace() || byte.is_ascii_control())
        {
            return Err(UnusableToken {
                position: index + 1,
            });
        }
        // The key is not secret. The HMAC only provides a fixed length and a constant-time comparison.
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"kubesup gateway");
        Ok(Some(Access {
            tag: hmac::sign(&key, token),
            key,
        }))
    }

    /// Accepts only a header with exactly two words: `Bearer` (case-sensitive) and the token.
    fn permits(&self, headers: &HeaderMap) -> bool {
        let Some(value) = headers.get(header::AUTHORIZATION) else {
            return false;
        };
        let mut words = value
            .as_bytes()
            .split(u8::is_ascii_whitespace)
            .filter(|word| !word.is_empty());
        match (words.next(), words.next(), words.next()) {
            (Some(b"Bearer"), Some(token), None) => {
                hmac::verify(&self.key, token, self.tag.as_ref()).is_ok()
            }
            _ => false,
        }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access(bearer token)")
    }
}

/// Rejects unauthorized requests with 401. Like Habitat, sends no challenge, and no body on Habitat-compatible paths.
pub(super) async fn authenticate(
    State(access): State<Arc<Access>>,
    mut request: Request,
    next: Next,
) -> HttpResponse {
    let has_token = access.permits(request.headers());
    if has_token {
        request.extensions_mut().insert(Peer::Authenticated);
    }
    let path = request.uri().path();
    if has_token || OPEN.contains(&path) {
        reply::no_store(next.run(request).await)
    } else if reply::is_native(path) {
        reply::error(
            StatusCode::UNAUTHORIZED,
            "missing or invalid bearer token in the Authorization header",
        )
    } else {
        reply::empty(StatusCode::UNAUTHORIZED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(token: &[u8], header: &[u8]) -> bool {
        let access = Access::with_token(token).expect("usable").expect("a token");
        let mut headers = HeaderMap::new();
        let value = http::HeaderValue::from_bytes(header).expect("a header");
        headers.insert(header::AUTHORIZATION, value);
        access.permits(&headers)
    }

    #[test]
    fn accepts_only_exact_bearer_token() {
        assert!(permits(b"secret", b"Bearer secret"));
        assert!(permits(b"secret", b"Bearer   secret"));
        for wrong in [
            &b"Bearer"[..],
            b"Bearer ",
            b"Bearer secre",
            b"Bearer secrets",
            b"bearer secret",
            b"BEARER secret",
            b"Basic secret",
            b"Bearer secret more",
            b"secret",
            b"",
            b"Bearer: secret",
        ] {
            assert!(
                !permits(b"secret", wrong),
                "{:?}",
                String::from_utf8_lossy(wrong)
            );
        }
    }

    #[test]
    fn accepts_non_utf8_token() {
        assert!(permits(b"a\xff\xfe\x80b", b"Bearer a\xff\xfe\x80b"));
        assert!(!permits(b"a\xff\xfe\x80b", b"Bearer a\xff\xfe\x81b"));
        assert!(permits("tökén".as_bytes(), "Bearer tökén".as_bytes()));
    }

    #[test]
    fn empty_token_disables_authentication() {
        assert!(Access::with_token(b"").expect("usable").is_none());
    }

    #[test]
    fn invalid_token_error_reports_position() {
        for (token, position) in [
            (&b"secret\n"[..], 7),
            (b"a b", 2),
            (b"\tx", 1),
            (b"x\x00", 2),
            (b"x\x7f", 2),
        ] {
            let error = Access::with_token(token).expect_err("refused");
            assert_eq!(error, UnusableToken { position });
            assert!(
                error
                    .to_string()
                    .starts_with("HAB_SUP_GATEWAY_AUTH_TOKEN: byte"),
                "{error}"
            );
        }
    }

    #[test]
    fn debug_output_omits_token() {
        let access = Access::with_token(b"secret").expect("usable");
        assert!(!format!("{access:?}").contains("secret"));
    }
}
