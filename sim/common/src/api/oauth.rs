//! The tokens of `oc login`, which expire.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use chrono::{DateTime, SubsecRound as _, TimeDelta, Utc};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::reply::{self, Reply};
use super::review::USER;
use crate::clock::rfc3339;
use crate::store::ApiError;

const PREFIX: &str = "sha256~";
const API_VERSION: &str = "oauth.openshift.io/v1";
const PATH: &str = "/apis/oauth.openshift.io/v1/useroauthaccesstokens";

/// By the name of each token's object.
#[derive(Debug, Default)]
pub(super) struct OauthTokens(Mutex<BTreeMap<String, OauthToken>>);

#[derive(Clone, Copy, Debug)]
struct OauthToken {
    created: DateTime<Utc>,
    lasts: TimeDelta,
}

impl OauthTokens {
    pub(super) fn issue(&self, now: DateTime<Utc>, lasts: TimeDelta) -> String {
        let mut all = self.0.lock();
        let secret = format!("simulated-login-{:04}", all.len());
        let created = now.trunc_subsecs(0);
        all.insert(object_name(&secret), OauthToken { created, lasts });
        format!("{PREFIX}{secret}")
    }

    /// `None` for a token that was not issued here.
    pub(super) fn expiry(&self, token: &str) -> Option<DateTime<Utc>> {
        let name = object_name(token.strip_prefix(PREFIX)?);
        self.0.lock().get(&name).map(|it| it.created + it.lasts)
    }

    /// Serves `useroauthaccesstokens`; `None` for other paths.
    pub(super) fn answer(&self, path: &str) -> Option<Result<Reply, ApiError>> {
        let rest = path.strip_prefix(PATH)?;
        let all = self.0.lock();
        let Some(name) = rest.strip_prefix('/') else {
            let items: Vec<Value> = all.iter().map(|(name, it)| it.object(name)).collect();
            let list = json!({
                "apiVersion": API_VERSION,
                "kind": "UserOAuthAccessTokenList",
                "metadata": {},
                "items": items,
            });
            return Some(Ok(reply::json(200, &list)));
        };
        let Some(token) = all.get(name) else {
            let message = format!("oauthaccesstokens.oauth.openshift.io {name:?} not found");
            return Some(Err(ApiError::new(404, "NotFound", message)));
        };
        Some(Ok(reply::json(200, &token.object(name))))
    }
}

impl OauthToken {
    fn object(self, name: &str) -> Value {
        json!({
            "apiVersion": API_VERSION,
            "kind": "UserOAuthAccessToken",
            "metadata": { "name": name, "creationTimestamp": rfc3339(self.created) },
            "clientName": "openshift-challenging-client",
            "expiresIn": self.lasts.num_seconds(),
            "scopes": ["user:full"],
            "userName": USER,
        })
    }
}

fn object_name(secret: &str) -> String {
    let hash = digest(&SHA256, secret.as_bytes());
    format!("{PREFIX}{}", BASE64.encode(hash))
}
