//! The network operator's progress. Its conditions turn false again in later phases and are reset
//! at the end, so a phase counts as reached if it or a later one is reported. A worker that was
//! down for a day misses none.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterNetwork, Conditions as _};

use crate::NetworkPlugin;

/// The phases of a live migration, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LivePhase {
    /// The new plugin runs beside the old one.
    Deployed,
    /// Every node has rebooted with an MTU that fits both plugins.
    MtuReady,
    /// Every node has rebooted with its final configuration.
    InUse,
    /// The old plugin is removed.
    Finished,
}

impl LivePhase {
    pub const ALL: [Self; 4] = [Self::Deployed, Self::MtuReady, Self::InUse, Self::Finished];

    /// Whether every node drains and reboots on the way to it.
    pub fn reboots(self) -> bool {
        matches!(self, Self::MtuReady | Self::InUse)
    }

    /// Its 1-based position.
    pub fn number(self) -> usize {
        self as usize + 1
    }

    /// The condition that explains why the phase is not reached yet.
    pub(super) fn condition(self) -> &'static str {
        match self {
            Self::Deployed => "NetworkTypeMigrationTargetCNIAvailable",
            Self::MtuReady => "NetworkTypeMigrationMTUReady",
            Self::InUse => "NetworkTypeMigrationTargetCNIInUse",
            Self::Finished => "NetworkTypeMigrationOriginalCNIPurged",
        }
    }

    pub(super) fn is_reached(self, network: &ClusterNetwork, to: NetworkPlugin) -> bool {
        reached(network, to) >= Some(self)
    }
}

pub(super) fn is_in_progress(network: &ClusterNetwork) -> bool {
    network.holds("NetworkTypeMigrationInProgress").is_some()
}

fn reached(network: &ClusterNetwork, to: NetworkPlugin) -> Option<LivePhase> {
    let holds = |phase: LivePhase| network.holds(phase.condition()).is_some();
    let is_applied = network.status.network_type == to.name();
    let migration = &network.status.migration;
    if network.spec.network_type != to.name() {
        None
    } else if !is_in_progress(network) {
        // The reason NetworkTypeMigrationCompleted also appears before a migration.
        (is_applied && migration.network_type.is_empty() && migration.mtu.is_none())
            .then_some(LivePhase::Finished)
    } else if holds(LivePhase::InUse) {
        Some(LivePhase::InUse)
    } else if holds(LivePhase::MtuReady) || is_applied && migration.mtu.is_none() {
        Some(LivePhase::MtuReady)
    } else {
        (holds(LivePhase::Deployed) || migration.mtu.is_some()).then_some(LivePhase::Deployed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::LivePhase::{Deployed, Finished, InUse, MtuReady};
    use super::*;

    /// upstream: live-phases
    #[test]
    fn a_phase_stays_reached_when_its_condition_turns_false_again() {
        let sdn = NetworkPlugin::OpenShiftSdn;
        let ovn = NetworkPlugin::OvnKubernetes;
        let check = |to: NetworkPlugin,
                     applied: NetworkPlugin,
                     migration: &Value,
                     holding: &[&str],
                     expect| {
            let conditions: Vec<Value> = holding
                .iter()
                .map(
                    |name| json!({"type": format!("NetworkTypeMigration{name}"), "status": "True"}),
                )
                .collect();
            let status = json!({
                "networkType": applied.name(),
                "migration": migration,
                "conditions": conditions,
            });
            let network = serde_json::from_value(
                json!({"spec": {"networkType": to.name()}, "status": status}),
            )
            .unwrap();
            assert_eq!(reached(&network, to), expect, "{status}");
        };
        let with_mtu = json!({"networkType": "OpenShiftSDN", "mtu": {}});
        let without_mtu = json!({"networkType": "OVNKubernetes"});
        check(ovn, sdn, &Value::Null, &[], None);
        check(ovn, sdn, &Value::Null, &["InProgress"], None);
        check(ovn, sdn, &with_mtu, &["InProgress"], Some(Deployed));
        check(ovn, sdn, &with_mtu, &["InProgress", "MTUReady"], Some(MtuReady));
        check(ovn, ovn, &without_mtu, &["InProgress", "TargetCNIAvailable"], Some(MtuReady));
        check(ovn, ovn, &Value::Null, &["InProgress", "TargetCNIInUse"], Some(InUse));
        check(ovn, ovn, &Value::Null, &[], Some(Finished));
        // An offline migration after its switch.
        check(ovn, ovn, &without_mtu, &[], None);
        // On rollback, the type changes with the first rollout.
        check(sdn, sdn, &with_mtu, &["InProgress", "TargetCNIAvailable"], Some(Deployed));
    }
}
