//! The methods of a virtual machine, and the tasks that carry them out.

use chrono::TimeDelta;
use serde_json::Value;
use windlass_sim_common::disruption::{Cause, Kind, PowerOff};
use windlass_sim_common::store::resources::{NODES, PODS};
use windlass_sim_common::world::json::{cordoned, name, node_ready, text};

use crate::inventory::{
    GuestState, POOL, Power, UpgradePolicy, UpgradeSchedule, UpgradeStatus, Vm, parse_version,
};
use crate::objects::has_etcd;
use crate::schema::Argument;
use crate::state::VcenterState;
use crate::tasks::{VmOperation, VmTask};
use crate::wire::{ManagedObject, MethodFault, Wire};

/// From the request until the guest cuts the power. With an upgrade and a power-on, that is less
/// than the node's grace period.
const SHUTDOWN: TimeDelta = TimeDelta::seconds(20);

/// The privilege that each method needs on its virtual machine.
pub(crate) const PRIVILEGES: [(&str, &str); 7] = [
    ("ShutdownGuest", "VirtualMachine.Interact.PowerOff"),
    ("PowerOffVM_Task", "VirtualMachine.Interact.PowerOff"),
    ("PowerOnVM_Task", "VirtualMachine.Interact.PowerOn"),
    ("UpgradeVM_Task", UPGRADE),
    ("ReconfigVM_Task", UPGRADE),
    ("MarkAsTemplate", "VirtualMachine.Provisioning.MarkAsTemplate"),
    ("MarkAsVirtualMachine", "VirtualMachine.Provisioning.MarkAsVM"),
];
const UPGRADE: &str = "VirtualMachine.Config.UpgradeVirtualHardware";
pub(crate) const ASSIGN_TO_POOL: &str = "Resource.AssignVMToPool";

impl VcenterState {
    /// Calls a method of a virtual machine. `scripted` is the fault that it must end in.
    pub(crate) fn operate(
        &mut self,
        index: usize,
        call: Argument<'_>,
        scripted: Option<MethodFault>,
    ) -> Result<Wire, MethodFault> {
        let method = call.name();
        let vm = &self.vms[index];
        for (_, privilege) in PRIVILEGES.iter().filter(|(needs, _)| *needs == method) {
            self.require(&vm.object(), privilege)?;
        }
        if method == "MarkAsVirtualMachine" {
            self.require(&ManagedObject::new(POOL), ASSIGN_TO_POOL)?;
        }
        let untouched = self.untouched.entry(vm.id.clone());
        untouched.or_insert_with(|| vm.clone());
        let host = call.reference("host").and_then(|it| self.host_index(&it));
        let obstacle = scripted.or_else(|| self.obstacle(index));
        let operation = match method {
            "PowerOnVM_Task" => VmOperation::PowerOn(host),
            "PowerOffVM_Task" => VmOperation::PowerOff,
            "UpgradeVM_Task" => VmOperation::Upgrade(call.string("version").to_owned()),
            "ReconfigVM_Task" => {
                let spec = call.get("spec");
                let info = spec.and_then(|spec| spec.get("scheduledHardwareUpgradeInfo"));
                VmOperation::Schedule(info.map(|info| {
                    let field = |name| info.string(name).to_owned();
                    (field("upgradePolicy"), field("versionKey"))
                }))
            }
            _ => {
                obstacle.map_or(Ok(()), Err)?;
                match method {
                    "ShutdownGuest" => self.shut_down(index),
                    _ => self.mark(index, method == "MarkAsTemplate", host),
                }?;
                return Ok(Wire::Unset);
            }
        };
        let task = VmTask {
            serial: self.next_serial(),
            method: method.to_owned(),
            vm: self.vms[index].object(),
            operation: obstacle.map_or(operation, VmOperation::Fail),
            queued: self.now,
            outcome: None,
        };
        let object = task.object();
        self.tasks.push(task);
        Ok(object.into())
    }

    fn require(&self, object: &ManagedObject, privilege: &str) -> Result<(), MethodFault> {
        if !self.faults.denied.contains(privilege) {
            return Ok(());
        }
        let message = "Permission to perform this operation was denied.";
        Err(MethodFault::new("NoPermission", message)
            .with("object", object.clone())
            .with("privilegeId", privilege))
    }

