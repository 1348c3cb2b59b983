//! Whether a command reads a dump in place of a cluster.

use std::path::{Path, PathBuf};

use windlass_apply::procedure::Procedure;
use windlass_runner::{BlockingRun, Failure, Planner};
use windlass_workflows::{HOSTED_ETCD_RESTORE, HOSTED_RESTORE, RELEASE_MIRROR};

use crate::app::App;
use crate::sim;

/// These workflows have an option of the same name, and clap hands the value to both.
const WITH_OWN_FROM: [&str; 3] = [HOSTED_ETCD_RESTORE, HOSTED_RESTORE, RELEASE_MIRROR];

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct DumpArgs {
    /// Read this must-gather, dump or snapshot, and contact no cluster
    #[arg(long, value_name = "PATH", global = true)]
    from: Option<PathBuf>,
}

impl DumpArgs {
    pub(crate) fn path(&self, workflow: Option<&Procedure>) -> Option<&Path> {
        match workflow.map(Procedure::name) {
            Some(name) if WITH_OWN_FROM.contains(&name) && !stands_before(name) => None,
            _ => self.from.as_deref(),
        }
    }

    /// Reads the dump, or connects if there is none.
    pub(crate) async fn planner(
        &self,
        app: &App,
        workflow: &Procedure,
    ) -> Result<(Planner, Option<BlockingRun>), Failure> {
        match self.path(Some(workflow)) {
            Some(path) => Ok((sim::dump::planner(&app.ui, path, workflow).await?, None)),
            None => app.planner(workflow).await,
        }
    }
}

fn stands_before(workflow: &str) -> bool {
    let mut words = std::env::args_os().take_while(|word| word != workflow);
    words.any(|word| word == "--from" || word.as_encoded_bytes().starts_with(b"--from="))
}
