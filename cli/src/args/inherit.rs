//! Whether a run inherits from the run that it continues.

use windlass_apply::procedure::Procedure;
use windlass_runner::{Failure, Inheritance, Planner, PreparedRun, WorkflowInput};

use crate::app::App;
use crate::args::local_consent::LocalConsent;
use crate::output::progress::ReadProgress;
use crate::output::ui::Format;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct InheritArgs {
    /// Take no windows, probes, hooks, alert options or waves from an earlier run that this one
    /// continues
    #[arg(long, global = true)]
    no_inherit: bool,
    #[command(flatten)]
    pub(crate) local: LocalConsent,
}

impl InheritArgs {
    /// The workflow's input, with what it inherits.
    pub(crate) async fn input(
        &self,
        app: &App,
        planner: &Planner,
        workflow: &Procedure,
    ) -> Result<(WorkflowInput, Option<Inheritance>), Failure> {
        let mut input = workflow.input()?;
        if self.no_inherit {
            return Ok((input, None));
        }
        let inherited = app.runner.inherit(planner, &mut input).await?;
        if let Some(inherited) = &inherited {
            let source = format!(
                "The {} of run {:#}, which this run continues,",
                inherited.local_parts(),
                inherited.from
            );
            self.local.require(&app.ui, &source, &inherited.new_local_use).await?;
        }
        Ok((input, inherited))
    }

    /// Plans that can't inherit must have the blackouts of the runs that they try again.
    pub(crate) async fn require_blackouts(
        &self,
        app: &App,
        plans: &[&PreparedRun],
    ) -> Result<(), Failure> {
        if self.no_inherit {
            return Ok(());
        }
        app.runner.refuse_left_blackouts(plans).await
    }

    /// Plans that input. The plan says what is inherited.
    pub(crate) async fn prepare(
        &self,
        app: &App,
        planner: &Planner,
        workflow: &Procedure,
    ) -> Result<PreparedRun, Failure> {
        let (input, inherited) = self.input(app, planner, workflow).await?;
        if let Some(inherited) = inherited.as_ref().filter(|_| app.ui.format != Format::Table) {
            app.ui.info(&format!("inherits the {inherited}"));
        }
        let _reading = ReadProgress::of(planner.cluster(), &app.ui);
        let mut prepared = planner.plan(input, !workflow.names_layered()).await?;
        let fact =
            |inherited| ("inherits".to_owned(), format!("{inherited} (--no-inherit drops them)"));
        prepared.outline.facts.extend(inherited.map(fact));
        Ok(prepared)
    }
}
