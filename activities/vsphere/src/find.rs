//! Finds the virtual machine of a node, by the UUID in its `providerID`.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, NodeName, PoolName, Query, membership};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, requests_per_node};
use windlass_common::condition::{is_scaled_down, not_ready};
use windlass_common::meaning::{Meaning, Premise};
use windlass_common::rbac::{LIST_POOLS, Permission, on};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::cordon::UncordonNode;
use windlass_openshift::hosts::boots::Boot;

use crate::client::Session;
use crate::hosts::Computes;
use crate::login::VcenterName;
use crate::node::has_vote;
use crate::vm::{Vm, VmRef, version_in};

pub(crate) const UPGRADE: &str = "VirtualMachine.Config.UpgradeVirtualHardware";
pub(crate) const NODE_PRIVILEGES: [&str; 3] =
    [UPGRADE, "VirtualMachine.Interact.PowerOff", "VirtualMachine.Interact.PowerOn"];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HardwareGoal {
    /// The 19 of `vmx-19`. Newer machines stay as they are.
    pub version: u8,
    /// The login goes to these, and never to one that only the cluster names.
    pub vcenters: Vec<VcenterName>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeVm {
    /// An arbiter counts as a part of the control plane.
    pub boot: Boot,
    pub vm: VmRef,
}

impl NodeVm {
    pub(crate) fn of(node: &Node, vm: &Vm) -> Self {
        Self {
            boot: Boot { control_plane: has_vote(node), ..Boot::of(node) },
            vm: vm.reference.clone(),
        }
    }
}

/// A session with each vCenter that a run names.
pub(crate) struct Vcenters<'a>(pub(crate) Vec<Session<'a>>);

/// Why a node does not have exactly one machine.
pub(crate) enum NoVm {
    Missing(String),
    Ambiguous(String),
}

impl<'a> Vcenters<'a> {
    pub(crate) async fn open(
        cx: &'a ActivityContext<Cluster>,
        names: &'a [VcenterName],
    ) -> Result<Self, ActivityError> {
        let mut all = Self(Vec::new());
        for name in names {
            match Session::open(cx, name).await {
                Ok(session) => all.0.push(session),
                Err(error) => return all.close_after(async { Err(error) }).await,
            }
        }
        Ok(all)
    }

    pub(crate) async fn close_after<T>(&self, work: impl Future<Output = T>) -> T {
        let done = work.await;
        for session in &self.0 {
            session.close().await;
        }
        done
    }

    pub(crate) async fn vm_of(
        &self,
        node: &Node,
    ) -> Result<Result<(&Session<'a>, Vm), NoVm>, ActivityError> {
        let name = node.name();
        let uuid = node.spec.provider_id.strip_prefix("vsphere://");
        let Some(uuid) = uuid.filter(|it| !it.is_empty()) else {
            let why = format!("node {name} has no providerID of vSphere");
            return Ok(Err(NoVm::Missing(why)));
        };
        let mut found = Vec::new();
        for session in &self.0 {
            for object in session.find_by_uuid(uuid, false).await? {
                found.push((session, object));
            }
        }
        Ok(match found.as_slice() {
            [(session, object)] => Ok((*session, session.vm_at(object).await?)),
            [] => Err(NoVm::Missing(format!(
                "no VM that this login can see has the UUID of node {name}, {uuid}"
            ))),
            several => Err(NoVm::Ambiguous(format!(
                "{} VMs have the UUID of node {name}, {uuid}; remove the copy from the inventory, \
                 or give it another UUID",
                several.len()
            ))),
        })
    }
}

/// Reads a node and its machine again at its turn, which may be days after the plan. `None` if the
/// node is gone or has the version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNodeVm {
    pub goal: HardwareGoal,
    pub planned: NodeVm,
}

