//! Reads the cluster's alerts around the disruptive steps, and silences them meanwhile.

use windlass_engine::{Timestamp, WorkflowResult};

use super::stage::Stage;
use super::{Boxed, Run};
use crate::declaration::Activities;

pub(crate) const ACTIVITIES: &[Activities] = &[];

#[derive(Default)]
pub(super) struct AlertState {}

impl Run {
    /// Runs the whole procedure, with whatever must go on beside it.
    pub(super) async fn watching_alerts<T>(&self, procedure: Boxed<'_, T>) -> WorkflowResult<T> {
        procedure.await
    }

    /// The last of the checks before the disruption `name`.
    pub(super) async fn check_alerts(&self, _name: &str) -> WorkflowResult<()> {
        Ok(())
    }

    /// Whether the next round may start. Opens no gate.
    pub(crate) async fn alerts_allow_round(&self, _name: &str) -> WorkflowResult<bool> {
        Ok(true)
    }

    /// A step is about to disturb a calm cluster, in a window that closes at `close`.
    pub(super) async fn disturbance_begins(
        &self,
        _stage: &Stage,
        _close: Option<Timestamp>,
    ) -> WorkflowResult<()> {
        Ok(())
    }

    /// The stage is over, or rests until the next window.
    pub(super) async fn disturbance_ends(&self, _stage: &Stage) -> WorkflowResult<()> {
        Ok(())
    }

    /// The run begins or stops to wait for a person, in the middle of a disturbance.
    pub(super) async fn disturbance_waits(&self, _is_waiting: bool) -> WorkflowResult<()> {
        Ok(())
    }

    /// What the alerts did during the run, for its result.
    pub(super) fn alert_report(&self) -> Vec<String> {
        Vec::new()
    }
}
