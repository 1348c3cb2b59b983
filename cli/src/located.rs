//! Finds the run that a command means: in this journal, or in the replica of another machine.

use windlass_engine::RunId;
use windlass_runner::{Failure, FailureClass, JournalView, RunElsewhere, Visit};

use crate::app::App;
use crate::elsewhere;

pub(crate) struct Located<'a> {
    pub(crate) run: RunId,
    own: &'a App,
    /// With the command's context for reading it.
    visit: Option<(Visit, App)>,
}

/// Whether a run that has ended here will do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Any,
    /// Not one whose copy this journal has abandoned.
    Current,
    Open,
}

impl Wanted {
    /// A run whose replica is not in the cluster can't be found from here, but obeys a freeze.
    fn advise(self, mut failure: Failure) -> Failure {
        if self == Self::Open {
            failure.next += "; `windlass freeze --reason '…'` holds the runs of every machine";
        }
        failure
    }
}

impl<'a> Located<'a> {
    pub(crate) fn here(app: &'a App, run: RunId) -> Self {
        Self {
            run,
            own: app,
            visit: None,
        }
    }

    /// Asks the cluster only if this journal lacks the run.
    pub(crate) async fn find(
        app: &'a App,
        wanted: Wanted,
        select: impl Fn(&JournalView) -> Result<RunId, Failure>,
    ) -> Result<Self, Failure> {
        let here = |run| Self::here(app, run);
        let local = app.runs().await.and_then(|journal| {
            let run = select(&journal)?;
            match wanted {
                Wanted::Any => Ok((run, true)),
                Wanted::Current => Ok((run, !app.runner.has_given_up(run))),
                Wanted::Open => Ok((run, journal.run(run)?.view.state.ended.is_none())),
            }
        });
        match &local {
            Ok((run, true)) => return Ok(here(*run)),
            Err(failure) if failure.kind != FailureClass::NotFound => return Err(failure.clone()),
            Ok(_) | Err(_) => {}
        }
        let others = match app.runner.runs_elsewhere(&app.cluster_access()).await {
            Err(failure) if wanted == Wanted::Open && failure.kind == FailureClass::Unavailable => {
                let message = format!(
                    "nothing was stopped: this journal has no such open run, and the cluster can't \
                     be asked for those of other machines: {}",
                    failure.message
                );
                return Err(Failure { message, ..failure });
            }
            others => elsewhere::or_none(app, others),
        };
        if others.is_empty() {
            return local
                .map(|(run, _)| here(run))
                .map_err(|failure| wanted.advise(failure));
        }
        let lines: Vec<String> = others.iter().map(elsewhere::describe).collect();
        let visit = app.runner.visit(&app.cluster_access(), others).await?;
        match select(&visit.runner.view()?).and_then(|run| visit.run(run).map(|_| run)) {
            Ok(run) => {
                let reader = app.with_runner(visit.runner.clone());
                Ok(Self {
                    visit: Some((visit, reader)),
                    ..here(run)
                })
            }
            Err(failure) if failure.kind == FailureClass::NotFound => {
                for line in lines {
                    app.ui.notice(&line);
                }
                local.map(|(run, _)| here(run))
            }
            Err(failure) => Err(failure),
        }
    }

    /// For reading the run.
    pub(crate) fn app(&self) -> &App {
        self.visit.as_ref().map_or(self.own, |(_, reader)| reader)
    }

    pub(crate) fn visit(&self) -> Option<&Visit> {
        Some(&self.visit.as_ref()?.0)
    }

    pub(crate) fn elsewhere(&self) -> Option<&RunElsewhere> {
        self.visit()?.run(self.run).ok()
    }

    /// Says what a person can do about another machine's run.
    pub(crate) fn print_origin(&self) {
        let Some(other) = self.elsewhere() else {
            return;
        };
        let ui = &self.own.ui;
        let run = self.run;
        ui.prose(&format!(
            "note: run {run:#} is in the journal of {}. This is its replica, which may lack the \
             last steps. From here you can `pause` or `cancel` it, and `freeze` the cluster. Any \
             other command needs that machine, or `adopt` first.",
            other.machine()
        ));
    }
}
