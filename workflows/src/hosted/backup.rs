//! Backs up a hosted cluster with OADP, and checks that it can be restored from the result. Source:
//! the vendor's "Hosted control planes", disaster recovery; docs/hosted-backup.md has the details.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::backup::{
    CheckBackup, ListPausedObjects, PausedObjects, UnpauseObjects, UnpauseScope, object_name,
};
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_snapshot::{SNAPSHOT_ACTIVITIES, take_snapshot};
use super::etcd_steps::CHECK_LIMIT;
use super::terms::HostedTerms;
use super::velero::{BACKUP_ACTIVITIES, take_backup, with_notes};
use crate::declaration::{Activities, Declaration, RoleScope, cards};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedBackup {
    pub terms: HostedTerms,
    /// How long Velero keeps the backup.
    pub keep_seconds: u64,
    /// Saves a snapshot of etcd beside the journal instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub etcd_only: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedBackedUp {
    /// The Velero Backup, or the snapshot's path.
    pub backup: String,
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const HOSTED_BACKUP: Declaration = Declaration {
    name: "hosted-backup",
    revision: 1,
    summary: "back up a hosted cluster with OADP, or only its etcd",
    activities: &[
        super::terms::ACTIVITIES,
        BACKUP_ACTIVITIES,
        SNAPSHOT_ACTIVITIES,
        &[Activities::Always(cards![
            CheckBackup,
            CheckEtcd,
            ListPausedObjects,
            UnpauseObjects
        ])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_backup),
};

const BACKUP_P90: Duration = Duration::from_secs(30 * 60);

async fn hosted_backup(
    ctx: WorkflowContext,
    input: HostedBackup,
) -> WorkflowResult<HostedBackedUp> {
    let ctx = &ctx;
    let terms = &input.terms;
    let cluster = terms.target();
    let step = ("backup", "back up the hosted cluster");
    if input.etcd_only {
        terms
            .in_window(ctx, step, BACKUP_P90, || async { Ok(()) })
            .await?;
        let snapshot = take_snapshot(ctx, &cluster).await?;
        return Ok(HostedBackedUp {
            evidence: vec![snapshot.summary()],
            follow_up: vec![format!(
                "Keep the snapshot in a safe place: {}",
                snapshot.summary()
            )],
            backup: snapshot.path,
        });
    }
    let check = || async {
        ctx.status("checking OADP and etcd");
        let mut survey = ctx
            .run(CheckBackup {
                cluster: cluster.clone(),
            })
            .await?;
        let etcd = ctx
            .run(CheckEtcd {
                cluster: cluster.clone(),
            })
            .timeout(CHECK_LIMIT)
            .await?;
        survey.findings.merge(etcd.findings);
        terms.require(&survey.findings).map(|()| survey.scope)
    };
    let scope = terms.in_window(ctx, step, BACKUP_P90, check).await?;
    let before = ctx
        .run(ListPausedObjects {
            cluster: cluster.clone(),
        })
        .await?;
    let taken = take_backup(ctx, &cluster, scope, input.keep_seconds).await;
    if matches!(taken, Err(WorkflowError::Cancelled)) {
        return Err(WorkflowError::Cancelled);
    }
    let mut follow_up = clear_plugin_pause(ctx, &cluster, &before).await?;
    let evidence = taken.map_err(|error| with_notes(error, &follow_up))?;
    let backup = object_name(&cluster.name, ctx.run_id());
    follow_up.push(format!(
        "The {evidence}. To restore it: windlass start hosted-restore --cluster {cluster} --from \
         {backup}"
    ));
    Ok(HostedBackedUp {
        backup,
        evidence: vec![evidence],
        follow_up,
    })
}

/// Older plugins pause every hosted cluster in the namespace, and forget that if a backup fails.
/// Returns what is left for the user to do.
async fn clear_plugin_pause(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
    before: &PausedObjects,
) -> WorkflowResult<Vec<String>> {
    let now = ctx
        .run(ListPausedObjects {
            cluster: cluster.clone(),
        })
        .await?;
    if !now.running_backups.is_empty() {
        // The pause may be theirs.
        return Ok(Vec::new());
    }
    let namespace = &cluster.name.namespace;
    let of_neighbour = |name| {
        format!(
            "OADP's plugin has left {namespace}/{name} paused. To unpause it: windlass start \
             hosted-backup --cluster {namespace}/{name}"
        )
    };
    let mut follow_up: Vec<String> = now.neighbours.iter().map(of_neighbour).collect();
    let left = now.objects.into_iter();
    let left = left.filter(|object| object.by_plugin || !before.objects.contains(object));
    let left: Vec<String> = left.map(|object| object.name).collect();
    if left.is_empty() {
        return Ok(follow_up);
    }
    let listed = left.join(", ");
    let question = format!(
        "Unpause {cluster}? A backup has left these paused: {listed}.\nWhile they are, nothing \
         updates or repairs the hosted cluster. An update that was requested in the meantime \
         starts at once. Rejecting leaves them paused."
    );
    match ctx
        .gate(Gate::new(
            format!("unpause-{}", cluster.name.name),
            question,
        ))
        .await
    {
        Ok(_) => {
            let unpause = UnpauseObjects {
                cluster: cluster.clone(),
                scope: UnpauseScope::Only(left),
            };
            ctx.run(unpause).await?;
        }
        Err(WorkflowError::Rejected { .. }) => follow_up.push(format!("Still paused: {listed}.")),
        Err(other) => return Err(other),
    }
    Ok(follow_up)
}
