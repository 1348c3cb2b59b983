//! Hosts, virtual machines, and the tree that they are in.

use chrono::{DateTime, Utc};

use super::state::VcenterState;
use super::wire::{ManagedObject, MethodFault, ObjectName};

pub(super) const DATACENTER_NAME: &str = "harbour-dc";
pub(super) const COMPUTE_NAME: &str = "harbour";

pub(super) const ROOT: ObjectName<'_> = ("Folder", "group-d1");
pub(super) const DATACENTER: ObjectName<'_> = ("Datacenter", "datacenter-3");
pub(super) const VM_FOLDER: ObjectName<'_> = ("Folder", "group-v4");
pub(super) const HOST_FOLDER: ObjectName<'_> = ("Folder", "group-h5");
pub(super) const COMPUTE: ObjectName<'_> = ("ClusterComputeResource", "domain-c8");
pub(super) const BROWSER: ObjectName<'_> = ("EnvironmentBrowser", "envbrowser-8");
pub(super) const POOL: ObjectName<'_> = ("ResourcePool", "resgroup-9");
const CLUSTER_FOLDER: ObjectName<'_> = ("Folder", "group-v10");
const DATACENTER_FOLDER: ObjectName<'_> = ("Folder", "group-d2");
/// A datacenter that the cluster does not use.
pub(super) const ANNEX: ObjectName<'_> = ("Datacenter", "datacenter-11");
pub(super) const ANNEX_VM_FOLDER: ObjectName<'_> = ("Folder", "group-v12");

/// Each hardware version that a host can run, with the first release that does.
pub(super) const HARDWARE: [(u8, [u32; 3]); 8] = [
    (13, [6, 5, 0]),
    (14, [6, 7, 0]),
    (15, [6, 7, 2]),
    (17, [7, 0, 0]),
    (18, [7, 0, 1]),
    (19, [7, 0, 2]),
    (20, [8, 0, 0]),
    (21, [8, 0, 2]),
];

pub(super) fn version_key(version: u8) -> String {
    format!("vmx-{version:02}")
}

