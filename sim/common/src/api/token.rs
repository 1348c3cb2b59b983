//! ServiceAccount tokens. They open the monitoring Routes, not the API server.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::reply::{self, Reply};
use super::request::ApiRequest;
use crate::clock::rfc3339;
use crate::monitoring::TOKEN_MARK;
use crate::store::resources::SERVICEACCOUNTS;
use crate::store::{ApiError, Store};

const DEFAULT_SECONDS: i64 = 3600;
const LEAST_SECONDS: i64 = 600;
const MOST_SECONDS: i64 = 1 << 32;

/// Serves a TokenRequest.
pub(super) fn issue(store: &Store, request: &ApiRequest) -> Result<Reply, ApiError> {
    let name = request.target.name()?;
    let ns = request.target.ns().unwrap_or_default();
    let seconds = request.json()?["spec"]["expirationSeconds"].as_i64();
    let seconds = seconds.unwrap_or(DEFAULT_SECONDS);
    if store.get(&SERVICEACCOUNTS, Some(ns), name).is_none() {
        return Err(ApiError::not_found(&SERVICEACCOUNTS, name));
    }
    if !(LEAST_SECONDS..=MOST_SECONDS).contains(&seconds) {
        let limit = if seconds < LEAST_SECONDS {
            "less than 10 minutes"
        } else {
            "larger than 2^32 seconds"
        };
        let message = format!(
            "TokenRequest.authentication.k8s.io {name:?} is invalid: spec.expirationSeconds: \
             Invalid value: {seconds}: may not specify a duration {limit}"
        );
        return Err(ApiError::new(422, "Invalid", message));
    }
    let now = store.clock().now();
    let expires = now + TimeDelta::seconds(seconds);
    let claims = json!({
        "sub": format!("system:serviceaccount:{ns}:{name}"),
        "exp": expires.timestamp(),
    });
    let [head, claims] = [json!({ "alg": "RS256" }), claims].map(|v| BASE64.encode(v.to_string()));
    let issued = json!({
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "metadata": { "name": name, "namespace": ns, "creationTimestamp": rfc3339(now) },
        "spec": { "audiences": ["https://kubernetes.default.svc"], "expirationSeconds": seconds },
        "status": {
            "token": format!("{head}.{claims}.{TOKEN_MARK}"),
            "expirationTimestamp": rfc3339(expires),
        },
    });
    Ok(reply::json(201, &issued))
}

/// Whether the simulator issued this token and it has not expired.
pub(super) fn is_valid(token: &str, now: DateTime<Utc>) -> bool {
    let expires = || {
        let claims = token.strip_suffix(TOKEN_MARK)?.split('.').nth(1)?;
        let claims: Value = serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()?;
        claims["exp"].as_i64()
    };
    expires().is_some_and(|at| now.timestamp() < at)
}
