//! The loop of a disruption that may need several *turns*, because its window closes, a person stops
//! the run, or a step fails.
//!
//! The invariant is that the run rests between two turns. Whenever it asks about a failure or waits
//! for the next clearance, the nodes that it has cordoned are back in service, the health checks
//! work, and no alert is silenced. A procedure supplies only the work.

use std::future::ready;

use windlass_engine::{WorkflowError, WorkflowResult};

use super::health_checks::resume_health_checks;
use crate::run::{Basis, Clearance, Rank, Run, is_expired};

/// How a turn has ended.
pub(crate) enum Turn {
    Done,
    /// Work is left for the next clearance.
    Unfinished,
    /// A step has failed, so a person decides whether another turn follows.
    Failed(WorkflowError),
}

impl Turn {
    /// Judges work that is done once it succeeds. Any error but a step's failure ends the run.
    pub(crate) fn of(outcome: WorkflowResult<()>) -> WorkflowResult<Self> {
        match outcome {
            Ok(()) => Ok(Self::Done),
            Err(failure) if is_expired(&failure) => Ok(Self::Unfinished),
            Err(failure @ WorkflowError::Activity { .. }) => Ok(Self::Failed(failure)),
            Err(ending) => Err(ending),
        }
    }
}

/// The work of a disruption, for [`in_turns`].
pub(crate) trait Turns: Send {
    /// Pauses the health checks, and works while the clearance holds. No node may be down when this
    /// returns a [`Turn`]. An error ends the run.
    fn take_turn(
        &mut self,
        clearance: &Clearance<'_>,
    ) -> impl Future<Output = WorkflowResult<Turn>> + Send;

    /// May judge a turn that was not done otherwise, once the run rests.
    fn review(&mut self, turn: Turn) -> impl Future<Output = WorkflowResult<Turn>> + Send {
        ready(Ok(turn))
    }

    /// Does what the next turn needs before the wait for its window.
    fn prepare_next(
        &mut self,
        _clearance: &Clearance<'_>,
    ) -> impl Future<Output = WorkflowResult<()>> + Send {
        ready(Ok(()))
    }
}

/// Takes turns until the work is done. A failure opens the gate `retry-NAME`. The clearance must be
/// that of a disruption [in rounds](crate::run::Disruption::in_rounds), which the caller finishes.
pub(crate) async fn in_turns(
    run: &Run,
    name: &str,
    clearance: &Clearance<'_>,
    mut work: impl Turns,
) -> WorkflowResult<()> {
    let mut asked = 0;
    loop {
        let turn = work.take_turn(clearance).await?;
        run.despite_pause(run.revert(Rank::Cordon)).await?;
        resume_health_checks(run).await?;
        if matches!(turn, Turn::Done) {
            return Ok(());
        }
        run.calm().await?;
        match work.review(turn).await? {
            Turn::Done => return Ok(()),
            Turn::Unfinished => {}
            Turn::Failed(failure) => run.ask_to_retry(name, &mut asked, failure).await?,
        }
        work.prepare_next(clearance).await?;
        clearance.renew(Basis::Nothing).await?;
    }
}

#[cfg(test)]
mod tests;