pub(super) fn parse_version(key: &str) -> Option<u8> {
    key.strip_prefix("vmx-")?.parse().ok()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EsxHost {
    pub version: String,
    pub in_maintenance: bool,
    pub is_connected: bool,
}

impl EsxHost {
    pub(super) fn object(index: usize) -> ManagedObject {
        ManagedObject::new(("HostSystem", &format!("host-{}", 20 + index)))
    }

    /// The hardware versions that it runs, oldest first.
    pub(super) fn hardware(&self) -> Vec<u8> {
        let parts = self.version.split('.');
        let release: Vec<u32> = parts.map(|part| part.parse().unwrap_or(0)).collect();
        let known = HARDWARE
            .iter()
            .filter(|(_, since)| since[..] <= release[..]);
        known.map(|(version, _)| *version).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    On,
    Off,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpgradePolicy {
    #[default]
    Never,
    OnSoftPowerOff,
    Always,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpgradeStatus {
    #[default]
    None,
    Pending,
    Success,
    Failed,
}

/// A virtual machine's `scheduledHardwareUpgradeInfo`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UpgradeSchedule {
    pub policy: UpgradePolicy,
    pub version: Option<u8>,
    pub status: UpgradeStatus,
}

#[derive(Clone, Debug)]
pub struct Vm {
    pub name: String,
    /// Its node, or [`TEMPLATE`](super::TEMPLATE). Empty if it is not the cluster's.
    pub node: String,
    /// The BIOS UUID.
    pub uuid: String,
    pub instance_uuid: String,
    /// The hardware version.
    pub version: u8,
    pub power: Power,
    /// The index of its host.
    pub host: usize,
    pub is_template: bool,
    pub schedule: UpgradeSchedule,
    /// Whether VMware Tools start with the guest.
    pub tools_run: bool,
    pub ignores_shutdown: bool,
    /// How often it was powered on in this simulation.
    pub power_ons: u32,
    pub(super) id: String,
    pub(super) powered_on: DateTime<Utc>,
    pub(super) guest: GuestState,
    /// Why the last scheduled upgrade failed.
    pub(super) schedule_fault: Option<MethodFault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GuestState {
    Booting,
    Running,
    /// It shuts down, and cuts the power at this time.
    Halting(DateTime<Utc>),
}

impl Vm {
    pub(super) fn object(&self) -> ManagedObject {
        ManagedObject::new(("VirtualMachine", &self.id))
    }

    /// Whether it is on, and not shutting down.
    pub(crate) fn stays_on(&self) -> bool {
        self.power == Power::On && !matches!(self.guest, GuestState::Halting(_))
    }

    pub(super) fn is_running(&self) -> bool {
        self.power == Power::On && self.guest == GuestState::Running
    }

    pub(super) fn tools_answer(&self) -> bool {
        self.is_running() && self.tools_run
    }
}

/// An object of the inventory tree.
pub(super) struct Entity {
    pub(super) object: ManagedObject,
    pub(super) name: String,
    pub(super) parent: Option<ManagedObject>,
}

impl VcenterState {
    /// Parents come before their children.
    pub(super) fn entities(&self) -> Vec<Entity> {
        let entity = |object, name: &str, parent: Option<ObjectName<'_>>| Entity {
            object,
            name: name.to_owned(),
            parent: parent.map(ManagedObject::new),
        };
        let mut fixed = vec![(ROOT, "Datacenters", None)];
        match &self.shape.datacenter_folder {
            None => fixed.push((DATACENTER, DATACENTER_NAME, Some(ROOT))),
            Some(folder) => fixed.extend([
                (ANNEX, "annex-dc", Some(ROOT)),
                (ANNEX_VM_FOLDER, "vm", Some(ANNEX)),
                (DATACENTER_FOLDER, folder.as_str(), Some(ROOT)),
                (DATACENTER, DATACENTER_NAME, Some(DATACENTER_FOLDER)),
            ]),
        }
        fixed.extend([
            (VM_FOLDER, "vm", Some(DATACENTER)),
            (HOST_FOLDER, "host", Some(DATACENTER)),
            (CLUSTER_FOLDER, self.infra.as_str(), Some(VM_FOLDER)),
            (COMPUTE, COMPUTE_NAME, Some(HOST_FOLDER)),
            (POOL, "Resources", Some(COMPUTE)),
        ]);
        let fixed = fixed
            .into_iter()
            .map(|(it, name, parent)| entity(ManagedObject::new(it), name, parent));
        let hosts = (0..self.hosts.len()).map(|index| {
            let name = format!("esx-{index}.harbour.example.com");
            entity(EsxHost::object(index), &name, Some(COMPUTE))
        });
        let vms = self.vms.iter().map(|vm| {
            let is_foreign = vm.node.is_empty();
            let folder = if is_foreign && vm.is_template {
                ANNEX_VM_FOLDER
            } else if is_foreign {
                VM_FOLDER
            } else {
                CLUSTER_FOLDER
            };
            entity(vm.object(), &vm.name, Some(folder))
        });
        fixed.chain(hosts).chain(vms).collect()
    }

    /// The entity at a path below the root folder.
    pub(super) fn at_path(&self, path: &str) -> Option<ManagedObject> {
        let all = self.entities();
        let mut steps = path.split('/').filter(|step| !step.is_empty());
        steps.try_fold(ManagedObject::new(ROOT), |parent, step| {
            let is_it = |it: &&Entity| it.name == step && it.parent.as_ref() == Some(&parent);
            Some(all.iter().find(is_it)?.object.clone())
        })
    }

    pub(super) fn children(&self, of: &ManagedObject, is_recursive: bool) -> Vec<ManagedObject> {
        let mut found: Vec<ManagedObject> = vec![];
        for Entity { object, parent, .. } in self.entities() {
            if parent.is_some_and(|it| it == *of || (is_recursive && found.contains(&it))) {
                found.push(object);
            }
        }
        found
    }

    pub(super) fn host_index(&self, object: &ManagedObject) -> Option<usize> {
        (0..self.hosts.len()).find(|index| EsxHost::object(*index) == *object)
    }

    pub(super) fn vm_index(&self, object: &ManagedObject) -> Option<usize> {
        let mut all = self.vms.iter();
        all.position(|vm| object.name() == ("VirtualMachine", vm.id.as_str()))
    }
}
