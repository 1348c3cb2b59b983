//! The steps of a fleet's own run.

use windlass_engine::{Json, OpenRun, Record, Timestamp};
use windlass_workflows::fleet::{StepOutcome, step_outcome};

use super::{DONE, Logbook, Tone};
use crate::report::result::left_out;

/// The further lines of a fleet's start: one for each cluster that its starter has left out.
pub(super) fn left_out_at(start: &Record) -> String {
    let lines = OpenRun::begin(start).map_or_default(|run| left_out(&run));
    lines.iter().flat_map(|line| ["\n", line]).collect()
}

impl Logbook {
    /// A fleet's step completes also if its cluster has failed.
    pub(super) fn fleet_step(
        &mut self,
        command: u32,
        output: &Json,
        at: Timestamp,
    ) -> Option<(Tone, String)> {
        let outcome = step_outcome(&self.open.get(&command)?.activity, output)?;
        let (summary, took) = self.close(command, at);
        Some(match outcome {
            StepOutcome::Failed(why) => (Tone::Bad, format!("failed: {summary} ({took}): {why}")),
            StepOutcome::Remark(text) => (Tone::Plain, format!("{DONE}{summary} ({took}): {text}")),
        })
    }
}
