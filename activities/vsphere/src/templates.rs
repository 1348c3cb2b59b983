//! The templates from which the cluster clones new machines. None is ever powered on.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::views::ApiResource;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::rbac::{CONFIG, MACHINE, MACHINES, Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use crate::client::{Call, Session};
use crate::find::Vcenters;
use crate::stops::KnownStops;
use crate::vm::{KIND, Vm, VmRef, is_gone, version_key};

const MACHINE_SETS: ApiResource<'static> =
    ApiResource { api_version: "machine.openshift.io/v1beta1", plural: "machinesets" };
const CONTROL_PLANE_SETS: ApiResource<'static> =
    ApiResource { api_version: "machine.openshift.io/v1", plural: "controlplanemachinesets" };
const INFRASTRUCTURES: ApiResource<'static> =
    ApiResource { api_version: "config.openshift.io/v1", plural: "infrastructures" };

pub(crate) const READS: [Permission; 3] = [
    within(MACHINES, "list", MACHINE, MACHINE_SETS.plural),
    within(MACHINES, "list", MACHINE, CONTROL_PLANE_SETS.plural),
    on("get", CONFIG, INFRASTRUCTURES.plural).named("cluster"),
];

/// A template, as the cluster names it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct TemplateName {
    server: String,
    datacenter: String,
    /// A name, an inventory path or an instance UUID.
    pub(crate) name: String,
    pub(crate) is_linked: bool,
}

pub(crate) async fn named_in(cluster: &Cluster) -> Result<Vec<TemplateName>, ActivityError> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let named = |machine: &Value| {
        let spec = &machine["spec"]["providerSpec"]["value"];
        TemplateName {
            server: text(&spec["workspace"]["server"]),
            datacenter: text(&spec["workspace"]["datacenter"]),
            name: text(&spec["template"]),
            is_linked: spec["cloneMode"] == "linkedClone",
        }
    };
    let sets = cluster.list_untyped(MACHINE_SETS, Some(MACHINES)).await?;
    let mut all: Vec<_> = sets.iter().map(|it| named(&it.spec["template"])).collect();
    for set in cluster.list_untyped(CONTROL_PLANE_SETS, Some(MACHINES)).await? {
        let machines = &set.spec["template"]["machines_v1beta1_machine_openshift_io"];
        let own = named(machines);
        let wanted = machines["failureDomains"]["vsphere"].as_array();
        let Some(wanted) = wanted.filter(|it| !it.is_empty()) else {
            all.push(own);
            continue;
        };
        let found = cluster.get_value(INFRASTRUCTURES, None, "cluster").await?;
        let found = found.unwrap_or_default();
        let domains = found["spec"]["platformSpec"]["vsphere"]["failureDomains"].as_array();
        let domains = domains.into_iter().flatten();
        for domain in domains.filter(|one| wanted.iter().any(|it| it["name"] == one["name"])) {
            // The operator takes only the end of this path, which may lead nowhere.
            let path = text(&domain["topology"]["template"]);
            let name = path.rsplit('/').next().filter(|it| !it.is_empty());
            let prefix = text(&found["status"]["infrastructureName"]);
            let region = text(&domain["region"]);
            let zone = text(&domain["zone"]);
            all.push(TemplateName {
                server: text(&domain["server"]),
                datacenter: text(&domain["topology"]["datacenter"]),
                name: name.map_or_else(|| format!("{prefix}-rhcos-{region}-{zone}"), Into::into),
                is_linked: own.is_linked,
            });
        }
    }
    all.retain(|it| !it.name.is_empty());
    // Linked ones first, so that a template that is named twice has their warning.
    all.sort_by_key(|it| (!it.is_linked, it.clone()));
    all.dedup();
    Ok(all)
}

impl TemplateName {
    /// The inner error says why there is not exactly one.
    pub(crate) async fn find<'a, 'b>(
        &self,
        vcenters: &'b Vcenters<'a>,
    ) -> Result<Result<(&'b Session<'a>, Vm), String>, ActivityError> {
        let Self { server, name, .. } = self;
        let Some(session) = vcenters.0.iter().find(|it| it.name.is_server(server)) else {
            let why = format!("template {name} is on vCenter {server}, which was not named");
            return Ok(Err(why));
        };
        let mut found = if uuid::Uuid::try_parse(name).is_ok() {
            session.find_by_uuid(name, true).await?
        } else if name.starts_with('/') {
            session.find_by_path(name).await?.into_iter().collect()
        } else if name.contains('/') {
            let datacenter = session.datacenter_path(&self.datacenter).await?;
            let path = format!("{datacenter}/vm/{name}");
            session.find_by_path(&path).await?.into_iter().collect()
        } else {
            session.find_by_name(&self.datacenter, name).await?
        };
        found.retain(|it| it.kind == KIND);
        Ok(match found.as_slice() {
            [one] => Ok((session, session.vm_at(one).await?)),
            [] => Err(format!("vCenter {server} shows no template {name}")),
            _ => Err(format!("vCenter {server} has several templates {name}")),
        })
    }
}

