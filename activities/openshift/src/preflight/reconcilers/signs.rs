//! What an object's metadata shows of the tools and operators that write to it.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use serde_json::Value;
use windlass_cluster::views::View;
use windlass_common::owner::{ARGO_TRACKING, TRACKED, mark, source};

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
const COMMANDS: [&str; 4] = ["Terraform", "kubectl", "oc", windlass_cluster::FIELD_MANAGER];

/// It applies what it has just read, so it owns fields that it does not restore.
/// upstream: network-operator-applies-its-config
const NETWORK_OPERATOR: &str = "cluster-network-operator";

/// Argo CD's default before 3.0. Other tools set it too, so it proves nothing on its own.
const INSTANCE: (&str, &str) = ("app.kubernetes.io/instance", "Application");

/// A tool that puts a field back.
pub struct Restorer {
    /// With its source: `argocd-controller (Application base)`.
    pub name: String,
    /// The value in its manifest. `None` if it owns the field, which then has that value.
    pub(super) applied: Option<Value>,
}

/// The tool that owns a field or a part of it, or would write it.
pub fn restorer(meta: &ObjectMeta, path: &[&str]) -> Option<Restorer> {
    let entries = meta.managed_fields.iter().flatten();
    let mut controllers = entries.filter_map(|entry| {
        let manager = entry.manager.as_deref()?;
        is_one_of(&CONTROLLERS, manager).then_some((manager, entry))
    });
    let owner = controllers.clone().find(|(_, entry)| owns(entry, path));
    let (manager, applied) = if let Some((owner, _)) = owner {
        (owner, None)
    } else {
        let applied = last_applied(meta, path)?;
        // A saved cluster may have no field managers.
        let tracker = mark(meta, ARGO_TRACKING).map(|_| "argocd-controller");
        let manager = controllers.next().map(|(manager, _)| manager).or(tracker);
        (manager?, Some(applied))
    };
    let by_label = manager.starts_with("argocd").then_some(INSTANCE);
    let source = source(meta, by_label).map(|source| format!(" ({source})"));
    let name = format!("{manager}{}", source.unwrap_or_default());
    Some(Restorer { name, applied })
}

/// The tool that has the object itself in its manifests, and not only a label of it.
pub(super) fn creator(meta: &ObjectMeta) -> Option<String> {
    let parts: [&[&str]; 3] = [&["spec"], &["data"], &["metadata", "name"]];
    let tool = parts.into_iter().find_map(|path| restorer(meta, path));
    tool.map(|tool| tool.name)
}

/// An entry lists nothing below a field that it owns as a whole.
fn owns(entry: &ManagedFieldsEntry, path: &[&str]) -> bool {
    let Some(fields) = &entry.fields_v1 else {
        return false;
    };
    let mut fields = &fields.0;
    for (depth, key) in path.iter().enumerate() {
        let Some(below) = fields.get(format!("f:{key}")) else {
            let is_leaf = fields.as_object().is_some_and(serde_json::Map::is_empty);
            return is_leaf && depth > 1 && path[0] == "spec";
        };
        fields = below;
    }
    true
}

/// A client-side apply owns only the fields whose value it has changed, but restores all of its own.
/// A null removes whatever is below it.
fn last_applied(meta: &ObjectMeta, path: &[&str]) -> Option<Value> {
    let text = mark(meta, "kubectl.kubernetes.io/last-applied-configuration")?;
    let manifest: Value = serde_json::from_str(text).ok()?;
    let mut part = &manifest;
    for key in path {
        part = part.get(*key)?;
        if part.is_null() {
            break;
        }
    }
    Some(part.clone())
}

/// The owner whose operator reconciles the object: `Configuration main`.
pub(super) fn controller(meta: &ObjectMeta) -> Option<String> {
    let mut owners = meta.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    Some(format!("{} {}", owner.kind, owner.name))
}

/// Says that the object has a controller, or that an unknown program applies this field.
/// Neither proves that the field is restored. upstream: operators-restore-fields
pub(super) fn suspect(meta: &ObjectMeta, path: &[&str]) -> Option<String> {
    let mut entries = meta.managed_fields.iter().flatten();
    let applier = entries.find_map(|entry| {
        let manager = entry.manager.as_deref()?;
        let is_known = COMMANDS.contains(&manager)
            || is_one_of(&TOOLS, manager)
            || manager.starts_with(NETWORK_OPERATOR);
        let applies = entry.operation.as_deref() == Some("Apply") && owns(entry, path);
        (applies && !is_known).then_some(manager)
    });
    match (controller(meta), applier) {
        (Some(owner), Some(manager)) => Some(format!("controlled by {owner} through {manager}")),
        (Some(owner), None) => Some(format!("controlled by {owner}")),
        (None, Some(manager)) => Some(format!("applied by {manager}")),
        (None, None) => None,
    }
}

/// A finding if a GitOps tool has written or marked the object.
pub fn managed<K: View>(object: &K, kind: &str) -> Option<String> {
    let marks = marks(object.meta())?;
    Some(format!("{kind} {} is managed by {marks}", object.name()))
}

/// The field managers, labels and annotations of GitOps tools.
pub(super) fn marks(meta: &ObjectMeta) -> Option<String> {
    let tracked =
        TRACKED.into_iter().filter_map(|(key, _)| Some(format!("{key}={}", mark(meta, key)?)));
    let entries = meta.managed_fields.iter().flatten();
    let writers = entries
        .filter_map(|entry| entry.manager.clone())
        .filter(|manager| is_one_of(&CONTROLLERS, manager) || is_one_of(&TOOLS, manager));
    let signs = Vec::from_iter(tracked.chain(writers).collect::<BTreeSet<String>>());
    (!signs.is_empty()).then(|| signs.join(", "))
}

fn is_one_of(prefixes: &[&str], manager: &str) -> bool {
    prefixes.iter().any(|prefix| manager.starts_with(prefix))
}
