//! Finds the run that a command means. A cluster's name means the run that is open on it now, and
//! the owner's history counts before this journal's copy.

use std::time::Duration;

use windlass_apply::elsewhere;
use windlass_engine::{OpenRun, RunId};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::kind::is_watch;
use windlass_history::run::standing::{RunOwner, RunStanding};
use windlass_runner::{
    ClusterRuns, Failure, FailureClass, JournalView, LATEST, Visit, standing_refusal,
};

use crate::app::App;

/// How long `list` and `history` wait for a cluster. They must answer without one.
pub(crate) const GLANCE: Duration = Duration::from_secs(1);

pub(crate) struct Located<'a> {
    pub(crate) run: RunId,
    own: &'a App,
    /// Of this journal's copy, if that is the one to read and the cluster was asked.
    standing: Option<RunStanding>,
    /// With the command's context for reading it.
    visit: Option<(Visit, App)>,
    /// An open copy in this journal that the same words match.
    pub(crate) old_copy: Option<RunId>,
}

/// What the command wants the run for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    View,
    /// A view that waits only a [`GLANCE`] for the cluster of a run that this journal has.
    History,
    /// A name means this journal's run, if it has one.
    Export,
    Stop,
}

impl<'a> Located<'a> {
    pub(crate) fn here(app: &'a App, run: RunId) -> Self {
        Self { run, own: app, standing: None, visit: None, old_copy: None }
    }

    /// `select` takes `text` for a run of a journal: of this one, or of the cluster's copies.
    pub(crate) async fn find(
        app: &'a App,
        purpose: Purpose,
        text: Option<&str>,
        select: impl Fn(&JournalView) -> Result<RunId, Failure>,
    ) -> Result<Self, Failure> {
        let local = app.runs().await.and_then(|journal| {
            let run = select(&journal)?;
            let is_id = |text| text != LATEST && journal.resolve_id(text) == Ok(run);
            let state = match journal.state(run) {
                Some(state) => state,
                // This says why the run can't be read.
                None => journal.run(run)?.view.state,
            };
            Ok((state, text.is_some_and(is_id)))
        });
        match local {
            Ok((state, is_id)) => {
                let is_meant = is_id || purpose == Purpose::Export;
                Box::pin(Self::from_local(app, purpose, &state, is_meant, select)).await
            }
            Err(missing) if missing.kind == FailureClass::NotFound => {
                let found = app.runner.cluster_runs(&app.cluster_access()).await;
                let found = Self::among(app, purpose, found, None, select);
                Box::pin(found).await?.ok_or_else(|| advise(purpose, missing))
            }
            Err(failure) => Err(failure),
        }
    }

    /// With `is_meant`, only a newer history of this very run takes the place of `local`.
    async fn from_local(
        app: &'a App,
        purpose: Purpose,
        local: &OpenRun,
        is_meant: bool,
        select: impl Fn(&JournalView) -> Result<RunId, Failure>,
    ) -> Result<Self, Failure> {
        let run = local.run;
        // To stop a watch leaves a colleague's run going.
        let is_open = local.ended.is_none() && !(purpose == Purpose::Stop && is_watch(local));
        let mut here = Self::here(app, run);
        let is_asked = app.runner.may_be_old_copy(run).await || !is_open && !is_meant;
        if !is_asked {
            return Ok(here);
        }
        if purpose == Purpose::History && !app.runner.answers(local, GLANCE).await {
            here.standing = Some(RunStanding::unknown(run));
            return Ok(here);
        }
        here.standing = app.runner.standing(run).await;
        let is_old = |it: &RunStanding| it.is_taken_over() || it.can_catch_up();
        if (is_open || is_meant) && !here.standing.as_ref().is_some_and(is_old) {
            return Ok(here);
        }
        let mut found = app.runner.runs_beside(local).await;
        // The cluster may have been rebuilt under its name.
        if purpose == Purpose::Stop
            && local.ended.is_some()
            && !is_meant
            && !matches!(found, Ok(Some(_)))
        {
            found = match app.runner.cluster_runs(&app.cluster_access()).await {
                Err(failure) if failure.kind == FailureClass::Usage => found,
                of_context => of_context,
            };
        }
        // A stop of an open copy reaches the cluster's list without a replica.
        let is_unanswered_watch = found.is_err() && local.ended.is_none();
        let purpose = if is_open || is_unanswered_watch { Purpose::View } else { purpose };
        let select = |journal: &JournalView| if is_meant { Ok(run) } else { select(journal) };
        Ok(match Self::among(app, purpose, found, Some(local), select).await? {
            Some(other) => Self { old_copy: (is_open && other.run != run).then_some(run), ..other },
            None => here,
        })
    }

