//! `--accept-check`, which every workflow takes.

use windlass_activities::preflight::table::RECONCILERS;
use windlass_activities::preflight::{AcceptedCheck, NotAcceptable};
use windlass_engine::secrets::scrub;
use windlass_runner::{Failure, current_user};
use windlass_workflows::plan::DRY_RUN_CHECK;

use super::words::{listed, typed};

#[derive(clap::Args, Clone, Debug, Default)]
pub struct AcceptArgs {
    /// Start although this check fails, by the id or number that `windlass preflight` shows; needs
    /// --reason; may be repeated
    #[arg(long, value_name = "CHECK")]
    accept_check: Vec<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

impl AcceptArgs {
    /// Resolves the names. Each check is attributed to the current user.
    pub(super) fn checks(
        &self,
        acceptable: fn(&str) -> Result<Vec<String>, NotAcceptable>,
    ) -> Result<Vec<AcceptedCheck>, Failure> {
        let reason = self.reason.as_deref();
        let mut accepted: Vec<AcceptedCheck> = Vec::new();
        for name in &listed(&self.accept_check) {
            // Only a plan makes these checks, the same for every workflow.
            let checks = if name == DRY_RUN_CHECK || name == RECONCILERS.id {
                Ok(vec![name.clone()])
            } else {
                acceptable(name)
            };
            let checks = checks
                .map_err(|e| Failure::usage(e.to_string(), "`windlass preflight` shows the ids"))?;
            let Some(reason) = reason.filter(|reason| !reason.trim().is_empty()) else {
                let command = typed(std::env::args());
                return Err(Failure::usage(
                    format!("accepting the check {name} needs a reason, for the record"),
                    format!("{command} --reason 'why it is safe here'"),
                ));
            };
            accepted.extend(checks.into_iter().map(|check| AcceptedCheck {
                check,
                reason: scrub(reason).into_owned(),
                by: current_user(),
            }));
        }
        accepted.dedup();
        Ok(accepted)
    }
}
