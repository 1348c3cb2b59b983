//! `sdn-to-ovn` and `ovn-to-sdn`: switch a cluster's network plugin, offline or live. Source: the
//! vendor's procedures; docs/sdn-to-ovn.md explains the deviations.

mod adopt;
mod checks;
mod clean_up;
mod egress;
mod live;
mod prepare;
mod reboot;
mod rollback;
mod stranded;
mod switch;
mod waits;

use serde::{Deserialize, Serialize};
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::backup::BackUpNetwork;
use windlass_activities::network::check::{CheckMigration, MigrationReport};
use windlass_activities::network::egress::AwaitEgress;
use windlass_activities::network::infer::InferStep;
use windlass_activities::network::operator::{
    AwaitNetworkOperator, EndMigration, PrepareMigration,
};
use windlass_activities::network::policies::{BackUpHostPolicies, DeleteHostPolicy};
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::{
    ArmReboot, AwaitReboots, Boot, CheckLogins, CheckServers, ReadBoots, ReadServers, RebootMethod,
    RebootServer,
};
use windlass_activities::network::remove::{
    AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace,
};
use windlass_activities::network::settings::{ClusterRange, Features, OvnSettings};
use windlass_activities::network::stranded::AwaitPods;
use windlass_activities::network::switch::{AwaitMultus, SwitchPlugin};
use windlass_activities::network::tunnels::CheckTunnels;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::estimate::ReadEstimates;
use windlass_activities::update::pool::{AwaitPool, ListPools};
use windlass_activities::update::verify::CheckHealth;
use windlass_activities::windows::{Calendar, FindWindow};
use windlass_engine::{WorkflowContext, WorkflowResult};

use crate::declaration::{Activities, Declaration, Purpose, RoleScope, cards};
use crate::temporary_changes::{HEALTH_CHECK_ACTIVITIES, TemporaryChanges};

pub(crate) use adopt::AdoptionOutcome;

/// Activities used by every migration and its plan.
pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards![
        AwaitEgress,
        AwaitMultus,
        AwaitNamespaceGone,
        AwaitNetworkOperator,
        AwaitPods,
        AwaitPool,
        AwaitReboots,
        BackUpHostPolicies,
        BackUpNetwork,
        CheckHealth,
        CheckLogins,
        CheckMigration,
        CheckPrepared,
        CheckServers,
        CheckTunnels,
        ClearPluginSettings,
        DeleteHostPolicy,
        DeleteNamespace,
        EndMigration,
        FindWindow,
        ListPools,
        PrepareMigration,
        ReadBoots,
        ReadEstimates,
        ReadServers,
        RebootServer,
        SwitchPlugin
    ]),
    Activities::Optional(Purpose::Hosts, cards![ArmReboot]),
    Activities::Optional(Purpose::AdoptProcedure, cards![InferStep]),
];

/// The key that records an unfinished migration as pending.
pub(crate) const UNFINISHED_KEY: &str = "network-migration";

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
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkMigrated {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
    /// Observations during the run, one line each.
    pub evidence: Vec<String>,
}

pub(crate) const SDN_TO_OVN: Declaration = Declaration {
    name: "sdn-to-ovn",
    revision: 1,
    summary: "migrate the network from OpenShift SDN to OVN-Kubernetes, rebooting all nodes at once",
    activities: &[ACTIVITIES, HEALTH_CHECK_ACTIVITIES, live::ACTIVITIES],
    scope: RoleScope::Migration {
        from: NetworkPlugin::OpenShiftSdn,
        to: NetworkPlugin::OvnKubernetes,
    },
    options: |input| Ok(input.to::<NetworkMigration>()?.into()),
    register: |declaration, registry| declaration.bind(registry, sdn_to_ovn),
};

/// Migrates a cluster from OpenShift SDN to OVN-Kubernetes.
pub async fn sdn_to_ovn(
    ctx: WorkflowContext,
    input: NetworkMigration,
) -> WorkflowResult<NetworkMigrated> {
    migrate(
        ctx,
        input,
        NetworkPlugin::OpenShiftSdn,
        NetworkPlugin::OvnKubernetes,
    )
    .await
}

pub(crate) const OVN_TO_SDN: Declaration = Declaration {
    name: "ovn-to-sdn",
    revision: 1,
    summary: "migrate the network back from OVN-Kubernetes to OpenShift SDN",
    activities: &[
        ACTIVITIES,
        HEALTH_CHECK_ACTIVITIES,
        live::ACTIVITIES,
        rollback::ACTIVITIES,
    ],
    scope: RoleScope::Migration {
        from: NetworkPlugin::OvnKubernetes,
        to: NetworkPlugin::OpenShiftSdn,
    },
    options: |input| Ok(input.to::<NetworkMigration>()?.into()),
    register: |declaration, registry| declaration.bind(registry, ovn_to_sdn),
};

