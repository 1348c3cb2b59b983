use chrono::{DateTime, Utc};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;

use super::{Condition, Conditions as _, LabelSelector, Node, ObjectName, Status, View as _, view};
use crate::ids::FIELD_MANAGER;

/// Nodes that are configured and rebooted together.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineConfigPool {
    pub metadata: ObjectMeta,
    pub spec: PoolSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: PoolStatus,
}
view! { MachineConfigPool: "machineconfiguration.openshift.io/v1", "machineconfigpools", Cluster; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PoolSpec {
    /// New configuration is rendered but not rolled out.
    pub paused: bool,
    /// Which configurations it renders from.
    pub machine_config_selector: Option<LabelSelector>,
    pub node_selector: Option<LabelSelector>,
    /// How many nodes may be down at once; one if absent.
    pub max_unavailable: Option<IntOrString>,
    /// The rendered configuration that its nodes should have.
    #[serde(deserialize_with = "super::nullable")]
    pub configuration: ConfigurationName,
    /// Set by the machine-config controller, from the selector of its configurations.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub pinned_image_sets: Vec<ObjectName>,
}

/// Names a rendered configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigurationName {
    /// `rendered-<pool>-<hash>`; empty before the first rendering.
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
    /// The machine configs it was rendered from.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<ConfigurationSource>,
}

/// Names a source of a rendered configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigurationSource {
    /// `99-worker-ssh`.
    pub name: String,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PoolStatus {
    pub observed_generation: i64,
    /// The rendered configuration that every node has.
    #[serde(deserialize_with = "super::nullable")]
    pub configuration: ConfigurationName,
    /// Nodes in the pool.
    pub machine_count: i32,
    /// Nodes on the desired config.
    pub updated_machine_count: i32,
    /// Of these, nodes that are ready and schedulable.
    pub ready_machine_count: i32,
    /// Nodes that are down or cordoned.
    pub unavailable_machine_count: i32,
    /// Nodes that failed to update.
    pub degraded_machine_count: i32,
    /// Updated, Updating, Degraded, NodeDegraded, RenderDegraded.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
    /// Expiry of the certificates in the config.
    #[serde(rename = "certExpirys", deserialize_with = "super::nullable")]
    pub cert_expirys: Vec<CertificateExpiry>,
}

/// The expiry of one certificate bundle in a pool's config.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateExpiry {
    pub bundle: String,
    pub subject: String,
    pub expiry: Option<DateTime<Utc>>,
}

/// Marks a pool whose nodes are updated with the control plane: `master`, `arbiter`, and any that
/// an administrator marks.
const REQUIRED: &str = "operator.machineconfiguration.openshift.io/required-for-upgrade";

impl MachineConfigPool {
    /// The annotation with the time of windlass's first pause, and the configuration that the pool's
    /// nodes had then.
    pub const PAUSED_SINCE: &'static str = "windlass.dev/paused-since";

    /// The annotation with the run that has written [`Self::PAUSED_SINCE`].
    pub const PAUSING_RUN: &'static str = "windlass.dev/pausing-run";

    /// The value of [`Self::PAUSED_SINCE`] for a pause that begins at this time.
    pub fn pause_record(&self, at: Timestamp) -> String {
        let at = at.to_datetime().format("%Y-%m-%dT%H:%M:%SZ");
        format!("{at} {}", self.status.configuration.name)
    }

    /// `None` once the pool has completed a rollout since.
    pub fn recorded_pause(&self) -> Option<Timestamp> {
        let (at, config) = self.annotation(Self::PAUSED_SINCE)?.split_once(' ')?;
        let at: DateTime<Utc> = at.parse().ok()?;
        (config == self.status.configuration.name).then(|| at.into())
    }

    /// The run that has made the [recorded pause](Self::recorded_pause).
    pub fn pausing_run(&self) -> Option<&str> {
        self.recorded_pause()?;
        self.annotation(Self::PAUSING_RUN)
    }

    /// The field manager that paused the pool, and since when at the latest. Rounds and later runs
    /// write windlass's pause again, so that counts from its record, or else from when the pool fell
    /// behind.
    pub fn paused_by(&self) -> Option<(&str, Timestamp)> {
        let (by, written) = self.last_pause_write()?;
        if by != FIELD_MANAGER {
            return Some((by, written));
        }
        let behind = self.condition("Updated").filter(|it| it.status == Status::False);
        let earlier = [self.recorded_pause(), behind.and_then(Condition::since)];
        Some((by, earlier.into_iter().flatten().fold(written, Ord::min)))
    }

    /// Whether a control-plane update includes the pool, and so cannot finish while it is paused.
    pub fn is_required_for_upgrade(&self) -> bool {
        self.name() == "master" || self.has_label(REQUIRED)
    }

    /// The field manager that paused the pool and its last write time, if recorded.
    fn last_pause_write(&self) -> Option<(&str, Timestamp)> {
        let entries = self.metadata.managed_fields.iter().flatten().filter(|_| self.spec.paused);
        let owners = entries.filter(|entry| {
            let fields = entry.fields_v1.as_ref();
            fields.is_some_and(|fields| fields.0.pointer("/f:spec/f:paused").is_some())
        });
        let dated = owners.filter_map(|entry| {
            Some((entry.manager.as_deref()?, super::timestamp(entry.time.as_ref()?)))
        });
        dated.max_by_key(|(_, at)| *at)
    }

    /// Whether the pool's selector picks a node. An empty selector picks none, and no pool has
    /// Windows nodes.
    pub fn selects(&self, node: &Node) -> bool {
        let selector = self.spec.node_selector.as_ref().filter(|selector| !selector.is_empty());
        !node.is_windows()
            && selector.is_some_and(|selector| selector.selects(node.metadata.labels.as_ref()))
    }

    /// Whether the status reflects the current spec.
    pub fn is_observed(&self) -> bool {
        self.status.observed_generation >= self.metadata.generation.unwrap_or_default()
    }

    /// How many nodes may be down at once, computed as the operator does; at least one.
    pub fn at_once(&self, nodes: usize) -> usize {
        let wished = match &self.spec.max_unavailable {
            None => 1,
            Some(IntOrString::Int(count)) => usize::try_from(*count).unwrap_or(1),
            Some(IntOrString::String(text)) => match text.strip_suffix('%') {
                Some(share) => share.parse::<usize>().map_or(1, |share| nodes * share / 100),
                None => text.parse().unwrap_or(1),
            },
        };
        wished.max(1)
    }
}
