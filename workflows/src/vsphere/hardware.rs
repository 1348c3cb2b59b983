//! `vsphere-hardware`: gives each node's virtual machine a newer hardware version, one at a time
//! and the control plane first, and then the templates.

use serde::{Deserialize, Serialize};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_activities::vsphere::{
    CheckHardware, FindOldVms, HardwareChecks, HardwareGoal, HardwareReport, NodeVm,
    RestoreTemplate, Template, UpgradeTemplate, VSPHERE_CHECKS,
};
use windlass_engine::{Approval, WorkflowResult};

use super::node::{NodeUpgrade, verify_health};
use super::ride::left_over;
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::goal::Goal;
use crate::options::Options;
use crate::plain::RunSettings;
use crate::run::{Change, Exception, Rank, Run};
use crate::steps::health_checks;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VsphereHardware {
    #[serde(rename = "terms", default)]
    pub settings: RunSettings,
    pub goal: HardwareGoal,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HardwareUpgraded {
    pub summary: String,
    /// One line for each node and template.
    pub evidence: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const VSPHERE_HARDWARE: Declaration = Declaration {
    name: "vsphere-hardware",
    revision: 1,
    summary: "upgrade the virtual hardware of the nodes and templates on vSphere",
    activities: &[
        health_checks::ACTIVITIES,
        &[Activities::Always(cards! {
            openshift::cordon::{CordonNode, UncordonNode},
            openshift::evict::{DrainNode},
            openshift::recheck::{FindEndObstacles},
            openshift::verify::{CheckHealth},
            vsphere::{AwaitNodeBack, AwaitQuorum, AwaitVmStop, CheckHardware, FindHardwareObstacles,
                FindNodeVm, FindOldVms, PowerOnVm, RestoreTemplate, UpgradeTemplate, UpgradeVm},
            windows::{FindWindow, MissedWindow},
        })],
    ],
    scope: RoleScope::Cluster,
    input: InputForm::Plain,
    options: |input| {
        let VsphereHardware { settings, goal } = input.to()?;
        let mut options = Options::from(settings);
        options.local.vcenters(&goal);
        Ok(options)
    },
    goal: Some(|input| {
        let VsphereHardware { settings, goal } = input.to()?;
        Ok(Goal::Hardware { goal, accepted_checks: settings.accepted_checks })
    }),
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, vsphere_hardware),
};

async fn vsphere_hardware(run: Run, input: VsphereHardware) -> WorkflowResult<HardwareUpgraded> {
    let run = &run;
    let input = &input;
    let found = preflight(run, input).await?;
    let (control_plane, workers): (Vec<_>, _) =
        found.nodes.iter().partition(|it| it.boot.control_plane);

    upgrade_nodes(run, input, "control-plane", &control_plane, &workers).await?;
    upgrade_nodes(run, input, "workers", &workers, &[]).await?;
    if !found.templates.is_empty() {
        let approval = approve_templates(run, input, &found.templates).await?;
        for template in &found.templates {
            upgrade_template(run, input.goal.version, template, &approval).await?;
        }
    }
    verify(run, input, &found).await
}

async fn preflight(run: &Run, input: &VsphereHardware) -> WorkflowResult<HardwareReport> {
    run.status("checking the cluster and its VMs before anything is changed");
    let found = run.step(CheckHardware(input.goal.clone())).await?;
    let is_acceptable = |id: &str| VSPHERE_CHECKS.acceptable(id).is_ok();
    input.settings.require(&found.findings, is_acceptable)?;
    run.accept_checks(&input.settings.accepted_checks, &found.findings.checks);
    Ok(found)
}

/// Upgrades one group of nodes. The findings of the nodes `after` it are named in advance.
async fn upgrade_nodes(
    run: &Run,
    input: &VsphereHardware,
    group: &str,
    nodes: &[&NodeVm],
    after: &[&NodeVm],
) -> WorkflowResult<()> {
    let Some(first) = nodes.first() else {
        return Ok(());
    };
    let names: Vec<&str> = nodes.iter().map(|it| it.boot.node.as_str()).collect();
    let etcd = first
        .boot
        .control_plane
        .then_some(" None stops unless etcd has all its members. Have a recent backup of etcd.");
    let when = input.settings.windows.as_ref().map(|_| " in the maintenance windows");
    let question = format!(
        "Upgrade these nodes to hardware version {}: {}?\nOne at a time, each is drained, shut \
         down, upgraded and started. An upgrade can't be undone.{}\nApprove to start{}. Rejecting \
         ends the run.",
        input.goal.version,
        names.join(", "),
        etcd.unwrap_or_default(),
        when.unwrap_or_default()
    );
    let checks_for = |turn: usize| {
        let later = nodes[turn + 1..].iter().chain(after).map(|it| &it.boot.node);
        let next = &nodes[turn].boot;
        HardwareChecks::new(&input.goal, &next.node, next.control_plane, later)
    };
    run.recheck_by_day(&checks_for(0));
    // Approving `upgrade-control-plane` or `upgrade-workers` upgrades the virtual hardware of those VMs.
    let approval = &run.ask(format!("upgrade-{group}"), question).await?;
    for (turn, planned) in nodes.iter().enumerate() {
        let upgrade = NodeUpgrade { run, input, approval, planned, checks: checks_for(turn) };
        upgrade.run().await?;
    }
    Ok(())
}

async fn approve_templates(
    run: &Run,
    input: &VsphereHardware,
    templates: &[Template],
) -> WorkflowResult<Approval> {
    let names: Vec<&str> = templates.iter().map(|it| it.name.as_str()).collect();
    let when = match input.settings.windows {
        Some(_) => "in a maintenance window",
        None => "now",
    };
    let question = format!(
        "Upgrade these templates to hardware version {}: {}?\nEach is an ordinary VM for a moment, \
         and is not started. This can't be undone, and also affects other clusters that use \
         them. Only their own compute clusters were checked: a MachineSet on older hosts could no \
         longer scale up.\nApprove to start {when}. Rejecting ends the run; new nodes then get the old hardware.",
        input.goal.version,
        names.join(", ")
    );
    // Approving `upgrade-templates` upgrades the virtual hardware of the templates.
    run.ask("upgrade-templates", question).await
}

async fn upgrade_template(
    run: &Run,
    version: u8,
    template: &Template,
    approval: &Approval,
) -> WorkflowResult<()> {
    let Template { name, vm, .. } = template;
    run.status(format!("template {name}"));
    let key = &format!("vsphere-template/{}/{}/converted", vm.vcenter, vm.id);
    let text = &revert_by_hand(
        format!("template {name} on vCenter {} may be an ordinary VM. Don't start it", vm.vcenter),
        "convert it",
        format!("govc vm.markastemplate VirtualMachine:{}", vm.id),
    );
    let attempt = |_| async move {
        run.await_window_of::<UpgradeTemplate>(Exception::Harmless).await?;
        if template.is_marked {
            let change = Change::new(key, text.clone(), Rank::Hardware);
            run.change_undone_by(change, RestoreTemplate(template.clone()))?;
        }
        let template = template.clone();
        let upgrade = run.step(UpgradeTemplate { template, version });
        let upgrade = upgrade.approved(approval).in_window(Exception::Harmless);
        let exists = upgrade.fail_when_exhausted().await;
        // Also after a failure, whose gate may stay open for days.
        run.revert_one(key).await?;
        exists
    };
    let exists = run.retry_or_ask(&format!("template-{}", vm.id), attempt).await?;
    run.add_evidence(if exists {
        format!("template {name} has hardware version {version}")
    } else {
        format!("template {name} no longer exists")
    });
    Ok(())
}

async fn verify(
    run: &Run,
    input: &VsphereHardware,
    found: &HardwareReport,
) -> WorkflowResult<HardwareUpgraded> {
    let goal = &input.goal;
    let mut old = Vec::new();
    if !found.nodes.is_empty() {
        verify_health(run, input).await?;
        // Nodes that have joined since the start came from the old templates.
        let find = FindOldVms { goal: goal.clone(), pool: None };
        old = run.step(find).or_ask("final-verification").await?;
    }
    let nodes = found.nodes.len();
    let templates = found.templates.len();
    let left_out = found.omissions();
    Ok(HardwareUpgraded {
        summary: match (nodes, templates) {
            (0, 0) if !left_out.is_empty() => "nothing was upgraded".to_owned(),
            (0, 0) => format!("nothing is below hardware version {}", goal.version),
            _ => format!("hardware version {}", goal.version),
        },
        evidence: run.evidence(),
        follow_up: left_over(goal, &old).into_iter().chain(left_out).collect(),
    })
}
