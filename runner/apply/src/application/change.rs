//! A file that has changed under its open run.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use windlass_activities::fleet::Withdrawal;
use windlass_engine::{OpenRun, RunId};
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::FILE_CHANGED;
use windlass_runner::{
    ChangeAuthor, ClusterCalendar, Failure, FailureClass, FileRun, Objections, ResumeOptions,
    Resumed, Session,
};
use windlass_workflows::fleet::AppliedFile;

use super::calendars::{self, FileCalendar, NewCalendars, other_lines, stated_for};
use super::digest::digest_of;
use crate::context::ApplyContext;
use crate::fleet::FleetFile;

/// A run that has changed nothing ends within moments, if its worker reaches the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLLS: u32 = 1200;

pub struct FileChange {
    pub run: OpenRun,
    /// Lines that begin with `-` or `+`.
    pub difference: Vec<String>,
    /// Whether the run is no fleet, and has changed its cluster. Such a run is not replaced.
    pub(crate) is_under_way: bool,
    pub objections: Objections,
    /// The blackouts that the run has, and the file has not.
    pub lifted: BTreeSet<String>,
    /// The clusters whose windows were changed since the plan, and to which the file gives more time.
    pub(crate) widened: BTreeSet<String>,
    pub(super) digest: String,
    /// Set if the run goes on with these, in place of being replaced.
    new_calendars: Option<NewCalendars>,
    stated: Vec<FileCalendar>,
    file: AppliedFile,
    reason: Option<String>,
}

impl FileChange {
    pub(super) fn of(
        context: &ApplyContext,
        open: &FileRun,
        file: &FleetFile,
        stated: Vec<FileCalendar>,
        objections: Objections,
    ) -> Result<Self, Failure> {
        let run = open.state.clone();
        let is_under_way =
            RunKind::of(&run) != RunKind::Fleet && context.runner.has_changed_cluster(run.run)?;
        let clusters =
            if run.cancelling { Vec::new() } else { context.runner.calendars(run.run)? };
        let wanted = calendars::wanted(&stated, &clusters)?;
        let now = context.runner.clock_of_run(&run).now();
        let gains_time = |one: &ClusterCalendar| {
            let calendar = wanted.get(&one.id);
            calendar.is_some_and(|calendar| one.gains_time(calendar, now))
        };
        // A new plan approves more time for all clusters at once, where a new run is possible.
        let is_kept = !clusters.is_empty()
            && other_lines(&open.file.lines) == other_lines(&file.applied.lines)
            && clusters.iter().all(|one| stated_for(&stated, one).is_some())
            && (is_under_way || !clusters.iter().any(gains_time));
        let lifted = lifted(&clusters, &wanted);
        let mut covered = vec![json!(run.run), json!(file.applied), json!(objections.pauses)];
        covered.extend(lifted.iter().map(|blackout| json!(blackout)));
        let widened = clusters.iter().filter(|one| one.has_new_windows() && gains_time(one));
        let widened: BTreeSet<String> = widened.map(|one| one.name.clone()).collect();
        covered.extend(widened.iter().map(|cluster| json!({"widened": cluster})));
        Ok(Self {
            difference: difference(&open.file.lines, &file.applied.lines),
            is_under_way,
            digest: digest_of(&json!(covered)),
            objections,
            lifted,
            widened,
            run,
            new_calendars: is_kept.then_some(wanted),
            stated,
            file: file.applied.clone(),
            reason: file.reason.clone(),
        })
    }

    /// Whether only the calendar has changed, and the run goes on with the new one.
    pub fn reschedules(&self) -> bool {
        self.new_calendars.is_some()
    }

    pub fn refuse_under_way(&self) -> Result<(), Failure> {
        if self.is_under_way && !self.reschedules() {
            return Err(under_way(self.run.run));
        }
        Ok(())
    }

