//! The roles of each workflow: one for what every run needs, and one for each option that needs more.

use std::collections::BTreeSet;

use windlass_activities::drain::CheckDrains;
use windlass_activities::kuryr::capture::CaptureKuryr;
use windlass_activities::kuryr::delete::DeleteCloudObject;
use windlass_activities::kuryr::detach::{DetachSubnet, RemoveSubPorts};
use windlass_activities::kuryr::finalizers::{DeleteGatewayService, RemoveFinalizers};
use windlass_activities::kuryr::ports::DeletePorts;
use windlass_activities::kuryr::remains::ReportRemains;
use windlass_activities::kuryr::sweep::SweepKuryr;
use windlass_activities::network::backup::BackUpNetwork;
use windlass_activities::network::check::CheckMigration;
use windlass_activities::network::egress::AwaitEgress;
use windlass_activities::network::infer::InferStep;
use windlass_activities::network::live::{AwaitLivePhase, EndLiveMigration, StartLiveMigration};
use windlass_activities::network::operator::{AwaitNetworkOperator, ConfigurePlugin, EndMigration, PrepareMigration};
use windlass_activities::network::policies::{BackUpHostPolicies, DeleteHostPolicy};
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, CheckServers, ReadBoots, ReadServers, RebootServer};
use windlass_activities::network::remove::{AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace};
use windlass_activities::network::stranded::AwaitPods;
use windlass_activities::network::switch::{AwaitMultus, SwitchPlugin};
use windlass_activities::network::tunnels::CheckTunnels;
use windlass_activities::network::{NetworkPlugin, narrowed};
use windlass_activities::ovn::backup::BackUpDatabase;
use windlass_activities::ovn::central::{AwaitCentralRollout, RemoveCentralPod, SetCentralMembers};
use windlass_activities::ovn::check::CheckCentral;
use windlass_activities::ovn::clients::{AwaitClient, ListClients, ListStalePods, RestartOvsPod, SetDatabaseAddresses};
use windlass_activities::ovn::directory::{LookAtDirectory, MoveDirectoryAside};
use windlass_activities::ovn::kick::KickServer;
use windlass_activities::ovn::label::LabelNode;
use windlass_activities::ovn::members::AwaitMembers;
use windlass_activities::ovn::monitor::MoveMonitor;
use windlass_activities::ovn::{OvnNamespace, in_namespace};
use windlass_activities::preflight::Preflight;
use windlass_activities::rbac::{LEASE, MIRROR, Permission, lacking, needed_for, on};
use windlass_activities::update::admin_ack::{AcknowledgeGate, ReadGates};
use windlass_activities::update::canary::{
    AdoptWave, AwaitWaveDissolved, AwaitWaveFormed, AwaitWaveHealthy, AwaitWaveRendered, ChooseWaves, CordonNode, CreateWavePool,
    DeleteWavePool, DrainNode, FindLeftWaves, LabelWave, ReadWave, UncordonNode, UnlabelWave,
};
use windlass_activities::update::channel::{AwaitUpdatesRetrieved, SetChannel};
use windlass_activities::update::control_plane::{AwaitControlPlane, ReadUpdateState, RequestUpdate};
use windlass_activities::update::credentials::{
    AwaitCredentialsUpgradeable, CheckCredentialFiles, ReadCredentials, SetUpgradeableTo,
};
use windlass_activities::update::deadline::ReadDeadlines;
use windlass_activities::update::estimate::ReadEstimates;
use windlass_activities::update::inventory::ReadInventory;
use windlass_activities::update::machine_health::{ListHealthChecks, PauseHealthCheck, ResumeHealthCheck};
use windlass_activities::update::node_health::{ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck};
use windlass_activities::update::pool::{AwaitPool, ListPools, PausePool, ReleasePool, ReturnPool};
use windlass_activities::update::release::{ResolveHop, ResolvePath};
use windlass_activities::update::target::{CheckDisconnected, CheckRisks, ResolveTarget, SetUpstream};
use windlass_activities::update::verify::{CheckHealth, FinalVerification};
use windlass_cluster::{CallError, Cluster};
use windlass_engine::{Activity, ActivityName};
use windlass_sim::snapshot::{KINDS, Kept, Reach};
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE, OVN_CENTRAL_REPLACE, OVN_TO_SDN, SDN_TO_OVN,
};

/// What every update does on a cluster, its plan included. What reaches no cluster needs no permission: windows, probes, ccoctl.
const UPDATE: &[ActivityName] = &[
    ReadInventory::NAME,
    ReadEstimates::NAME,
    Preflight::NAME,
    SetUpstream::NAME,
    SetChannel::NAME,
    ListHealthChecks::NAME,
    PauseHealthCheck::NAME,
    ResumeHealthCheck::NAME,
    ListNodeHealthChecks::NAME,
    PauseNodeHealthCheck::NAME,
    ResumeNodeHealthCheck::NAME,
    ListPools::NAME,
    PausePool::NAME,
    ReleasePool::NAME,
    ReturnPool::NAME,
    AwaitPool::NAME,
    ReadDeadlines::NAME,
    ReadUpdateState::NAME,
    AwaitUpdatesRetrieved::NAME,
    CheckRisks::NAME,
    RequestUpdate::NAME,
    AwaitControlPlane::NAME,
    ReadGates::NAME,
    AcknowledgeGate::NAME,
    ReadCredentials::NAME,
    CheckCredentialFiles::NAME,
    SetUpgradeableTo::NAME,
    AwaitCredentialsUpgradeable::NAME,
    CheckHealth::NAME,
    FinalVerification::NAME,
    CheckDrains::NAME,
    FindLeftWaves::NAME,
];