impl Session<'_> {
    async fn mark_as_template(&self, vm: &VmRef) -> Result<(), ActivityError> {
        self.reach(vm, Call::Write, "MarkAsTemplate", "", &Vm::is_template).await
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Template {
    pub name: String,
    pub vm: VmRef,
    /// Whether vCenter knows it as a template. The cluster also clones an ordinary machine.
    pub is_marked: bool,
}

/// Turns a template into a machine, upgrades it and turns it back, in one step that no pause
/// divides. Returns false if the template is gone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpgradeTemplate {
    pub template: Template,
    pub version: u8,
}

impl ClusterActivity for UpgradeTemplate {
    card!("upgrade-template", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        let name = &self.template.name;
        let version = self.version;
        format!("upgrade template {name} to hardware version {version}")
    }

    fn requests(&self) -> Vec<String> {
        let upgrade = format!("UpgradeVM_Task {}", version_key(self.version));
        let calls = ["MarkAsVirtualMachine", &upgrade, "MarkAsTemplate"].into_iter();
        let calls = calls.filter(|call| self.template.is_marked || *call == upgrade);
        calls.map(|call| self.template.vm.request(call)).collect()
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let stops = KnownStops::read(&cx).await?;
        let session = Session::open(&cx, &self.template.vm.vcenter).await?;
        let work = Box::pin(self.upgrade(&session, &stops));
        match session.close_after(work).await {
            Err(error) if is_gone(&error) => Ok(false),
            done => done.map(|()| true),
        }
    }

    /// Each call of a second attempt is made only if it is still needed.
    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<bool>, ActivityError> {
        let Template { name, vm, .. } = &self.template;
        let session = Session::open(&cx, &vm.vcenter).await?;
        let version = match session.close_after(session.vm(vm)).await {
            Err(error) if is_gone(&error) => return Ok(OutcomeCheck::DidNotHappen(error.message)),
            read => read?.version,
        };
        let evidence = format!("template {name} has hardware version {version}");
        if version < self.version {
            return Ok(OutcomeCheck::DidNotHappen(evidence));
        }
        Ok(OutcomeCheck::Happened { output: true, evidence })
    }
}

impl UpgradeTemplate {
    async fn upgrade(
        &self,
        session: &Session<'_>,
        stops: &KnownStops,
    ) -> Result<(), ActivityError> {
        let Template { vm, is_marked, .. } = &self.template;
        let seen = session.vm(vm).await?;
        if seen.version >= self.version {
            return Ok(());
        }
        let compute = session.compute_of(&seen.host()).await?;
        if let Some(why) = compute.why_not(self.version) {
            return Err(ActivityError::permanent("old-hosts", why));
        }
        stops.postpone_if_stopped(session.cx).await?;
        if *is_marked {
            let host = compute.instead_of(&seen.host());
            let host = host.unwrap_or_else(|| seen.host());
            let arguments = compute.pool.named("pool") + &host.named("host");
            session
                .reach(vm, Call::Write, "MarkAsVirtualMachine", &arguments, &|vm| !vm.is_template())
                .await?;
        }
        let upgraded = session.upgrade(vm, self.version).await;
        if *is_marked {
            session.mark_as_template(vm).await?;
        }
        upgraded
    }
}

/// Marks a template as one, if it still exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreTemplate(pub Template);

impl ClusterActivity for RestoreTemplate {
    card!("restore-template", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("make sure that {} is a template", self.0.name)
    }

    fn requests(&self) -> Vec<String> {
        vec![self.0.vm.request("MarkAsTemplate, if it is a VM")]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let vm = &self.0.vm;
        let session = Session::open(&cx, &vm.vcenter).await?;
        match session.close_after(session.mark_as_template(vm)).await {
            Err(error) if is_gone(&error) => Ok(()),
            marked => marked,
        }
    }
}
