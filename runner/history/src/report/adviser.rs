//! Every command that is suggested for a run passes [`Adviser::fit`], which knows the run's owner and
//! state. It has no I/O.

use windlass_cluster::Cluster;
use windlass_engine::{OpenRun, RunId};

use crate::report::run_option::{RunOption, option};
use crate::report::suggestion::Suggestion;
use crate::report::unreplayable;
use crate::run::model::RunModel;
use crate::run::open_pool::open_pool_advice;
use crate::run::recorded::PauseCause;
use crate::run::standing::{CopyState, ReplicaPlace, RunOwner, RunStanding};

#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Adviser<'a> {
    state: &'a OpenRun,
    /// `None` if the cluster was not asked. The run then counts as this journal's.
    standing: Option<&'a RunStanding>,
    /// Whether a runner has the run, on whichever machine.
    is_driven: bool,
    /// Whether a runner has the reader's journal, which then adopts nothing.
    is_journal_busy: bool,
    /// Whether that runner is about to fetch the run's lost steps, which no command hastens.
    is_catching_up: bool,
    /// Whether `resume` would find the run's replica, and could ask a person.
    can_ask: bool,
    /// The cluster's list has a cancel that the history lacks. The next command records it.
    has_listed_cancel: bool,
    /// The advice is for the time after a pause that the history lacks.
    expects_pause: bool,
    later_run: Option<RunId>,
}

impl<'a> Adviser<'a> {
    pub fn of(run: &'a RunModel) -> Self {
        let state = &run.view.state;
        let seen = &run.viewpoint;
        let is_visited = seen.visited.is_some();
        // The runner of an old copy only waits for the run's end.
        let has_idle_runner = run.is_driven && run.is_old_copy();
        Self {
            state,
            standing: seen.visited.as_ref().or(run.standing.as_ref()),
            is_driven: run.is_driven && !has_idle_runner,
            is_journal_busy: seen.is_journal_busy || has_idle_runner,
            is_catching_up: seen.is_catching_up,
            can_ask: is_visited && seen.has_terminal,
            has_listed_cancel: run.stops.iter().any(|stop| stop.ends(state.run)),
            expects_pause: false,
            later_run: seen.later_run,
        }
    }

    /// For a run of this journal that no runner drives.
    pub fn of_own(state: &'a OpenRun) -> Self {
        Self {
            state,
            standing: None,
            is_driven: false,
            is_journal_busy: false,
            is_catching_up: false,
            can_ask: false,
            has_listed_cancel: false,
            expects_pause: false,
            later_run: None,
        }
    }

    /// For a run that no runner drives, and whose history is from a replica.
    pub(crate) fn of_replica(
        state: &'a OpenRun,
        standing: &'a RunStanding,
        is_journal_busy: bool,
        can_ask: bool,
    ) -> Self {
        Self { standing: Some(standing), is_journal_busy, can_ask, ..Self::of_own(state) }
    }

    /// For what a person can do once their pause is recorded.
    #[must_use]
    pub const fn once_paused(mut self) -> Self {
        self.expects_pause = true;
        self
    }

