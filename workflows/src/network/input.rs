//! The input of a network migration.

use serde::{Deserialize, Serialize};
use windlass_activities::backup::BackupSettings;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::network::settings::{ClusterRange, Features, OvnSettings};
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::openshift::max_unavailable::PoolSizes;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::windows::Calendar;

use crate::run::Extras;

/// The input for either direction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkMigration {
    /// The features to migrate.
    #[serde(skip_serializing_if = "Features::is_default")]
    pub features: Features,
    /// Settings of the new plugin.
    #[serde(skip_serializing_if = "OvnSettings::is_default")]
    pub settings: OvnSettings,
    /// New pod address ranges, if they should change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cluster_network: Vec<ClusterRange>,
    /// When node preparation and the switch may start; any time if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    /// Durations from the plan. Without them, as in runs from before 0.8, the pools roll whole, and
    /// start in any window that fits one node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimates: Option<Estimates>,
    /// How many nodes of a pool may be down at once during its rollouts.
    #[serde(skip_serializing_if = "PoolSizes::is_empty")]
    pub max_unavailable: PoolSizes,
    /// Seconds to wait for healthy operators before any change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_seconds: Option<u64>,
    /// The reboot method.
    #[serde(skip_serializing_if = "RebootMethod::is_daemon")]
    pub reboot_by: RebootMethod,
    /// Seconds between host reboots; all at once if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_interval_seconds: Option<u32>,
    /// Whether it is the limited live migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
    /// Whether to continue a manually started migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adopt: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    /// Where etcd is saved first; a person confirms a backup if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_backup: Option<BackupSettings>,
    #[serde(skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
}

impl NetworkMigration {
    /// Whether the run may roll pools in rounds.
    pub(crate) fn chooses_nodes(&self) -> bool {
        self.estimates.is_some() && !self.live
    }
}
