//! A node is marked before its playbook starts. So any worker and any later run can tell whether one
//! may have started, and judge it.

use serde_json::json;
use windlass_cluster::Patch;
use windlass_cluster::views::{Node, View as _};
use windlass_common::rbac::{Permission, on};

/// The annotation.
pub const PLAYBOOK_MARK: &str = "windlass.dev/playbook";

/// Stays on a node whose repositories lack the control plane's kubelet, and names that. Otherwise each
/// further run would reboot it in vain.
pub const LAGS: &str = "windlass.dev/playbook-lacked";

pub const PATCH_NODE: Permission = on("patch", "", "nodes");

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Mark<'a> {
    /// The idempotency key of the step that starts the playbook.
    pub step: &'a str,
    /// The host's boot ID before it.
    pub boot: &'a str,
    /// The configuration that it applies.
    pub config: &'a str,
}

impl<'a> Mark<'a> {
    /// One that was left before the daemon's latest update says nothing about that.
    pub fn of(node: &'a Node) -> Option<Self> {
        Self::of_any_config(node).filter(|mark| mark.config == node.desired_config())
    }

    pub fn of_any_config(node: &'a Node) -> Option<Self> {
        let (step, rest) = node.annotation(PLAYBOOK_MARK)?.split_once(' ')?;
        let (boot, config) = rest.split_once(' ')?;
        Some(Self { step, boot, config })
    }

    pub fn patch(self) -> Patch {
        let value = format!("{} {} {}", self.step, self.boot, self.config);
        Patch::Merge(json!({"metadata": {"annotations": {PLAYBOOK_MARK: value}}}))
    }
}
