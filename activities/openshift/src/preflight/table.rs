//! The checks of an update, one row each. The row decides which other workflows run a check, whether
//! users can accept it, what is listed for it, and what a dump must have for it.

pub mod families;
pub mod hosted;
pub mod options;

use windlass_cluster::views::hosted::{BatchJob, HostedCluster};
use windlass_cluster::views::{
    ApiRequestCount, BareMetalHost, CephCluster, NodeHealthCheck, PersistentVolume, Service,
    SigningRequest, VirtualMachineInstance,
};
use windlass_common::check::{LOCK, RECENT_UPDATE};
use windlass_common::drain::budgets::is_of_machine;
use windlass_common::drain::is_running_job;
use windlass_common::rbac::MACHINES;

use super::facts::Fact;
use super::row::CheckScope::{self, Drains, Reboots, Releases};
use super::row::Repetition::{BeforeHops, ByOwnStep, Never};
use super::row::{CheckRow, Firmness};
use super::{
    capacity, nodes, others, platform, pools, quorum, releases, services, systems, tenants, time,
    upgradeable, webhooks, workloads,
};

const OF_RELEASES: &str = "it concerns a new release";
const ASKS_MIRROR: &str = "that asks the registry";

/// In the order of the numbers. The rows that other modules name follow below.
#[rustfmt::skip]
pub const CHECKS: &[CheckRow] = &[
    CheckRow::new("P01", "platform", "this update supports this cluster")
        .calls(platform::platform)
        .repeated(Never("a run does not change it"))
        .reads(&[Fact::Platform, Fact::Network])
        .firm("the update can't work on this cluster"),
    ACCESS,
    CLOCK,
    CheckRow::new("P04", "operators", "cluster operators are healthy")
        .calls(platform::operators)
        .needs(&[Fact::Operators]),
    CheckRow::new("P05", "version", "no update is in progress, failing or rejected")
        .calls(platform::version)
        .reads(&[Fact::Version])
        .also_before(Reboots),
    CheckRow::new("P05", "upgradeable", "the cluster accepts its next release")
        .calls(upgradeable::upgradeable)
        .repeated(BeforeHops(OF_RELEASES))
        .only_for_releases()
        .reads(&[Fact::Operators, Fact::Pools]),
    CheckRow::new("P06", "pools", "machine config pools are rolled out and not paused")
        .calls(pools::pools)
        .needs(&[Fact::Pools]),
    CheckRow::new("P06", "rendered-configs", "rendered configurations exist, and pools can get new ones")
        .calls(pools::rendered_configs)
        .reads(&[Fact::Nodes, Fact::Pools, Fact::RenderedConfigs, Fact::FailedSettings, Fact::Registries])
        .also_before(Reboots),
    CheckRow::new("P07", "nodes", "nodes are ready and not being changed")
        .calls(nodes::nodes)
        .needs(&[Fact::Nodes, Fact::Pools]),
    CheckRow::new("P07", "cordons", "no node is cordoned")
        .calls(nodes::cordons)
        .reads(&[Fact::Nodes])
        .only_warns(),
    CheckRow::new("P08", "signing-requests", "no certificate signing requests are pending")
        .calls(nodes::signing_requests)
        .lists::<SigningRequest>()
        .also_before(Drains)
        .only_warns(),
    CheckRow::new("P09", "budgets", "PodDisruptionBudgets let nodes drain")
        .calls(workloads::budgets)
        .reads(&[Fact::Budgets, Fact::Pods, Fact::Nodes])
        .also_before(Reboots),
    CheckRow::new("P10", "capacity", "the other nodes have room for the pods of rebooting nodes")
        .calls(capacity::capacity)
        .needs(&[Fact::Nodes, Fact::Pools])
        .reads(&[Fact::Pods])
        .also_before(Reboots)
        .only_warns(),
    CheckRow::new("P11", "evictable", "pods survive the drain of their node")
        .calls(capacity::evictable)
        .needs(&[Fact::Nodes])
        .reads(&[Fact::Pods, Fact::Budgets])
        .lists::<PersistentVolume>()
        .lists_sparingly::<VirtualMachineInstance>(|facts| facts.pods.iter().any(is_of_machine))
        .lists_to_warn::<BatchJob>(|facts| facts.pods.iter().any(is_running_job))
        .also_before(Reboots),
    CheckRow::new("P12", "etcd", "etcd has its quorum")
        .calls(quorum::etcd)
        .reads(&[Fact::Nodes, Fact::Pools, Fact::Etcd])
        .also_before(Reboots)
        .firm("a reboot could lose etcd's quorum, and the cluster with it"),
    CheckRow::new("P12", "backup", "there is a backup of etcd")
        .calls(quorum::backup)
        .only_for_releases()
        .reads(&[Fact::Options])
        .only_warns(),
    CheckRow::new("P13", "certificates", "certificates stay valid while pools are paused")
        .calls(pools::certificates)
        .repeated(Never("it would count the whole pause again"))
        .reads(&[Fact::Signers]),
    CheckRow::new("P14", "removed-apis", "no API in use is removed by the update")
        .calls(workloads::removed_apis)
        .only_for_releases()
        .lists::<ApiRequestCount>()
        .also_before(Releases)
        .only_warns(),
    INSTALLED_OPERATORS,
    CheckRow::new("P16", "acknowledgements", "administrator acknowledgements are given")
        .calls(platform::acknowledgements)
        .only_for_releases()
        .needs(&[Fact::Acknowledgements])
        .only_warns(),
    CheckRow::new("P17", "credentials", "cloud credentials are ready for each release")
        .calls(releases::credentials)
        .only_for_releases()
        .needs(&[Fact::Credentials])
        .only_warns(),
    CheckRow::new("P18", "health-checks", "machine and node health checks do not interfere")
        .calls(pools::health_checks)
        .reads(&[Fact::HealthChecks])
        .lists::<NodeHealthCheck>()
        .also_before(Reboots),
    ALERTS,
    CheckRow::new("P20", "images", "no node reports a lack of disk space")
        .calls(releases::images)
        .reads(&[Fact::Nodes]),
    MIRROR,
    RELEASE_SIGNATURE,
    CheckRow::new("P21", "path", "there is an update path to the target")
        .calls(releases::path)
        .repeated(Never("`risks` finds a withdrawn release"))
        .only_for_releases()
        .needs(&[Fact::OfferedUpdates]),
    CheckRow::new("P22", "risks", "the cluster reports no risk on the path")
        .calls(releases::risks)
        .repeated(BeforeHops(OF_RELEASES))
        // It would pass a withdrawn release, so an open update judges its hop's offer itself.
        .only_if(|facts, plan| !plan.rolls_changes && !facts.is_recheck)
        .needs(&[Fact::OfferedUpdates])
        .firm("risks are accepted by name, with --accept-risk"),
    CheckRow::new("P23", "leftovers", "nothing is left over from earlier maintenance")
        .calls(others::leftovers)
        .repeated(BeforeHops(OF_RELEASES))
        .reads(&[Fact::Nodes, Fact::Pools, Fact::Network]),
    CheckRow::new("P24", "os-images", "the nodes get the system of the new release")
        .calls(systems::os_images)
        .repeated(BeforeHops(OF_RELEASES))
        .only_for_releases()
        .reads(&[Fact::Pools, Fact::OwnImages]),
    CheckRow::new("P25", "out-of-band", "a node that does not come back can be reached out of band")
        .calls(quorum::out_of_band)
        .needs(&[Fact::Nodes, Fact::Platform])
        .relies_on::<BareMetalHost>(MACHINES)
        .also_before(Reboots)
        .only_warns(),
    CheckRow::new("P26", "kernel-modules", "kernel modules fit the new kernel")
        .calls(systems::kernel_modules)
        .only_for_releases()
        .reads(&[Fact::Nodes])
        .also_before(Releases)
        .only_warns(),
    CheckRow::new("P27", LOCK, "no other runner is changing this cluster")
        .calls(others::lock)
        .repeated(Never("the runner holds the lease"))
        .needs(&[Fact::Lock])
        .firm("two runs would change the cluster at the same time"),
    WINDOW,
    RECONCILERS,
    STORAGE,
    WEBHOOKS,
    CheckRow::new("P32", "single-replicas", "ingress, registry and monitoring survive the drain of a node")
        .calls(services::single_replicas)
        .reads(&[Fact::Nodes, Fact::Replicas])
        .also_before(Drains)
        .only_warns(),
    CheckRow::new("P33", RECENT_UPDATE, "the last update is at least a day old")
        .calls(time::freeze)
        .reads(&[Fact::Version, Fact::Options])
        .only_warns(),
    CheckRow::new("P34", "enforce-pause", "the pause of the pools can be enforced")
        .calls(pools::enforce_pause)
        .repeated(Never("a cluster keeps that feature"))
        .only_if(|_, plan| plan.enforce_pause)
        .reads(&[Fact::Policies])
        .firm("the run could not create its admission policy"),
    CheckRow::new("P52", "hosted-clusters", "the hosted clusters on this cluster survive its drains")
        .calls(tenants::hosted_clusters)
        .only_if(|facts, _| tenants::is_management_cluster(facts))
        .reads(&[Fact::Pods, Fact::Nodes, Fact::Installed])
        .lists_sparingly::<HostedCluster>(tenants::has_control_plane_pods)
        .also_before(Reboots),
];

