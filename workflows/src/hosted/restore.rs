//! Replaces a hosted cluster with its state in an OADP backup, and leaves the other hosted clusters
//! in its namespace alone. Source: the vendor's "Hosted control planes", disaster recovery;
//! docs/hosted-backup.md explains the deviations.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::backup::UnpauseScope;
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{
    AwaitOperatorPause, CheckRestore, DeleteHosted, HostedRemoval, RestoreSurvey, TearDownHosted,
    controllers,
};
use windlass_cluster::shell::quote;
use windlass_engine::{Approval, Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_steps::revert;
use super::suspension::{self, Suspension};
use super::terms::HostedTerms;
use super::velero::{self, RESTORE_ACTIVITIES};
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestore {
    pub terms: HostedTerms,
    /// The name of a Velero Backup.
    pub from: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestored {
    pub evidence: Vec<String>,
}

pub(crate) const HOSTED_RESTORE: Declaration = Declaration {
    name: "hosted-restore",
    revision: 1,
    summary: "restore a hosted cluster from an OADP backup",
    activities: &[
        super::terms::ACTIVITIES,
        suspension::ACTIVITIES,
        RESTORE_ACTIVITIES,
        &[Activities::Always(cards![
            AwaitOperatorPause,
            CheckRestore,
            DeleteHosted
        ])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_restore),
};

const UNFINISHED: &str = "unfinished/hosted-restore";

/// The removal, the copy of the volumes, and new nodes.
const RESTORE_P90: Duration = Duration::from_secs(90 * 60);

/// The operator sees a pause within a minute.
const PAUSE_LIMIT: Duration = Duration::from_secs(10 * 60);

async fn hosted_restore(
    ctx: WorkflowContext,
    input: HostedRestore,
) -> WorkflowResult<HostedRestored> {
    let ctx = &ctx;
    let cluster = input.terms.target();
    let approved = check(ctx, &input).await?;
    let approval = ctx.gate(gate(&input, &approved)).await?;
    // The approval may be days old.
    let step = ("restore", "restore the hosted cluster");
    let current = input
        .terms
        .in_window(ctx, step, RESTORE_P90, || check(ctx, &input))
        .await?;
    if current.removal != approved.removal {
        return Err(WorkflowError::Failed(format!(
            "hosted cluster {cluster} was created, deleted or stopped since the approval; start a \
             new run"
        )));
    }
    remove(ctx, &input, current.removal, &approval).await?;
    let parts = vec![
        RestorePart::Cluster,
        RestorePart::References,
        RestorePart::ControlPlane {
            machines_exist: false,
        },
    ];
    let mut evidence = velero::restore_paused(ctx, &cluster, &input.from, parts).await?;
    evidence.push(velero::resume(ctx, &cluster, UnpauseScope::All).await?);
    ctx.mark_reverted(UNFINISHED);
    Ok(HostedRestored { evidence })
}

async fn check(ctx: &WorkflowContext, input: &HostedRestore) -> WorkflowResult<RestoreSurvey> {
    ctx.status("checking the backup");
    let check = CheckRestore {
        cluster: input.terms.target(),
        backup: input.from.clone(),
    };
    let survey = ctx.run(check).await?;
    input.terms.require(&survey.findings)?;
    Ok(survey)
}

fn gate(input: &HostedRestore, survey: &RestoreSurvey) -> Gate {
    let cluster = &input.terms.cluster;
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
    Gate::new(format!("{verb}-{}", cluster.name), text)
}

async fn remove(
    ctx: &WorkflowContext,
    input: &HostedRestore,
    removal: HostedRemoval,
    approval: &Approval,
) -> WorkflowResult<()> {
    let cluster = input.terms.target();
    ctx.status(format!("removing {cluster}"));
    if let HostedRemoval::Teardown { uid } = &removal {
        let mut suspension =
            Suspension::new(ctx, cluster.clone()).reverted_only_before("the deletion");
        if let Err(error) = stop_controllers(ctx, &mut suspension, &cluster, uid.is_some()).await {
            revert(&mut suspension).await?;
            return Err(error);
        }
        // Controllers that found half of their objects would replace the machines.
        suspension.forget();
    }
    let text = format!(
        "the restore of {cluster} is not finished. If it is paused, do not unpause or delete it. \
         To start over: windlass start hosted-restore --cluster {cluster} --from {}",
        quote(&input.from)
    );
    ctx.hold(UNFINISHED, text, &input.from)?;
    match removal {
        HostedRemoval::Nothing => {}
        HostedRemoval::ByOperator { uid } => {
            let cluster = cluster.clone();
            ctx.run(DeleteHosted { cluster, uid })
                .approved(approval)
                .await?;
        }
        HostedRemoval::Teardown { uid } => {
            let teardown = TearDownHosted {
                cluster: cluster.clone(),
                uid,
                keeps_namespace: true,
            };
            velero::tear_down(ctx, &teardown, approval).await?;
        }
    }
    velero::await_removed(ctx, &cluster).await
}

async fn stop_controllers(
    ctx: &WorkflowContext,
    suspension: &mut Suspension<'_>,
    cluster: &HostedRef,
    exists: bool,
) -> WorkflowResult<()> {
    if exists {
        suspension.request_pause(true).await?;
        let cluster = cluster.clone();
        let wait = ctx.run(AwaitOperatorPause { cluster });
        wait.timeout(PAUSE_LIMIT).retry(WAIT_RETRIES).await?;
    }
    // The control-plane operator may have missed the pause, and would scale the others up again.
    let controllers = controllers();
    let (operator, others) = controllers.split_at(1);
    suspension.stop(operator).await?;
    suspension.stop(others).await.map(drop)
}
