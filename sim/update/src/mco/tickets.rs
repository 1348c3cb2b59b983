//! The effect of the admission policy `windlass-tickets` on the node controller.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::store::resources::{BINDINGS, NODES, POLICIES};
use windlass_sim_common::world::json::{label, text};

use super::sync::Choice;

const POLICY: &str = "windlass-tickets";

const EXEMPT_LABELS: [&str; 2] =
    ["node-role.kubernetes.io/master", "node-role.kubernetes.io/arbiter"];

/// About the longest back-off of the real controller.
const RETRY_SECONDS: i64 = 80;

/// Whether the policy denies the write that gives a node its new target.
pub(super) fn refuses(cx: &ReconcileContext<'_>, choice: &Choice) -> bool {
    let Some(policy) = cx.store.get(&POLICIES, None, POLICY) else {
        return false;
    };
    let Some(node) = cx.store.get(&NODES, None, &choice.node) else {
        return false;
    };
    let is_bound = cx.store.get(&BINDINGS, None, POLICY).is_some();
    let is_exempt = EXEMPT_LABELS.iter().any(|key| label(&node, key).is_some());
    let passes = is_exempt
        || keeps_content(&NodeFacts::read(&node), choice)
        || is_released(&policy, &choice.target.config)
        || has_ticket(&policy, &choice.target.config, cx.now);
    is_bound && !passes
}

/// Whether the policy or its binding was written.
pub(super) fn may_have_changed(change_set: &ChangeSet) -> bool {
    let mut written = change_set.keys(&POLICIES).chain(change_set.keys(&BINDINGS));
    written.any(|(_, name)| name == POLICY)
}

/// A refused sync. The controller retries at a fixed interval, but only the first retry after a
/// change of the policy is played: the others would be refused too.
pub(super) struct Refusal {
    at: DateTime<Utc>,
    retry_at: Option<DateTime<Utc>>,
}

impl Refusal {
    pub(super) fn new(at: DateTime<Utc>) -> Self {
        Self { at, retry_at: None }
    }

    pub(super) fn retry_at(&self) -> Option<DateTime<Utc>> {
        self.retry_at
    }

    pub(super) fn schedule_retry(&mut self, now: DateTime<Utc>) {
        let retries = (now - self.at).num_seconds() / RETRY_SECONDS + 1;
        let next = self.at + TimeDelta::seconds(retries * RETRY_SECONDS);
        self.retry_at.get_or_insert(next);
    }
}

/// Whether only the pool in the config's name changes.
fn keeps_content(node: &NodeFacts, choice: &Choice) -> bool {
    node.desired_image == choice.target.image
        && node.desired_config.rsplit('-').next() == choice.target.config.rsplit('-').next()
}

fn is_released(policy: &Value, config: &str) -> bool {
    let rest = config.strip_prefix("rendered-").unwrap_or_default();
    let Some((pool, _hash)) = rest.rsplit_once('-') else {
        return false;
    };
    let released = variable(policy, "released");
    released.as_array().into_iter().flatten().any(|p| p == pool)
}

fn has_ticket(policy: &Value, config: &str, now: DateTime<Utc>) -> bool {
    let tickets = variable(policy, "tickets");
    let expiry = tickets[config].as_str().unwrap_or_default();
    DateTime::parse_from_rfc3339(expiry).is_ok_and(|expiry| expiry.timestamp() > now.timestamp())
}

/// A variable's expression as JSON. Null, which permits nothing, if it is missing or not JSON.
fn variable(policy: &Value, name: &str) -> Value {
    let mut variables = policy["spec"]["variables"].as_array().into_iter().flatten();
    let Some(variable) = variables.find(|variable| variable["name"] == name) else {
        return Value::Null;
    };
    serde_json::from_str(text(variable, "/expression")).unwrap_or_default()
}
