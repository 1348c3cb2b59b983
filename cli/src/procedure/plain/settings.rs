//! The options that these workflows share.

use serde::Serialize;
use windlass_activities::preflight::NotAcceptable;
use windlass_engine::Json;
use windlass_runner::{Failure, FailureClass, WorkflowInput};
use windlass_sim::ClusterShape;
use windlass_workflows::plain::RunSettings;

use crate::args::calendar::CalendarArgs;
use crate::procedure::accept::AcceptArgs;
use crate::procedure::extras::ExtrasArgs;

const TERMS: &str = "When and how";

/// The arguments of one workflow.
pub(crate) trait PlainArgs {
    /// The workflow's registered name.
    fn name(&self) -> &'static str;

    /// Ends with a call of [`workflow_input`].
    fn input(&self) -> Result<WorkflowInput, Failure>;

    /// Fills in what a rehearsal on a cluster at this version needs, and the user left out.
    fn rehearsal_defaults(&mut self, version: &str);

    /// Adapts a simulated cluster to the workflow.
    fn adapt(&self, shape: &mut ClusterShape);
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
pub(crate) struct RunSettingsArgs {
    #[command(flatten, next_help_heading = TERMS)]
    calendar: CalendarArgs,
    #[command(flatten, next_help_heading = TERMS)]
    accept: AcceptArgs,
    #[command(flatten, next_help_heading = TERMS)]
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
