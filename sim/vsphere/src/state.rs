//! Everything that the vCenter remembers.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::outside::LOGIN;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::Store;
use windlass_sim_common::world::CLUSTER_AGE;
use windlass_sim_common::world::shape::vsphere::VsphereShape;

use crate::TEMPLATE;
use crate::inventory::{EsxHost, GuestState, Power, UpgradePolicy, UpgradeSchedule, Vm};
use crate::objects::{bios_uuid, template_name};
use crate::tasks::VmTask;
use crate::wire::{ManagedObject, Wire};

/// How long a session may be idle.
const SESSION_TIMEOUT: TimeDelta = TimeDelta::minutes(30);

/// One call of a method.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VcenterCall {
    pub at: DateTime<Utc>,
    pub method: String,
    /// The [node](Vm::node) of the virtual machine that was called, if one was.
    pub vm: Option<String>,
    /// The type of the fault that it returned. A task's error is not here.
    pub fault: Option<&'static str>,
}

/// A change of a client that should have been temporary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VmLeftover {
    /// What a record of the change may call the virtual machine.
    pub names: Vec<String>,
    pub text: String,
}

pub(crate) struct SoapSession {
    pub(crate) key: String,
    pub(crate) opened: DateTime<Utc>,
    pub(crate) used: DateTime<Utc>,
    /// By id: the objects in each container view.
    pub(crate) views: BTreeMap<String, Vec<ManagedObject>>,
    /// By token: the page size, and the objects that were not retrieved yet.
    pub(crate) pages: BTreeMap<String, (usize, Vec<Wire>)>,
}

/// What goes wrong on purpose.
#[derive(Default)]
pub(crate) struct VcenterFaults {
    pub(crate) denied: BTreeSet<String>,
    /// The methods whose next call fails.
    pub(crate) failing: BTreeSet<String>,
    /// The methods whose next response is lost.
    pub(crate) unanswered: BTreeSet<String>,
    pub(crate) away_until: Option<DateTime<Utc>>,
}

pub(crate) struct VcenterState {
    pub(crate) store: Store,
    pub(crate) now: DateTime<Utc>,
    pub(crate) rng: Rng,
    pub(crate) infra: String,
    pub(crate) shape: VsphereShape,
    /// User name and password.
    pub(crate) login: (&'static str, &'static str),
    pub(crate) hosts: Vec<EsxHost>,
    pub(crate) vms: Vec<Vm>,
    /// By id: each virtual machine before a client first changed it.
    pub(crate) untouched: BTreeMap<String, Vm>,
    /// By cookie.
    pub(crate) sessions: BTreeMap<String, SoapSession>,
    pub(crate) tasks: Vec<VmTask>,
    pub(crate) calls: Vec<VcenterCall>,
    pub(crate) faults: VcenterFaults,
    /// The number in the newest id.
    serial: u32,
}

impl VcenterState {
    /// It has the template, and a virtual machine that belongs to another cluster.
    pub(crate) fn new(store: &Store, infra: &str, shape: &VsphereShape, rng: Rng) -> Self {
        let host = |version: &String| EsxHost {
            version: version.clone(),
            in_maintenance: false,
            is_connected: true,
        };
        let mut state = Self {
            store: store.clone(),
            now: store.clock().now(),
            rng,
            infra: infra.to_owned(),
            shape: shape.clone(),
            login: (LOGIN, LOGIN),
            hosts: shape.hosts.iter().map(host).collect(),
            vms: vec![],
            untouched: BTreeMap::new(),
            sessions: BTreeMap::new(),
            tasks: vec![],
            calls: vec![],
            faults: VcenterFaults::default(),
            serial: 1000,
        };
        state.add_vm("worker-0", "");
        let template = state.add_vm(&template_name(infra), TEMPLATE);
        template.is_template = true;
        template.power = Power::Off;
        if shape.datacenter_folder.is_some() {
            let namesake = state.add_vm(&template_name(infra), "");
            namesake.uuid = bios_uuid("namesake");
            namesake.is_template = true;
            namesake.power = Power::Off;
        }
        state
    }

    pub(crate) fn next_serial(&mut self) -> u32 {
        self.serial += 1;
        self.serial
    }