impl ClusterActivity for FindNodeVm {
    card!("find-node-vm", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.establishes(|_, found| found.iter().map(stays_up).collect());
    type Output = Option<NodeVm>;

    fn summary(&self) -> String {
        format!("check the VM of node {}", self.planned.boot.node)
    }

    fn assumed(&self) -> Option<Option<NodeVm>> {
        Some(Some(self.planned.clone()))
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<NodeVm>, ActivityError> {
        let name = self.planned.boot.node.as_str();
        let Some(node) = cx.world().get::<Node>(None, name).await? else {
            return Ok(None);
        };
        let vcenters = Vcenters::open(&cx, &self.goal.vcenters).await?;
        vcenters.close_after(self.check(&vcenters, &node)).await
    }
}

/// A node whose VM the run is about to stop is ready.
fn stays_up(found: &NodeVm) -> Premise {
    let node = &found.boot.node;
    Premise::about::<Node>(None, node.as_str(), "status.conditions")
        .broken_if_listed(format!("node {node} is down"), |it| {
            not_ready(it).is_some() && !is_scaled_down(it)
        })
        .also_until(UncordonNode::NAME)
        .yields_to_repairs()
}

impl FindNodeVm {
    async fn check(
        &self,
        vcenters: &Vcenters<'_>,
        node: &Node,
    ) -> Result<Option<NodeVm>, ActivityError> {
        let refuse = |why: String| Err(ActivityError::permanent("vm-not-ready", why));
        let (session, vm) = match vcenters.vm_of(node).await? {
            Ok(found) => found,
            Err(NoVm::Missing(why) | NoVm::Ambiguous(why)) => return refuse(why),
        };
        if vm.version >= self.goal.version {
            return Ok(None);
        }
        if let Some(why) = why_not_shut_down(node, &vm, self.goal.version) {
            return refuse(why);
        }
        let compute = session.compute_of(&vm.host()).await?;
        let unprivileged = why_unprivileged(session, &vm, &NODE_PRIVILEGES).await?;
        match compute.why_not(self.goal.version).or(unprivileged) {
            Some(why) => refuse(why),
            None => Ok(Some(NodeVm::of(node, &vm))),
        }
    }
}

/// Lists the nodes whose machines have older hardware.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindOldVms {
    pub goal: HardwareGoal,
    /// All nodes if absent.
    pub pool: Option<PoolName>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OldVm {
    pub node: NodeName,
    pub vm: VmRef,
    /// Whether it has no schedule, and all its hosts are known to run the version.
    pub can_be_scheduled: bool,
    /// Why its last scheduled upgrade failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl ClusterActivity for FindOldVms {
    card!("find-old-vms", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<OldVm>;

    fn summary(&self) -> String {
        let of = self.pool.as_ref().map(|pool| format!(" of pool {pool}"));
        let of = of.unwrap_or_default();
        let version = self.goal.version;
        format!("find the nodes{of} below hardware version {version}")
    }

    fn assumed(&self) -> Option<Vec<OldVm>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes"), LIST_POOLS]
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<OldVm>, ActivityError> {
        let mut nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        if let Some(pool) = &self.pool {
            let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
            nodes.retain(|node| {
                membership(node, pools.iter()).is_some_and(|it| it.name() == pool.as_str())
            });
        }
        let vcenters = Vcenters::open(&cx, &self.goal.vcenters).await?;
        vcenters.close_after(self.among(&vcenters, &nodes)).await
    }
}

impl FindOldVms {
    async fn among(
        &self,
        vcenters: &Vcenters<'_>,
        nodes: &[Node],
    ) -> Result<Vec<OldVm>, ActivityError> {
        let version = self.goal.version;
        let mut old = Vec::new();
        let mut computes = Computes::default();
        for node in nodes {
            // The run's checks have named the nodes without a machine.
            let found = vcenters.vm_of(node).await?.ok();
            let Some((session, vm)) = found.filter(|(_, vm)| vm.version < version) else {
                continue;
            };
            let schedule = vm.schedule();
            let has_failed = schedule.get("scheduledHardwareUpgradeStatus").text == "failed";
            let failure = || session.localized("the upgrade", schedule.get("fault"));
            old.push(OldVm {
                node: NodeName::new(node.name()),
                vm: vm.reference.clone(),
                failure: has_failed.then(|| failure().message),
                can_be_scheduled: !vm.has_schedule()
                    && vm.is_connected()
                    && vm.has_known_version()
                    && computes.of(session, &vm).await?.all_run(version),
            });
        }
        Ok(old)
    }
}

pub(crate) fn why_not_shut_down(node: &Node, vm: &Vm, version: u8) -> Option<String> {
    let scheduled = version_in(&vm.schedule().get("versionKey").text);
    let why = if !vm.is_connected() {
        "is not connected; check its host and its datastore"
    } else if !vm.has_known_version() {
        "reports no hardware version that windlass can read; check it in vCenter"
    } else if !vm.is_on() {
        "is not running; power it on"
    } else if !vm.runs_tools() {
        "does not run VMware Tools, which a clean shutdown needs; check vmtoolsd.service"
    } else if vm.has_schedule() && scheduled.is_none_or(|it| it > version) {
        "has a scheduled upgrade that its shutdown may take beyond this version; reset it"
    } else {
        return None;
    };
    Some(format!("VM {} of node {} {why}", vm.name, node.name()))
}

pub(crate) async fn why_unprivileged(
    session: &Session<'_>,
    vm: &Vm,
    needed: &[&'static str],
) -> Result<Option<String>, ActivityError> {
    let lacking = session.lacking(&vm.reference.object(), needed).await?;
    let lacking = lacking.join(", ");
    let name = &vm.name;
    Ok((!lacking.is_empty()).then(|| format!("the vCenter login lacks {lacking} on {name}")))
}
