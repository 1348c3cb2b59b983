//! A file that has changed under its open run.

use std::time::Duration;

use serde_json::json;
use windlass_activities::fleet::Withdrawal;
use windlass_engine::{OpenRun, RunId};
use windlass_runner::{FILE_CHANGED, Failure, FailureClass, FileRun, ResumeOptions, Resumed};
use windlass_workflows::FLEET;

use crate::app::App;
use crate::fleet::FleetFile;
use crate::live::drive::drive;

/// A run that has changed nothing ends within moments, if its worker reaches the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLLS: u32 = 1200;

pub(crate) struct FileChange {
    pub(crate) run: OpenRun,
    /// Lines that begin with `-` or `+`.
    pub(crate) difference: Vec<String>,
    /// Whether the run is no fleet, and has changed its cluster. Such a run is not replaced.
    pub(crate) is_under_way: bool,
    /// The pauses that end with the run.
    pub(crate) pauses: Vec<String>,
    pub(super) digest: String,
}

impl FileChange {
    pub(super) fn of(
        app: &App,
        open: &FileRun,
        file: &FleetFile,
        pauses: Vec<String>,
    ) -> Result<Self, Failure> {
        let run = open.state.clone();
        Ok(Self {
            difference: difference(&open.file.lines, &file.applied.lines),
            is_under_way: run.workflow != FLEET && app.runner.has_changed_cluster(run.run)?,
            digest: super::digest_of(&json!([run.run, file.applied, pauses])),
            pauses,
            run,
        })
    }

    pub(crate) fn refuse_under_way(&self) -> Result<(), Failure> {
        if self.is_under_way {
            return Err(under_way(self.run.run));
        }
        Ok(())
    }

    /// Ends the run, so that the file can be applied again. What has changed a cluster goes on.
    pub(crate) async fn replace(&self, app: &App, by: &str) -> Result<(), Failure> {
        let run = self.run.run;
        if self.run.workflow == FLEET {
            return app.runner.hand_over_fleet(run, by, FILE_CHANGED).await;
        }
        let clock = app.runner.clock_of_run(&self.run);
        let send = |request| async { app.runner.send(request, &clock).await.map(drop) };
        if app.runner.withdraw(run, by, FILE_CHANGED, send).await? == Withdrawal::GoesOn {
            return Err(under_way(run));
        }
        await_end(app, run).await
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
             continues with the file's"
        ),
    )
}

/// Without a worker, this process drives the run to its end.
async fn await_end(app: &App, run: RunId) -> Result<(), Failure> {
    if app.runner.worker().await.is_none() {
        let options = ResumeOptions {
            run: Some(run.to_string()),
            ..ResumeOptions::default()
        };
        if let Resumed::Ready(session) = app.runner.resume(&app.cluster_access(), &options).await? {
            drive(app, *session).await?;
        }
    }
    for _ in 0..POLLS {
        if app.runner.view()?.run(run)?.view.state.ended.is_some() {
            return Ok(());
        }
        if app.runner.worker().await.is_none() {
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

fn difference(before: &[String], now: &[String]) -> Vec<String> {
    let only = |ours: &[String], theirs: &[String], sign: char| {
        let alone = ours.iter().filter(|line| !theirs.contains(line));
        alone
            .map(|line| format!("{sign} {line}"))
            .collect::<Vec<_>>()
    };
    let lines = [only(before, now, '-'), only(now, before, '+')].concat();
    if !lines.is_empty() {
        return lines;
    }
    // Only the order of a list has changed.
    let moved = before.iter().zip(now).filter(|(old, new)| old != new);
    let (old, new): (Vec<_>, Vec<_>) = moved
        .map(|(old, new)| (format!("- {old}"), format!("+ {new}")))
        .unzip();
    [old, new].concat()
}