/// What `--canary` adds.
const CANARY: &[ActivityName] = &[
    ChooseWaves::NAME,
    CreateWavePool::NAME,
    AwaitWaveRendered::NAME,
    LabelWave::NAME,
    AwaitWaveFormed::NAME,
    AwaitWaveHealthy::NAME,
    ReadWave::NAME,
    AdoptWave::NAME,
    UnlabelWave::NAME,
    AwaitWaveDissolved::NAME,
    DeleteWavePool::NAME,
    CordonNode::NAME,
    UncordonNode::NAME,
    DrainNode::NAME,
];

/// What the changes of ovn-central's members run.
const OVN_CENTRAL: &[ActivityName] = &[
    CheckCentral::NAME,
    ListClients::NAME,
    LookAtDirectory::NAME,
    BackUpDatabase::NAME,
    KickServer::NAME,
    AwaitMembers::NAME,
    LabelNode::NAME,
    RemoveCentralPod::NAME,
    SetCentralMembers::NAME,
    AwaitCentralRollout::NAME,
    SetDatabaseAddresses::NAME,
    AwaitClient::NAME,
    ListStalePods::NAME,
    RestartOvsPod::NAME,
    MoveDirectoryAside::NAME,
    MoveMonitor::NAME,
];

/// What the migrations of the network run.
const NETWORK: &[ActivityName] = &[
    ReadEstimates::NAME,
    CheckMigration::NAME,
    AwaitEgress::NAME,
    BackUpHostPolicies::NAME,
    DeleteHostPolicy::NAME,
    CheckHealth::NAME,
    BackUpNetwork::NAME,
    PrepareMigration::NAME,
    AwaitNetworkOperator::NAME,
    ListPools::NAME,
    AwaitPool::NAME,
    CheckPrepared::NAME,
    ListHealthChecks::NAME,
    PauseHealthCheck::NAME,
    ResumeHealthCheck::NAME,
    ListNodeHealthChecks::NAME,
    PauseNodeHealthCheck::NAME,
    ResumeNodeHealthCheck::NAME,
    CheckServers::NAME,
    CheckTunnels::NAME,
    ReadBoots::NAME,
    ReadServers::NAME,
    SwitchPlugin::NAME,
    AwaitMultus::NAME,
    RebootServer::NAME,
    AwaitReboots::NAME,
    AwaitPods::NAME,
    EndMigration::NAME,
    ClearPluginSettings::NAME,
    DeleteNamespace::NAME,
    AwaitNamespaceGone::NAME,
];

/// What a live migration runs besides.
const LIVE: &[ActivityName] = &[ConfigurePlugin::NAME, StartLiveMigration::NAME, AwaitLivePhase::NAME, EndLiveMigration::NAME];

/// What the offline way back to OpenShift SDN runs besides.
const WAY_BACK: &[ActivityName] = &[PausePool::NAME, ReleasePool::NAME, ReturnPool::NAME];

/// What the migration from Kuryr runs besides.
const KURYR: &[ActivityName] = &[
    CaptureKuryr::NAME,
    RemoveFinalizers::NAME,
    DeleteGatewayService::NAME,
    DeleteCloudObject::NAME,
    DetachSubnet::NAME,
    RemoveSubPorts::NAME,
    DeletePorts::NAME,
    ReportRemains::NAME,
    SweepKuryr::NAME,
];

/// What asks for the permissions of `windlass snapshot`.
pub const SNAPSHOT: &str = "snapshot";

/// Every command first reads which cluster it is.
const CONNECT: Permission = on("get", "config.openshift.io", "clusterversions").named("version");

/// A cluster that is not OpenShift's is known by its namespace `kube-system`.
const IDENTIFY: Permission = on("get", "", "namespaces").named("kube-system");

/// What a role is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    Always,
    Hosts,
    Canary,
    Disconnected,
    AdoptProcedure,
    Secrets,
    Mirror,
}

impl Purpose {
    /// The end of the role's name, and what it gives to those who hold it.
    pub fn described(self) -> (&'static str, &'static str) {
        match self {
            Self::Always => ("", "What every run needs."),
            Self::Hosts => ("-hosts", "Reaches the hosts through privileged pods. This gives root on every node."),
            Self::Canary => ("-canary", "For --canary: creates and deletes pools, changes any node, evicts any pod."),
            Self::Disconnected => ("-disconnected", "For --to-image and mirror registries: reads the signatures of releases."),
            Self::AdoptProcedure => {
                ("-adopt", "For adopt-procedure: asks the hosts when they booted. This gives root on every node.")
            }
            Self::Secrets => (
                "-secrets",
                "Gives the private keys and cloud credentials in these Secrets, which amounts to administrator. windlass reads only \
                 their metadata, but RBAC can't limit that.",
            ),
            Self::Mirror => ("-mirror", "For --mirror cluster: reads and rewrites the histories of all runs mirrored there."),
        }
    }
}

