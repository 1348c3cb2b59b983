//! A snapshot of a migrating cluster: both network objects, pools, nodes, DaemonSets and host boot
//! times.

use windlass_cluster::command::CommandLimits;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::{
    ClusterNetwork, ClusterOperator, Conditions as _, DaemonSet, MachineConfig, MachineConfigPool,
    Namespace, NetworkOperator, Node, Status, View as _, timestamp,
};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::pool::PoolState;

use crate::live::is_annotated;
use crate::operator::refusal;
use crate::prepared::{CheckPrepared, Configs, prepares, trouble};
use crate::reboot::{BOOT_TIME, Boot, Daemon, read_boot};
use crate::{CLUSTER, NetworkPlugin, daemons, silent};

/// Cluster state, read between two identical reads of both network objects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct MigrationSnapshot {
    pub(super) from: NetworkPlugin,
    pub(super) to: NetworkPlugin,
    /// `spec.networkType`.
    pub(super) wished: String,
    /// `status.networkType`.
    pub(super) applied: String,
    /// `status.migration.networkType`.
    pub(super) accepted: String,
    /// `spec.migration.networkType` of the operator's object.
    pub(super) asked: String,
    /// Another kind of change that is under way.
    pub(super) otherwise: Option<OtherNetworkChange>,
    /// The network operator's rejection message.
    pub(super) refused: Option<String>,
    /// Whether the old plugin's settings remain.
    pub(super) old_settings: bool,
    /// The old plugin's namespace: its uid, and whether it is being deleted.
    pub(super) old_namespace: Option<(String, bool)>,
    pub(super) old_daemons: bool,
    /// Creation times of the new plugin's namespace and DaemonSet.
    pub(super) new_namespace: Option<Timestamp>,
    pub(super) new_daemons: Option<Timestamp>,
    /// Non-empty pools by name, each with whether its target prepares the nodes.
    pub(super) pools: Vec<(PoolState, bool)>,
    /// The nodes by name.
    pub(super) nodes: Vec<MigratingNode>,
    /// Unhealthy operators.
    pub(super) unwell: Vec<String>,
}

/// A change of the network that is not an offline migration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OtherNetworkChange {
    Live,
    Mtu,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct MigratingNode {
    pub(super) boot: Boot,
    pub(super) control_plane: bool,
    /// Why it is not prepared for the new plugin, if it is not.
    pub(super) unprepared: Option<String>,
    /// Whether the machine-config operator is updating it.
    pub(super) is_updating: bool,
    /// Since when it has been silent, and the remedy.
    pub(super) silent: Option<String>,
    /// The host's boot time, or why it is unknown.
    pub(super) booted: Result<Timestamp, String>,
}

impl MigrationSnapshot {
    /// An operator that fails after deploying the new plugin never reports it.
    pub(super) fn is_switched(&self) -> bool {
        let to = self.to.name();
        self.applied == to || self.wished == to && self.new_daemons.is_some() && !self.old_daemons
    }

    /// Whether no trace of the old plugin or the migration remains.
    pub(super) fn is_clean(&self) -> bool {
        let gone = !self.old_settings && self.old_namespace.is_none() && !self.old_daemons;
        gone && self.asked.is_empty() && self.accepted.is_empty()
    }
}

pub(super) async fn take(
    cx: &ActivityContext<Cluster>,
    from: NetworkPlugin,
    to: NetworkPlugin,
) -> Result<MigrationSnapshot, ActivityError> {
    let cluster = cx.world();
    let (network, operator) = objects(cluster).await?;
    let (pools, configs) = pools(cluster, to).await?;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let operators: Vec<ClusterOperator> = cluster.list(&Query::default()).await?;
    let (old_namespace, old_daemons) = deployment(cluster, from).await?;
    let (new_namespace, new_daemons) = deployment(cluster, to).await?;
    let migration = &operator.spec.migration;
    let default = &operator.spec.default_network;
    let mut picture = MigrationSnapshot {
        from,
        to,
        wished: network.spec.network_type.clone(),
        applied: network.status.network_type.clone(),
        accepted: network.status.migration.network_type.clone(),
        asked: migration.network_type.clone(),
        otherwise: if migration.mode == "Live"
            || is_annotated(&network) && migration.network_type.is_empty()
        {
            Some(OtherNetworkChange::Live)
        } else {
            (migration.mtu.is_some() || network.status.migration.mtu.is_some())
                .then_some(OtherNetworkChange::Mtu)
        },
        refused: operators
            .iter()
            .find(|one| one.name() == "network")
            .and_then(refusal)
            .map(|found| found.message.clone()),
        old_settings: match from {
            NetworkPlugin::OvnKubernetes => default.ovn.is_some(),
            NetworkPlugin::OpenShiftSdn => default.sdn.is_some(),
            NetworkPlugin::Kuryr => default.kuryr.is_some(),
        },
        old_namespace: old_namespace.map(|found| {
            (found.uid_text().to_owned(), found.metadata.deletion_timestamp.is_some())
        }),
        old_daemons: old_daemons.is_some(),
        new_namespace: new_namespace
            .and_then(|found| found.metadata.creation_timestamp.as_ref().map(timestamp)),
        new_daemons: new_daemons
            .and_then(|found| found.metadata.creation_timestamp.as_ref().map(timestamp)),
        pools,
        nodes: Vec::new(),
        unwell: operators.iter().filter_map(unwell).collect(),
    };
    // Boot times are irrelevant before the switch and after completion.
    let ask = picture.is_switched() && !(picture.is_clean() && picture.unwell.is_empty());
    picture.nodes = seen(cx, to, &configs, nodes, ask).await?;
    let (then, still) = objects(cluster).await?;
    if then.meta_version() != network.meta_version()
        || still.meta_version() != operator.meta_version()
    {
        let message = "the network changed while it was being read; wait until no one else is \
             working on it, then retry";
        return Err(ActivityError::transient("changed-meanwhile", message));
    }
    Ok(picture)
}