    /// Adds a running clone of the template.
    pub(crate) fn add_vm(&mut self, name: &str, node: &str) -> &mut Vm {
        let index = self.vms.len();
        let template = self.vms.iter().find(|vm| vm.node == TEMPLATE);
        let version = template.map_or(self.shape.version, |template| template.version);
        let vm = Vm {
            name: name.to_owned(),
            node: node.to_owned(),
            uuid: bios_uuid(name),
            instance_uuid: self.rng.uuid().to_string(),
            version,
            power: Power::On,
            host: index % self.hosts.len(),
            is_template: false,
            schedule: UpgradeSchedule::default(),
            tools_run: true,
            ignores_shutdown: false,
            power_ons: 0,
            id: format!("vm-{}", self.next_serial()),
            powered_on: self.now - CLUSTER_AGE,
            guest: GuestState::Running,
            schedule_fault: None,
        };
        self.vms.push(vm);
        &mut self.vms[index]
    }

    /// Applies everything that is due.
    pub(crate) fn settle(&mut self) {
        let now = self.store.clock().now();
        while let Some(due) = self.next_due().filter(|due| *due <= now) {
            self.now = due;
            self.finish_shutdowns();
            self.finish_tasks();
        }
        self.now = now;
        self.tasks.retain(|task| !task.is_forgotten(now));
        self.sessions.retain(|_, it| now < it.used + SESSION_TIMEOUT);
    }

    /// When the next shutdown or task ends.
    pub(crate) fn next_due(&self) -> Option<DateTime<Utc>> {
        let halts = self.vms.iter().filter_map(|vm| match vm.guest {
            GuestState::Halting(until) => Some(until),
            GuestState::Booting | GuestState::Running => None,
        });
        halts.chain(self.tasks.iter().filter_map(VmTask::due)).min()
    }

    pub(crate) fn of_node(&self, node: &str) -> Option<&Vm> {
        self.vms.iter().find(|vm| vm.node == node)
    }

    /// Gives a new node its virtual machine.
    pub(crate) fn add_node(&mut self, name: &str, node: &str) {
        self.add_vm(name, node);
    }

    /// Destroys the virtual machine of a node that is gone.
    pub(crate) fn remove_node(&mut self, node: &str) {
        self.vms.retain(|vm| vm.node != node);
    }

    /// Follows a node's operating system, unless its virtual machine is off or shutting down.
    pub(crate) fn note_guest(&mut self, node: &str, is_booted: bool) {
        let mut all = self.vms.iter_mut();
        if let Some(vm) = all.find(|vm| vm.node == node && vm.stays_on()) {
            vm.guest = if is_booted { GuestState::Running } else { GuestState::Booting };
        }
    }

    /// Notes a restart from inside the guest.
    pub(crate) fn note_restart(&mut self, node: &str) {
        let index = self.vms.iter().position(|vm| vm.node == node);
        if let Some(index) = index.filter(|_| self.shape.restart_upgrades) {
            self.run_schedule(index, true);
        }
    }

    pub(crate) fn leftovers(&self) -> Vec<VmLeftover> {
        let mut found = vec![];
        for vm in &self.vms {
            let Some(was) = self.untouched.get(&vm.id) else {
                continue;
            };
            let is_scheduled = vm.schedule.policy != UpgradePolicy::Never;
            let changes = [
                (vm.node.is_empty(), "is not the cluster's, but was changed"),
                (was.stays_on() && !vm.stays_on(), "was left off"),
                (was.is_template && !vm.is_template, "is no template any more"),
                (was.is_template && vm.power_ons > 0, "is a template that ran"),
                (is_scheduled && vm.schedule != was.schedule, "was left with a scheduled upgrade"),
            ];
            let names = [&vm.name, &vm.node, &vm.uuid, &vm.id];
            let names: Vec<String> =
                names.into_iter().filter(|name| !name.is_empty()).cloned().collect();
            let left = changes.into_iter().filter(|(is_so, _)| *is_so);
            found.extend(left.map(|(_, what)| VmLeftover {
                names: names.clone(),
                text: format!("virtual machine {} {what}", vm.name),
            }));
        }
        found
    }
}
