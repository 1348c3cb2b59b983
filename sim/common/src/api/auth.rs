//! Bearer tokens.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use http::{HeaderMap, header};
use parking_lot::Mutex;

use super::oauth::OauthTokens;
use super::request::header_text;
use crate::store::ApiError;

/// Admits all in-memory clients, and HTTP clients with the token. A token of `oc login` counts for
/// both, until it expires.
#[derive(Debug, Default)]
pub struct Authenticator {
    required: Mutex<Option<AcceptedToken>>,
    pub(super) oauth: OauthTokens,
}

#[derive(Debug)]
struct AcceptedToken {
    current: String,
    /// Where a new login is written.
    file: PathBuf,
}

impl Authenticator {
    /// Requires this token from now on; a new one in `file` replaces it.
    pub fn require(&self, token: String, file: PathBuf) {
        *self.required.lock() = Some(AcceptedToken { current: token, file });
    }

    /// Whether a request comes from the login. Until the cluster is served, that has no token.
    pub(crate) fn is_login(&self, headers: &HeaderMap, now: DateTime<Utc>) -> bool {
        let auth = self.required.lock();
        if auth.is_none() && self.oauth.expiry(&bearer(headers)).is_none() {
            return !headers.contains_key(header::AUTHORIZATION);
        }
        drop(auth);
        self.check(headers, false, now).is_ok()
    }

    /// Refuses a request without a valid token. When the login has `expired`, only a token that was
    /// written since is valid.
    pub(crate) fn check(
        &self,
        headers: &HeaderMap,
        expired: bool,
        now: DateTime<Utc>,
    ) -> Result<(), ApiError> {
        let given = bearer(headers);
        if let Some(expiry) = self.oauth.expiry(&given) {
            return if expiry < now { Err(unauthorized()) } else { Ok(()) };
        }
        let auth = self.required.lock();
        let Some(token) = auth.as_ref() else {
            return if expired { Err(unauthorized()) } else { Ok(()) };
        };
        if given == token.current && !expired {
            return Ok(());
        }
        let written = std::fs::read_to_string(&token.file).unwrap_or_default();
        let renewed = !written.trim().is_empty()
            && written.trim() != token.current
            && given == written.trim();
        if renewed { Ok(()) } else { Err(unauthorized()) }
    }
}

fn bearer(headers: &HeaderMap) -> String {
    let given = header_text(headers, header::AUTHORIZATION);
    given.strip_prefix("Bearer ").unwrap_or_default().to_owned()
}

fn unauthorized() -> ApiError {
    ApiError::new(401, "Unauthorized", "Unauthorized")
}
