//! The checks of a migration's start, repeated before it prepares the nodes or switches the network.
//! An offline rollback repeats only those of what ends its outage. Before the old plugin is removed,
//! the recheck confirms that the new one works.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::ClusterNetwork;
use windlass_cluster::{Cluster, PoolName};
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{Bearing, HealthFinding, NextStep};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, WAIT};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::machine_health::{ListHealthChecks, PauseHealthCheck, is_ours};
use windlass_openshift::max_unavailable::SetMaxUnavailable;
use windlass_openshift::node_health::{ListNodeHealthChecks, PauseNodeHealthCheck};
use windlass_openshift::preflight::{RunActivities, reconcilers, shared};
use windlass_openshift::recheck::{Recheck, RecheckFindings, RecheckSubject, read_health};
use windlass_openshift::round::OpenRound;

use crate::check::{CheckMigration, NETWORK_CHECKS, TUNNELS};
use crate::live::StartLiveMigration;
use crate::operator::PrepareMigration;
use crate::reboot::{ArmReboot, CheckLogins, CheckServers, RebootMethod};
use crate::remove::{ClearPluginSettings, DeleteNamespace};
use crate::switch::SwitchPlugin;
use crate::tunnels::CheckTunnels;
use crate::{CLUSTER, NetworkPlugin, narrowed};

pub type FindMigrationObstacles = Recheck<MigrationChecks>;

/// The disruption that a migration has ahead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationStage {
    /// The end of a migration that was requested before the run.
    TakeBack,
    /// The preparation of the nodes, or the start of a live migration.
    #[default]
    Rollouts,
    /// It drains no node.
    Switch,
    /// The deletion of what the old plugin has left, in the cluster or in the cloud.
    Removal,
}

