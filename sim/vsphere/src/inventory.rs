//! Hosts, virtual machines, and the tree that they are in.

use chrono::{DateTime, Utc};

use crate::wire::{ManagedObject, MethodFault, ObjectName};

pub(crate) const DATACENTER_NAME: &str = "harbour-dc";
pub(crate) const COMPUTE_NAME: &str = "harbour";

pub(crate) const ROOT: ObjectName<'_> = ("Folder", "group-d1");
pub(crate) const DATACENTER: ObjectName<'_> = ("Datacenter", "datacenter-3");
pub(crate) const VM_FOLDER: ObjectName<'_> = ("Folder", "group-v4");
pub(crate) const HOST_FOLDER: ObjectName<'_> = ("Folder", "group-h5");
pub(crate) const COMPUTE: ObjectName<'_> = ("ClusterComputeResource", "domain-c8");
pub(crate) const BROWSER: ObjectName<'_> = ("EnvironmentBrowser", "envbrowser-8");
pub(crate) const POOL: ObjectName<'_> = ("ResourcePool", "resgroup-9");
pub(crate) const CLUSTER_FOLDER: ObjectName<'_> = ("Folder", "group-v10");
pub(crate) const DATACENTER_FOLDER: ObjectName<'_> = ("Folder", "group-d2");
/// A datacenter that the cluster does not use.
pub(crate) const ANNEX: ObjectName<'_> = ("Datacenter", "datacenter-11");
pub(crate) const ANNEX_VM_FOLDER: ObjectName<'_> = ("Folder", "group-v12");

/// Each hardware version that a host can run, with the first release that does.
pub(crate) const HARDWARE: [(u8, [u32; 3]); 8] = [
    (13, [6, 5, 0]),
    (14, [6, 7, 0]),
    (15, [6, 7, 2]),
    (17, [7, 0, 0]),
    (18, [7, 0, 1]),
    (19, [7, 0, 2]),
    (20, [8, 0, 0]),
    (21, [8, 0, 2]),
];

pub(crate) fn version_key(version: u8) -> String {
    format!("vmx-{version:02}")
}

pub(crate) fn parse_version(key: &str) -> Option<u8> {
    key.strip_prefix("vmx-")?.parse().ok()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EsxHost {
    pub version: String,
    pub in_maintenance: bool,
    pub is_connected: bool,
}

impl EsxHost {
    pub(crate) fn object(index: usize) -> ManagedObject {
        ManagedObject::new(("HostSystem", &format!("host-{}", 20 + index)))
    }

    /// The hardware versions that it runs, oldest first.
    pub(crate) fn hardware(&self) -> Vec<u8> {
        let parts = self.version.split('.');
        let release: Vec<u32> = parts.map(|part| part.parse().unwrap_or(0)).collect();
        let known = HARDWARE.iter().filter(|(_, since)| since[..] <= release[..]);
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
    /// Its node, or [`TEMPLATE`](crate::TEMPLATE). Empty if it is not the cluster's.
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
    pub(crate) id: String,
    pub(crate) powered_on: DateTime<Utc>,
    pub(crate) guest: GuestState,
    /// Why the last scheduled upgrade failed.
    pub(crate) schedule_fault: Option<MethodFault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuestState {
    Booting,
    Running,
    /// It shuts down, and cuts the power at this time.
    Halting(DateTime<Utc>),
}

impl Vm {
    pub(crate) fn object(&self) -> ManagedObject {
        ManagedObject::new(("VirtualMachine", &self.id))
    }

    /// Whether it is on, and not shutting down.
    pub(crate) fn stays_on(&self) -> bool {
        self.power == Power::On && !matches!(self.guest, GuestState::Halting(_))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.power == Power::On && self.guest == GuestState::Running
    }

    pub(crate) fn tools_answer(&self) -> bool {
        self.is_running() && self.tools_run
    }
}