/// Migrates a cluster from OVN-Kubernetes back to OpenShift SDN.
pub async fn ovn_to_sdn(
    ctx: WorkflowContext,
    input: NetworkMigration,
) -> WorkflowResult<NetworkMigrated> {
    migrate(
        ctx,
        input,
        NetworkPlugin::OvnKubernetes,
        NetworkPlugin::OpenShiftSdn,
    )
    .await
}

/// On any outcome, resumes paused health checks unless reboots are pending.
async fn migrate(
    ctx: WorkflowContext,
    input: NetworkMigration,
    from: NetworkPlugin,
    to: NetworkPlugin,
) -> WorkflowResult<NetworkMigrated> {
    let mut changes = TemporaryChanges::default();
    let mut run = MigrationRun::new(&ctx, &input, from, to);
    let done = if input.live {
        Box::pin(run.go_live(&mut changes)).await
    } else if input.adopt {
        run.take_over(&mut changes).await
    } else {
        run.execute(&mut changes).await
    };
    run.end(changes, done).await
}

/// A migration in progress.
pub(crate) struct MigrationRun<'a> {
    ctx: &'a WorkflowContext,
    input: &'a NetworkMigration,
    from: NetworkPlugin,
    to: NetworkPlugin,
    /// The cluster's cloud, if known.
    cloud: Option<String>,
    pub(crate) evidence: Vec<String>,
    /// How many nodes the cluster had when it was checked.
    nodes: u32,
    outage: OutageState,
    /// Whether the first change was made or is now allowed.
    is_open: bool,
}

/// Whether nodes will boot without a network or without a drain.
enum OutageState {
    /// The plugin is not switched, or every node is back.
    None,
    /// The plugin is switched, but not every node got a reboot request.
    Switched,
    /// These will reboot regardless of the run's outcome.
    RebootsRequested(Vec<Boot>),
    /// The network operator reboots them in turn, regardless of the run's outcome.
    Rolling,
}

impl<'a> MigrationRun<'a> {
    pub(crate) fn new(
        ctx: &'a WorkflowContext,
        input: &'a NetworkMigration,
        from: NetworkPlugin,
        to: NetworkPlugin,
    ) -> Self {
        let cloud = match &input.reboot_by {
            RebootMethod::OpenStack { cloud } => Some(cloud.clone()),
            RebootMethod::Daemon | RebootMethod::Ssh { .. } => None,
        };
        Self {
            ctx,
            input,
            from,
            to,
            cloud,
            evidence: Vec::new(),
            nodes: 0,
            outage: OutageState::None,
            is_open: false,
        }
    }

    /// Sets the cloud, unless one is already set for reboots.
    pub(crate) fn on_cloud(self, cloud: &str) -> Self {
        Self {
            cloud: self.cloud.or_else(|| Some(cloud.to_owned())),
            ..self
        }
    }

    async fn execute(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        let report = self.preflight().await?;
        self.cut_over(&report, changes).await?;
        self.clean_up(report.old_namespace).await
    }

    /// Runs from the first backup until the cluster is healthy on the new plugin.
    pub(crate) async fn cut_over(
        &mut self,
        report: &MigrationReport,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<()> {
        self.ask_for_etcd_backup().await?;
        let copy = self.back_up(Some(report)).await?;
        self.end_leftover(report, changes).await?;
        self.delete_host_policies(report).await?;
        if self.is_rollback() {
            self.roll_back(changes).await?;
        } else {
            self.prepare(changes).await?;
            let boots = self.switch().await?;
            self.reboot(&boots).await?;
        }
        changes.resume_health_checks(self.ctx).await?;
        self.compare_egress(report, &copy).await
    }

    /// Ends the run, on any outcome.
    pub(crate) async fn end(
        mut self,
        mut changes: TemporaryChanges,
        done: WorkflowResult<()>,
    ) -> WorkflowResult<NetworkMigrated> {
        if done.is_err() {
            self.end_outage(&mut changes).await;
        }
        let migrated = NetworkMigrated {
            from: self.from,
            to: self.to,
            evidence: self.evidence,
        };
        changes.end(self.ctx, done.map(|()| migrated)).await
    }
}
