//! `--hooks`.

use windlass_activities::hooks::Hooks;
use windlass_runner::Failure;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct HookArgs {}

impl HookArgs {
    pub(super) fn hooks(&self) -> Result<Hooks, Failure> {
        Ok(Hooks::default())
    }
}
