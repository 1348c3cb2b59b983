//! The properties of each managed object. Large data objects have only some of their fields.

use crate::inventory::{
    ANNEX, ANNEX_VM_FOLDER, BROWSER, COMPUTE, DATACENTER, EsxHost, HARDWARE, HOST_FOLDER, POOL,
    Power, ROOT, UpgradePolicy, UpgradeStatus, VM_FOLDER, Vm, version_key,
};
use crate::state::{SoapSession, VcenterState};
use crate::tasks::VmTask;
use crate::wire::{ManagedObject, MethodFault, ObjectName, Wire, WireFields};

const INSTANCE: ObjectName<'_> = ("ServiceInstance", "ServiceInstance");
const COLLECTOR: ObjectName<'_> = ("PropertyCollector", "propertyCollector");
const VIEWS: ObjectName<'_> = ("ViewManager", "ViewManager");
const SESSIONS: ObjectName<'_> = ("SessionManager", "SessionManager");
const AUTHORIZATION: ObjectName<'_> = ("AuthorizationManager", "AuthorizationManager");
const SEARCH: ObjectName<'_> = ("SearchIndex", "SearchIndex");

pub(crate) const API_VERSION: &str = "8.0.2.0";

impl From<Power> for Wire {
    fn from(power: Power) -> Self {
        let state = match power {
            Power::On => "poweredOn",
            Power::Off => "poweredOff",
        };
        Self::Simple("VirtualMachinePowerState", state.to_owned())
    }
}

pub(crate) fn service_content() -> Wire {
    let about = [
        ("name", "VMware vCenter Server"),
        ("fullName", "VMware vCenter Server 8.0.2 build-22617221"),
        ("vendor", "VMware, Inc."),
        ("version", "8.0.2"),
        ("build", "22617221"),
        ("osType", "linux-x64"),
        ("productLineId", "vpx"),
        ("apiType", "VirtualCenter"),
        ("apiVersion", API_VERSION),
        ("instanceUuid", "0b1c7a52-6d4e-4f3a-9c81-52e7d0a4b6f9"),
    ];
    let about = about.map(|(name, text)| (name, text.into()));
    let fields = vec![
        ("rootFolder", ROOT.into()),
        ("propertyCollector", COLLECTOR.into()),
        ("viewManager", VIEWS.into()),
        ("about", Wire::Data("AboutInfo", about.into())),
        ("sessionManager", SESSIONS.into()),
        ("authorizationManager", AUTHORIZATION.into()),
        ("searchIndex", SEARCH.into()),
    ];
    Wire::Data("ServiceContent", fields)
}

impl VcenterState {
    /// All properties, as one data object. A view exists only in its own session.
    pub(crate) fn properties(
        &self,
        object: &ManagedObject,
        session: Option<&SoapSession>,
    ) -> Result<Wire, MethodFault> {
        let fields = match object.name() {
            INSTANCE => Some(vec![("content", service_content())]),
            SESSIONS => {
                let current = session.map(|session| self.user_session(session));
                Some(vec![("currentSession", current.into())])
            }
            COLLECTOR | VIEWS | AUTHORIZATION | SEARCH | BROWSER => Some(vec![]),
            ("ContainerView", id) => {
                let view = session.and_then(|session| session.views.get(id));
                view.map(|view| vec![("view", Wire::list(view.clone()))])
            }
            ("Task", _) => {
                let task = self.tasks.iter().find(|task| task.object() == *object);
                task.map(|task| vec![("info", task.info(self.login.0, self.now))])
            }
            _ => self.of_entity(object),
        };
        let fields = fields.ok_or_else(|| MethodFault::not_found(object))?;
        Ok(Wire::Data("", fields))
    }

    pub(crate) fn user_session(&self, session: &SoapSession) -> Wire {
        let user = self.login.0;
        let fields = vec![
            ("key", session.key.as_str().into()),
            ("userName", user.into()),
            ("fullName", user.into()),
            ("loginTime", session.opened.into()),
            ("lastActiveTime", session.used.into()),
            ("locale", "en".into()),
            ("messageLocale", "en".into()),
            ("extensionSession", false.into()),
            ("ipAddress", "127.0.0.1".into()),
            ("userAgent", "unknown".into()),
            ("callCount", Wire::Simple("xsd:long", "0".to_owned())),
        ];
        Wire::Data("UserSession", fields)
    }

