//! `fleet` on the command line, in the place of a workflow.

use std::path::PathBuf;

use windlass_apply::fleet::FleetFile;
use windlass_apply::procedure::Procedure;
use windlass_runner::Failure;

use crate::app::App;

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
