//! The options that all workflows on hosted clusters share.

use serde::Serialize;
use windlass_activities::hosted::checks::HostedCheck;
use windlass_cluster::HostedName;
use windlass_engine::Json;
use windlass_runner::{Failure, FailureClass, WorkflowInput};
use windlass_sim::ClusterShape;
use windlass_sim::hosted::HostedClusterShape;
use windlass_workflows::hosted::HostedSettings;

use crate::args::calendar::CalendarArgs;
use crate::procedure::accept::AcceptArgs;
use crate::procedure::extras::ExtrasArgs;

const TERMS: &str = "When and how";

/// The arguments of one workflow on a hosted cluster.
pub(crate) trait HostedArgs {
    /// The workflow's registered name.
    fn name(&self) -> &'static str;

    fn settings(&self) -> &HostedSettingsArgs;

    /// The workflow's input.
    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure>;

    /// Fills in what a rehearsal needs and the user left out.
    fn rehearsal_defaults(&mut self);

    /// Adapts a simulated management cluster to the workflow.
    fn adapt(&self, shape: &mut ClusterShape);

    fn workflow_input(&self) -> Result<WorkflowInput, Failure> {
        let HostedOptions(input) = self.input(self.settings().settings()?)?;
        WorkflowInput::read(self.name(), &input)
    }
}

/// A workflow's input in its recorded form.
pub(crate) struct HostedOptions(Json);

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
pub(crate) struct HostedSettingsArgs {
    /// The hosted cluster, as `oc get hostedclusters -A` lists it [default: the only one]
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| HostedName::try_from(text.trim().to_owned()))]
    cluster: Option<HostedName>,
    #[command(flatten, next_help_heading = TERMS)]
    calendar: CalendarArgs,
    #[command(flatten, next_help_heading = TERMS)]
    accept: AcceptArgs,
    #[command(flatten, next_help_heading = TERMS)]
    extras: ExtrasArgs,
}

impl HostedSettingsArgs {
    /// Chooses a simulated hosted cluster, unless the user named one.
    pub(super) fn rehearse_on(&mut self, name: &str) {
        self.cluster
            .get_or_insert_with(|| HostedName::new("clusters", name));
    }

    /// The simulated hosted cluster of a rehearsal.
    pub(super) fn rehearsed<'a>(&self, shape: &'a mut ClusterShape) -> &'a mut HostedClusterShape {
        let name = self.cluster.as_ref().map_or("", |cluster| &cluster.name);
        windlass_sim::hosted::shape::target(shape, name)
    }

    pub(super) fn cluster_name(&self) -> Option<&str> {
        self.cluster.as_ref().map(|cluster| cluster.name.as_str())
    }

    fn settings(&self) -> Result<HostedSettings, Failure> {
        Ok(HostedSettings {
            cluster: self.cluster.clone().unwrap_or_default(),
            windows: self.calendar.calendar()?,
            accepted_checks: self.accept.checks(HostedCheck::acceptable)?,
            extras: self.extras.extras()?,
            ..HostedSettings::default()
        })
    }
}
