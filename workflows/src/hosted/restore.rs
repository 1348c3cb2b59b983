//! Replaces a hosted cluster with its state in an OADP backup, and leaves the other hosted clusters
//! in its namespace alone. Source: the vendor's "Hosted control planes", disaster recovery;
//! docs/dev/internals.md explains the deviations.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::backup::{PauseAgain, UnpauseScope};
use windlass_activities::hosted::checks;
use windlass_activities::hosted::interference::HostedChange;
use windlass_activities::hosted::recheck::{HostedChecks, HostedWork};
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{
    ApiAddress, AwaitApiAddress, AwaitOperatorPause, CheckRestore, DeleteHosted, FindRestoreRights,
    HostedRemoval, LiftDeletionPauses, RestoreSurvey, TearDownHosted, controllers,
};
use windlass_activities::preflight::PlanFindings;
use windlass_activities::text::recorded::with_advice;
use windlass_cluster::shell::quote;
use windlass_engine::{Approval, WorkflowError, WorkflowResult};

use super::settings::HostedSettings;
use super::steps::{HostedRun, Latest};
use super::suspension;
use super::velero::{self, RESTORE_ACTIVITIES};
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::patch::Patch;
use crate::run::{Basis, Clearance, Exception, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestore {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
    /// The name of a Velero Backup.
    pub from: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestored {
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const HOSTED_RESTORE: Declaration = Declaration {
    name: "hosted-restore",
    revision: 2,
    summary: "restore a hosted cluster from an OADP backup",
    activities: &[
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        suspension::ACTIVITIES,
        RESTORE_ACTIVITIES,
        &[Activities::Always(cards! {
            hosted::backup::{PauseAgain},
            hosted::restore::{AwaitApiAddress, CheckRestore, DeleteHosted, FindRestoreRights,
                LiftDeletionPauses},
        })],
    ],
    scope: RoleScope::HostedDeleted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedRestore>()?.settings.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_restore),
};

const UNFINISHED: &str = "unfinished/hosted-restore";

/// The removal, the copy of the volumes, and new nodes.
const RESTORE_P90: Duration = Duration::from_mins(90);

async fn hosted_restore(run: Run, input: HostedRestore) -> WorkflowResult<HostedRestored> {
    let mut run = HostedRun::new(run, &input.settings);
    run.note_rollout_of_plane();
    run.caveat = " (reverted only if the run ends before the deletion)";
    let cluster = run.target();
    let approved = check(&run, &input).await?;
    if approved.is_unfinished() {
        run.finish_earlier_work();
    }
    let guards = run.checks_of(HostedWork::Restore { backup: input.from.clone() });
    run.recheck_by_day(&guards);
    let approval = approve(&run, &input, &approved).await?;
    let latest = Latest::new(approved.clone());
    let outage = run
        .disruption("restore", "restore the hosted cluster", RESTORE_P90, Exception::Repair)
        .checking(|_| async {
            check_again(&run, &input, &approved, &guards).await.map(|now| latest.set(now))
        });
    let outage = outage.ready(Basis::Nothing).await?;
    // A later check may find the run's own pauses.
    let paused = latest.get().paused_pools;

    run.status(format!("removing {cluster}"));
    let mut kept = Vec::new();
    if let HostedRemoval::Teardown { uid } = &approved.removal {
        stop_controllers(&run, uid.is_some()).await?;
        // Controllers that found half of their objects would replace the machines.
        kept = run.never_resume(&controllers());
    }
    // The point of no return.
    run.hold(UNFINISHED, unfinished(&input), &input.from)?;
    remove(&run, &approved.removal, &approval, &outage).await?;
    run.end_rechecks();
    let _finishing = run.finishing();
    run.through_pause(async {
        let survey = latest.get();
        let mut follow_up = Vec::from_iter(stray_instances(&survey));
        for task in &follow_up {
            run.note(task);
        }
        if let HostedRemoval::ByOperator { uid } = survey.removal.clone()
            && run.patched(Patch::DeletionLiftsPauses)
        {
            let cluster = run.target();
            run.step(LiftDeletionPauses { cluster, uid }).or_ask("pauses").await?;
        }
        velero::await_removed(&run, &cluster).await?;

        let parts = vec![
            RestorePart::Cluster,
            RestorePart::References,
            RestorePart::ControlPlane { machines_exist: false },
        ];
        let mut evidence =
            velero::restore_paused(&run, &cluster, &input.from, parts, &paused).await?;
        let address = compare_address(&run, &survey).await?;
        let has_moved = address.as_ref().is_some_and(|address| address.has_moved);
        evidence.extend(address.map(|address| address.evidence));
        for key in &kept {
            run.stop_keeping(key);
        }
        if has_moved {
            // A pool's health check would wipe hosts that have not found the API yet.
            velero::resume(&run, &cluster, UnpauseScope::ExceptPools).await?;
        }
        evidence.push(velero::resume(&run, &cluster, UnpauseScope::All).await?);
        run.mark_reverted(UNFINISHED);
        if run.patched(Patch::HostedPausesAreKept) {
            let lifted = Vec::new();
            let again = run.step(PauseAgain { cluster, lifted });
            follow_up.extend(again.or_ask("pauses").await?);
        }
        Ok(HostedRestored { evidence, follow_up })
    })
    .await
}

fn stray_instances(survey: &RestoreSurvey) -> Option<String> {
    let ids: Vec<String> = survey.stray_instances.iter().map(quote).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "The old instances may still run. To end them: aws ec2 terminate-instances \
             --instance-ids {}",
            ids.join(" ")
        )
    })
}