    /// Gives the run its new calendar, or ends it. `reason` replaces the file's. If the journal
    /// has no runner, `drive` takes the run to its end.
    pub async fn apply(
        &self,
        context: &ApplyContext,
        by: &str,
        reason: Option<&str>,
        drive: impl AsyncFnOnce(Session) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let reason = reason.or(self.reason.as_deref());
        let author = ChangeAuthor { by, reason, is_operator: false };
        let Some(wanted) = self.new_calendars.clone() else {
            return self.replace(context, author, drive).await;
        };
        calendars::send(context, self.run.run, wanted, author).await?;
        // Last, so that the next apply repeats a change that has failed.
        context.runner.record_file(self.run.run, &self.file, by).await
    }

    /// Ends the run, so that the file can be applied again. What has changed a cluster goes on,
    /// with the file's calendar.
    async fn replace(
        &self,
        context: &ApplyContext,
        author: ChangeAuthor<'_>,
        drive: impl AsyncFnOnce(Session) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let run = self.run.run;
        let by = author.by;
        if RunKind::of(&self.run) == RunKind::Fleet {
            calendars::send_to_lasting(context, run, &self.stated, author).await?;
            return context.runner.hand_over_fleet(run, by, FILE_CHANGED).await;
        }
        let clock = context.runner.clock_of_run(&self.run);
        let send = |request| async { context.runner.send(request, &clock).await.map(drop) };
        if context.runner.withdraw(run, by, FILE_CHANGED, send).await? == Withdrawal::GoesOn {
            return Err(under_way(run));
        }
        await_end(context, run, drive).await
    }
}

fn under_way(run: RunId) -> Failure {
    Failure::new(
        FailureClass::NeedsPerson,
        format!(
            "nothing was changed: run {run:#} is under way, and keeps the options it began with"
        ),
        format!(
            "`windlass resume {run:#}` goes on with them; after `windlass cancel {run:#}`, apply \
             continues with the file's; `windlass reschedule {run:#}` changes only its calendar"
        ),
    )
}

/// Without a worker, this process drives the run to its end.
async fn await_end(
    context: &ApplyContext,
    run: RunId,
    drive: impl AsyncFnOnce(Session) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if context.runner.worker().await.is_none() {
        let options = ResumeOptions { run: Some(run.to_string()), ..ResumeOptions::default() };
        if let Resumed::Ready(session) =
            context.runner.resume(&context.connections.own(), &options).await?
        {
            drive(*session).await?;
        }
    }
    for _ in 0..POLLS {
        if context.runner.view()?.run(run)?.view.state.ended.is_some() {
            return Ok(());
        }
        if context.runner.worker().await.is_none() {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::new(
        FailureClass::NeedsPerson,
        format!("run {run:#} was told to end, but is still open"),
        format!("`windlass explain {run:#}` says why; then apply the file again"),
    ))
}

/// Those that were added since the plan. The file's difference shows the others.
fn lifted(clusters: &[ClusterCalendar], wanted: &NewCalendars) -> BTreeSet<String> {
    let mut lifted = BTreeSet::new();
    for cluster in clusters {
        let known = [cluster.planned.as_ref(), wanted.get(&cluster.id)];
        for blackout in cluster.calendar.iter().flat_map(|it| &it.blackouts) {
            if !known.iter().flatten().any(|it| it.blackouts.contains(blackout)) {
                lifted.insert(blackout.to_string());
            }
        }
    }
    lifted
}

fn difference(before: &[String], now: &[String]) -> Vec<String> {
    let only = |ours: &[String], theirs: &[String], sign: char| {
        let alone = ours.iter().filter(|line| !theirs.contains(line));
        alone.map(|line| format!("{sign} {line}")).collect::<Vec<_>>()
    };
    let lines = [only(before, now, '-'), only(now, before, '+')].concat();
    if !lines.is_empty() {
        return lines;
    }
    // Only the order of a list has changed.
    let moved = before.iter().zip(now).filter(|(old, new)| old != new);
    let (old, new): (Vec<_>, Vec<_>) =
        moved.map(|(old, new)| (format!("- {old}"), format!("+ {new}"))).unzip();
    [old, new].concat()
}
