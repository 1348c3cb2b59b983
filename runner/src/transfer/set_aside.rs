//! Takes a damaged run out of the way.

use std::path::PathBuf;

use windlass_engine::RunId;
use windlass_etcd::DamagedRun;

use crate::failure::Failure;
use crate::host::identity::{current_user, hostname};
use crate::journal::no_such_run;
use crate::runner::Runner;

impl Runner {
    /// Ends a damaged run, and keeps what is readable of it. `export` returns only once the run's
    /// keys are on disk.
    pub fn set_aside(
        &self,
        run: RunId,
        export: impl FnOnce(&DamagedRun) -> Result<PathBuf, Failure>,
    ) -> Result<PathBuf, Failure> {
        let store = self.etcd()?.ok_or_else(|| {
            Failure::usage(
                "`windlass journal set-aside` is for a journal in etcd",
                "`windlass repair` is for a damaged directory",
            )
        })?;
        let Some(damaged) = store.read_damaged(run)? else {
            let id = format!("{run:#}");
            store.run(run)?.ok_or_else(|| no_such_run(&id))?;
            return Err(Failure::usage(
                format!("run {id} is not damaged"),
                format!("`windlass cancel {id}` ends a run; `windlass verify` names damaged ones"),
            ));
        };
        let path = export(&damaged)?;
        let why = format!("its damaged keys are in {} on {}", path.display(), hostname());
        store.set_aside(&damaged, &current_user(), &why)?;
        Ok(path)
    }
}
