//! What must hold before any machine gets new hardware, and which ones need it.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, requests_per_node};
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::plural::count;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::pending::FindPendingReboots;
use windlass_openshift::preflight::table::families;
use windlass_openshift::preflight::{
    AcceptChecks as _, CheckFamily, CheckIds, PlanFindings, rbac, shared,
};
use windlass_openshift::premises::uncordoned;

use crate::client::Session;
use crate::find::{
    HardwareGoal, NODE_PRIVILEGES, NoVm, NodeVm, UPGRADE, Vcenters, why_not_shut_down,
    why_unprivileged,
};
use crate::hosts::Computes;
use crate::node::{has_vote, why_away};
use crate::templates::{self, Template, TemplateName};
use crate::vm::Vm;

/// A node has no `providerID`, or no VM in these vCenters. If you accept that, the node is left
/// out.
const MISSING: &str = "vsphere-nodes";
/// A host is in maintenance, or is disconnected.
const HOSTS: &str = "vsphere-hosts";
/// A template is running, lacks a privilege, or has a host that is too old. If you accept that, the
/// template is left out.
const TEMPLATES: &str = "vsphere-templates";

pub const VSPHERE_CHECKS: CheckFamily = CheckFamily {
    row: families::VSPHERE,
    shares: shared::BEFORE_REBOOTS,
    others: &[HOSTS, MISSING, TEMPLATES],
};

const TEMPLATE_PRIVILEGES: [&str; 3] =
    [UPGRADE, "VirtualMachine.Provisioning.MarkAsTemplate", "VirtualMachine.Provisioning.MarkAsVM"];
const POOL_PRIVILEGE: &str = "Resource.AssignVMToPool";

/// Fewer members of etcd have no quorum while one is down.
const VOTERS: usize = 3;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HardwareReport {
    pub findings: PlanFindings,
    /// Those with older hardware, by name.
    pub nodes: Vec<NodeVm>,
    pub templates: Vec<Template>,
    /// The names of the templates that were not found, or are older and can't be upgraded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The nodes whose machine was not found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
}

impl HardwareReport {
    /// One line for the templates, and one for the nodes, that a run leaves as they are.
    pub fn omissions(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.left_out.is_empty() {
            lines.push(format!(
                "These templates were left out, so new nodes get the old hardware: {}",
                self.left_out.join(", ")
            ));
        }
        if !self.unchecked.is_empty() {
            lines.push(format!(
                "These nodes were not checked, because no VM was found: {}",
                self.unchecked.join(", ")
            ));
        }
        lines
    }
}

/// For a run that shuts the nodes down itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckHardware(pub HardwareGoal);