/// A plugin's namespace, and its DaemonSet unless the namespace is being deleted.
async fn deployment(
    cluster: &Cluster,
    plugin: NetworkPlugin,
) -> Result<(Option<Namespace>, Option<DaemonSet>), ActivityError> {
    let namespace: Option<Namespace> = cluster.get(None, plugin.namespace()).await?;
    let set = match &namespace {
        Some(found) if found.metadata.deletion_timestamp.is_none() => {
            daemons::of(cluster, plugin).await?
        }
        Some(_) | None => None,
    };
    Ok((namespace, set))
}

async fn objects(cluster: &Cluster) -> Result<(ClusterNetwork, NetworkOperator), ActivityError> {
    Ok((cluster.must_get(None, CLUSTER).await?, cluster.must_get(None, CLUSTER).await?))
}

/// The non-empty pools and their target configs.
async fn pools(
    cluster: &Cluster,
    to: NetworkPlugin,
) -> Result<(Vec<(PoolState, bool)>, Configs), ActivityError> {
    let mut found: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    found.retain(|pool| pool.status.machine_count > 0);
    found.sort_by(|a, b| a.name().cmp(b.name()));
    let mut pools = Vec::new();
    let mut configs = Configs::new();
    for pool in &found {
        let state = PoolState::of(pool);
        let target = state.target.as_str().to_owned();
        let config: Option<MachineConfig> = cluster.get(None, &target).await?;
        pools.push((state, config.as_ref().is_some_and(|config| prepares(config, to))));
        configs.insert(target, config);
    }
    Ok((pools, configs))
}

async fn seen(
    cx: &ActivityContext<Cluster>,
    to: NetworkPlugin,
    known: &Configs,
    mut nodes: Vec<Node>,
    ask: bool,
) -> Result<Vec<MigratingNode>, ActivityError> {
    nodes.sort_by(|a, b| a.name().cmp(b.name()));
    let configs = CheckPrepared { to }.configs(cx.world(), &nodes, known).await?;
    let mut all = Vec::new();
    for (number, node) in (1..).zip(&nodes) {
        let boot = Boot::of(node);
        let booted = if ask {
            cx.progress(format!(
                "reading the boot times of the hosts: {number} of {}",
                nodes.len()
            ));
            booted(cx.world(), node, &boot.node).await?
        } else {
            Err("not asked".to_owned())
        };
        all.push(MigratingNode {
            boot,
            control_plane: node.is_control_plane(),
            unprepared: trouble(node, to, &configs),
            is_updating: node.current_config() != node.desired_config(),
            silent: silent::describe(node),
            booted,
        });
    }
    Ok(all)
}

/// A host's boot time from its kernel; the inner error explains why it is unknown.
async fn booted(
    cluster: &Cluster,
    node: &Node,
    name: &NodeName,
) -> Result<Result<Timestamp, String>, ActivityError> {
    if node.says("Ready") != Status::True {
        return Ok(Err("it is not ready".to_owned()));
    }
    let output = match Daemon::on(cluster, name).await {
        Ok(daemon) => daemon.command(&BOOT_TIME, CommandEffect::Read, CommandLimits::QUICK).await,
        Err(error) => Err(error),
    };
    match output {
        Ok(ended) if ended.code == 0 => {
            Ok(read_boot(&String::from_utf8_lossy(&ended.stdout), &node.status.node_info.boot_id))
        }
        Ok(ended) => Ok(Err(format!("its daemon says: {}", ended.describe()))),
        Err(error) if ["forbidden", "unauthorized"].contains(&error.code.as_str()) => Err(error),
        Err(error) => Ok(Err(error.message)),
    }
}

fn unwell(operator: &ClusterOperator) -> Option<String> {
    let is = |kind| operator.says(kind) == Status::True;
    (!is("Available") || is("Degraded")).then(|| operator.name().to_owned())
}
