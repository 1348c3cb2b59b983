//! Shuts a node's machine down, upgrades it and powers it on.
//!
//! That is one step, because a pause, a cancellation and the end of a window all let a step finish.
//! Only the death of the worker, or a guest that stops after the step, leaves the machine off.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::Node;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, through_outage,
};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Meaning, ObjectPart};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError, FailureKind, OutcomeCheck, Upkeep};
use windlass_openshift::premises::not_back;

use crate::client::{Call, Session};
use crate::find::NodeVm;
use crate::node::{guard_permissions, quorum_troubles};
use crate::stops::KnownStops;
use crate::vm::{POLL, Vm, VmRef, is_gone, version_key};

/// A drained guest stops within a few minutes, unless a mount hangs.
const STOPS_WITHIN: Duration = minutes(10);

/// The pause after a watch is refused. A wrong password that is tried often locks the account.
const WATCH_AGAIN: Duration = minutes(10);

/// A guest that still runs its Tools this long after a lost request has not got it.
const ARRIVES_WITHIN: Duration = minutes(5);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpgradeVm {
    pub node: NodeVm,
    pub version: u8,
    pub stop: Stop,
}

/// How the machine is stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    Guest,
    /// Like pulling the plug.
    Power,
    /// An earlier step has stopped it. If it runs again, it is left alone.
    Done,
}

/// What became of the machine. A permanent error means that it was not stopped.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VmUpgrade {
    /// It has the version, and is on.
    Upgraded,
    /// It has been restarted, but with its old hardware.
    NotUpgraded { why: String },
    /// The guest was told to shut down, and may still do so.
    StillRunning,
    /// Continue with [`Stop::Done`].
    Off,
    /// It has been deleted.
    Gone,
    /// It is no longer a node, and was left alone.
    NoNode,
}

impl ClusterActivity for UpgradeVm {
    card!("upgrade-vm", Irreversible, StopsNode);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .relies_on(|Self { node, .. }| {
            vec![not_back(&node.boot.node, &node.boot.boot_id).yields_to_repairs()]
        })
        .changes(|Self { node, .. }| {
            vec![ObjectPart::of::<Node>(None, node.boot.node.as_str(), "status")]
        });
    type Output = VmUpgrade;

    fn summary(&self) -> String {
        let boot = &self.node.boot;
        let role = if boot.control_plane { "control-plane " } else { "" };
        let what = format!("the VM of {role}node {}", boot.node);
        let upgrade = format!("to hardware version {}", self.version);
        match self.stop {
            Stop::Guest => format!("shut down {what} and start it, upgraded {upgrade}"),
            Stop::Power => format!("power off {what} and start it, upgraded {upgrade}"),
            Stop::Done => format!("upgrade {what} {upgrade}, and start it"),
        }
    }

    fn requests(&self) -> Vec<String> {
        let upgrade = format!("UpgradeVM_Task {}", version_key(self.version));
        let stop = match self.stop {
            Stop::Guest => Some("ShutdownGuest"),
            Stop::Power => Some("PowerOffVM_Task"),
            Stop::Done => None,
        };
        let calls = stop.into_iter().chain([upgrade.as_str(), POWER_ON]);
        calls.map(|call| self.node.vm.request(call)).collect()
    }

    fn assumed(&self) -> Option<VmUpgrade> {
        Some(VmUpgrade::Upgraded)
    }