impl ClusterActivity for CheckHardware {
    card!("check-hardware", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|report: &mut HardwareReport| &mut report.findings);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|_, report| {
        if !report.findings.blockers(&[]).is_empty() {
            return Vec::new();
        }
        let nodes = report.nodes.iter();
        nodes.map(|it| uncordoned(&it.boot.node)).collect()
    });
    type Output = HardwareReport;

    fn summary(&self) -> String {
        let version = self.0.version;
        format!("check whether the VMs can get hardware version {version}")
    }

    fn permissions() -> Vec<Permission> {
        [
            &[on("list", "", "nodes")][..],
            &templates::READS,
            &FindPendingReboots::permissions(),
            &rbac::before_reboots(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HardwareReport, ActivityError> {
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let templates = templates::named_in(cx.world()).await?;
        let mut survey = HardwareSurvey::new(&self.0, false);
        survey.read(&cx, &nodes, &templates).await?;
        let mut checks = Vec::new();
        if !survey.report.nodes.is_empty() {
            let pending = FindPendingReboots {}.run(cx.clone()).await?;
            survey.judge_cluster(&nodes, pending);
            for node in &nodes {
                survey.block(why_away(node).map(|why| format!("{why}; bring it back first")));
            }
            checks = shared::before_reboots(&cx, &[].into(), false).await?.checks;
        }
        let mut report = survey.finish();
        report
            .findings
            .merge(PlanFindings { nodes: report.nodes.len(), ..PlanFindings::of(checks) });
        Ok(report)
    }
}

impl CheckHardware {
    /// The checks of the start that concern the VMs of the nodes `ahead`, for an open run. A
    /// vCenter that does not answer is a finding, so that the run names it and waits.
    pub(crate) async fn repeat(
        &self,
        cx: &ActivityContext<Cluster>,
        nodes: &[Node],
        ahead: &[NodeName],
    ) -> Result<HardwareReport, ActivityError> {
        let is_ahead = |node: &&Node| ahead.iter().any(|it| it.as_str() == node.name());
        let ahead: Vec<Node> = nodes.iter().filter(is_ahead).cloned().collect();
        let mut survey = HardwareSurvey::new(&self.0, false);
        survey.is_of_open_run = true;
        if let Err(error) = survey.read(cx, &ahead, &[]).await {
            survey.block(error.message);
        }
        if !survey.report.nodes.is_empty() {
            let pending = FindPendingReboots {}.run(cx.clone()).await?;
            survey.judge_cluster(nodes, pending);
        }
        Ok(survey.finish())
    }
}

/// For an update, whose own reboots apply the upgrade. It leaves the templates alone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRide(pub HardwareGoal);

impl ClusterActivity for CheckRide {
    card!("check-hardware-ride", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|report: &mut HardwareReport| &mut report.findings);
    type Output = HardwareReport;

    fn summary(&self) -> String {
        let version = self.0.version;
        format!("check whether hardware version {version} can be scheduled")
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HardwareReport, ActivityError> {
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let mut survey = HardwareSurvey::new(&self.0, true);
        survey.read(&cx, &nodes, &[]).await?;
        Ok(survey.finish())
    }
}

struct HardwareSurvey<'a> {
    goal: &'a HardwareGoal,
    is_scheduled: bool,
    /// It sees only the nodes that the run has planned to upgrade, and none can be left out now.
    is_of_open_run: bool,
    report: HardwareReport,
    blockers: Vec<String>,
    ids: CheckIds,
    warnings: Vec<String>,
    computes: Computes,
}

impl<'a> HardwareSurvey<'a> {
    fn new(goal: &'a HardwareGoal, is_scheduled: bool) -> Self {
        Self {
            goal,
            is_scheduled,
            is_of_open_run: false,
            report: HardwareReport::default(),
            blockers: Vec::new(),
            ids: CheckIds::new(),
            warnings: Vec::new(),
            computes: Computes::default(),
        }
    }

    fn block(&mut self, why: impl Into<Option<String>>) {
        let why = why.into().filter(|why| !self.blockers.contains(why));
        self.blockers.extend(why);
    }

    /// An update goes on, and leaves out what it can't schedule.
    fn block_acceptably(&mut self, id: &str, why: String) {
        if !self.is_scheduled {
            self.ids.insert(why.clone(), id.to_owned());
            self.block(why);
        } else if !self.warnings.contains(&why) {
            self.warnings.push(why);
        }
    }

    /// A vCenter that refuses is a blocker, so that a plan shows the other checks too.
    async fn read(
        &mut self,
        cx: &ActivityContext<Cluster>,
        nodes: &[Node],
        templates: &[TemplateName],
    ) -> Result<(), ActivityError> {
        match Box::pin(self.read_vcenters(cx, nodes, templates)).await {
            Err(error) if error.kind == FailureKind::Permanent => self.block(error.message),
            read => read?,
        }
        self.report.left_out.sort();
        self.report.left_out.dedup();
        self.report.nodes.sort_by(|a, b| a.boot.node.cmp(&b.boot.node));
        Ok(())
    }

    async fn read_vcenters(
        &mut self,
        cx: &ActivityContext<Cluster>,
        nodes: &[Node],
        templates: &[TemplateName],
    ) -> Result<(), ActivityError> {
        let goal = self.goal;
        let vcenters = Vcenters::open(cx, &goal.vcenters).await?;
        let work = async {
            let mut known = 0;
            for node in nodes {
                match vcenters.vm_of(node).await? {
                    Ok((session, vm)) => {
                        known += 1;
                        self.add_node(session, node, &vm).await?;
                    }
                    Err(NoVm::Missing(why)) if !self.is_of_open_run => {
                        self.report.unchecked.push(node.name().to_owned());
                        self.block_acceptably(MISSING, why);
                    }
                    Err(NoVm::Missing(why) | NoVm::Ambiguous(why)) => self.block(why),
                }
            }
            if known == 0 && !self.is_of_open_run {
                let why = "no node has a VM; check that the cluster runs on this vCenter";
                self.block(why.to_owned());
            }
            for name in templates {
                match name.find(&vcenters).await? {
                    Ok((session, vm)) => self.add_template(session, name, &vm).await?,
                    Err(why) => {
                        self.warnings.push(format!("{why}, so it stays as it is"));
                        self.report.left_out.push(name.name.clone());
                    }
                }
            }
            Ok(())
        };
        vcenters.close_after(work).await
    }

    async fn add_node(
        &mut self,
        session: &Session<'_>,
        node: &Node,
        vm: &Vm,
    ) -> Result<(), ActivityError> {
        let is_old = vm.version < self.goal.version;
        // A machine that a lost run has left off is not at the goal.
        if !vm.is_connected() || !vm.is_on() || (is_old && !self.is_scheduled) {
            self.block(why_not_shut_down(node, vm, self.goal.version));
        }
        if !is_old || !vm.is_connected() {
            return Ok(());
        }
        if vm.has_schedule() && self.is_scheduled {
            self.warnings.push(format!(
                "node {} has a scheduled upgrade already, which its restart may apply instead",
                node.name()
            ));
        }
        let mut needed = &NODE_PRIVILEGES[..];
        if self.is_scheduled {
            needed = &[UPGRADE];
        }
        self.block(why_unprivileged(session, vm, needed).await?);
        let compute = self.computes.of(session, vm).await?;
        let too_old = compute.why_not(self.goal.version);
        let unavailable = compute.unavailable();
        self.block(too_old);
        if let Some(why) = unavailable {
            self.block_acceptably(HOSTS, why);
        }
        self.report.nodes.push(NodeVm::of(node, vm));
        Ok(())
    }

    async fn add_template(
        &mut self,
        session: &Session<'_>,
        named: &TemplateName,
        vm: &Vm,
    ) -> Result<(), ActivityError> {
        let name = &vm.name;
        let is_known = self.report.templates.iter().any(|it| it.vm == vm.reference);
        if vm.version >= self.goal.version || is_known {
            return Ok(());
        }
        if let Some(why) = self.why_not_template(session, vm).await? {
            self.block_acceptably(TEMPLATES, format!("template {name} can't be upgraded: {why}"));
            self.report.left_out.push(name.clone());
            return Ok(());
        }
        if let Some(why) = self.computes.of(session, vm).await?.unavailable() {
            self.block_acceptably(HOSTS, why);
        }
        if named.is_linked {
            self.warnings.push(format!(
                "linked clones come from a snapshot of template {name}, which may keep the old \
                 hardware; take a new snapshot after the run"
            ));
        }
        self.report.templates.push(Template {
            name: name.clone(),
            vm: vm.reference.clone(),
            is_marked: vm.is_template(),
        });
        Ok(())
    }

    async fn why_not_template(
        &mut self,
        session: &Session<'_>,
        vm: &Vm,
    ) -> Result<Option<String>, ActivityError> {
        if !vm.is_off() || !vm.is_connected() {
            return Ok(Some("it is running, or its host is disconnected".to_owned()));
        }
        let compute = self.computes.of(session, vm).await?;
        let mut reasons = Vec::from_iter(compute.why_not(self.goal.version));
        let mut needed = &[UPGRADE][..];
        if vm.is_template() {
            needed = &TEMPLATE_PRIVILEGES;
            let lacking = session.lacking(&compute.pool, &[POOL_PRIVILEGE]).await?;
            if !lacking.is_empty() {
                reasons.push(format!(
                    "the vCenter login lacks {POOL_PRIVILEGE} on its compute cluster"
                ));
            }
        }
        reasons.extend(why_unprivileged(session, vm, needed).await?);
        Ok((!reasons.is_empty()).then(|| reasons.join("; ")))
    }

    fn judge_cluster(&mut self, nodes: &[Node], pending: Option<String>) {
        let voters = nodes.iter().filter(|node| has_vote(node)).count();
        if voters < VOTERS && self.report.nodes.iter().any(|it| it.boot.control_plane) {
            self.block(format!(
                "with {} the API, and this run's lease, would go down with the VM; upgrade the \
                 control plane by hand, or with --vsphere-hardware in an update",
                count(voters, "control-plane node")
            ));
        }
        self.block(pending.map(|why| format!("{why}; that must end first")));
    }

    fn finish(mut self) -> HardwareReport {
        let HardwareGoal { version, vcenters } = self.goal;
        let mut old = count(self.report.nodes.len(), "node");
        if !self.is_scheduled {
            old = format!("{old} and {}", count(self.report.templates.len(), "template"));
        }
        let passed = format!("{old} below hardware version {version}");
        let vcenters: Vec<String> = vcenters.iter().map(ToString::to_string).collect();
        self.report.findings = VSPHERE_CHECKS
            .findings(&self.blockers, &self.ids, &self.warnings, &passed)
            .fact("hardware", format!("version {version}"))
            .fact("vCenter", vcenters.join(", "));
        self.report
    }
}
