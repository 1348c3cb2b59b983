//! Runs the team's own steps around the [stages](super::stage) of a run.

use std::time::Duration;

use windlass_activities::hooks::StageKind;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::Run;
use super::stage::Stage;
use crate::declaration::Activities;

pub(crate) const ACTIVITIES: &[Activities] = &[];

#[derive(Default)]
pub(super) struct HookState {}

impl Run {
    /// Runs the hooks before a stage, except those that ran for it and were not undone.
    pub(super) async fn hooks_before(&self, _stage: &Stage) -> WorkflowResult<()> {
        Ok(())
    }

    /// The stage has succeeded: undoes what came before it, and runs the hooks after it.
    pub(super) async fn hooks_after(&self, _stage: &Stage) -> WorkflowResult<()> {
        Ok(())
    }

    /// The stage did not begin in its window: undoes what came before it, for the wait.
    pub(super) async fn hooks_postponed(&self, _stage: &Stage) -> WorkflowResult<()> {
        Ok(())
    }

    /// The run has failed or was cancelled, and its changes are reverted. Returns its last error.
    pub(super) async fn hooks_on_failure(&self, error: WorkflowError) -> WorkflowError {
        error
    }

    /// How long the hooks before such a stage are expected to take.
    pub(super) fn time_of_hooks_before(&self, _kind: StageKind) -> Duration {
        Duration::ZERO
    }

    /// The same for what runs after it, undo steps included; zero only if nothing does.
    pub(super) fn time_of_hooks_after(&self, _kind: StageKind) -> Duration {
        Duration::ZERO
    }
}
