//! Detects GitOps tools and operators that would revert a run's changes.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use windlass_cluster::views::{MachineConfigPool, NodeHealthCheck, View};
use windlass_common::owner::{ARGO_TRACKING, TRACKED, mark, source};

use super::{CheckFindings, CheckOutcome, Facts, Preflight};

/// Prefixes of the field managers that restore their fields without a person.
const CONTROLLERS: [&str; 7] = [
    "argocd-application-controller",
    "argocd-controller",
    "config-policy-controller",
    "fleet-agent",
    "fleetagent",
    "helm-controller",
    "kustomize-controller",
];

/// Prefixes of the field managers that belong to such tools, but may act only on request.
const TOOLS: [&str; 5] = ["argocd", "governance-policy", "helm", "kapp", "rancher"];

/// The field managers of commands that a person runs.
const COMMANDS: [&str; 4] = [
    "Terraform",
    "kubectl",
    "oc",
    windlass_cluster::FIELD_MANAGER,
];

/// Argo CD's default before 3.0. Other tools set it too, so it proves nothing on its own.
const INSTANCE: (&str, &str) = ("app.kubernetes.io/instance", "Application");

pub const REMEDY: &str = "remove the fields that the run changes from the manifest in Git; \
     or stop the tool from restoring them (Argo CD: ignoreDifferences with \
     RespectIgnoreDifferences=true, Flux: suspend, ACM: inform), then add --accept-check reconcilers";

/// No reconciler owns a field that an update changes. One that manages other fields only warns.
pub(super) fn reconcilers(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut judge = |owned: Option<String>, managed: Option<String>| match owned {
        Some(line) => found.block([line]),
        None => found.warn(managed),
    };
    let version = &facts.version;
    let request = owned(version, "clusterversion", "desiredUpdate").map(|line| {
        line + "; commit the new release before the tool syncs again (after a freeze, the gate \
                commit-version asks for that)"
    });
    judge(
        request.filter(|_| requests_update(facts, plan)),
        owned(version, "clusterversion", "channel")
            .or_else(|| managed(version, "clusterversion"))
            .or_else(|| suspected(version, "clusterversion", "desiredUpdate")),
    );
    for pool in &facts.pools {
        let sign = managed(pool, "pool");
        if pool.is_required_for_upgrade() {
            judge(None, sign);
        } else {
            judge(
                owned_pool_pause(pool),
                sign.or_else(|| suspected(pool, "pool", "paused")),
            );
        }
    }
    // The run leaves the pause annotation alone if it exists, so it never competes for it.
    for check in &facts.health_checks {
        judge(None, managed(check, "machine health check"));
    }
    for check in facts.node_health_checks.all() {
        judge(
            owned_pause_requests(check),
            managed(check, "node health check")
                .or_else(|| suspected(check, "node health check", "pauseRequests")),
        );
    }
    found.fine("the pools, the ClusterVersion and the health checks show no sign of one");
    found.conclude(REMEDY)
}

/// False if only pools are left to update.
fn requests_update(facts: &Facts, plan: &Preflight) -> bool {
    let here = facts.version.completed().map(|entry| entry.image.as_str());
    let mut images = plan.releases.iter().map(|release| release.image.as_str());
    plan.leaves_minor(facts) || images.any(|image| Some(image) != here)
}

pub fn owned_pool_pause(pool: &MachineConfigPool) -> Option<String> {
    owned(pool, "pool", "paused")
}

pub fn owned_pause_requests(check: &NodeHealthCheck) -> Option<String> {
    owned(check, "node health check", "pauseRequests")
}

/// A finding if a reconciler owns this field of the object's `spec`.
pub fn owned<K: View>(object: &K, kind: &str, field: &str) -> Option<String> {
    owned_in(object.meta(), kind, field)
}

pub fn owned_in(meta: &ObjectMeta, kind: &str, field: &str) -> Option<String> {
    let manager = restorer_in(meta, &format!("/f:spec/f:{}", field.replace('.', "/f:")))?;
    Some(format!(
        "spec.{field} of {kind} {} is owned by {manager}, which would revert the run's change",
        meta.name.as_deref().unwrap_or_default()
    ))
}

/// The owner whose operator reconciles the object: `Configuration main`.
pub fn controller<K: View>(object: &K) -> Option<String> {
    let mut owners = object.meta().owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(format!("{} {}", owner.kind, owner.name))
}