    /// `None` unless `select` takes one of the cluster's runs.
    async fn among(
        app: &'a App,
        purpose: Purpose,
        found: Result<Option<ClusterRuns>, Failure>,
        local: Option<&OpenRun>,
        select: impl Fn(&JournalView) -> Result<RunId, Failure>,
    ) -> Result<Option<Self>, Failure> {
        let found = match found {
            Err(failure)
                if purpose == Purpose::Stop && failure.kind == FailureClass::Unavailable =>
            {
                let message = format!(
                    "nothing was stopped: this journal has no such open run, and the cluster can't \
                     be asked for those of other machines: {}",
                    failure.message
                );
                return Err(advise(purpose, Failure { message, ..failure }));
            }
            found => elsewhere::or_none(&app.ui, found),
        };
        let Some(found) = found else {
            return Ok(None);
        };
        let unseen = found.unreplicated.as_ref();
        let unseen = unseen.filter(|it| local.is_none_or(|local| local.run != it.run));
        if let Some(summary) = unseen.and_then(RunStanding::summary) {
            if purpose == Purpose::Stop && !found.runs.iter().any(RunElsewhere::is_open) {
                return Err(Failure::not_found(
                    format!("nothing was stopped: {summary}, and no replica of it can be read"),
                    "give the command on that machine; `windlass freeze --reason '…'` holds the \
                     run from here",
                ));
            }
            app.ui.notice(&format!(
                "the cluster's lease shows an open run, of which no replica can be read: {summary}; \
                 `windlass freeze --reason '…'` holds it"
            ));
        }
        if found.runs.is_empty() {
            return Ok(None);
        }
        let visit = app.runner.visit(&app.cluster_access(), found, local).await?;
        let run = match select(&visit.runner.view()?) {
            Err(failure) if failure.kind != FailureClass::NotFound => return Err(failure),
            selected => selected.ok(),
        };
        let Some(run) = run.filter(|run| visit.run(*run).is_ok()) else {
            for other in visit.runs().iter().filter(|it| it.is_open()) {
                app.ui.notice(&elsewhere::describe(other));
            }
            return Ok(None);
        };
        let reader = app.with_runner(visit.runner.clone());
        Ok(Some(Self { visit: Some((visit, reader)), ..Self::here(app, run) }))
    }

    /// For reading the run.
    pub(crate) fn app(&self) -> &App {
        self.visit.as_ref().map_or(self.own, |(_, reader)| reader)
    }

    /// The run and its visit, if it is another machine's.
    pub(crate) fn into_visit(self) -> Option<(RunId, Visit)> {
        Some((self.run, self.visit?.0))
    }

    pub(crate) fn visit(&self) -> Option<&Visit> {
        Some(&self.visit.as_ref()?.0)
    }

    pub(crate) fn elsewhere(&self) -> Option<&RunElsewhere> {
        self.visit()?.run(self.run).ok()
    }

    /// Where the run stands for this journal, if its cluster was asked.
    pub(crate) fn standing(&self) -> Option<&RunStanding> {
        let visited = self.elsewhere().map(|it| &it.standing);
        visited.or(self.standing.as_ref())
    }

    /// Fails for a run that has ended elsewhere. A stop on the cluster would hold the next run.
    pub(crate) fn refuse_ended(&self) -> Result<(), Failure> {
        let ended = self.standing().filter(|it| it.ended_elsewhere().is_some());
        ended.and_then(standing_refusal).map_or(Ok(()), Err)
    }

    /// Says where the history is from, unless it is this journal's own and current.
    pub(crate) fn print_origin(&self) {
        let run = self.run;
        let Some(other) = self.elsewhere() else {
            let standing = self.standing.as_ref();
            if let Some((summary, standing)) = standing.and_then(RunStanding::summary).zip(standing)
            {
                self.print_note(&format!("{summary}; {}", standing.next()));
            }
            return;
        };
        let machine = other.machine();
        let standing = &other.standing;
        let mut note = match (&standing.owner, other.is_open()) {
            (_, false) => format!(
                "run {run:#} has ended on {machine}. This is the history that the cluster has kept."
            ),
            (RunOwner::Here, true) if other.is_catching_up => format!(
                "run {run:#} has gone on since this journal's backup. This is its replica. The \
                 journal's runner catches up once it has the cluster's lease, which takes up to \
                 three minutes."
            ),
            (RunOwner::Here, true) => format!(
                "run {run:#} has gone on since this journal's backup. This is its replica, and {}.",
                standing.next()
            ),
            (RunOwner::Other { .. } | RunOwner::Runbook | RunOwner::Unknown, true) => {
                let takeover = other.takeover(self.own.ui.asks);
                let takeover = takeover.map(|command| format!(", or a takeover: {command}"));
                format!(
                    "run {run:#} is in the journal of {machine}. This is its replica, which may lack \
                     the last steps. From here you can `pause` or `cancel` it, and `freeze` the \
                     cluster. Any other command needs that machine{}",
                    takeover.as_deref().unwrap_or(".")
                )
            }
        };
        if let Some(events) = standing.extra_events() {
            note =
                format!("{note}\nnote: this journal's copy has {events} that this history lacks");
        }
        self.print_note(&note);
    }

    fn print_note(&self, note: &str) {
        let note = self.app().hints(self.run).complete(note);
        self.own.ui.prose(&format!("note: {note}"));
    }
}

/// A run whose replica is not in the cluster can't be found from here, but obeys a freeze.
fn advise(purpose: Purpose, mut failure: Failure) -> Failure {
    if purpose == Purpose::Stop {
        failure.next += "; `windlass freeze --reason '…'` holds the runs of every machine";
    }
    failure
}