    /// `wanted` if it works here, or else the command that leads there. `None` if there is none.
    pub fn fit<'s>(&self, wanted: Suggestion<'s>) -> Option<Suggestion<'s>>
    where
        'a: 's,
    {
        use Suggestion as S;
        let has_ended = self.state.ended.is_some();
        let is_over = has_ended || self.standing.is_some_and(|it| it.ended_elsewhere().is_some());
        let is_away = self.is_away();
        let pause = self.pause();
        let is_held = !is_away && matches!(pause, Some(PauseCause::Restored { .. }));
        let is_cancelling = self.state.cancelling || self.has_listed_cancel;
        let only_if = |works: bool| works.then_some(wanted);
        match wanted {
            // These need only a login.
            S::Status
            | S::Explain
            | S::ExplainOther(_)
            | S::History
            | S::NodeHistory
            | S::Leftovers
            | S::LiftFreeze(_) => Some(wanted),
            S::StartRest if is_away => None,
            S::FollowUp(_) if is_away && !is_over => None,
            S::StartRest | S::FollowUp(_) => Some(self.later_run.map_or(wanted, S::ExplainOther)),
            _ if has_ended => None,
            _ if is_over => Some(S::CloseCopy),
            S::CloseCopy => None,
            // These reach a run from any machine.
            S::Pause => only_if(pause.is_none() && !is_cancelling),
            S::Cancel | S::CancelAndResume if is_held => Some(S::Recover),
            S::Cancel => only_if(!is_cancelling),
            S::CancelAndResume if is_cancelling => self.fit(S::Resume),
            S::CancelAndResume if is_away || self.is_driven => Some(S::Cancel),
            S::CancelAndResume => Some(wanted),
            // All others need the journal that has it.
            S::FollowHistory => only_if(!is_away),
            _ if is_away => self.way_back(),
            S::CatchUp | S::TakeOver | S::Adopt { .. } => None,
            S::Abandon => {
                only_if(self.may_have_lost_cluster() || unreplayable::is_parked(self.state))
            }
            S::GiveUpReplica => Some(wanted),
            S::MakeSafe => only_if(!self.is_driven),
            _ if is_held => Some(S::Recover),
            S::Recover => None,
            S::Unpause | S::UnpauseAndResume | S::Resume
                if pause == Some(PauseCause::PlanUnapproved) =>
            {
                None
            }
            S::Resume if pause == Some(PauseCause::Overtaken) => Some(wanted),
            S::Unpause if pause.is_some() => Some(wanted),
            S::UnpauseAndResume | S::Resume if pause.is_some() => {
                Some(if self.is_driven { S::Unpause } else { S::UnpauseAndResume })
            }
            S::Unpause | S::UnpauseAndResume | S::Resume => {
                // Of a paused run, only a listed cancel leads here. A server may not read the list.
                (!self.is_driven || self.state.is_suspended()).then_some(S::Resume)
            }
            // A cancel closes every gate and wait.
            _ if self.has_listed_cancel => self.fit(S::Resume),
            S::ResumeNow => only_if(pause.is_none()),
            S::Approve { .. }
            | S::Reject(_)
            | S::RetryStep(_)
            | S::SkipStep(_)
            | S::MarkDone { .. }
            | S::SetTimeout(..) => Some(wanted),
            S::RetryCluster(_) | S::SkipCluster(_) => only_if(!is_cancelling),
        }
    }

    /// What to type for `wanted`.
    pub fn command(&self, wanted: Suggestion<'_>) -> Option<String> {
        Some(self.fit(wanted)?.command(self.state.run))
    }

    /// The same. If no command helps, `explain` says what does.
    pub fn next(&self, wanted: Suggestion<'_>) -> String {
        let fitted = self.fit(wanted).unwrap_or(Suggestion::Explain);
        fitted.command(self.state.run)
    }

    /// `None` unless this very command works, since another has another effect.
    pub(super) fn option(&self, wanted: Suggestion<'_>, effect: &str) -> Option<RunOption> {
        let fitted = self.fit(wanted).filter(|fitted| *fitted == wanted)?;
        let option = option(&fitted.command(self.state.run), effect);
        Some(option.with_purpose(fitted.purpose()))
    }

    /// The `resume` that records a cancel from another machine, if no runner is sure to read it.
    pub(super) fn listed_cancel(&self) -> Option<RunOption> {
        let effect = "records the cancel from another machine, which ends the run";
        let resume = self.option(Suggestion::Resume, effect);
        resume.filter(|_| self.has_listed_cancel)
    }

    /// For a run that no runner drives.
    pub(crate) fn open_pool_warning(&self) -> Option<String> {
        open_pool_advice(self.state, self.command(Suggestion::MakeSafe).as_deref())
    }

    /// Whether another journal, a runbook or a replica has the run, and this journal at most a copy.
    pub(super) fn is_away(&self) -> bool {
        self.standing.is_some_and(|it| it.is_taken_over() || it.can_catch_up())
    }

    /// The command that brings such a run into this journal.
    fn way_back(&self) -> Option<Suggestion<'a>> {
        let standing = self.standing?;
        if standing.can_catch_up() {
            return (!self.is_catching_up).then_some(Suggestion::CatchUp);
        }
        let is_idle = matches!(standing.owner, RunOwner::Other { is_live: false, .. });
        let ReplicaPlace::At(from) = &standing.replica else {
            return None;
        };
        if !is_idle || self.is_driven {
            return None;
        }
        if self.can_ask && standing.is_offered() && !self.is_journal_busy {
            return Some(Suggestion::TakeOver);
        }
        let is_forked = matches!(standing.copy, CopyState::Forked(_));
        Some(Suggestion::Adopt { from, needs_new_journal: is_forked || self.is_journal_busy })
    }

    /// A cancel lifts any pause but the hold after a restore.
    fn pause(&self) -> Option<PauseCause> {
        PauseCause::of_run(self.state)
            .or(self.expects_pause.then_some(PauseCause::Person))
            .filter(|_| !self.has_listed_cancel || self.state.awaits_recovery())
    }

    fn may_have_lost_cluster(&self) -> bool {
        let has_answered = self.standing.is_some_and(|it| it.owner != RunOwner::Unknown);
        !has_answered && self.state.cluster.as_deref() != Some(Cluster::NONE)
    }
}

#[cfg(test)]
mod tests;
