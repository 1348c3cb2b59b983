//! `--alerts` and `--silence`.

use windlass_activities::alerts::AlertTerms;
use windlass_runner::Failure;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct AlertArgs {}

impl AlertArgs {
    pub(super) fn terms(&self) -> Result<Option<AlertTerms>, Failure> {
        Ok(None)
    }
}