    fn of_entity(&self, object: &ManagedObject) -> Option<WireFields> {
        let mut entities = self.entities().into_iter();
        let entity = entities.find(|entity| entity.object == *object)?;
        let mut fields = match object.name() {
            ("VirtualMachine", _) => self.of_vm(&self.vms[self.vm_index(object)?]),
            ("HostSystem", _) => of_host(&self.hosts[self.host_index(object)?]),
            ("Folder", _) => vec![("childEntity", Wire::list(self.children(object, false)))],
            DATACENTER => vec![("vmFolder", VM_FOLDER.into()), ("hostFolder", HOST_FOLDER.into())],
            ANNEX => vec![("vmFolder", ANNEX_VM_FOLDER.into())],
            COMPUTE => vec![
                ("host", Wire::list((0..self.hosts.len()).map(EsxHost::object))),
                ("environmentBrowser", BROWSER.into()),
                ("resourcePool", POOL.into()),
            ],
            _ => vec![("owner", COMPUTE.into())],
        };
        fields.push(("name", entity.name.into()));
        fields.push(("parent", entity.parent.into()));
        Some(fields)
    }

    fn of_vm(&self, vm: &Vm) -> WireFields {
        let config = vec![
            ("name", vm.name.as_str().into()),
            ("version", version_key(vm.version).into()),
            ("uuid", vm.uuid.as_str().into()),
            ("instanceUuid", vm.instance_uuid.as_str().into()),
            ("template", vm.is_template.into()),
            ("scheduledHardwareUpgradeInfo", schedule_of(vm)),
        ];
        let state = connection("VirtualMachineConnectionState", &self.hosts[vm.host]);
        let booted = (vm.power == Power::On).then_some(vm.powered_on);
        let runtime = vec![
            ("host", EsxHost::object(vm.host).into()),
            ("connectionState", state),
            ("powerState", vm.power.into()),
            ("bootTime", booted.into()),
        ];
        let tools = if vm.tools_answer() { "guestToolsRunning" } else { "guestToolsNotRunning" };
        let guest = vec![("toolsRunningStatus", tools.into())];
        let tasks = self.tasks.iter().filter(|task| task.vm.id == vm.id);
        vec![
            ("config", Wire::Data("VirtualMachineConfigInfo", config)),
            ("runtime", Wire::Data("VirtualMachineRuntimeInfo", runtime)),
            ("guest", Wire::Data("GuestInfo", guest)),
            ("resourcePool", (!vm.is_template).then_some(POOL).into()),
            ("snapshot", Wire::Unset),
            ("recentTask", Wire::list(tasks.map(VmTask::object))),
        ]
    }

    /// Each hardware version that some host runs, with those hosts.
    pub(crate) fn hardware_descriptors(&self) -> Wire {
        let newest = self.hosts.iter().flat_map(EsxHost::hardware).max();
        let offered = HARDWARE.iter().filter(|(it, _)| Some(*it) <= newest);
        Wire::list(offered.map(|(version, _)| {
            let runs_it = |index: &usize| self.hosts[*index].hardware().contains(version);
            let hosts = (0..self.hosts.len()).filter(runs_it).map(EsxHost::object);
            let fields = vec![
                ("key", version_key(*version).into()),
                ("host", Wire::list(hosts)),
                ("createSupported", true.into()),
                ("defaultConfigOption", (Some(*version) == newest).into()),
                ("runSupported", true.into()),
                ("upgradeSupported", true.into()),
            ];
            Wire::Data("VirtualMachineConfigOptionDescriptor", fields)
        }))
    }
}

fn of_host(host: &EsxHost) -> WireFields {
    let runtime = vec![
        ("connectionState", connection("HostSystemConnectionState", host)),
        ("inMaintenanceMode", host.in_maintenance.into()),
    ];
    vec![("runtime", Wire::Data("HostRuntimeInfo", runtime))]
}

fn connection(kind: &'static str, host: &EsxHost) -> Wire {
    let prefix = if host.is_connected { "" } else { "dis" };
    Wire::Simple(kind, format!("{prefix}connected"))
}

fn schedule_of(vm: &Vm) -> Wire {
    let policy = match vm.schedule.policy {
        UpgradePolicy::Never => "never",
        UpgradePolicy::OnSoftPowerOff => "onSoftPowerOff",
        UpgradePolicy::Always => "always",
    };
    let (status, fault) = match vm.schedule.status {
        UpgradeStatus::None => ("none", None),
        UpgradeStatus::Pending => ("pending", None),
        UpgradeStatus::Success => ("success", None),
        UpgradeStatus::Failed => ("failed", vm.schedule_fault.as_ref()),
    };
    let fields = vec![
        ("upgradePolicy", policy.into()),
        ("versionKey", vm.schedule.version.map(version_key).into()),
        ("scheduledHardwareUpgradeStatus", status.into()),
        ("fault", fault.map(MethodFault::localized).into()),
    ];
    Wire::Data("ScheduledHardwareUpgradeInfo", fields)
}
