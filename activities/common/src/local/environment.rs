//! The variables that tell a user's command which cluster, run and step it is for.

use std::ffi::OsString;
use std::io::{self, Write as _};

use tempfile::NamedTempFile;
use windlass_cluster::{Cluster, ProgramKubeconfig};
use windlass_engine::RunId;

pub struct CommandEnvironment {
    pub variables: [(&'static str, OsString); 4],
    /// The first file of `KUBECONFIG`, with mode 0600. It is removed on drop.
    _kubeconfig: NamedTempFile,
}

impl CommandEnvironment {
    pub fn new(cluster: &Cluster, run: RunId, step: &str) -> io::Result<Self> {
        let ProgramKubeconfig { context, first, files } = cluster.program_kubeconfig();
        let mut file = NamedTempFile::with_prefix("windlass-kubeconfig-")?;
        file.write_all(first.as_bytes())?;
        let list = std::iter::once(file.path().to_owned()).chain(files);
        let list = std::env::join_paths(list).map_err(io::Error::other)?;
        Ok(Self {
            variables: [
                ("KUBECONFIG", list),
                ("WINDLASS_CLUSTER", context.into()),
                ("WINDLASS_RUN", format!("{run:#}").into()),
                ("WINDLASS_STEP", step.into()),
            ],
            _kubeconfig: file,
        })
    }
}