    /// What keeps any method from running now.
    fn obstacle(&self, index: usize) -> Option<MethodFault> {
        let vm = &self.vms[index];
        if !self.hosts[vm.host].is_connected {
            let message = "Unable to communicate with the remote host, since it is disconnected.";
            return Some(MethodFault::new("HostNotConnected", message));
        }
        let mut running = self.tasks.iter().filter(|task| task.outcome.is_none());
        let task = running.find(|task| task.vm.id == vm.id)?;
        let fault = MethodFault::new("TaskInProgress", "Another task is already in progress.");
        Some(fault.with("task", task.object()))
    }

    pub(crate) fn finish_tasks(&mut self) {
        for position in 0..self.tasks.len() {
            let task = &self.tasks[position];
            if task.due() != Some(self.now) {
                continue;
            }
            let operation = task.operation.clone();
            let index = self.vm_index(&task.vm);
            let index = index.ok_or_else(|| MethodFault::not_found(&task.vm));
            let outcome = index.and_then(|index| self.carry_out(index, operation));
            self.tasks[position].outcome = Some(outcome);
        }
    }

    fn carry_out(&mut self, index: usize, operation: VmOperation) -> Result<(), MethodFault> {
        match operation {
            VmOperation::Fail(fault) => Err(fault),
            VmOperation::PowerOn(host) => self.power_on(index, host),
            VmOperation::PowerOff if self.vms[index].power == Power::Off => {
                Err(wrong_power(Power::Off, Power::Off))
            }
            VmOperation::PowerOff => {
                self.note_power_off(index, true);
                self.power_off(index, false);
                Ok(())
            }
            VmOperation::Upgrade(key) => {
                self.require_power(index, Power::Off)?;
                let vm = &self.vms[index];
                if vm.is_template || self.hosts[vm.host].in_maintenance {
                    return Err(invalid_state());
                }
                self.upgrade(index, optional_version(&key, "version")?)
            }
            VmOperation::Schedule(None) => Ok(()),
            VmOperation::Schedule(Some((policy, key))) => self.schedule(index, &policy, &key),
        }
    }

    fn require_power(&self, index: usize, wanted: Power) -> Result<(), MethodFault> {
        match self.vms[index].power {
            power if power == wanted => Ok(()),
            power => Err(wrong_power(wanted, power)),
        }
    }

    fn shut_down(&mut self, index: usize) -> Result<(), MethodFault> {
        self.require_power(index, Power::On)?;
        if !self.vms[index].tools_answer() {
            let message = "Cannot complete operation because VMware Tools is not running in this \
                 virtual machine.";
            return Err(MethodFault::new("ToolsUnavailable", message));
        }
        self.note_power_off(index, false);
        let vm = &mut self.vms[index];
        if !vm.ignores_shutdown {
            vm.guest = GuestState::Halting(self.now + SHUTDOWN);
        }
        Ok(())
    }

    pub(crate) fn finish_shutdowns(&mut self) {
        for index in 0..self.vms.len() {
            if self.vms[index].guest == GuestState::Halting(self.now) {
                self.power_off(index, true);
            }
        }
    }

    pub(crate) fn power_off(&mut self, index: usize, is_soft: bool) {
        let vm = &mut self.vms[index];
        vm.power = Power::Off;
        vm.guest = GuestState::Booting;
        self.run_schedule(index, is_soft);
    }

    pub(crate) fn power_on(&mut self, index: usize, on: Option<usize>) -> Result<(), MethodFault> {
        let vm = &mut self.vms[index];
        let target = on.unwrap_or(vm.host);
        let host = &self.hosts[target];
        if vm.power == Power::On {
            return Err(wrong_power(Power::On, Power::On));
        }
        if vm.is_template || host.in_maintenance || !host.hardware().contains(&vm.version) {
            return Err(invalid_state());
        }
        vm.host = target;
        vm.power = Power::On;
        vm.guest = GuestState::Booting;
        vm.powered_on = self.now;
        vm.power_ons += 1;
        Ok(())
    }

    /// Without a version, it takes the host's newest.
    fn upgrade(&mut self, index: usize, version: Option<u8>) -> Result<(), MethodFault> {
        let vm = &mut self.vms[index];
        let offered = self.hosts[vm.host].hardware();
        let version = version.or(offered.last().copied());
        let version = version.filter(|version| offered.contains(version));
        let version = version.ok_or_else(MethodFault::not_supported)?;
        if version <= vm.version {
            let message = "Virtual machine compatibility is already up-to-date.";
            return Err(MethodFault::new("AlreadyUpgraded", message));
        }
        vm.version = version;
        Ok(())
    }

