//! Workers that run RHEL. Their pool writes their files; only the playbook installs packages.

use serde_json::{Value, json};

use super::graph::Release;
use super::json::{annotation, text};
use super::pools::mco;

pub const OS_ID: &str = "node.openshift.io/os_id";
/// The last minor release that supports RHEL workers. After it, CoreOS has their `os_id`.
pub const LAST_WITH_RHEL: u64 = 18;

/// The `os_id` of a CoreOS node that joins at this release. It keeps the label through updates.
pub(super) fn coreos_id(release: &Release) -> &'static str {
    if release.ordinal() <= LAST_WITH_RHEL { "rhcos" } else { "rhel" }
}

/// Turns a node into one that runs RHEL.
pub fn install(node: &mut Value) {
    node["metadata"]["labels"][OS_ID] = json!("rhel");
    let info = &mut node["status"]["nodeInfo"];
    info["osImage"] = json!("Red Hat Enterprise Linux 8.10 (Ootpa)");
    info["kernelVersion"] = json!("4.18.0-553.el8_10.x86_64");
}

pub fn is_rhel(node: &Value) -> bool {
    let image = text(node, "/status/nodeInfo/osImage");
    image.starts_with("Red Hat Enterprise Linux") && !image.contains("CoreOS")
}

/// The pool of a RHEL node's desired configuration; empty for other nodes.
pub fn pool_of(node: &Value) -> &str {
    let config = annotation(node, &mco("desiredConfig")).strip_prefix("rendered-");
    let parts = config.filter(|_| is_rhel(node));
    parts.and_then(|rest| rest.rsplit_once('-')).unwrap_or_default().0
}
