//! A virtual machine's task, and how the API reports it.

use chrono::{DateTime, TimeDelta, Utc};

use crate::wire::{ManagedObject, MethodFault, Wire};

const QUEUED: TimeDelta = TimeDelta::seconds(1);
const TASK: TimeDelta = TimeDelta::seconds(3);
/// How long a finished task can be read.
const RECENT: TimeDelta = TimeDelta::minutes(10);

#[derive(Clone)]
pub(crate) enum VmOperation {
    /// On this host.
    PowerOn(Option<usize>),
    PowerOff,
    /// To this version key, which may be empty.
    Upgrade(String),
    /// Policy and version key, unless the spec is empty.
    Schedule(Option<(String, String)>),
    Fail(MethodFault),
}

pub(crate) struct VmTask {
    pub(crate) serial: u32,
    pub(crate) method: String,
    pub(crate) vm: ManagedObject,
    pub(crate) operation: VmOperation,
    pub(crate) queued: DateTime<Utc>,
    pub(crate) outcome: Option<Result<(), MethodFault>>,
}

impl VmTask {
    pub(crate) fn object(&self) -> ManagedObject {
        ManagedObject::new(("Task", &format!("task-{}", self.serial)))
    }

    pub(crate) fn due(&self) -> Option<DateTime<Utc>> {
        self.outcome.is_none().then(|| self.queued + TASK)
    }

    pub(crate) fn is_forgotten(&self, now: DateTime<Utc>) -> bool {
        self.queued + TASK + RECENT <= now
    }

    pub(crate) fn info(&self, user: &str, now: DateTime<Utc>) -> Wire {
        let started = Some(self.queued + QUEUED).filter(|at| *at <= now);
        let ended = self.outcome.as_ref().map(|_| self.queued + TASK);
        let (state, error) = match &self.outcome {
            None if started.is_none() => ("queued", None),
            None => ("running", None),
            Some(Ok(())) => ("success", None),
            Some(Err(fault)) => ("error", Some(fault.localized())),
        };
        let description = match self.method.as_str() {
            "PowerOnVM_Task" => "powerOn",
            "PowerOffVM_Task" => "powerOff",
            "UpgradeVM_Task" => "upgradeVirtualHardware",
            _ => "reconfigure",
        };
        let reason = Wire::Data("TaskReasonUser", vec![("userName", user.into())]);
        let fields = vec![
            ("key", self.object().id.into()),
            ("task", self.object().into()),
            ("name", self.method.as_str().into()),
            ("descriptionId", format!("VirtualMachine.{description}").into()),
            ("entity", self.vm.clone().into()),
            ("state", Wire::Simple("TaskInfoState", state.to_owned())),
            ("cancelled", false.into()),
            ("cancelable", false.into()),
            ("error", error.into()),
            ("result", Wire::Unset),
            ("progress", Wire::Unset),
            ("reason", reason.typed()),
            ("queueTime", self.queued.into()),
            ("startTime", started.into()),
            ("completeTime", ended.into()),
            ("eventChainId", Wire::Simple("xsd:int", self.serial.to_string())),
        ];
        Wire::Data("TaskInfo", fields)
    }
}