    fn schedule(&mut self, index: usize, policy: &str, key: &str) -> Result<(), MethodFault> {
        let vm = &mut self.vms[index];
        if vm.is_template {
            return Err(MethodFault::not_supported());
        }
        let policy = match policy {
            "" => vm.schedule.policy,
            "never" => UpgradePolicy::Never,
            "onSoftPowerOff" => UpgradePolicy::OnSoftPowerOff,
            "always" => UpgradePolicy::Always,
            _ => return Err(MethodFault::invalid_argument("upgradePolicy")),
        };
        let status = match (policy, vm.schedule.status) {
            (UpgradePolicy::Never, UpgradeStatus::Pending) => UpgradeStatus::None,
            (UpgradePolicy::Never, last) => last,
            (UpgradePolicy::OnSoftPowerOff | UpgradePolicy::Always, _) => UpgradeStatus::Pending,
        };
        vm.schedule = UpgradeSchedule {
            policy,
            version: optional_version(key, "versionKey")?.or(vm.schedule.version),
            status,
        };
        Ok(())
    }

    /// Runs the scheduled upgrade, if its policy covers this kind of power-off.
    pub(crate) fn run_schedule(&mut self, index: usize, is_soft: bool) {
        let schedule = self.vms[index].schedule;
        match schedule.policy {
            UpgradePolicy::OnSoftPowerOff if is_soft => {}
            UpgradePolicy::Always => {}
            UpgradePolicy::Never | UpgradePolicy::OnSoftPowerOff => return,
        }
        let fault = self.upgrade(index, schedule.version).err();
        let vm = &mut self.vms[index];
        if fault.is_some() {
            vm.schedule.status = UpgradeStatus::Failed;
        } else {
            vm.schedule.status = UpgradeStatus::Success;
            vm.schedule.policy = UpgradePolicy::Never;
        }
        vm.schedule_fault = fault;
    }

    fn mark(&mut self, index: usize, to_be: bool, host: Option<usize>) -> Result<(), MethodFault> {
        if self.vms[index].is_template == to_be {
            return Err(MethodFault::not_supported());
        }
        self.require_power(index, Power::Off)?;
        let vm = &mut self.vms[index];
        vm.is_template = to_be;
        vm.host = host.unwrap_or(vm.host);
        Ok(())
    }

    /// Records that a client takes a node's power, and the state that the cluster is in.
    fn note_power_off(&self, index: usize, is_hard: bool) {
        let node = self.vms[index].node.as_str();
        let Some(object) = self.store.get(&NODES, None, node) else {
            return;
        };
        let is_control_plane = has_etcd(&object);
        let nodes = self.store.list(&NODES);
        let mut peers = nodes.iter().filter(|it| has_etcd(it) && name(it) != node);
        let is_running = |peer: &Value| self.of_node(name(peer)).is_none_or(Vm::is_running);
        let down = peers.find(|it| is_control_plane && !(node_ready(it) && is_running(it)));
        let pods = self.store.list(&PODS);
        let mut pods = pods.iter().filter(|it| text(it, "/spec/nodeName") == node);
        let power_off = PowerOff {
            is_hard,
            is_control_plane,
            is_drained: cordoned(&object) && pods.all(|pod| outlasts_drain(pod)),
            peer_down: down.map(|peer| name(peer).to_owned()),
        };
        self.store.note_disruption(Kind::PowerOff(power_off), node, "", Cause::Client);
    }
}

/// Static pods, those of daemon sets, and those that have ended.
fn outlasts_drain(pod: &Value) -> bool {
    pod["metadata"]["annotations"]["kubernetes.io/config.mirror"].is_string()
        || text(pod, "/metadata/ownerReferences/0/kind") == "DaemonSet"
        || matches!(text(pod, "/status/phase"), "Succeeded" | "Failed")
}

fn optional_version(key: &str, field: &str) -> Result<Option<u8>, MethodFault> {
    let version = parse_version(key);
    if version.is_none() && !key.is_empty() {
        return Err(MethodFault::invalid_argument(field));
    }
    Ok(version)
}

fn invalid_state() -> MethodFault {
    let message = "The operation is not allowed in the current state.";
    MethodFault::new("InvalidState", message)
}

fn wrong_power(requested: Power, existing: Power) -> MethodFault {
    let state = match existing {
        Power::On => "Powered on",
        Power::Off => "Powered off",
    };
    let message =
        format!("The attempted operation cannot be performed in the current state ({state}).");
    MethodFault::new("InvalidPowerState", message)
        .with("requestedState", requested)
        .with("existingState", existing)
}
