//! Detects migration blockers before anything is changed.
//!
//! The cluster is read once; each check is a pure function of the result.
//! docs/reference/preflight.md lists them.

mod facts;
mod hosts;
mod live;
mod outage;
mod packets;
mod repeat;
mod state;
mod subnets;
mod workloads;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{NetworkOperator, View as _};
use windlass_cluster::{Cluster, PoolName};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, lists_all_pods};
use windlass_common::meaning::{FieldReading, FieldValue, Meaning, Premise};
use windlass_common::rbac::{CONFIG, MACHINE_CONFIG, Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::max_unavailable::{PoolSizes, resized};
use windlass_openshift::pool::PoolState;
use windlass_openshift::preflight::table::{self, families};
use windlass_openshift::preflight::{Check, CheckFamily, CheckIds, Headroom, PlanFindings, shared};
use windlass_openshift::registry::READ_RULES;

use crate::NetworkPlugin;
use crate::egress::{Egress, Moment, ranges_unknown, stalls_live_rollback};
use crate::fit::{Schedule, Stretch};
use crate::machines::INSTALL_CONFIG;
use crate::operator::PrepareMigration;
use crate::policies::{HostPolicy, in_the_way};
use crate::rbac::{
    CHECK_FROM_SDN, CHECK_TO_OVN, FEATURE_GATES, HOST_POLICIES, LIST_EGRESS, LIST_OLD_DAEMONS,
    ONLY_ON_OVN, READ_CONFIG, READ_OPERATOR,
};
use crate::reboot::RebootMethod;
use crate::settings::{ClusterRange, Features, OvnSettings};
use facts::NetworkFacts;

pub(crate) use facts::PROBED_MTU;
pub use live::needs_newer_release;

/// The checks of all three migrations.
pub const NETWORK_CHECKS: CheckFamily = CheckFamily {
    row: families::NETWORK,
    shares: shared::BEFORE_REBOOTS,
    others: &[
        DAEMON_SETS,
        EGRESS,
        MTU,
        NODE_IP,
        OUTAGE_IMAGES,
        OUTAGE_WEBHOOKS,
        PROXY_CHECK,
        REBOOTS,
        TOKEN,
        TUNNELS,
        table::RECONCILERS.id,
        table::WINDOW.id,
    ],
};

/// You have DaemonSets of your own in the old plugin's namespace. If you accept that, a live
/// migration waits until you remove them. An offline one only warns, and deletes them.
const DAEMON_SETS: &str = "daemon-sets";
/// A namespace has several egress network policies. If you accept that, some are not migrated; the
/// backup has them.
const EGRESS: &str = "egress";
/// The MTU is too large for a host, or a migration to OVN-Kubernetes has a custom MTU without
/// `--mtu`. Large packets would be lost.
const MTU: &str = "mtu";
/// In a live migration, a node's IP is not on the default interface. Pods on the two plugins could
/// not reach each other.
const NODE_IP: &str = "node-ip";
/// In an offline migration, the release's only mirrors run in this cluster. The nodes could not
/// pull the new plugin, and the outage would not end.
const OUTAGE_IMAGES: &str = "outage-images";
/// In an offline migration, a webhook in pods would refuse the reboot requests. The outage would
/// last until you let the webhook fail open.
const OUTAGE_WEBHOOKS: &str = "outage-webhooks";
/// `--cluster-network` has new ranges on a cluster with a proxy. Every node would drain and reboot
/// a third time, without a gate or a window.
pub const PROXY_CHECK: &str = "proxy-rollout";
/// `--reboot-by ssh` or `openstack` can't reboot a host. The outage would last until you reboot it.
pub(crate) const REBOOTS: &str = "reboots";
/// An offline migration has a token from `oc login`. The outage would last until you resume with
/// another login, so use the installer's kubeconfig or a service account.
const TOKEN: &str = "token";
/// Security groups block the Geneve port. Pods on different nodes could not reach each other.
pub(crate) const TUNNELS: &str = "tunnels";

/// Checks for anything that would stop a migration halfway.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckMigration {
    /// The expected current plugin.
    pub from: NetworkPlugin,
    /// The plugin to migrate to.
    pub to: NetworkPlugin,
    /// The features to migrate.
    #[serde(default, skip_serializing_if = "Features::is_default")]
    pub features: Features,
    /// Settings of the new plugin.
    #[serde(default, skip_serializing_if = "OvnSettings::is_default")]
    pub settings: OvnSettings,
    /// New pod ranges, if they change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster_network: Vec<ClusterRange>,
    /// Whether the migration was already requested, so pools may be rolling.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopt: bool,
    /// Use the operator-driven limited live migration instead of the offline one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
    /// How the hosts will be rebooted. Older histories lack it.
    #[serde(default, skip_serializing_if = "RebootMethod::is_daemon")]
    pub reboot_by: RebootMethod,
    /// The values that the pools get for their rollouts.
    #[serde(default, skip_serializing_if = "PoolSizes::is_empty")]
    pub max_unavailable: PoolSizes,
    /// Set if the rollouts must fit a window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Box<Schedule>>,
    /// The pools that the run keeps paused, to prepare them in rounds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_rounds: Vec<PoolName>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationReport {
    /// Problems to fix first, one line each.
    pub blockers: Vec<String>,
    #[serde(default, skip_serializing_if = "CheckIds::is_empty")]
    pub check_ids: CheckIds,
    /// One line each.
    pub warnings: Vec<String>,
    /// The checks that it shares with the updates. Older reports have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
    /// Non-empty pools, sorted by name, as they will be during their rollouts.
    pub pools: Vec<PoolState>,
    /// The UID of the old plugin's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_namespace: Option<String>,
    /// An offline migration that was requested earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leftover: Option<String>,
    /// Host network policies that conflict with the new plugin's bridge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_policies: Vec<HostPolicy>,
    /// Egress config for the operator to migrate, if the plugin supports it. Absent in reports from
    /// older builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Egress>,
    /// Method-specific blockers. Absent for Kuryr, which has one method, and in reports from older
    /// builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ways: Option<ModeBlockers>,
    /// Whether `spec.networkType` names the new plugin already.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_switched: bool,
    /// How much of a window the rollouts reserve, if none is long enough for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserve_seconds: Option<u64>,
    /// For a run with windows: what a plan may propose, by pool.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headroom: BTreeMap<String, Headroom>,
}

