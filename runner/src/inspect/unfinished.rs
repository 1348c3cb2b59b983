//! Asks a cluster whether what a run has left unfinished is over. It only reads, with the
//! rights of the run's workflow.

use std::sync::Arc;

use windlass_activities::hosted::relocate::CheckMove;
use windlass_activities::in_force::{
    has_booted_since, is_api_up, is_deleted, is_etcd_whole, is_in_service,
};
use windlass_activities::meaning::Harm;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::check::CheckMigration;
use windlass_activities::network::infer::{InferStep, MigrationStep};
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::{FindRebooted, ReadBoots};
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_activities::ovn_central::Central;
use windlass_activities::ovn_central::clients::ListClients;
use windlass_activities::vsphere::UpgradeVm;
use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterNetwork;
use windlass_engine::view::RunView;
use windlass_engine::{ActivityError, Clock};
use windlass_history::run::unfinished::central::CentralChange;
use windlass_history::run::unfinished::steps;
use windlass_workflows::fate::MIGRATION;
use windlass_workflows::hosted::hosted_cluster;

use crate::failure::{Failure, FailureClass};
use crate::plan::{Survey, WorkflowInput};

/// In doubt it is not.
pub async fn is_harm_over(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    run: &RunView,
    harm: Harm,
) -> Result<bool, Failure> {
    let survey = Survey { cluster, clock };
    let found = match harm {
        Harm::NetworkOutage => return Box::pin(has_network(&survey, run)).await,
        Harm::OvnQuorum => return Box::pin(is_central_whole(&survey, run)).await,
        Harm::VmOff => is_node_back(cluster, run).await,
        Harm::Workloads => {
            let outage = LeftOutage::of(&run.state).unwrap_or_default();
            Box::pin(outage.is_over(cluster)).await
        }
        Harm::HostedRestore | Harm::HostedMove => Box::pin(serves_anywhere(cluster, run)).await,
        Harm::EtcdData | Harm::HostedApi | Harm::EtcdQuorum => {
            Box::pin(has_recovered(cluster, run, harm)).await
        }
    };
    found.map_err(unread)
}

pub(super) fn unread(error: ActivityError) -> Failure {
    Failure::new(FailureClass::Failed, error.message, "retry")
}

/// Every node has booted since the switch, or the switch was withdrawn in time, or rolled back.
async fn has_network(survey: &Survey<'_>, run: &RunView) -> Result<bool, Failure> {
    let migration = run.state.held.get(MIGRATION);
    let Some(from) = migration.and_then(|it| it.prior.to::<NetworkPlugin>().ok()) else {
        return Ok(false);
    };
    let to = match from {
        NetworkPlugin::OvnKubernetes => NetworkPlugin::OpenShiftSdn,
        NetworkPlugin::OpenShiftSdn | NetworkPlugin::Kuryr => NetworkPlugin::OvnKubernetes,
    };
    let found = survey.read(InferStep { from, to }).await?;
    if let Some(step) = found.step {
        return Ok(step != MigrationStep::Switched);
    }
    let back = survey.read(InferStep { from: to, to: from }).await?;
    Ok(back.step > Some(MigrationStep::Switched))
}

/// The same for a runner, which may ask the hosts the way that its run reboots them. That needs no
/// further role, and few requests while the outage is on.
pub(super) async fn have_all_rebooted(survey: &Survey<'_>, run: &RunView) -> Result<bool, Failure> {
    let mut input = WorkflowInput::parse(&run.state.workflow, &run.state.input)?;
    let network = survey.cluster.must_get(None, "cluster").await;
    let network: ClusterNetwork = network.map_err(unread)?;
    let both = [NetworkPlugin::OvnKubernetes, NetworkPlugin::OpenShiftSdn];
    let plugin = both.into_iter().find(|it| it.name() == network.spec.network_type);
    let Some((plugin, migration)) = plugin.zip(input.migration_mut()) else {
        return Ok(false);
    };
    let by = migration.reboot_by.clone();
    let rebooted = survey.read(FindRebooted { plugin, by }).await?.nodes;
    if rebooted.is_empty() {
        return Ok(false);
    }
    let boots = survey.read(ReadBoots {}).await?;
    let is_own_switch = steps::first_output::<SwitchPlugin>(run).is_none_or(|it| !it.already);
    let prepared = steps::first_output::<CheckPrepared>(run).filter(|_| is_own_switch);
    let old_ids = prepared.map_or_default(|it| it.boot_ids);
    Ok(boots.all().all(|boot| rebooted.contains(&boot.node) && !old_ids.contains(&boot.boot_id)))
}

/// Whether an offline migration is between its switch and its last reboot, also after a switch by hand.
pub(super) async fn is_switched(survey: &Survey<'_>, run: &RunView) -> Result<bool, Failure> {
    let check = steps::of::<CheckMigration>(run).find_map(steps::input::<CheckMigration>);
    let Some(CheckMigration { from, to, live: false, .. }) = check else {
        return Ok(false);
    };
    let found = Box::pin(survey.read(InferStep { from, to })).await?;
    Ok(found.step == Some(MigrationStep::Switched))
}

async fn is_central_whole(survey: &Survey<'_>, run: &RunView) -> Result<bool, Failure> {
    let Some(change) = CentralChange::of(run) else {
        return Ok(false);
    };
    let namespace = change.before.namespace();
    let clients = survey.read(ListClients { namespace }).await?;
    let central = Central::look(survey.cluster).await.map_err(unread)?;
    Ok(change.is_whole(&central, &clients))
}

async fn is_node_back(cluster: &Cluster, run: &RunView) -> Result<bool, ActivityError> {
    let last = steps::of::<UpgradeVm>(run).last();
    match last.and_then(steps::input::<UpgradeVm>) {
        Some(upgrade) => has_booted_since(cluster, &upgrade.node.boot).await,
        None => Ok(false),
    }
}

/// A person may finish a move on either management cluster.
async fn serves_anywhere(cluster: &Cluster, run: &RunView) -> Result<bool, ActivityError> {
    let Some(hosted) = hosted_cluster(&run.state.input) else {
        return Ok(false);
    };
    if is_in_service(cluster, &hosted.into()).await? {
        return Ok(true);
    }
    match steps::first_output::<CheckMove>(run) {
        Some(found) => is_in_service(cluster, &found.target).await,
        None => Ok(false),
    }
}

async fn has_recovered(
    cluster: &Cluster,
    run: &RunView,
    harm: Harm,
) -> Result<bool, ActivityError> {
    let Some(hosted) = hosted_cluster(&run.state.input) else {
        return Ok(false);
    };
    if is_deleted(cluster, &hosted).await? {
        return Ok(true);
    }
    if harm != Harm::EtcdQuorum && !is_api_up(cluster, &hosted).await? {
        return Ok(false);
    }
    Ok(harm == Harm::HostedApi || is_etcd_whole(cluster, &hosted).await?)
}