pub const ACCESS: CheckRow =
    CheckRow::new("P02", "access", "this login has the permissions that the run needs")
        .calls(others::access)
        .needs(&[Fact::Permissions])
        .firm("the run would stop half-way, at the first step that lacks a permission");

/// [`ACCESS`], as a plan makes it from the roles of its workflow.
pub const ROLE_ACCESS: CheckRow = ACCESS.titled("this login has the permissions");

pub const CLOCK: CheckRow =
    CheckRow::new("P03", "clock", "this machine's clock and the cluster's agree")
        .calls(platform::clock)
        .needs(&[Fact::ClockSkew])
        .also_before(Reboots)
        .only_warns();

pub const WINDOW: CheckRow = CheckRow::new("P28", "window", "each step fits a maintenance window")
    .calls(time::window)
    .repeated(Never("each step waits for a window that fits"))
    .reads(&[Fact::Options]);

pub const INSTALLED_OPERATORS: CheckRow = CheckRow::new(
    "P15",
    "installed-operators",
    "installed operators are compatible with each release",
)
.calls(releases::installed_operators)
.repeated(BeforeHops(OF_RELEASES))
.only_for_releases()
.reads(&[Fact::Installed])
.also_before(Releases);

pub const ALERTS: CheckRow = CheckRow::new("P19", "alerts", "no critical alert is firing")
    .calls(quorum::alerts)
    .repeated(ByOwnStep("alerts come and go"))
    .needs(&[Fact::Alerts]);

