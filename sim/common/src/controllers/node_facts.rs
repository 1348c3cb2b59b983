//! Frequently used node properties, parsed once per node change instead of on every use.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::world::json::{
    annotation, condition_is, cordoned, has_annotation, label, name, node_ready, text,
};
use crate::world::nodes::kubelet_minor;
use crate::world::pools::{FIRST_CONFIG, LABELS_APPLIED, WAITING_TAINT, mco};
use crate::world::rhel::OS_ID;

/// The fields used to count, compare and sort nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a question about the node by itself")]
pub struct NodeFacts {
    pub name: String,
    /// The order in which a pool updates its nodes: by zone, those without one last, then by age.
    pub turn: (bool, String, String),
    /// The minor version of its kubelet.
    pub kubelet: Option<u64>,
    pub is_master: bool,
    pub is_arbiter: bool,
    pub is_rhel: bool,
    pub ready: bool,
    /// Whether it is ready, and has disk space and a network.
    pub is_fit: bool,
    pub cordoned: bool,
    pub has_waiting_taint: bool,
    /// Whether its machine-config daemon is idle.
    pub done: bool,
    /// The machine-config daemon's error, if degraded.
    pub failure: Option<String>,
    pub current_config: Arc<str>,
    pub desired_config: Arc<str>,
    pub desired_image: String,
    /// The config that it first booted with, until the node controller has labelled it for that.
    pub first_config: Option<String>,
}

impl NodeFacts {
    pub fn read(node: &Value) -> Self {
        let annotated = |key: &str| annotation(node, &mco(key));
        let is = |role: &str| label(node, &format!("node-role.kubernetes.io/{role}")).is_some();
        let same = |one: &str, other: &str| annotated(one) == annotated(other);
        let zone = label(node, "topology.kubernetes.io/zone");
        let mut taints = node["spec"]["taints"].as_array().into_iter().flatten();
        let ready = node_ready(node);
        let has = |trouble: &str| condition_is(node, trouble, "True");
        Self {
            name: name(node).to_owned(),
            turn: (
                zone.is_none(),
                zone.unwrap_or_default().to_owned(),
                text(node, "/metadata/creationTimestamp").to_owned(),
            ),
            kubelet: kubelet_minor(node),
            is_master: is("master"),
            is_arbiter: is("arbiter"),
            is_rhel: label(node, OS_ID) == Some("rhel"),
            ready,
            is_fit: ready && !has("DiskPressure") && !has("NetworkUnavailable"),
            cordoned: cordoned(node),
            has_waiting_taint: taints.any(|taint| taint["key"] == WAITING_TAINT),
            done: annotated("state") == "Done"
                && same("currentConfig", "desiredConfig")
                && same("currentImage", "desiredImage"),
            failure: (annotated("state") == "Degraded").then(|| annotated("reason").to_owned()),
            current_config: annotated("currentConfig").into(),
            desired_config: annotated("desiredConfig").into(),
            desired_image: annotated("desiredImage").to_owned(),
            first_config: Some(annotation(node, FIRST_CONFIG))
                .filter(|config| !config.is_empty() && !has_annotation(node, LABELS_APPLIED))
                .map(str::to_owned),
        }
    }

    /// Uses one copy of each config's name, so that a scan of many nodes reads less memory.
    pub(super) fn share_configs(&mut self, known: &mut BTreeSet<Arc<str>>) {
        for config in [&mut self.current_config, &mut self.desired_config] {
            if let Some(shared) = known.get(config) {
                *config = shared.clone();
            } else {
                known.insert(config.clone());
            }
        }
    }

    /// Whether it is schedulable and not being updated.
    pub fn is_available(&self) -> bool {
        self.is_fit && !self.cordoned && self.done
    }
}
