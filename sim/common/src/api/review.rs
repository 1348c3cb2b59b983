//! Reviews: who am I, and may I?

use serde_json::{Value, json};

use super::discovery::REVIEWS;
use super::reply::{self, Reply};
use super::request::{Verb, parse_body};
use crate::clock::rfc3339;
use crate::faults::{FaultInjector, Subject};
use crate::store::{ApiError, Store};

/// Every client's identity: the initial administrator, who is not in `system:masters`.
pub(super) const USER: &str = "kube:admin";

/// Serves a review; `None` for other paths.
pub(super) fn answer(
    path: &str,
    body: &[u8],
    store: &Store,
    faults: &FaultInjector,
    agent: &str,
) -> Option<Result<Reply, ApiError>> {
    let path = path.strip_prefix("/apis/")?;
    let (_, _, plural, kind) = REVIEWS
        .iter()
        .find(|(group, version, plural, _)| path == format!("{group}/{version}/{plural}"))?;
    Some(parse_body(body).map(|mut review| {
        review["kind"] = json!(kind);
        review["metadata"]["creationTimestamp"] = json!(rfc3339(store.clock().now()));
        review["status"] = match *plural {
            "selfsubjectreviews" => {
                json!({
                    "userInfo": {
                        "username": USER,
                        "groups": ["system:cluster-admins", "system:authenticated"],
                    },
                })
            }
            "selfsubjectaccessreviews" => access(&review["spec"], faults, agent),
            // Rules can't express "everything but".
            _ if faults.forbids_any() => json!({
                "resourceRules": [],
                "nonResourceRules": [],
                "incomplete": true,
            }),
            _ => json!({
                "resourceRules": [{ "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"] }],
                "nonResourceRules": [{ "verbs": ["*"], "nonResourceURLs": ["*"] }],
                "incomplete": false,
            }),
        };
        reply::json(201, &review)
    }))
}

fn access(spec: &Value, faults: &FaultInjector, agent: &str) -> Value {
    let asked = &spec["resourceAttributes"];
    let text = |key: &str| asked[key].as_str().unwrap_or_default();
    let plural = text("resource");
    let group = text("group");
    let sub = text("subresource");
    let mut resource =
        if group.is_empty() { plural.to_owned() } else { format!("{plural}.{group}") };
    if !sub.is_empty() {
        resource = format!("{resource}/{sub}");
    }
    let verbs: Option<Verb> = serde_json::from_value(asked["verb"].clone()).ok();
    let denied = verbs.is_some_and(|verb| {
        faults.forbids(&Subject {
            verb,
            resource: &resource,
            namespace: text("namespace"),
            name: text("name"),
            agent,
        })
    });
    json!({
        "allowed": !denied,
        "reason": if denied { "denied by a rule of the simulation" } else { "" },
    })
}