    fn permissions() -> Vec<Permission> {
        [guard_permissions(), vec![on("get", "", "nodes")]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::minutes(2, 5)
    }

    /// Each of its waits has a limit of its own.
    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(3 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<VmUpgrade, ActivityError> {
        if self.stop == Stop::Guest && GoneNode::check(cx.world(), &self.node.boot.node).await? {
            return Ok(VmUpgrade::NoNode);
        }
        // The others finish what a shutdown has begun.
        let stops = match self.stop {
            Stop::Guest => Some(KnownStops::read(&cx).await?),
            Stop::Power | Stop::Done => None,
        };
        let session = Session::open(&cx, &self.node.vm.vcenter).await?;
        let work = Box::pin(self.cycle(&session, stops.as_ref()));
        let work = unless_gone(&session, &self.node.vm, VmUpgrade::Gone, work);
        session.close_after(work).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<VmUpgrade>, ActivityError> {
        let may_be_off = |error| may_be_off(&self.node, error);
        let session = Session::open(&cx, &self.node.vm.vcenter).await.map_err(may_be_off)?;
        let seen = Box::pin(self.await_stop(&session, false));
        let seen = unless_gone(&session, &self.node.vm, Some(VmUpgrade::Gone), seen);
        let node = &self.node.boot.node;
        let (output, what) = match session.close_after(seen).await.map_err(may_be_off)? {
            None => {
                let evidence = format!("the VM of node {node} runs as before");
                return Ok(OutcomeCheck::DidNotHappen(evidence));
            }
            Some(VmUpgrade::Off) if self.stop == Stop::Done => {
                let evidence = format!("the VM of node {node} is still off");
                return Ok(OutcomeCheck::DidNotHappen(evidence));
            }
            // This counts as done, so that no window stands between it and its power-on.
            Some(seen @ VmUpgrade::Off) => (seen, "is off"),
            Some(seen @ VmUpgrade::Upgraded) => (seen, "is upgraded and on"),
            Some(seen @ VmUpgrade::NotUpgraded { .. }) => (seen, "has been restarted"),
            Some(seen @ VmUpgrade::StillRunning) => (seen, "is on, and its guest is silent"),
            Some(seen @ VmUpgrade::Gone) => (seen, "has been deleted"),
            Some(seen @ VmUpgrade::NoNode) => (seen, "was left alone"),
        };
        let evidence = format!("the VM of node {node} {what}");
        Ok(OutcomeCheck::Happened { output, evidence })
    }
}

impl UpgradeVm {
    async fn cycle(
        &self,
        session: &Session<'_>,
        stops: Option<&KnownStops>,
    ) -> Result<VmUpgrade, ActivityError> {
        let NodeVm { boot, vm } = &self.node;
        let seen = session.vm(vm).await?;
        if !seen.is_off() {
            if let Some(over) = self.restarted(session, &seen).await? {
                return Ok(over);
            }
            let is_sure = self.request_stop(session, stops).await?;
            match self.await_stop(session, is_sure).await.map_err(in_doubt)? {
                Some(VmUpgrade::Off) => {}
                Some(other) => return Ok(other),
                None => {
                    let message = format!("the request to stop node {} was lost", boot.node);
                    return Err(ActivityError::transient("did-not-happen", message));
                }
            }
        }
        let progress = format!("upgrading the VM of node {}", boot.node);
        session.cx.progress(progress);
        let upgraded = match session.upgrade(vm, self.version).await {
            Ok(()) => VmUpgrade::Upgraded,
            Err(error) if error.code == ActivityError::FENCED => return Err(error),
            Err(error) => VmUpgrade::NotUpgraded { why: error.message },
        };
        match power_on(session, vm).await {
            Ok(()) => Ok(upgraded),
            Err(error) if self.stop == Stop::Done || error.code == ActivityError::FENCED => {
                Err(error)
            }
            // The next step meets the same error, and reports it.
            Err(_) => Ok(VmUpgrade::Off),
        }
    }

    /// The end, if this running machine has already been down.
    async fn restarted(
        &self,
        session: &Session<'_>,
        vm: &Vm,
    ) -> Result<Option<VmUpgrade>, ActivityError> {
        if vm.version >= self.version {
            return Ok(Some(VmUpgrade::Upgraded));
        }
        let boot = &self.node.boot;
        let is_new = |node: Node| ![&boot.boot_id, ""].contains(&&*node.status.node_info.boot_id);
        let cluster = session.cx.world();
        let has_booted = self.stop == Stop::Done
            || cluster.get(None, boot.node.as_str()).await?.is_some_and(is_new);
        let why = format!("node {} was started before its VM was upgraded", boot.node);
        Ok(has_booted.then_some(VmUpgrade::NotUpgraded { why }))
    }

    /// Returns whether the request has certainly arrived.
    async fn request_stop(
        &self,
        session: &Session<'_>,
        stops: Option<&KnownStops>,
    ) -> Result<bool, ActivityError> {
        let NodeVm { boot, vm } = &self.node;
        if boot.control_plane {
            let troubles = quorum_troubles(session.cx.world(), Some(&boot.node)).await?;
            if !troubles.is_empty() {
                let (node, troubles) = (&boot.node, troubles.join("; "));
                let message = format!("etcd can't spare node {node} now: {troubles}");
                return Err(ActivityError::permanent("no-quorum-to-spare", message));
            }
        }
        if let Some(stops) = stops {
            stops.postpone_if_stopped(session.cx).await?;
        }
        let sent = if self.stop == Stop::Power {
            session.reach(vm, Call::Write, "PowerOffVM_Task", "", &Vm::is_off).await
        } else {
            let object = vm.object();
            let shutdown = session.call(Call::Write, "ShutdownGuest", &object, "");
            shutdown.await.map(drop)
        };
        match sent {
            Err(error) if error.kind == FailureKind::Unknown => Ok(false),
            // Another actor has stopped it just now.
            Err(error) if error.code == "InvalidPowerState" => Ok(true),
            sent => sent.map(|()| true),
        }
    }

    /// `None` if the request has not arrived, which it has if the caller `is_sure`.
    async fn await_stop(
        &self,
        session: &Session<'_>,
        is_sure: bool,
    ) -> Result<Option<VmUpgrade>, ActivityError> {
        let cx = session.cx;
        let began = cx.now();
        loop {
            let waited = cx.now().since(began);
            let vm = session.vm(&self.node.vm).await?;
            if vm.is_off() {
                return Ok(Some(VmUpgrade::Off));
            }
            let node = &self.node.boot.node;
            match self.restarted(session, &vm).await {
                Ok(Some(over)) => return Ok(Some(over)),
                Ok(None) if !is_sure && vm.runs_tools() && waited >= ARRIVES_WITHIN => {
                    return Ok(None);
                }
                Ok(None) => cx.progress(format!("waiting for node {node} to shut down")),
                // This node may have served the API.
                Err(error) => cx.progress(format!("waiting for node {node} to shut down: {error}")),
            }
            if waited >= STOPS_WITHIN {
                return Ok(Some(VmUpgrade::StillRunning));
            }
            cx.sleep(POLL).await;
        }
    }
}

/// Waits for a guest that is slow to shut down, or for a person to stop it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitVmStop(pub UpgradeVm);

impl ClusterActivity for AwaitVmStop {
    card!("await-vm-stop", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = VmUpgrade;

    fn summary(&self) -> String {
        format!("wait until the VM of node {} stops", self.0.node.boot.node)
    }

    fn assumed(&self) -> Option<VmUpgrade> {
        Some(VmUpgrade::Off)
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "nodes")]
    }

    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(6 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<VmUpgrade, ActivityError> {
        let seen = self.watch(&cx).await;
        if let Err(error) = &seen
            && error.kind == FailureKind::Permanent
        {
            cx.progress(format!("can't see whether the VM is off: {error}"));
            cx.sleep(WATCH_AGAIN).await;
        }
        seen
    }
}

impl AwaitVmStop {
    async fn watch(&self, cx: &ActivityContext<Cluster>) -> Result<VmUpgrade, ActivityError> {
        let session = Session::open(cx, &self.0.node.vm.vcenter).await?;
        let work = async {
            loop {
                let seen = self.0.await_stop(&session, true).await?;
                if let Some(seen) = seen.filter(|it| *it != VmUpgrade::StillRunning) {
                    return Ok(seen);
                }
            }
        };
        let work = unless_gone(&session, &self.0.node.vm, VmUpgrade::Gone, Box::pin(work));
        session.close_after(work).await
    }
}

/// Returns `gone` if the work fails because the machine has been deleted. The fault alone may mean
/// a task, or a machine that was registered again and is still off.
async fn unless_gone<T>(
    session: &Session<'_>,
    vm: &VmRef,
    gone: T,
    work: impl Future<Output = Result<T, ActivityError>>,
) -> Result<T, ActivityError> {
    let error = match work.await {
        Err(error) if is_gone(&error) => error,
        done => return done,
    };
    match session.find_by_uuid(&vm.uuid, false).await {
        Ok(found) if found.is_empty() => Ok(gone),
        // The first error says whether the work may have had an effect.
        Ok(_) | Err(_) => Err(error),
    }
}

/// A refusal is tried again, slowly: a parked run would leave the machine off.
fn may_be_off(node: &NodeVm, error: ActivityError) -> ActivityError {
    let message = format!("the VM of node {} may be off: {error}", node.boot.node);
    if error.kind == FailureKind::Permanent {
        return ActivityError::transient(&error.code, message).retry_after(WATCH_AGAIN);
    }
    ActivityError { message, ..error }
}

fn in_doubt(error: ActivityError) -> ActivityError {
    ActivityError { kind: FailureKind::Unknown, ..error }
}

const POWER_ON: &str = "PowerOnVM_Task";

pub(crate) async fn power_on(session: &Session<'_>, vm: &VmRef) -> Result<(), ActivityError> {
    let refusal = match session.reach(vm, Call::Rescue, POWER_ON, "", &Vm::is_on).await {
        Err(error) if error.kind == FailureKind::Permanent => error,
        started => return started,
    };
    // A host that is entering maintenance gets there when its last machine stops.
    let own = session.vm(vm).await?.host();
    let other = session.compute_of(&own).await?.instead_of(&own);
    let host = other.ok_or(refusal)?.named("host");
    session.reach(vm, Call::Rescue, POWER_ON, &host, &Vm::is_on).await
}

/// Powers a node's machine on, if it is off and still exists. Returns whether that was needed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PowerOnVm(pub NodeVm);

impl ClusterActivity for PowerOnVm {
    card!("power-on-vm", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::WhileSuspended;
    type Output = bool;

    fn summary(&self) -> String {
        format!("make sure that the VM of node {} is on", self.0.boot.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![self.0.vm.request("PowerOnVM_Task, if it is off")]
    }

    fn assumed(&self) -> Option<bool> {
        Some(false)
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let vm = &self.0.vm;
        let session = Session::open(&cx, &vm.vcenter).await?;
        let work = async {
            let was_off = !session.vm(vm).await?.is_on();
            power_on(&session, vm).await.map(|()| was_off)
        };
        let work = unless_gone(&session, vm, false, Box::pin(work));
        session.close_after(work).await
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let NodeVm { boot, vm } = &self.0;
        let is_off = async {
            let session = Session::open(&cx, &vm.vcenter).await?;
            let work = async { Ok(session.vm(vm).await?.is_off()) };
            let work = unless_gone(&session, vm, false, Box::pin(work));
            session.close_after(work).await
        };
        let is_off = is_off.await.map_err(|error| may_be_off(&self.0, error))?;
        Ok(is_off
            .then(|| format!("the VM of node {} was off while the run stood still", boot.node)))
    }

    /// No other actor is behind it.
    async fn is_covered(&self, _: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        Ok(true)
    }
}
