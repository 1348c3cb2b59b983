//! The options that these workflows share.

use serde::Serialize;
use windlass_activities::preflight::NotAcceptable;
use windlass_engine::Json;
use windlass_runner::{Failure, FailureClass, WorkflowInput};
use windlass_workflows::plain::RunSettings;

use crate::procedure::accept::AcceptArgs;
use crate::procedure::calendar::CalendarArgs;
use crate::procedure::extras::ExtrasArgs;

/// The arguments of one workflow.
pub trait PlainArgs {
    /// The workflow's registered name.
    fn name(&self) -> &'static str;

    /// Ends with a call of [`workflow_input`].
    fn input(&self) -> Result<WorkflowInput, Failure>;
}

/// `input` is the workflow's own type, whose field `settings` is a [`RunSettings`].
pub(super) fn workflow_input(name: &str, input: &impl Serialize) -> Result<WorkflowInput, Failure> {
    let input = Json::of(input).map_err(|e| {
        let message = format!("the input can't be written as JSON: {e}");
        Failure::new(FailureClass::Failed, message, "plan again")
    })?;
    WorkflowInput::read(name, &input)
}

#[derive(clap::Args, Clone, Debug)]
pub struct RunSettingsArgs {
    #[command(flatten)]
    calendar: CalendarArgs,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    extras: ExtrasArgs,
}

impl RunSettingsArgs {
    /// `acceptable` resolves the names given to `--accept-check`.
    pub(super) fn settings(
        &self,
        acceptable: fn(&str) -> Result<Vec<String>, NotAcceptable>,
    ) -> Result<RunSettings, Failure> {
        Ok(RunSettings {
            windows: self.calendar.calendar()?,
            accepted_checks: self.accept.checks(acceptable)?,
            extras: self.extras.extras()?,
            ..RunSettings::default()
        })
    }
}
