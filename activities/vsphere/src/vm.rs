//! One virtual machine: finding it, reading it, and taking it to a stated goal.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_common::card::minutes;
use windlass_common::poll::{self, Limit, Look};
use windlass_engine::{ActivityError, FailureKind};

use crate::client::{Call, Session};
use crate::login::VcenterName;
use crate::xml::{Element, Object, field};

pub(crate) const KIND: &str = "VirtualMachine";
pub(crate) const POLL: Duration = Duration::from_secs(10);

/// A vCenter restarts within this time, and none of our tasks takes longer.
const PATIENCE: Duration = minutes(10);

/// How often a change is requested, and how long one without an answer is given to show.
const TRIES: u32 = 4;
const SHOWS_WITHIN: Duration = minutes(1);

const PROPERTIES: [&str; 9] = [
    "name",
    "config.uuid",
    "config.version",
    "config.template",
    "config.scheduledHardwareUpgradeInfo",
    "runtime.connectionState",
    "runtime.host",
    "runtime.powerState",
    "guest.toolsRunningStatus",
];

/// A virtual machine or a template, never by name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VmRef {
    pub vcenter: VcenterName,
    /// Its managed object: `vm-42`.
    pub id: String,
    /// Its BIOS UUID.
    pub uuid: String,
}

impl VmRef {
    pub(crate) fn object(&self) -> Object {
        Object::new(KIND, &self.id)
    }

    /// A call, for a plan.
    pub(crate) fn request(&self, call: &str) -> String {
        format!("SOAP https://{}/sdk on {}: {call}", self.vcenter, self.id)
    }
}

pub(crate) struct Vm {
    pub(crate) reference: VmRef,
    pub(crate) name: String,
    /// The 19 of `vmx-19`; 0 if its configuration can't be read.
    pub(crate) version: u8,
    properties: Element,
}

impl Vm {
    fn text(&self, path: &'static str) -> &str {
        &self.properties.get(path).text
    }

    pub(crate) fn has_known_version(&self) -> bool {
        self.version > 0
    }

    pub(crate) fn is_on(&self) -> bool {
        self.text("runtime.powerState") == "poweredOn"
    }

    pub(crate) fn is_off(&self) -> bool {
        self.text("runtime.powerState") == "poweredOff"
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.text("runtime.connectionState") == "connected"
    }

    pub(crate) fn runs_tools(&self) -> bool {
        self.text("guest.toolsRunningStatus") == "guestToolsRunning"
    }

    pub(crate) fn is_template(&self) -> bool {
        self.properties.get("config.template").is_true()
    }

    pub(crate) fn host(&self) -> Object {
        self.properties.get("runtime.host").object()
    }

    pub(crate) fn has_schedule(&self) -> bool {
        let policy = &self.schedule().get("upgradePolicy").text;
        !policy.is_empty() && policy != "never"
    }

    pub(crate) fn schedule(&self) -> &Element {
        self.properties.get("config.scheduledHardwareUpgradeInfo")
    }
}

/// `vmx-19`.
pub(crate) fn version_key(version: u8) -> String {
    format!("vmx-{version:02}")
}

pub(crate) fn version_in(key: &str) -> Option<u8> {
    key.strip_prefix("vmx-")?.parse().ok()
}

pub(crate) fn is_gone(error: &ActivityError) -> bool {
    error.code == "ManagedObjectNotFound"
}

/// Whether trying again is useless for this worker.
pub(crate) fn is_final(error: &ActivityError) -> bool {
    error.kind == FailureKind::Permanent || error.code == ActivityError::FENCED
}