/// The activity `find-mirrored` makes it.
pub const MIRROR: CheckRow =
    CheckRow::new("P20", "mirror", "the mirror has every image of the releases")
        .repeated(ByOwnStep(ASKS_MIRROR))
        .needs(&[Fact::Mirror]);

/// The activity `find-mirrored` makes it.
pub const RELEASE_SIGNATURE: CheckRow =
    CheckRow::new("P20", "release-signature", "the cluster can verify the releases")
        .repeated(ByOwnStep(ASKS_MIRROR))
        .needs(&[Fact::Signatures]);

/// The plan of every workflow makes it, from its own writes.
pub const RECONCILERS: CheckRow =
    CheckRow::new("P29", "reconcilers", "no controller (GitOps) reverts the run's changes")
        .reads(&[Fact::Pools, Fact::HealthChecks, Fact::FieldOwners])
        .lists::<NodeHealthCheck>();

pub const STORAGE: CheckRow =
    CheckRow::new("P30", "storage", "storage survives the reboot of a node")
        .calls(quorum::storage)
        .lists::<CephCluster>()
        // Volumes only warn, and must not keep a run waiting for a Ceph that has recovered.
        .lists_sparingly::<PersistentVolume>(|_| false)
        .also_before(Drains)
        .guards_data();

pub const WEBHOOKS: CheckRow =
    CheckRow::new("P31", "webhooks", "webhooks with failurePolicy Fail stay up while nodes reboot")
        .calls(webhooks::webhooks)
        .reads(&[Fact::Webhooks, Fact::Pods, Fact::Nodes])
        .lists_sparingly::<Service>(|facts| !facts.webhooks.all().is_empty())
        .also_before(Drains);

pub(super) fn of_scopes(scopes: &[CheckScope]) -> impl Iterator<Item = &'static CheckRow> {
    CHECKS.iter().filter(|row| scopes.contains(&row.scope))
}

/// The checks of these scopes that can stop a run.
pub fn blocking(scopes: &[CheckScope]) -> impl Iterator<Item = &'static CheckRow> {
    of_scopes(scopes).filter(|row| row.firmness != Firmness::OnlyWarns)
}