impl MigrationStage {
    /// As hooks name it.
    pub fn name(self) -> &'static str {
        match self {
            Self::TakeBack | Self::Rollouts => "prepare",
            Self::Switch => "network-migration",
            Self::Removal => "remove-old-plugin",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationChecks {
    pub next: MigrationStage,
    /// As at the start.
    pub check: CheckMigration,
    #[serde(default, skip_serializing_if = "RebootMethod::is_daemon")]
    pub reboot_by: RebootMethod,
    /// The cloud whose security groups the tunnels cross.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud: Option<String>,
    /// Whether the next step moves the pods to another plugin. Only the workflow reads it.
    #[serde(skip)]
    pub is_switch: bool,
}

impl RecheckSubject for MigrationChecks {
    const ACTIVITY: &'static str = "find-migration-obstacles";

    fn steps(&self) -> Vec<String> {
        vec![self.next.name().to_owned()]
    }

    fn watched_step(&self) -> Option<NextStep> {
        if self.next == MigrationStage::Removal {
            return Some(NextStep::End);
        }
        (!self.is_rollback()).then_some(NextStep::AllNodes)
    }

    fn step_of_pool(&self, _: &PoolName) -> Option<String> {
        (self.next == MigrationStage::Rollouts).then(|| self.next.name().to_owned())
    }

    fn is_point_of_no_return(&self) -> bool {
        self.next == MigrationStage::Removal
    }

    fn asks_about_alerts(&self) -> bool {
        self.is_point_of_no_return() || (self.is_switch && !self.is_rollback())
    }

    fn is_repair(&self) -> bool {
        self.is_rollback()
    }

    fn permissions() -> Vec<Permission> {
        [
            WAIT.to_vec(),
            CheckMigration::permissions(),
            ListHealthChecks::permissions(),
            ListNodeHealthChecks::permissions(),
        ]
        .concat()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        if self.next == MigrationStage::Removal {
            return Box::pin(self.check_new_plugin(cx, accepted)).await;
        }
        let step = self.next.name();
        let mut found = RecheckFindings::default();
        let check = CheckMigration { reboot_by: self.reboot_by.clone(), ..self.check.clone() };
        if let Some(network) = Box::pin(check.repeat(cx.world(), self.next)).await? {
            let mut parts = vec![Box::pin(self.check_access(cx)).await?, network];
            if !self.is_rollback() {
                let drains = self.next != MigrationStage::Switch;
                let sizes = &self.check.max_unavailable;
                parts.push(Box::pin(shared::recheck_reboots(cx, sizes, step, drains)).await?);
            }
            parts.push(Box::pin(self.check_hosts(cx)).await?);
            for part in parts {
                found.merge(part);
            }
            if !self.is_rollback() {
                let owners = reconcilers::check(cx.world(), &self.writes_ahead()).await?;
                found.add_checks(step, owners.as_slice());
            }
        }
        if self.is_rollback() {
            return Ok(found);
        }
        // They come first, since of two obstacles with one key the firm one must stay.
        let health = read_health(cx, &NextStep::AllNodes, accepted).await?;
        let mut all = RecheckFindings::of_health(step, health);
        all.merge(found);
        Ok(all)
    }
}

impl MigrationChecks {
    fn is_rollback(&self) -> bool {
        self.check.to.is_prepared_after_switch()
    }

    /// The start's checks are about a switch, and none of them can harm a deletion. What counts is
    /// whether the cluster works on the new plugin now.
    async fn check_new_plugin(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
    ) -> Result<RecheckFindings, ActivityError> {
        let step = self.next.name();
        let health = read_health(cx, &NextStep::End, accepted).await?;
        let mut found = RecheckFindings::of_health(step, against_removal(health));
        // The removal of another plugin refuses by itself. The cloud knows nothing of the cluster.
        if self.check.from == NetworkPlugin::Kuryr {
            let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
            let (active, to) = (network.status.network_type, self.check.to);
            if active != to.name() {
                let line = format!("the cluster's network is {active}, and no longer {to}");
                let blocked = NETWORK_CHECKS.blocked(NETWORK_CHECKS.row.id, &[line]);
                found.add_checks(step, &blocked.checks);
            }
        }
        Ok(found)
    }

    /// What its steps need on any cluster. The plan has demanded the writes among them.
    pub fn needed_permissions(&self) -> BTreeSet<Permission> {
        let CheckMigration { from, to, live, .. } = self.check;
        let mut needed = [
            SwitchPlugin::permissions(),
            ClearPluginSettings::permissions(),
            DeleteNamespace::permissions(),
        ]
        .concat();
        if !live && self.reboot_by.is_daemon() {
            needed.extend(ArmReboot::permissions());
        }
        if !self.check.max_unavailable.is_empty() {
            needed.extend(SetMaxUnavailable::permissions());
        }
        if !self.check.in_rounds.is_empty() {
            needed.extend(OpenRound::permissions());
        }
        let needed = needed.into_iter();
        needed.flat_map(|one| narrowed(one, from, to)).collect()
    }

    async fn check_access(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<RecheckFindings, ActivityError> {
        let mut needed = self.needed_permissions();
        let of_machines = ListHealthChecks {}.run(cx.clone()).await?;
        if of_machines.iter().any(|it| it.paused.as_deref().is_none_or(is_ours)) {
            needed.extend(PauseHealthCheck::permissions());
        }
        let of_nodes = ListNodeHealthChecks {}.run(cx.clone()).await?;
        if !of_nodes.is_empty() {
            needed.extend(PauseNodeHealthCheck::permissions());
        }
        Ok(RecheckFindings::of_access(cx.world(), self.next.name(), needed).await)
    }

    /// The logins for the reboots, and the tunnels.
    async fn check_hosts(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<RecheckFindings, ActivityError> {
        let step = self.next.name();
        let mut found = RecheckFindings::default();
        let logins = match self.reboot_by.clone() {
            RebootMethod::Daemon => None,
            RebootMethod::Ssh { user } => Some(CheckLogins { user }.run(cx.clone()).await?),
            RebootMethod::OpenStack { cloud } => {
                Some(CheckServers { cloud }.run(cx.clone()).await?)
            }
        };
        if let Some(logins) = logins {
            found.add_checks(step, &logins.findings().checks);
        }
        if let Some(cloud) = self.cloud.clone()
            && !self.is_rollback()
        {
            let port = self.check.settings.geneve_port;
            let tunnels = CheckTunnels { cloud, port }.run(cx.clone()).await;
            if let Ok(tunnels) = tunnels {
                found.add_checks(step, &tunnels.findings().checks);
            } else {
                found.unread.insert(TUNNELS.to_owned());
            }
        }
        Ok(found)
    }

    /// Up to the point of no return.
    fn writes_ahead(&self) -> Vec<LastingWrite> {
        let CheckMigration { from, to, live, .. } = self.check;
        if live {
            return StartLiveMigration { from, to }.lasting_writes();
        }
        let mut writes = Vec::new();
        if self.next != MigrationStage::Switch {
            let request = PrepareMigration {
                to,
                features: self.check.features,
                settings: self.check.settings.clone(),
            };
            writes.extend(request.lasting_writes());
        }
        let switch = SwitchPlugin { from, to, cluster_network: self.check.cluster_network.clone() };
        writes.extend(switch.lasting_writes());
        writes
    }
}

/// Keeps the findings that a broken network can cause: faults of operators, and nodes that are not
/// ready. A rollout or a cordon can't harm a deletion. No one may accept that the network itself is
/// unavailable.
fn against_removal(mut health: Vec<HealthFinding>) -> Vec<HealthFinding> {
    health.retain(|it| it.key.check == "operators" || it.key.symptom == "not-ready");
    for finding in &mut health {
        let operator = SubjectKind::Operator.name_in(&finding.key.object);
        if operator == Some("network") && finding.key.symptom == "unavailable" {
            (finding.bearing, finding.is_accepted) = (Bearing::Holds, false);
        }
    }
    health
}

#[cfg(test)]
mod tests {
    use windlass_cluster::Snapshot;
    use windlass_cluster::testing::fixtures::{condition, healthy, node, operator, pool};
    use windlass_cluster::views::Status;
    use windlass_common::condition::health::findings;

    use super::*;

    fn upset(snapshot: &mut Snapshot, name: &str, kind: &str, status: Status) {
        if !snapshot.operators.contains_key(name) {
            let mut new = snapshot.operators.values().next().unwrap().as_ref().clone();
            new.metadata.name = Some(name.to_owned());
            std::sync::Arc::make_mut(&mut snapshot.operators).insert(name.to_owned(), new.into());
        }
        operator(snapshot, name, |it| {
            it.status.conditions.retain(|it| it.kind != kind);
            it.status.conditions.push(condition(kind, status, "it has failed"));
        });
    }

    #[test]
    fn only_what_a_broken_network_can_cause_stops_the_removal() {
        type Row = (&'static str, fn(&mut Snapshot));
        let rows: &[Row] = &[
            ("holds", |it| {
                upset(it, "network", "Available", Status::False);
            }),
            ("asks", |it| upset(it, "network", "Degraded", Status::True)),
            ("asks", |it| {
                upset(it, "ingress", "Available", Status::False);
            }),
            ("asks", |it| {
                node(it, "worker-0", |it| {
                    it.status.conditions[0].status = Status::Unknown;
                });
            }),
            ("", |it| upset(it, "network", "Progressing", Status::True)),
            ("", |it| {
                node(it, "master-0", |it| it.spec.unschedulable = true);
            }),
            ("", |it| {
                pool(it, "master", |it| it.spec.configuration.name.push('1'));
            }),
        ];
        for (row, (expect, edit)) in rows.iter().enumerate() {
            let mut snapshot = healthy();
            edit(&mut snapshot);
            let health = findings(&snapshot, &[], &NextStep::End, &AcceptedFindings::new());
            let found = RecheckFindings::of_health("step", against_removal(health));
            let stops = found.obstacles.iter();
            let stops: String = stops.map(|it| if it.is_firm { "holds" } else { "asks" }).collect();
            assert_eq!(stops, *expect, "row {row}");
        }
    }
}