/// A finding if the object has a controller, or an unknown program applies this field of its `spec`.
/// Neither proves that the field is restored. upstream: operators-restore-fields
pub fn suspected<K: View>(object: &K, kind: &str, field: &str) -> Option<String> {
    let pointer = format!("/f:spec/f:{field}");
    let mut entries = object.meta().managed_fields.iter().flatten();
    let applier = entries.find_map(|entry| {
        entry.fields_v1.as_ref()?.0.pointer(&pointer)?;
        let manager = entry.manager.as_deref()?;
        let is_unknown = !COMMANDS.contains(&manager) && !is_one_of(&TOOLS, manager);
        (is_unknown && entry.operation.as_deref() == Some("Apply")).then_some(manager)
    });
    let sign = match (controller(object), applier) {
        (Some(owner), Some(manager)) => format!("controlled by {owner} through {manager}"),
        (Some(owner), None) => format!("controlled by {owner}"),
        (None, Some(manager)) => format!("applied by {manager}"),
        (None, None) => return None,
    };
    Some(format!(
        "{kind} {} is {sign}, which probably restores spec.{field}",
        object.name()
    ))
}

/// The reconciler that owns a part of the object, or would write it, with its source. `pointer` is a
/// JSON pointer into `managedFields`.
pub fn restorer<K: View>(object: &K, pointer: &str) -> Option<String> {
    restorer_in(object.meta(), pointer)
}

fn restorer_in(meta: &ObjectMeta, pointer: &str) -> Option<String> {
    let entries = meta.managed_fields.iter().flatten();
    let mut controllers = entries.filter_map(|entry| {
        let manager = entry.manager.as_deref()?;
        is_one_of(&CONTROLLERS, manager).then_some((manager, entry))
    });
    let owner = controllers.clone().find_map(|(manager, entry)| {
        entry
            .fields_v1
            .as_ref()?
            .0
            .pointer(pointer)
            .map(|_| manager)
    });
    let manager = match owner {
        Some(owner) => owner,
        None if !was_applied(meta, pointer) => return None,
        None => match controllers.next() {
            Some((manager, _)) => manager,
            // A saved cluster may have no field managers.
            None => mark(meta, ARGO_TRACKING).map(|_| "argocd-controller")?,
        },
    };
    let by_label = manager.starts_with("argocd").then_some(INSTANCE);
    let source = source(meta, by_label).map(|source| format!(" ({source})"));
    Some(format!("{manager}{}", source.unwrap_or_default()))
}

/// A client-side apply owns only the fields whose value it has changed, but restores all of its own.
fn was_applied(meta: &ObjectMeta, pointer: &str) -> bool {
    let applied = mark(meta, "kubectl.kubernetes.io/last-applied-configuration");
    let applied = applied.and_then(|text| serde_json::from_str::<serde_json::Value>(text).ok());
    applied.is_some_and(|it| it.pointer(&pointer.replace("/f:", "/")).is_some())
}

/// A finding if a GitOps tool has written or marked the object.
pub fn managed<K: View>(object: &K, kind: &str) -> Option<String> {
    let tracked = TRACKED
        .into_iter()
        .filter_map(|(key, _)| Some(format!("{key}={}", mark(object.meta(), key)?)));
    let entries = object.meta().managed_fields.iter().flatten();
    let writers = entries
        .filter_map(|entry| entry.manager.clone())
        .filter(|manager| is_one_of(&CONTROLLERS, manager) || is_one_of(&TOOLS, manager));
    let signs = Vec::from_iter(tracked.chain(writers).collect::<BTreeSet<String>>());
    (!signs.is_empty()).then(|| {
        format!(
            "{kind} {} is managed by {}",
            object.name(),
            signs.join(", ")
        )
    })
}

fn is_one_of(prefixes: &[&str], manager: &str) -> bool {
    prefixes.iter().any(|prefix| manager.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_reconciler_is_suspected_whatever_its_name() {
        for (is_controller, manager, operation, expect) in [
            (
                true,
                "tuner",
                "Apply",
                Some("controlled by Site main through tuner"),
            ),
            (true, "manager", "Update", Some("controlled by Site main")),
            (false, "tuner", "Apply", Some("applied by tuner")),
            (false, "machine-config-operator", "Update", None),
            (false, "kubectl", "Apply", None),
            (false, "helm", "Apply", None),
        ] {
            let pool = json!({"metadata": {
                "name": "edge",
                "ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Site", "name": "main",
                    "uid": "1", "controller": is_controller}],
                "managedFields": [{"manager": manager, "operation": operation,
                    "fieldsV1": {"f:spec": {"f:paused": {}}}}],
            }});
            let pool: MachineConfigPool = serde_json::from_value(pool).unwrap();
            let line = |sign| format!("pool edge is {sign}, which probably restores spec.paused");
            assert_eq!(suspected(&pool, "pool", "paused"), expect.map(line));
        }
    }
}
