//! `hosted-restart`: restarts the pods of a hosted control plane, once.

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::hosted::interference::HostedChange;
use windlass_activities::hosted::readiness::CheckHostedRestart;
use windlass_activities::hosted::recheck::HostedWork;
use windlass_activities::hosted::restart::{
    AwaitRestart, RESTART_TIME, ReadRestartValue, RestartControlPlane,
};
use windlass_activities::preflight::PlanFindings;
use windlass_cluster::HostedName;
use windlass_engine::WorkflowResult;

use super::settings::HostedSettings;
use super::steps::{HostedRun, p90};
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::run::{Basis, Clearance, Opening, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestart {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestartReport {
    pub cluster: HostedName,
    pub evidence: Vec<String>,
}

pub(super) const RESTART_ACTIVITIES: &[Activities] = &[Activities::Always(cards! {
    hosted::restart::{AwaitRestart, ReadRestartValue, RestartControlPlane},
})];

pub(crate) const HOSTED_RESTART: Declaration = Declaration {
    name: "hosted-restart",
    revision: 1,
    summary: "restart the control plane of a hosted cluster",
    activities: &[
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        RESTART_ACTIVITIES,
        &[Activities::Always(cards! {
            hosted::etcd::{CheckEtcd},
            hosted::readiness::{CheckHostedRestart},
        })],
    ],
    scope: RoleScope::Hosted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedRestart>()?.settings.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_restart),
};

async fn hosted_restart(run: Run, input: HostedRestart) -> WorkflowResult<HostedRestartReport> {
    let run = HostedRun::new(run, &input.settings);
    let subject = run.checks_of(HostedWork::Restart);
    let what = "restart the control plane";
    let restart = run.disruption("restart", what, p90(RESTART_TIME), &subject);
    let restart = restart.checking(|_| async {
        if !run.rechecks() {
            return check(&run).await.map(drop);
        }
        run.recheck_and_read(&subject, || read(&run)).await
    });

    let (single_replica, checked) = run.checks(check(&run)).await?;
    run.note_checks_of_start(&subject);
    if single_replica {
        run.agree_on_outage("during the restart").await?;
    }
    let basis = if single_replica || run.settings.windows.is_some() {
        Basis::Nothing
    } else {
        Basis::Checks(Opening::default(), checked)
    };
    let restart = restart.ready(basis).await?;
    let evidence = restart_control_plane(&run, Some(&restart)).await?;
    Ok(HostedRestartReport { cluster: input.settings.cluster, evidence: vec![evidence] })
}

/// Returns whether the control plane has single replicas.
async fn check(run: &HostedRun) -> WorkflowResult<bool> {
    run.status("checking the hosted cluster before anything is changed");
    let cluster = run.target();
    let mut found = run.step(CheckHostedRestart { cluster }).await?;
    run.require_with_etcd(&mut found.findings).await?;
    run.settings.refuse_interference(run, HostedChange::Restart).await?;
    Ok(found.single_replica)
}

/// The reads of [`check`] that a plan lists.
async fn read(run: &HostedRun) -> WorkflowResult<((), PlanFindings)> {
    let cluster = run.target();
    let mut findings = run.step(CheckHostedRestart { cluster }).await?.findings;
    let cluster = run.target();
    findings.merge(run.step(CheckEtcd { cluster }).await?.findings);
    Ok(((), findings))
}

/// Restarts the control plane, at most once in a run, and waits until it is back.
pub(super) async fn restart_control_plane(
    run: &HostedRun,
    disruption: Option<&Clearance<'_>>,
) -> WorkflowResult<String> {
    run.status("restarting the control plane");
    run.note_rollout_of_plane();
    let restart = |_| async {
        let cluster = run.target();
        let seen = run.step(ReadRestartValue { cluster }).await?;
        let cluster = run.target();
        let step = run.step(RestartControlPlane { cluster, seen });
        step.starts_if(disruption).await
    };
    let text = "the control plane may restart whenever its operators act; another restart-date \
         would restart it again";
    run.name_request("restart", text)?;
    run.retry_or_ask("restart", restart).await?;
    let cluster = run.target();
    let evidence = run.step(AwaitRestart { cluster }).or_ask("restart").await?;
    run.settle_request("restart");
    Ok(evidence)
}