/// Hosts that keep running must find the API where they expect it.
async fn compare_address(
    run: &HostedRun,
    survey: &RestoreSurvey,
) -> WorkflowResult<Option<ApiAddress>> {
    let has_new_nodes = matches!(survey.removal, HostedRemoval::ByOperator { .. });
    if has_new_nodes || !run.patched(Patch::ApiAddress) {
        return Ok(None);
    }
    let compare = AwaitApiAddress { cluster: run.target(), called: survey.hosts_call.clone() };
    run.step(compare).or_ask("address").await.map(Some)
}

async fn check(run: &Run, input: &HostedRestore) -> WorkflowResult<RestoreSurvey> {
    run.status("checking the backup");
    let (survey, findings) = read(run, input).await?;
    input.settings.require(run, &findings)?;
    input.settings.refuse_interference(run, HostedChange::Removal).await?;
    Ok(survey)
}

async fn read(run: &Run, input: &HostedRestore) -> WorkflowResult<(RestoreSurvey, PlanFindings)> {
    let check = CheckRestore { cluster: input.settings.target(), backup: input.from.clone() };
    let mut survey = run.step(check).await?;
    let findings = std::mem::take(&mut survey.findings);
    Ok((survey, findings))
}

/// The approval may be days old, and the backup must be whole when the hosted cluster is deleted.
async fn check_again(
    run: &HostedRun,
    input: &HostedRestore,
    approved: &RestoreSurvey,
    guards: &HostedChecks,
) -> WorkflowResult<RestoreSurvey> {
    if run.patched_onward(Patch::RestoresAskForRights) {
        let rights = FindRestoreRights {
            cluster: input.settings.target(),
            removal: approved.removal.clone(),
        };
        run.step(rights).or_ask("rights").await?;
    }
    let now = if run.rechecks() {
        run.recheck_and_read(guards, || read(run, input)).await?
    } else {
        check(run, input).await?
    };
    let is_new = |claim| !approved.lost_claims.contains(claim);
    let change = if now.removal != approved.removal {
        "was created, deleted or stopped"
    } else if now.lost_claims.iter().any(is_new) {
        "got another workload claim"
    } else {
        return Ok(now);
    };
    Err(WorkflowError::Failed(format!(
        "hosted cluster {} {change} since the approval; start a new run",
        input.settings.cluster
    )))
}

async fn approve(
    run: &Run,
    input: &HostedRestore,
    survey: &RestoreSurvey,
) -> WorkflowResult<Approval> {
    let cluster = &input.settings.cluster;
    let from = &input.from;
    let (verb, question) = if survey.removal == HostedRemoval::Nothing {
        let question = format!(
            "Create hosted cluster {cluster} again, from backup {from}? It must not be running on \
             another management cluster."
        );
        ("recreate", question)
    } else {
        let question = format!(
            "Delete hosted cluster {cluster} with its etcd, and restore it from backup {from}? \
             This can't be undone, and its API is down until the end."
        );
        ("destroy", question)
    };
    let text = format!("{question}\n{}", survey.consequences.join("\n"));
    // An approval in advance gives up no claim, unless its check was accepted too.
    let mut accepted = input.settings.accepted_checks.iter();
    let are_given_up = accepted.any(|one| one.check == checks::COPY.id);
    let lost = survey.lost_claims.iter().filter(|_| !are_given_up);
    let mut news: Vec<String> = lost.map(|claim| format!("claim {claim} is lost")).collect();
    news.extend(survey.ends_pause.then(|| format!("someone's pause of {cluster} ends")));
    let gate = format!("{verb}-{}", cluster.name);
    // Approving `destroy-NAME` or `recreate-NAME` replaces the hosted cluster with the backup.
    run.ask_with_news(&gate, text, &news).await
}

fn unfinished(input: &HostedRestore) -> String {
    let cluster = &input.settings.cluster;
    with_advice(
        format!(
            "the restore of {cluster} is not finished. If it is paused, do not unpause or delete \
             it"
        ),
        format!(
            "start over: windlass start hosted-restore --cluster {cluster} --from {}",
            quote(&input.from)
        ),
    )
}

async fn stop_controllers(run: &HostedRun, exists: bool) -> WorkflowResult<()> {
    if exists {
        run.request_pause(true).await?;
        let cluster = run.target();
        run.step(AwaitOperatorPause { cluster }).await?;
    }
    // The control-plane operator may have missed the pause, and would scale the others up again.
    let controllers = controllers();
    let (operator, others) = controllers.split_at(1);
    run.stop(operator, None).await?;
    run.stop(others, None).await.map(drop)
}

async fn remove(
    run: &HostedRun,
    removal: &HostedRemoval,
    approval: &Approval,
    outage: &Clearance<'_>,
) -> WorkflowResult<()> {
    let cluster = run.target();
    match removal.clone() {
        HostedRemoval::Nothing => Ok(()),
        HostedRemoval::ByOperator { uid } => {
            let delete = run.step(DeleteHosted { cluster, uid }).approved(approval);
            delete.starts(outage).await.map(drop)
        }
        HostedRemoval::Teardown { uid } => {
            let teardown = TearDownHosted { cluster, uid, keeps_namespace: true };
            // One that has failed half-way goes on at once.
            let step = |tries| {
                let step = run.step(teardown.clone()).approved(approval);
                step.starts_if((tries == 0).then_some(outage)).finishes()
            };
            let stopped = controllers();
            run.while_stopped(&stopped, "teardown", step).await.map(drop)
        }
    }
}
