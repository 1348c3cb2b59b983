use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;

use super::{Condition, Conditions as _, Quantity, Status, View as _, view};
use crate::ids::ServerId;

/// A machine of the cluster, as its kubelet and the machine-config daemon report it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    #[serde(deserialize_with = "super::metadata::with_spec_owners")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: NodeSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: NodeStatus,
    /// The config of an idle node; see [`Node::settle`].
    #[serde(skip)]
    at_rest: Option<Arc<str>>,
}
view! { Node: "v1", "nodes", Cluster; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    /// Cordoned.
    #[serde(deserialize_with = "super::nullable")]
    pub unschedulable: bool,
    #[serde(deserialize_with = "super::nullable")]
    pub taints: Vec<Taint>,
    /// For example `openstack:///ID`.
    #[serde(
        rename = "providerID",
        deserialize_with = "super::nullable",
        skip_serializing_if = "String::is_empty"
    )]
    pub provider_id: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Taint {
    pub key: String,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "String::is_empty")]
    pub value: String,
    /// `NoSchedule`, `NoExecute`.
    pub effect: String,
    /// When it was set; the scheduler's own taints carry it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_added: Option<DateTime<Utc>>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeStatus {
    /// Ready, MemoryPressure, DiskPressure, PIDPressure.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<NodeAddress>,
    pub node_info: NodeInfo,
    /// By resource: `cpu`, `memory`, `pods`, `ephemeral-storage`.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub allocatable: BTreeMap<String, Quantity>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeAddress {
    /// `InternalIP`, `ExternalIP`, `Hostname`.
    #[serde(rename = "type")]
    pub kind: String,
    pub address: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeInfo {
    /// Changes on every boot.
    #[serde(rename = "bootID")]
    pub boot_id: String,
    /// `v1.29.6+…`.
    pub kubelet_version: String,
    /// Its processor architecture, as Go names it: `amd64`.
    pub architecture: String,
    pub os_image: String,
}

const MCO: &str = "machineconfiguration.openshift.io/";

impl Node {
    /// The annotations by which a node is sent to a configuration and an image.
    pub const DESIRED_CONFIG: &str = "machineconfiguration.openshift.io/desiredConfig";
    pub const DESIRED_IMAGE: &str = "machineconfiguration.openshift.io/desiredImage";

    /// Steers new pods away from a node that waits for its update.
    pub const WAITING_TAINT: &str = "UpdateInProgress";

    pub fn has_waiting_taint(&self) -> bool {
        self.spec.taints.iter().any(|it| it.key == Self::WAITING_TAINT)
    }

    pub fn zone(&self) -> Option<&str> {
        self.label("topology.kubernetes.io/zone")
    }

    /// The configuration that it first booted into, until the machine-config controller has given
    /// it the labels of that pool. upstream: custom-pool-boot
    pub fn unlabelled_first_config(&self) -> Option<&str> {
        let is_labelled = self.annotation(&format!("{MCO}customPoolLabelsApplied"));
        Some(self.mco("firstPivotConfig")).filter(|it| !it.is_empty() && is_labelled.is_none())
    }

    /// Its `Ready` condition, if that says that its kubelet has stopped reporting.
    pub fn silence(&self) -> Option<&Condition> {
        self.condition("Ready").filter(|ready| ready.status == Status::Unknown)
    }

    /// Caches whether the node is idle, so a wait need not inspect every node when one changes. The
    /// object must not be modified afterwards.
    pub fn settle(&mut self) {
        self.at_rest = None;
        let ready =
            self.says("Ready") == Status::True && self.metadata.deletion_timestamp.is_none();
        let free =
            !self.spec.unschedulable && !self.has_pending_drain_request() && !self.is_windows();
        let config = self.desired_config();
        let done = self.config_state() == "Done" && !self.has_other_target();
        self.at_rest = (ready && free && done).then(|| config.into());
    }

    /// Uses one copy of each config's name, so that a scan of many nodes reads less memory.
    pub(crate) fn share_config(&mut self, known: &mut BTreeSet<Arc<str>>) {
        let Some(config) = &mut self.at_rest else {
            return;
        };
        if let Some(shared) = known.get(config) {
            *config = shared.clone();
        } else {
            known.insert(config.clone());
        }
    }

    /// Whether the node is known to be ready, schedulable and on its desired config. If false, it
    /// needs inspecting.
    pub fn is_at_rest(&self) -> bool {
        self.at_rest.is_some()
    }

    /// The condition for which its pool counts it as unavailable. A node at rest can have one.
    /// upstream: unavailable-nodes-use-up-slots
    pub fn unfitness(&self) -> Option<&Condition> {
        let unready = self.condition("Ready").filter(|it| it.status != Status::True);
        unready.or_else(|| self.holds("DiskPressure")).or_else(|| self.holds("NetworkUnavailable"))
    }