impl MigrationReport {
    pub fn findings(&self) -> PlanFindings {
        let nodes: u32 = self.pools.iter().map(|pool| pool.nodes).sum();
        let passed =
            format!("the network can be migrated on {nodes} nodes in {} pools", self.pools.len());
        let mut findings =
            NETWORK_CHECKS.findings(&self.blockers, &self.check_ids, &self.warnings, &passed);
        findings.checks.extend(self.checks.iter().cloned());
        findings.headroom.clone_from(&self.headroom);
        findings
    }
}

/// Blockers that apply to only one migration method.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ModeBlockers {
    pub offline: Vec<String>,
    pub live: Vec<String>,
}

impl ClusterActivity for CheckMigration {
    card!("check-network-migration", Observe);
    const PLANNING: Planning<Self> = Planning::Check(|report: &mut MigrationReport| {
        let findings = report.findings();
        report.blockers.clear();
        report.checks.clear();
        findings
    });
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .finds(|step, _| {
            let is_switched = step.adopt && step.live;
            let plugin = if is_switched { step.to } else { step.from };
            Some(FieldReading::first([FieldValue::named(plugin.name())]))
        })
        .establishes(|step, report| {
            let is_requested = step.adopt || report.leftover.as_deref() == Some(step.to.name());
            let is_due = step.to.is_prepared_after_switch() && !step.live && !is_requested;
            Vec::from_iter(is_due.then(|| not_requested(step.to)))
        });
    type Output = MigrationReport;

    fn summary(&self) -> String {
        format!("check what blocks the migration from {} to {}", self.from, self.to)
    }