impl Session<'_> {
    /// A copied machine may have the BIOS UUID of its original.
    pub(crate) async fn find_by_uuid(
        &self,
        uuid: &str,
        is_instance_uuid: bool,
    ) -> Result<Vec<Object>, ActivityError> {
        let arguments = field("uuid", uuid)
            + &field("vmSearch", true)
            + &field("instanceUuid", is_instance_uuid);
        let index = self.manager("searchIndex");
        let found = self.call(Call::Read, "FindAllByUuid", &index, &arguments);
        Ok(found.await?.all("returnval").map(Element::object).collect())
    }

    pub(crate) async fn vm_at(&self, object: &Object) -> Result<Vm, ActivityError> {
        let properties = self.properties(object, &PROPERTIES).await?;
        Ok(Vm {
            reference: VmRef {
                vcenter: self.name.clone(),
                id: object.id.clone(),
                uuid: properties.get("config.uuid").text.clone(),
            },
            name: properties.get("name").text.clone(),
            version: version_in(&properties.get("config.version").text).unwrap_or(0),
            properties,
        })
    }

    /// Outlasts a restart of the vCenter, so that the step can finish what it has started.
    pub(crate) async fn vm(&self, wanted: &VmRef) -> Result<Vm, ActivityError> {
        let vm = poll::until(self.cx, POLL, Limit::After(PATIENCE), || async {
            match self.vm_at(&wanted.object()).await {
                Err(error) if !is_final(&error) => {
                    Ok(Look::NotYet { why: format!("trying again: {error}"), at_limit: Err(error) })
                }
                read => read.map(Look::Done),
            }
        })
        .await?;
        let found = &vm.reference;
        if found == wanted {
            return Ok(vm);
        }
        let id = &wanted.id;
        let vcenter = self.name;
        if found.uuid.is_empty() {
            let message = format!("vCenter {vcenter} can't read the configuration of {id}");
            return Err(ActivityError::transient("vm-inaccessible", message));
        }
        let message = format!("{id} of vCenter {vcenter} is another machine now; plan again");
        Err(ActivityError::permanent("other-vm", message))
    }

    /// Takes a machine to a goal by one call, unless it is there. A request whose answer is lost
    /// is repeated only if the goal does not show, so the call must be harmless if it has.
    pub(crate) async fn reach(
        &self,
        vm: &VmRef,
        call: Call,
        method: &str,
        arguments: &str,
        goal: &(dyn Fn(&Vm) -> bool + Sync),
    ) -> Result<(), ActivityError> {
        let mut failure = None;
        for _ in 0..TRIES {
            if goal(&self.vm(vm).await?) {
                return Ok(());
            }
            if let Some(error) = failure.take_if(|error| is_final(error)) {
                return Err(error);
            }
            let done = match self.call(call, method, &vm.object(), arguments).await {
                Ok(answer) if method.ends_with("_Task") => {
                    let task = answer.get("returnval").object();
                    self.await_task(method, &task).await
                }
                answer => answer.map(drop),
            };
            let Err(error) = done else { return Ok(()) };
            if !is_final(&error) {
                self.cx.progress(format!("trying again: {error}"));
                self.cx.sleep(SHOWS_WITHIN).await;
            }
            failure = Some(error);
        }
        let is_there = goal(&self.vm(vm).await?);
        failure.filter(|_| !is_there).map_or(Ok(()), Err)
    }

    async fn await_task(&self, method: &str, task: &Object) -> Result<(), ActivityError> {
        let began = self.cx.now();
        loop {
            let waited = self.cx.now().since(began);
            let info = self.properties(task, &["info.state", "info.error"]).await;
            // The task goes on, whatever keeps us from reading it.
            let info = info.map_err(|it| ActivityError::unknown(&it.code, it.message))?;
            match info.get("info.state").text.as_str() {
                "success" => return Ok(()),
                "error" => return Err(self.localized(method, info.get("info.error"))),
                state if waited >= PATIENCE => {
                    let message = format!("{method} is still {state} on vCenter {}", self.name);
                    return Err(ActivityError::unknown("task-hangs", message));
                }
                _ => {}
            }
            let pause = waited.clamp(Duration::from_secs(1), POLL);
            self.cx.sleep(pause).await;
        }
    }

    /// Always with a version: without one, it gets the newest of its host.
    pub(crate) async fn upgrade(&self, vm: &VmRef, version: u8) -> Result<(), ActivityError> {
        let arguments = field("version", version_key(version));
        self.reach(vm, Call::Write, "UpgradeVM_Task", &arguments, &|vm| vm.version >= version).await
    }
}
