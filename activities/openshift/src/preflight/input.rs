//! The parameters of a preflight.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::PoolName;
use windlass_common::check::AcceptedCheck;
use windlass_common::drain::PodDeletion;
use windlass_common::release::{Minor, Release};

use crate::alerts::AlertSettings;
use crate::health::PrometheusProbe;

/// Checks whether a cluster is ready for an EUS-to-EUS update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub struct Preflight {
    pub target: Minor,
    /// How long pools may stay paused.
    pub pause_days: u32,
    /// The minor releases on the path; empty means a full EUS-to-EUS update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hops: Vec<Minor>,
    /// The releases that are pinned already.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<Release>,
    /// Whether the releases come from no update service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_digest: bool,
    /// The longest maintenance window; none if there are no windows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_seconds: Option<u64>,
    /// The step that needs the longest window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_step: Option<LongestStep>,
    /// Accepted risks of conditional updates, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
    /// The activities whose permissions are checked; empty means those of an update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub activities: Vec<String>,
    /// The Prometheus of a probes file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<PrometheusProbe>,
    /// For the cluster's own monitoring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<AlertSettings>,
    /// Describes the active calendar blackout, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blackout: Option<String>,
    /// Blocking checks that the user has accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    /// Pools that an earlier run left paused, and that this one takes over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_paused: Vec<PoolName>,
    /// Whether the run needs admission policies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub enforce_pause: bool,
    /// Whether the run backs up etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub backs_up: bool,
    /// Whether the run updates OLM's operators. Its forecast then judges their limits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub updates_operators: bool,
    /// Whether the run gives RHEL nodes the playbook, and so finishes those that wait for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub updates_rhel: bool,
    /// The pools' `maxUnavailable` during the run, where it differs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub max_unavailable: BTreeMap<PoolName, String>,
    /// Whether nodes of a side pool are down together with those of another pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub side_by_side: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_blocking_pods: Option<PodDeletion>,
    /// Whether the run only rolls the changes that wait in paused pools.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_changes: bool,
}

/// The step of a run that needs the longest window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LongestStep {
    pub name: String,
    pub p90_seconds: u64,
}

impl Preflight {
    /// For an EUS-to-EUS update without windows or accepted risks.
    pub fn new(target: Minor, pause_days: u32) -> Self {
        Self {
            target,
            pause_days,
            hops: Vec::new(),
            releases: Vec::new(),
            by_digest: false,
            window_seconds: None,
            longest_step: None,
            accepted_risks: Vec::new(),
            activities: Vec::new(),
            prometheus: None,
            alerts: None,
            blackout: None,
            accepted_checks: Vec::new(),
            left_paused: Vec::new(),
            enforce_pause: false,
            backs_up: false,
            updates_operators: false,
            updates_rhel: false,
            max_unavailable: BTreeMap::new(),
            side_by_side: false,
            delete_blocking_pods: None,
            rolls_changes: false,
        }
    }
}
