//! Backs up a hosted cluster with OADP, and checks that it can be restored from the result. Source:
//! the vendor's "Hosted control planes", disaster recovery; docs/workflows/hosted-backup.md has the
//! details.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::backup::{
    BackupScope, CheckBackup, ListPausedObjects, PauseAgain, PausedObjects, UnpauseObjects,
    UnpauseScope, object_name,
};
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::hosted::interference::HostedChange;
use windlass_activities::hosted::recheck::HostedWork;
use windlass_activities::preflight::PlanFindings;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::etcd_snapshot::{SNAPSHOT_ACTIVITIES, take_snapshot};
use super::settings::HostedSettings;
use super::steps::{HostedRun, Latest};
use super::velero::{BACKUP_ACTIVITIES, take_backup};
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::patch::Patch;
use crate::run::{Basis, Exception, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedBackup {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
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
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        BACKUP_ACTIVITIES,
        SNAPSHOT_ACTIVITIES,
        &[Activities::Always(cards! {
            hosted::backup::{CheckBackup, ListPausedObjects, UnpauseObjects},
            hosted::etcd::{CheckEtcd},
        })],
        &[Activities::Conditional(cards! { hosted::backup::{PauseAgain} })],
    ],
    scope: RoleScope::Hosted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedBackup>()?.settings.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_backup),
};

const BACKUP_P90: Duration = Duration::from_mins(30);

async fn hosted_backup(run: Run, input: HostedBackup) -> WorkflowResult<HostedBackedUp> {
    let run = HostedRun::new(run, &input.settings);
    let cluster = &run.cluster;
    let scope = Latest::default();
    let window =
        run.disruption("backup", "back up the hosted cluster", BACKUP_P90, Exception::Harmless);
    if input.etcd_only {
        window.ready(Basis::Nothing).await?;
        return save_etcd(&run).await;
    }
    // Its first checks follow the wait for a window. After any wait, their findings are late ones.
    let guards = run.checks_of(HostedWork::Backup);
    run.accept_checks(&run.settings.accepted_checks, &[]);
    run.recheck_by_day(&guards);
    let (hosted, guards, found) = (&run, &guards, &scope);
    let window = window.checking(move |is_again| async move {
        let has_waited = is_again || hosted.settings.windows.is_some();
        found.set(if has_waited && hosted.rechecks() {
            hosted.recheck_and_read(guards, || read(hosted)).await?
        } else {
            check(hosted).await?
        });
        Ok(())
    });

    let window = window.ready(Basis::Nothing).await?;
    let before = list_paused(&run).await?;
    let keep = input.keep_seconds;
    let taken = take_backup(&run, cluster, scope.get(), keep, Some(&window)).await;
    if matches!(taken, Err(WorkflowError::Cancelled)) {
        return Err(WorkflowError::Cancelled);
    }
    let mut follow_up = clear_plugin_pause(&run, &before).await?;
    for task in &follow_up {
        run.note(task);
    }
    let evidence = taken?;

    let backup = object_name(&cluster.name, run.run_id());
    follow_up.push(format!(
        "The {evidence}. To restore it: windlass start hosted-restore --cluster {cluster} --from \
         {backup}"
    ));
    Ok(HostedBackedUp { backup, evidence: vec![evidence], follow_up })
}

async fn save_etcd(run: &HostedRun) -> WorkflowResult<HostedBackedUp> {
    let snapshot = take_snapshot(run).await?;
    let summary = snapshot.summary();
    Ok(HostedBackedUp {
        follow_up: vec![format!("Keep the snapshot in a safe place: {summary}")],
        evidence: vec![summary],
        backup: snapshot.path,
    })
}

async fn check(run: &HostedRun) -> WorkflowResult<BackupScope> {
    run.status("checking OADP and etcd");
    let (scope, findings) = read(run).await?;
    run.settings.require(run, &findings)?;
    run.settings.refuse_interference(run, HostedChange::Backup).await?;
    Ok(scope)
}

/// The reads of [`check`] that a plan lists.
async fn read(run: &HostedRun) -> WorkflowResult<(BackupScope, PlanFindings)> {
    let cluster = run.target();
    let mut survey = run.step(CheckBackup { cluster }).await?;
    let cluster = run.target();
    survey.findings.merge(run.step(CheckEtcd { cluster }).await?.findings);
    Ok((survey.scope, survey.findings))
}

async fn list_paused(run: &HostedRun) -> WorkflowResult<PausedObjects> {
    let cluster = run.target();
    run.step(ListPausedObjects { cluster }).await
}

/// Older plugins also end the pauses that they have not set. Returns what is left for the user to do.
async fn restore_pauses(
    run: &HostedRun,
    before: &PausedObjects,
    now: &PausedObjects,
) -> WorkflowResult<Vec<String>> {
    let of_people = before.objects.iter().filter(|it| !it.by_plugin);
    let lifted = of_people.filter(|it| now.objects.iter().all(|one| one.name != it.name));
    let lifted: Vec<String> = lifted.map(|it| it.name.clone()).collect();
    if lifted.is_empty() || !run.patched(Patch::HostedPausesAreKept) {
        return Ok(Vec::new());
    }
    let mut follow_up = vec![format!(
        "During the backup, the pause of {} was ended, as older versions of OADP's plugin do. \
         Check whether a change has begun.",
        lifted.join(", ")
    )];
    let cluster = run.target();
    follow_up.extend(run.step(PauseAgain { cluster, lifted }).await?);
    Ok(follow_up)
}

/// Older plugins pause every hosted cluster in the namespace, and forget that if a backup fails.
/// Returns what is left for the user to do.
async fn clear_plugin_pause(
    run: &HostedRun,
    before: &PausedObjects,
) -> WorkflowResult<Vec<String>> {
    let cluster = &run.cluster;
    let now = list_paused(run).await?;
    let mut follow_up = restore_pauses(run, before, &now).await?;
    if !now.running_backups.is_empty() {
        // A backup that is still running may have set the pause, and still needs it.
        return Ok(follow_up);
    }
    let namespace = &cluster.name.namespace;
    let of_neighbour = |name| {
        let how = if now.held.is_empty() {
            format!("To unpause it: windlass start hosted-backup --cluster {namespace}/{name}")
        } else {
            format!(
                "Another backup would roll the nodes of {}. Leave those pools paused, and remove \
                 spec.pausedUntil from the hosted cluster and its other pools with `{} edit`",
                now.held.join(", "),
                cluster.oc_in(namespace)
            )
        };
        format!("OADP's plugin has left {namespace}/{name} paused. {how}")
    };
    follow_up.extend(now.neighbours.iter().map(of_neighbour));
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
    let gate = format!("unpause-{}", cluster.name.name);
    // The gate `unpause-NAME` opens when OADP's plugin has left a hosted cluster paused.
    match run.ask(gate, question).await {
        Ok(_) => {
            let unpause =
                UnpauseObjects { cluster: cluster.clone(), scope: UnpauseScope::Only(left) };
            run.step(unpause).await?;
        }
        Err(WorkflowError::Rejected { .. }) => follow_up.push(format!("Still paused: {listed}.")),
        Err(other) => return Err(other),
    }
    Ok(follow_up)
}
