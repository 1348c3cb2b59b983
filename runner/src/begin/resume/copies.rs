//! Before anything is resumed, the journal learns which of its runs are still its own.

use windlass_engine::OpenRun;
use windlass_history::run::kind::RunKind;

use super::Resumption;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::owner::standing_refusal;

impl Resumption<'_> {
    /// Closes old copies and catches up, then leaves in `open` what this journal may continue.
    /// Returns whether one of the runs goes on elsewhere. That is an error if it was named.
    pub(super) async fn keep_own(&self, open: &mut Vec<OpenRun>) -> Result<bool, Failure> {
        let runner = self.runner;
        let has_fleet = open.iter().any(|run| RunKind::of(run) == RunKind::Fleet);
        let mut compared = open.clone();
        if has_fleet {
            compared = self.journal.open_runs().runs;
        }
        // Of several clusters, each is compared when it is claimed, so that none waits for another.
        let first = compared.first().map(|run| run.cluster.clone());
        if has_fleet || compared.iter().any(|run| Some(&run.cluster) != first.as_ref()) {
            compared.retain(OpenRun::is_suspended);
        }
        let before = self.journal.record_count();
        let taken = runner.update_copies(&compared).await?;
        if self.journal.record_count() != before {
            let now = self.journal.open_runs().runs;
            let current = |old: &OpenRun| now.iter().find(|run| run.run == old.run).cloned();
            *open = open.iter().filter_map(current).collect();
        }
        let mut has_foreign = false;
        for standing in taken {
            let Some(index) = open.iter().position(|run| run.run == standing.run) else {
                continue;
            };
            open.remove(index);
            // An active runner of this journal has been asked to close it.
            if let Some(refusal) = standing_refusal(&standing).filter(|_| standing.end.is_none()) {
                if self.only.is_some() {
                    return Err(refusal);
                }
                runner.report(RunnerEvent::RunSkipped(&refusal));
                has_foreign = true;
            }
        }
        Ok(has_foreign)
    }
}
