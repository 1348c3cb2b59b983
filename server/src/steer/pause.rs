//! A caller's pause of a run, or of a fleet with the runs of its clusters. It goes as far as the
//! command's does, whatever state it finds them in.

use std::sync::Arc;

use futures::future::join_all;
use windlass_engine::control::{Action, Refusal, Request};
use windlass_engine::{Pause, RunId};
use windlass_runner::stops::{StopDelivery, is_pause_of};
use windlass_runner::{Failure, FailureClass, user_request};

use super::approval::submit;
use super::{changed, children, missing, state_digest, within_limit};
use crate::access::{Role, RunRights};
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

pub(crate) struct PauseRequest<'a> {
    pub(crate) reason: &'a str,
    /// The [`state_digest`] that a program has seen. The page sends none.
    seen: Option<&'a str>,
}

/// Where the pause of one run has gone.
pub(crate) enum PauseFate {
    Recorded,
    /// To the cluster's list, since the run goes on elsewhere.
    Listed,
    /// To the list, behind this pause of another person.
    Queued(Pause),
    /// Nowhere: the run has ended, or has a pause to which none can be added.
    NotAdded(Failure),
}

pub(crate) type ClusterPause = (Arc<TrackedRun>, PauseFate);

pub(crate) struct PauseAnswer {
    /// The run as it was before.
    pub(crate) before: Arc<TrackedRun>,
    pub(crate) fate: PauseFate,
    /// The same for each open run of a fleet.
    pub(crate) clusters: Vec<ClusterPause>,
}

impl<'a> PauseRequest<'a> {
    /// `None` for any other action.
    pub(crate) fn from_form(action: &str, form: &'a Params) -> Result<Option<Self>, Failure> {
        if action != "pause" {
            return Ok(None);
        }
        let reason = form.get("reason");
        Ok(Some(Self {
            reason: reason.ok_or_else(|| missing(action, "reason"))?,
            seen: form.get("digest"),
        }))
    }

    pub(crate) async fn send(&self, tracker: &Tracker, run: RunId) -> Result<PauseAnswer, Failure> {
        let deliver = async {
            tracker.refresh().await;
            let before = tracker.run(run)?;
            RunRights::of(tracker, &before).require(Role::Operator)?;
            tracker.refuse_damaged(&before)?;
            if self.seen.is_some_and(|seen| seen != state_digest(&before)) {
                return Err(changed(&before));
            }
            let (fate, clusters) = if before.watched.fleet.is_some() {
                self.of_fleet(tracker, &before).await?
            } else {
                (self.of_run(tracker, &before).await?, Vec::new())
            };
            tracker.refresh().await;
            Ok(PauseAnswer { before, fate, clusters })
        };
        within_limit(tracker, deliver).await
    }

    async fn of_run(&self, tracker: &Tracker, run: &TrackedRun) -> Result<PauseFate, Failure> {
        let (runner, state) = (tracker.runner(), run.state());
        if state.ended.is_some() || runner.refuse_old_copy(state.run).await.is_ok() {
            return self.add(tracker, run).await;
        }
        let clock = runner.clock_of_run(state);
        let sent = runner.stop(self.request(tracker, state.run), &clock);
        Ok(match sent.await? {
            StopDelivery::Recorded(_) => PauseFate::Recorded,
            StopDelivery::Listed(_) => PauseFate::Listed,
            StopDelivery::Queued(earlier) => PauseFate::Queued(earlier),
        })
    }

    async fn of_fleet(
        &self,
        tracker: &Tracker,
        fleet: &TrackedRun,
    ) -> Result<(PauseFate, Vec<ClusterPause>), Failure> {
        let id = fleet.state().run;
        // The caller may pause all of them, or none is paused.
        for child in open_runs(tracker, fleet)? {
            RunRights::of(tracker, &child).require(Role::Operator)?;
        }
        tracker.runner().refuse_old_copy(id).await?;
        let fate = self.add(tracker, fleet).await?;
        // The fleet may have started another run until then.
        tracker.refresh().await;
        let runs = open_runs(tracker, &*tracker.run(id)?)?;
        let mut sent = Vec::new();
        for child in &runs {
            sent.push(self.of_run(tracker, child));
        }
        let fates = join_all(sent).await;
        let fates = fates.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok((fate, runs.into_iter().zip(fates).collect()))
    }

    /// Where a colleague was first, the pause must outlast theirs.
    async fn add(&self, tracker: &Tracker, run: &TrackedRun) -> Result<PauseFate, Failure> {
        let id = run.state().run;
        if run.state().ended.is_some() {
            return Ok(PauseFate::NotAdded(Refusal::RunEnded { run: id }.into()));
        }
        let pause = || submit(tracker, run, Some(self.reason), Action::Pause);
        let refusal = match pause().await? {
            Ok(()) => return Ok(PauseFate::Recorded),
            Err(refusal @ (Refusal::AlreadyPaused { .. } | Refusal::RunEnded { .. })) => refusal,
            Err(refusal) => return Err(refusal.into()),
        };
        tracker.refresh().await;
        let now = tracker.run(id)?;
        let state = now.state();
        if state.ended.is_none() && state.paused.is_none() {
            // The other pause has just been lifted.
            pause().await??;
            return Ok(PauseFate::Recorded);
        }
        let request = self.request(tracker, id);
        Ok(match tracker.runner().queue_pause(state, &request).await {
            Ok(Some(earlier)) => PauseFate::Queued(earlier),
            Ok(None) => PauseFate::NotAdded(refusal.into()),
            Err(failure) => PauseFate::NotAdded(failure),
        })
    }

    fn request(&self, tracker: &Tracker, run: RunId) -> Request {
        Request {
            by: tracker.caller().name.clone(),
            ..user_request(run, Some(self.reason.to_owned()), Action::Pause)
        }
    }
}

impl PauseAnswer {
    /// A program reads no sentence, so a pause that was not added is an error. As with the
    /// command, it may repeat its own pause of a fleet.
    pub(crate) fn for_program(self, person: &str) -> Result<(), Failure> {
        for (_, fate) in self.clusters {
            if let PauseFate::NotAdded(failure) = fate
                && failure.kind == FailureClass::Unavailable
            {
                return Err(failure);
            }
        }
        let pause = self.before.state().paused.as_ref();
        let is_repeated =
            self.before.watched.fleet.is_some() && pause.is_some_and(|it| is_pause_of(it, person));
        match self.fate {
            PauseFate::NotAdded(failure) if !is_repeated => Err(failure),
            PauseFate::NotAdded(_)
            | PauseFate::Recorded
            | PauseFate::Listed
            | PauseFate::Queued(_) => Ok(()),
        }
    }
}

fn open_runs(tracker: &Tracker, fleet: &TrackedRun) -> Result<Vec<Arc<TrackedRun>>, Failure> {
    let mut runs = children(tracker, fleet, false)?;
    runs.extend(children(tracker, fleet, true)?);
    Ok(runs)
}
