//! Distinguishes a missing permission from an API server that has just started.
//!
//! For a few seconds, until its roles are loaded, it returns 403 to all but `system:masters`. An
//! update restarts each server several times, and a load balancer that only checks connections does
//! not hide this.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use http::{Request, StatusCode};
use kube::Client;
use kube::client::Body;
use kube::core::Status;
use parking_lot::Mutex;
use windlass_engine::Timestamp;

use crate::error::{ApiCall, CallFailure, is_of_rbac};

/// How long a 403 may be transient. Roles load within seconds, but servers restart in turn.
const SETTLES_WITHIN: Duration = Duration::from_secs(60);

/// Retry delay.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Timeout for the readiness check.
const READY_LIMIT: Duration = Duration::from_secs(5);

/// The status reason for a transient 403.
const STARTING: &str = "Starting";

/// The message for a transient 403.
pub(crate) const NOT_READY: &str =
    "the API server has just started and has not loaded its RBAC roles yet";

/// History used to classify 403 responses.
#[derive(Default)]
pub(crate) struct Refusals {
    known: Mutex<RefusalHistory>,
}

#[derive(Default)]
struct RefusalHistory {
    /// When the server was last unavailable.
    away: Option<Timestamp>,
    /// Permissions that have worked before.
    granted: BTreeSet<u64>,
    /// When each permission was first denied.
    refused: BTreeMap<u64, Timestamp>,
}

impl Refusals {
    fn known(&self) -> parking_lot::MutexGuard<'_, RefusalHistory> {
        self.known.lock()
    }

    pub(crate) fn note_away(&self, now: Timestamp) {
        self.known().away = Some(now);
    }

    pub(crate) fn note_granted(&self, call: &ApiCall) {
        let mut known = self.known();
        let permission = key(call);
        known.refused.remove(&permission);
        known.granted.insert(permission);
    }

    /// Whether a 403 is permanent.
    pub(crate) fn is_final(&self, call: &ApiCall, ready: bool, now: Timestamp) -> bool {
        let mut known = self.known();
        let permission = key(call);
        let had_it = known.granted.contains(&permission);
        let first = *known.refused.entry(permission).or_insert(now);
        let since = known.away.map_or(first, |away| away.max(first));
        let was_away = known.away.is_some_and(|away| now.since(away) < SETTLES_WITHIN);
        now.since(since) >= SETTLES_WITHIN || !(was_away || had_it || !ready)
    }
}

/// Roles can name objects, so access to one implies nothing about another.
/// It is a hash, because a server keeps dozens for each cluster.
fn key(call: &ApiCall) -> u64 {
    let mut hasher = DefaultHasher::new();
    (call.permission(), &call.name).hash(&mut hasher);
    hasher.finish()
}

/// The usual response of an unready server: the request was not processed.
pub(crate) fn not_ready(refusal: &Status) -> CallFailure {
    let why = if is_of_rbac(refusal) { NOT_READY } else { refusal.message.as_str() };
    let status = Status::failure(why, STARTING).with_code(StatusCode::SERVICE_UNAVAILABLE.as_u16());
    CallFailure::Answered { status: status.boxed(), retry_after: Some(RETRY_AFTER) }
}

/// Whether a failure represents a transient 403.
pub(crate) fn is_transient_refusal(failure: &CallFailure) -> bool {
    matches!(failure, CallFailure::Answered { status, .. } if status.reason == STARTING)
}

/// Queries the server's readiness. A server without the endpoint counts as ready.
pub(crate) async fn is_ready(client: &Client) -> bool {
    let Ok(request) = Request::get("/readyz").body(Body::empty()) else {
        return true;
    };
    match tokio::time::timeout(READY_LIMIT, client.send(request)).await {
        Ok(Ok(answer)) => {
            answer.status() != StatusCode::FORBIDDEN && !answer.status().is_server_error()
        }
        Ok(Err(_)) | Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// upstream: api-server-starting-403
    #[test]
    fn forbidden_is_final_unless_the_server_may_have_just_started() {
        let call = |verb| ApiCall {
            verb,
            group: String::new(),
            resource: "nodes".to_owned(),
            namespace: None,
            name: None,
        };
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let refusals = Refusals::default();
        assert!(
            refusals.is_final(&call("list"), true, at(0)),
            "a server that is ready knows its roles"
        );
        assert!(
            !refusals.is_final(&call("get"), false, at(0))
                && !refusals.is_final(&call("get"), false, at(59))
        );
        assert!(refusals.is_final(&call("get"), false, at(60)), "no server takes that long");

        refusals.note_granted(&call("get"));
        assert!(
            !refusals.is_final(&call("get"), true, at(100)),
            "another server behind the same address may be ready"
        );
        assert!(
            !refusals.is_final(&call("get"), true, at(130))
                && refusals.is_final(&call("get"), true, at(170)),
            "taken away"
        );

        refusals.note_away(at(1000));
        assert!(
            !refusals.is_final(&call("list"), true, at(1059))
                && refusals.is_final(&call("list"), true, at(1060))
        );
    }
}