    /// The rendered configuration that the node has.
    pub fn current_config(&self) -> &str {
        self.at_rest.as_deref().unwrap_or_else(|| self.mco("currentConfig"))
    }

    /// The rendered config that the node should have.
    pub fn desired_config(&self) -> &str {
        self.at_rest.as_deref().unwrap_or_else(|| self.mco("desiredConfig"))
    }

    /// Its OpenStack server, from `openstack:///ID` or, with several regions,
    /// `openstack://REGION/ID`.
    pub fn server(&self) -> Option<ServerId> {
        let (_, id) = self.spec.provider_id.strip_prefix("openstack://")?.split_once('/')?;
        (!id.is_empty()).then(|| ServerId::new(id))
    }

    /// The desired on-cluster-built image; `None` for the release's own.
    pub fn desired_image(&self) -> Option<&str> {
        self.annotation(Self::DESIRED_IMAGE)
    }

    /// `Done`, `Working`, `Rebooting`, `Degraded`, `Unreconcilable`.
    pub fn config_state(&self) -> &str {
        self.mco("state")
    }

    /// Whether the daemon has reported a failure. A later try may have succeeded since.
    pub fn is_degraded(&self) -> bool {
        matches!(self.config_state(), "Degraded" | "Unreconcilable")
    }

    /// Whether the daemon has started a reboot, and has not run since.
    /// upstream: degraded-until-done
    pub fn is_rebooting(&self) -> bool {
        self.config_state() == "Rebooting" || self.mco("post-config-action") == "Rebooting"
    }

    /// Whether it has been sent to a configuration or an image that it does not have yet.
    pub fn has_other_target(&self) -> bool {
        self.desired_config() != self.current_config()
            || self.mco("desiredImage") != self.mco("currentImage")
    }

    /// Whether the daemon's last failure is that a drain took over an hour.
    pub fn has_drain_timed_out(&self) -> bool {
        self.config_reason().contains("after 1 hour")
    }

    /// The daemon's reason why the node is degraded.
    pub fn config_reason(&self) -> &str {
        self.mco("reason")
    }

    /// Whether a requested drain is unfinished.
    pub fn is_draining(&self) -> bool {
        if self.is_at_rest() {
            return false;
        }
        let wished = self.mco("desiredDrain");
        wished.starts_with("drain-") && wished != self.mco("lastAppliedDrain")
    }

    /// Whether the machine-config operator requested the drain.
    pub fn is_drained_by_operator(&self) -> bool {
        self.mco("desiredDrain").starts_with("drain-")
    }

    /// Whether a drain or uncordon request is pending.
    pub fn has_pending_drain_request(&self) -> bool {
        self.mco("desiredDrain") != self.mco("lastAppliedDrain")
    }

    /// When the node was cordoned, if the taint records it.
    pub fn cordoned_at(&self) -> Option<Timestamp> {
        let taint = self
            .spec
            .taints
            .iter()
            .find(|taint| taint.key == "node.kubernetes.io/unschedulable")?;
        taint.time_added.map(Timestamp::from)
    }

    /// When its drain began at the latest, if the node shows that.
    pub fn drain_started_by(&self, now: Timestamp) -> Option<Timestamp> {
        const HOUR_MICROS: i64 = 3_600_000_000;
        let hour_ago = Timestamp::from_micros(now.as_micros() - HOUR_MICROS);
        self.cordoned_at().or(self.has_drain_timed_out().then_some(hour_ago))
    }

    /// Whether the machine-config daemon has yet to give it its first configuration.
    pub fn is_joining(&self) -> bool {
        self.current_config().is_empty() && !self.is_windows()
    }

    pub fn is_control_plane(&self) -> bool {
        self.has_label("node-role.kubernetes.io/master")
            || self.has_label("node-role.kubernetes.io/control-plane")
    }

    /// Whether it runs Windows: then it is in no pool, and no machine-config daemon runs on it.
    pub fn is_windows(&self) -> bool {
        let labels = self.metadata.labels.as_ref();
        labels
            .and_then(|labels| labels.get("kubernetes.io/os"))
            .is_some_and(|system| system == "windows")
    }

    /// Its internal IPs in the kubelet's order, skipping invalid ones.
    pub fn internal_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let internal = self.status.addresses.iter().filter(|address| address.kind == "InternalIP");
        internal.filter_map(|address| address.address.parse().ok())
    }

    /// The kubelet's minor version: 29 of `v1.29.6+aba1e8d`.
    pub fn kubelet_minor(&self) -> Option<u64> {
        self.status.node_info.kubelet_version.split('.').nth(1)?.parse().ok()
    }

    fn mco(&self, key: &str) -> &str {
        let mut annotations = self.metadata.annotations.iter().flatten();
        // Most names have the same prefix, so their lengths tell them apart sooner.
        let length = MCO.len() + key.len();
        let found = annotations
            .find(|(name, _)| name.len() == length && name.strip_prefix(MCO) == Some(key));
        found.map_or("", |(_, value)| value)
    }
}
