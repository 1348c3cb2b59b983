//! `--operators` and its files.

use windlass_activities::operators::OperatorTerms;
use windlass_runner::Failure;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct OperatorArgs {}

impl OperatorArgs {
    pub(super) fn terms(&self) -> Result<Option<OperatorTerms>, Failure> {
        Ok(None)
    }
}