type Roles = Vec<(Purpose, BTreeSet<Permission>)>;

/// All roles that a workflow may need; none if there is no such workflow.
pub fn of(workflow: &str, kube_ovn: &OvnNamespace) -> Option<Roles> {
    use NetworkPlugin::{Kuryr, OpenShiftSdn, OvnKubernetes};
    let options = vec![(Purpose::Canary, needed(&[CANARY])), (Purpose::Disconnected, needed(&[&[CheckDisconnected::NAME]]))];
    let (mut always, mut roles) = match workflow {
        EUS_UPDATE => (needed(&[UPDATE, &[ResolvePath::NAME, ResolveHop::NAME]]), options),
        CLUSTER_UPDATE => (needed(&[UPDATE, &[ResolveTarget::NAME]]), options),
        OVN_CENTRAL_ADD | OVN_CENTRAL_REMOVE | OVN_CENTRAL_REPLACE => {
            let all = in_namespace(needed(&[OVN_CENTRAL]), kube_ovn).into_iter().chain([IDENTIFY]);
            let (hosts, always) = all.partition(|one| (one.verb, one.resource) == ("create", "pods"));
            (always, vec![(Purpose::Hosts, hosts)])
        }
        SDN_TO_OVN => migration(&[NETWORK, LIVE], OpenShiftSdn, OvnKubernetes),
        OVN_TO_SDN => migration(&[NETWORK, LIVE, WAY_BACK], OvnKubernetes, OpenShiftSdn),
        KURYR_TO_OVN => migration(&[NETWORK, KURYR], Kuryr, OvnKubernetes),
        SNAPSHOT => (KINDS.iter().flat_map(reads).collect(), Vec::new()),
        _ => return None,
    };
    always.insert(CONNECT);
    always.extend(LEASE.into_iter().filter(|_| workflow != SNAPSHOT));
    let (secrets, always): (_, BTreeSet<_>) = always.into_iter().partition(Permission::is_on_secrets);
    roles.extend([(Purpose::Secrets, secrets), (Purpose::Mirror, MIRROR.into())]);
    for (_, more) in &mut roles {
        more.retain(|one| !always.iter().any(|given| given.covers(one)));
    }
    roles.retain(|(_, more)| !more.is_empty());
    roles.insert(0, (Purpose::Always, always));
    Some(roles)
}

/// What these activities need.
fn needed(activities: &[&[ActivityName]]) -> BTreeSet<Permission> {
    needed_for(activities.concat().iter().map(|name| name.as_str())).collect()
}

fn migration(activities: &[&[ActivityName]], from: NetworkPlugin, to: NetworkPlugin) -> (BTreeSet<Permission>, Roles) {
    let of =
        |activities: &[&[ActivityName]], to| needed(activities).into_iter().flat_map(|one| narrowed(one, from, to)).collect();
    // Only the look at a migration that was started by hand reads objects of the new plugin.
    let adoption = of(&[&[InferStep::NAME]], to);
    (of(activities, from), vec![(Purpose::Hosts, of(&[&[ArmReboot::NAME]], from)), (Purpose::AdoptProcedure, adoption)])
}

/// What a snapshot needs for one kind of object.
fn reads(kept: &Kept) -> Vec<Permission> {
    let group = kept.api_version.split_once('/').map_or("", |(group, _)| group);
    match kept.scope {
        Reach::All | Reach::Without(_) => vec![on("list", group, kept.plural)],
        Reach::Named(names) | Reach::MetadataOf(names) => {
            let get = on("get", group, kept.plural);
            names.iter().map(|(namespace, name)| Permission { namespace: Some(namespace), ..get.named(name) }).collect()
        }
    }
}

/// A blocker for what the login lacks of a role that an option needs. The run would find that out half-way.
pub async fn missing(
    cluster: &Cluster,
    workflow: &str,
    purpose: Purpose,
    kube_ovn: &OvnNamespace,
) -> Result<Option<String>, CallError> {
    let Some((_, needed)) = of(workflow, kube_ovn).into_iter().flatten().find(|(known, _)| *known == purpose) else {
        return Ok(None);
    };
    let lacking: Vec<String> = lacking(cluster, &needed).await?.iter().map(ToString::to_string).collect();
    let with = if purpose == Purpose::Canary { " --with canary" } else { "" };
    let elsewhere =
        if *kube_ovn == OvnNamespace::default() { String::new() } else { format!(" --kube-ovn-namespace {kube_ovn}") };
    let blocker = format!(
        "permissions: this login may not {}; `windlass rbac {workflow}{with}{elsewhere}` prints the roles",
        lacking.join(", ")
    );
    Ok((!lacking.is_empty()).then_some(blocker))
}
