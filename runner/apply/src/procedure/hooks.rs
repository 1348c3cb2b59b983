//! `--hooks`.

use std::path::{Path, PathBuf};

use windlass_activities::hooks::Hooks;
use windlass_runner::Failure;

use crate::text_file;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct HookArgs {
    /// Your own steps before and after the run, its windows and its disruptive steps: a YAML file
    /// of commands, HTTP calls, Jobs, patches and waits
    #[arg(long, value_name = "FILE")]
    hooks: Option<PathBuf>,
}

impl HookArgs {
    pub(super) fn hooks(&self) -> Result<Hooks, Failure> {
        let path = self.hooks.as_deref();
        path.map_or_else(|| Ok(Hooks::default()), read_hooks)
    }
}

pub fn read_hooks(path: &Path) -> Result<Hooks, Failure> {
    let text = text_file::read(path, "the hooks")?;
    // A run may be resumed from another directory.
    let full_path =
        std::path::absolute(path).map_err(|error| Failure::io("finding", path, &error))?;
    let folder = full_path.parent().unwrap_or(&full_path);
    Hooks::parse(&text, folder).map_err(|cause| text_file::wrong(path, &cause))
}
