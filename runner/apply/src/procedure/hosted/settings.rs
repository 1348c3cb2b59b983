//! The options that all workflows on hosted clusters share.

use serde::Serialize;
use windlass_activities::hosted::checks;
use windlass_cluster::HostedName;
use windlass_engine::Json;
use windlass_runner::{Failure, FailureClass, WorkflowInput};
use windlass_workflows::hosted::HostedSettings;

use crate::procedure::accept::AcceptArgs;
use crate::procedure::calendar::CalendarArgs;
use crate::procedure::extras::ExtrasArgs;

/// The arguments of one workflow on a hosted cluster.
pub trait HostedArgs {
    /// The workflow's registered name.
    fn name(&self) -> &'static str;

    fn settings(&self) -> &HostedSettingsArgs;

    /// The workflow's input.
    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure>;

    fn workflow_input(&self) -> Result<WorkflowInput, Failure> {
        let HostedOptions(input) = self.input(self.settings().settings()?)?;
        WorkflowInput::read(self.name(), &input)
    }
}

/// A workflow's input in its recorded form.
pub struct HostedOptions(Json);

impl HostedOptions {
    pub(super) fn of(input: &impl Serialize) -> Result<Self, Failure> {
        Json::of(input).map(Self).map_err(|e| {
            Failure::new(
                FailureClass::Failed,
                format!("the input can't be written as JSON: {e}"),
                "plan again",
            )
        })
    }
}

#[derive(clap::Args, Clone, Debug)]
pub struct HostedSettingsArgs {
    /// The hosted cluster, as `oc get hostedclusters -A` lists it [default: the only one]
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| HostedName::try_from(text.trim().to_owned()))]
    pub cluster: Option<HostedName>,
    #[command(flatten)]
    calendar: CalendarArgs,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    extras: ExtrasArgs,
}

impl HostedSettingsArgs {
    fn settings(&self) -> Result<HostedSettings, Failure> {
        Ok(HostedSettings {
            cluster: self.cluster.clone().unwrap_or_default(),
            windows: self.calendar.calendar()?,
            accepted_checks: self.accept.checks(checks::acceptable)?,
            extras: self.extras.extras()?,
            ..HostedSettings::default()
        })
    }
}