    fn permissions() -> Vec<Permission> {
        [
            CHECK_REQUIRED,
            LIST_EGRESS,
            CHECK_OPTIONAL,
            CHECK_TO_OVN,
            CHECK_FROM_SDN,
            ONLY_ON_OVN,
            READ_RULES,
            &windlass_openshift::preflight::rbac::before_reboots(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationReport, ActivityError> {
        let mut facts = Box::pin(NetworkFacts::read_required(cx.world(), self.from)).await?;
        Box::pin(facts.read_optional(cx.world(), self.from)).await?;
        // A rollback, or the rest of a migration, may be what brings the cluster back.
        let is_repair = self.adopt || self.to == NetworkPlugin::OpenShiftSdn;
        let found = shared::before_reboots(&cx, &self.max_unavailable, is_repair).await?;
        let mut report = MigrationReport { checks: found.checks, ..self.judge(&facts) };
        if let Some(schedule) = &self.schedule {
            report.headroom = found.headroom;
            let fit = schedule.fit(&report.pools, self.stretch(&report, schedule), cx.now());
            report.checks.push(fit.check);
            report.reserve_seconds = fit.reserve.map(|it| it.as_secs());
        }
        Ok(report)
    }
}

/// The rollback to this plugin is not requested yet. The run first clears any other request.
fn not_requested(to: NetworkPlugin) -> Premise {
    Premise::about::<NetworkOperator>(None, "cluster", "spec.migration")
        .broken_if(format!("the migration to {to} was requested"), move |found| {
            found.is_some_and(|it| it.spec.migration.network_type == to.name())
        })
        .only_until(PrepareMigration::NAME)
        .yields_to_repairs()
}

const CHECK_REQUIRED: &[Permission] = &[
    on("get", CONFIG, "infrastructures").named("cluster"),
    READ_CONFIG,
    READ_OPERATOR,
    on("get", CONFIG, "clusterversions").named("version"),
    on("list", MACHINE_CONFIG, "machineconfigpools"),
    on("list", "", "nodes"),
    on("list", "nmstate.io", HOST_POLICIES),
    on("list", "nmstate.io", "nodenetworkstates"),
    within("kube-system", "get", "", "configmaps").named(INSTALL_CONFIG.1),
    on("get", "", "namespaces"),
    // Egress router pods, wherever they are.
    on("list", "", "pods"),
];

/// Without one of these, or of the next three lists, the check warns that it skipped the subject.
const CHECK_OPTIONAL: &[Permission] = &[
    within(PROBED_MTU.0, "get", "", "configmaps").named(PROBED_MTU.1),
    FEATURE_GATES,
    LIST_OLD_DAEMONS,
    on("list", "", "services"),
    on("get", CONFIG, "proxies").named("cluster"),
];

#[derive(Default)]
struct Objections {
    blockers: Vec<String>,
    check_ids: CheckIds,
    warnings: Vec<String>,
}

impl Objections {
    /// Adds blockers that the user may accept as the check `id`.
    fn block_acceptably(&mut self, id: &str, lines: impl IntoIterator<Item = String>) {
        for line in lines {
            self.check_ids.insert(line.clone(), id.to_owned());
            self.blockers.push(line);
        }
    }
}

/// Both methods are always checked, so a plan can compare them.
#[derive(Default)]
struct ByMode {
    both: Objections,
    offline: Objections,
    live: Objections,
}

impl CheckMigration {
    /// The longest part of the run that nothing can stop.
    fn stretch(&self, report: &MigrationReport, schedule: &Schedule) -> Stretch {
        if self.live {
            Stretch::Live
        } else if report.egress.as_ref().is_some_and(Egress::has_ips) {
            Stretch::UntilSwitch(schedule.reboot_interval_seconds)
        } else if report.leftover.as_ref().is_some_and(|it| it != self.from.name()) {
            Stretch::AllPools
        } else {
            Stretch::ControlPlane
        }
    }

    fn judge(&self, facts: &NetworkFacts) -> MigrationReport {
        let mut found = ByMode::default();
        let accepted = self.live && self.adopt && live::is_accepted(facts, self.to);
        if accepted {
            // The operator continues regardless of these findings.
            found.live.warnings.extend(state::stalled_pools(facts));
            state::nodes(self, facts, &mut found);
        } else {
            for subject in [
                state::check,
                Self::end_of_outage,
                live::check,
                packets::check,
                subnets::check,
                hosts::check,
                workloads::check,
                Self::egress,
            ] {
                subject(self, facts, &mut found);
            }
            found.both.warnings.extend(facts.unchecked.warning());
        }
        let ways = ModeBlockers {
            offline: found.offline.blockers.clone(),
            live: found.live.blockers.clone(),
        };
        let chosen = if self.live { found.live } else { found.offline };
        let mut pools: Vec<PoolState> =
            facts.pools.iter().map(PoolState::of).filter(|pool| pool.nodes > 0).collect();
        pools.sort_by(|a, b| a.name.cmp(&b.name));
        let needs_bridge = self.to == NetworkPlugin::OvnKubernetes && !accepted;
        MigrationReport {
            blockers: [found.both.blockers, chosen.blockers].concat(),
            check_ids: found.both.check_ids.into_iter().chain(chosen.check_ids).collect(),
            warnings: [found.both.warnings, chosen.warnings].concat(),
            checks: Vec::new(),
            headroom: BTreeMap::new(),
            pools: resized(&self.max_unavailable, pools),
            old_namespace: facts
                .namespace
                .as_ref()
                .map(|namespace| namespace.uid_text().to_owned()),
            leftover: facts.offline_migration().map(str::to_owned),
            host_policies: if needs_bridge {
                in_the_way(&facts.policies, &facts.states)
            } else {
                Vec::new()
            },
            egress: self.carried(facts),
            ways: (self.from != NetworkPlugin::Kuryr).then_some(ways),
            is_switched: facts.network.spec.network_type == self.to.name(),
            reserve_seconds: None,
        }
    }

    fn end_of_outage(&self, facts: &NetworkFacts, found: &mut ByMode) {
        let found = &mut found.offline;
        if facts.login_needs_pods {
            found.block_acceptably(TOKEN, [outage::LOGIN_NEEDS_PODS.to_owned()]);
        }
        let webhooks = outage::check_webhooks(&facts.outage_webhooks, self.reboot_by.is_daemon());
        found.block_acceptably(OUTAGE_WEBHOOKS, webhooks.blockers);
        found.warnings.extend(webhooks.warnings);
        let api_url = &facts.infrastructure.status.api_server_url;
        found.block_acceptably(OUTAGE_IMAGES, outage::own_mirror(&facts.mirrors, api_url));
    }

    fn egress(&self, facts: &NetworkFacts, found: &mut ByMode) {
        let features = self.features(facts);
        let moment = match (self.adopt, self.live) {
            (false, _) => Moment::BeforeRequest,
            (true, false) => Moment::AfterRequest,
            (true, true) => Moment::Live,
        };
        for object in &facts.unconvertible {
            found.both.blockers.extend(object.describe(features, moment));
        }
        found.both.block_acceptably(EGRESS, facts.egress.blockers(features));
        found.offline.warnings.extend(facts.egress.early_removal(features));
        found.both.warnings.extend(facts.egress.warnings(features));
        if self.to == NetworkPlugin::OpenShiftSdn
            && self.carried(facts).is_some_and(|egress| egress.has_ips())
        {
            found.offline.warnings.extend(ranges_unknown(&facts.nodes, facts.is_at_least(16)));
        }
        found.live.blockers.extend(
            stalls_live_rollback(&facts.nodes).filter(|_| self.to == NetworkPlugin::OpenShiftSdn),
        );
    }

    /// The egress config that the new plugin must end up with.
    fn carried(&self, facts: &NetworkFacts) -> Option<Egress> {
        let moved = facts.moved_egress.egress().unwrap_or_default();
        Some(facts.egress.egress()?.with_moved(moved).carried(self.features(facts)))
    }

    /// An adopted migration's features are read from the cluster.
    fn features(&self, facts: &NetworkFacts) -> Features {
        if self.adopt { Features::requested(&facts.operator) } else { self.features }
    }
}

/// The command that merges `fields` into the settings of OVN-Kubernetes.
fn patch_command(fields: &serde_json::Value) -> String {
    let patch = serde_json::json!({"spec": {"defaultNetwork": {"ovnKubernetesConfig": fields}}});
    format!("`oc patch network.operator cluster --type=merge -p '{patch}'`")
}

#[cfg(test)]
mod tests;
