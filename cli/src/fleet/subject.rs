//! `fleet` on the command line, in the place of a workflow.

use std::collections::BTreeMap;
use std::path::PathBuf;

use windlass_runner::Failure;

use super::file::FleetFile;
use super::plan::FleetPlan;
use crate::app::App;
use crate::procedure::Procedure;

/// What a command works on.
#[derive(clap::Subcommand, Clone, Debug)]
pub(crate) enum CommandTarget<F: clap::Args> {
    #[command(flatten)]
    Cluster(Box<Procedure>),
    /// Run one of these workflows on many clusters, in waves
    Fleet(F),
}

impl<F: clap::Args> CommandTarget<F> {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Cluster(workflow) => workflow.name(),
            Self::Fleet(_) => windlass_workflows::FLEET,
        }
    }
}

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct FleetArgs {
    /// The fleet's clusters, waves and workflow; docs/teams/fleet.md shows such a file
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Go ahead without the clusters that can't start
    #[arg(long)]
    pub(crate) leave_out_blocked: bool,
}

impl FleetArgs {
    pub(crate) fn read(&self, app: &App) -> Result<FleetFile, Failure> {
        FleetFile::read(&self.file, app.global.kubeconfig.as_deref())
    }
}

impl FleetPlan {
    /// The plan of a file that names its clusters.
    pub(crate) async fn of_fleet(app: &App, file: &FleetFile) -> Result<Self, Failure> {
        Self::beyond(app, file, &BTreeMap::new()).await
    }

    /// The same, if the clusters with these ids are known to be done, each with a sentence.
    pub(crate) async fn beyond(
        app: &App,
        file: &FleetFile,
        done: &BTreeMap<String, String>,
    ) -> Result<Self, Failure> {
        if file.is_for_one_cluster() {
            let message = "the file has no key clusters, so it describes no fleet";
            return Err(Failure::usage(
                message,
                "add it, or use `windlass apply -f FILE`",
            ));
        }
        if app.global.context.is_some() {
            let message = "--context does not apply to a fleet: its file names the clusters";
            return Err(Failure::usage(message, "leave out --context"));
        }
        Box::pin(Self::of(app, file, done)).await
    }
}
