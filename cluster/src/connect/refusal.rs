//! Tells a missing permission from an API server that has just started.
//!
//! For some seconds it has not read its roles yet, and answers 403 to everybody but `system:masters`. An update restarts each of them
//! several times, and a load balancer that only connects hides none of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::{Request, StatusCode};
use kube::Client;
use kube::client::Body;
use kube::core::Status;
use windlass_engine::Timestamp;

use crate::error::{ApiCall, CallFailure};

/// How long a refusal may be one of these. A server reads its roles within seconds; one after the other restarts.
const SETTLES_WITHIN: Duration = Duration::from_secs(60);

/// When it is worth asking again.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// How long the server may take to say whether it is ready.
const READY_LIMIT: Duration = Duration::from_secs(5);

/// The reason in the status that stands for such a refusal.
const STARTING: &str = "Starting";

/// What is said of it.
pub(crate) const NOT_READY: &str = "the API server has just started and has not loaded its RBAC roles yet";

/// What is known of the server's refusals.
#[derive(Default)]
pub(crate) struct Refusals {
    known: Mutex<RefusalHistory>,
}

#[derive(Default)]
struct RefusalHistory {
    /// When the server was away last.
    away: Option<Timestamp>,
    /// Permissions that the login was seen to have.
    granted: BTreeSet<String>,
    /// Since when permissions are refused.
    refused: BTreeMap<String, Timestamp>,
}

impl Refusals {
    fn known(&self) -> std::sync::MutexGuard<'_, RefusalHistory> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Whether a refusal is to be believed.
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

/// Roles name objects: that one could be read says nothing of the next.
fn key(call: &ApiCall) -> String {
    format!("{} {}", call.permission(), call.name.as_deref().unwrap_or_default())
}

/// What a server that is not ready answers elsewhere: it did not look at the request.
pub(crate) fn not_ready() -> CallFailure {
    let status = Status::failure(NOT_READY, STARTING).with_code(StatusCode::SERVICE_UNAVAILABLE.as_u16());
    CallFailure::Answered { status: status.boxed(), retry_after: Some(RETRY_AFTER) }
}

/// Whether an answer stands for a refusal that will pass.
pub(crate) fn is_transient_refusal(failure: &CallFailure) -> bool {
    matches!(failure, CallFailure::Answered { status, .. } if status.reason == STARTING)
}

/// Asks the server itself. One that does not serve the question is taken for ready.
pub(crate) async fn is_ready(client: &Client) -> bool {
    let Ok(request) = Request::get("/readyz").body(Body::empty()) else { return true };
    match tokio::time::timeout(READY_LIMIT, client.send(request)).await {
        Ok(Ok(answer)) => answer.status() != StatusCode::FORBIDDEN && !answer.status().is_server_error(),
        Ok(Err(_)) | Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// upstream: api-server-starting-403
    #[test]
    fn a_refusal_is_believed_unless_the_server_may_just_have_started() {
        let call = |verb| ApiCall { verb, group: String::new(), resource: "nodes".to_owned(), namespace: None, name: None };
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let refusals = Refusals::default();
        assert!(refusals.is_final(&call("list"), true, at(0)), "a server that is ready knows its roles");
        assert!(!refusals.is_final(&call("get"), false, at(0)) && !refusals.is_final(&call("get"), false, at(59)));
        assert!(refusals.is_final(&call("get"), false, at(60)), "no server takes that long");

        refusals.note_granted(&call("get"));
        assert!(!refusals.is_final(&call("get"), true, at(100)), "another server behind the same address may be ready");
        assert!(!refusals.is_final(&call("get"), true, at(130)) && refusals.is_final(&call("get"), true, at(170)), "taken away");

        refusals.note_away(at(1000));
        assert!(!refusals.is_final(&call("list"), true, at(1059)) && refusals.is_final(&call("list"), true, at(1060)));
    }
}
