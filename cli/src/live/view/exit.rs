//! Lets a runner end an outage, or start a VM again, before it obeys the first signal to stop.

use windlass_history::report::unfinished::work_before_exit;

use super::LiveView;
use crate::live::signals::{FINISHES_FIRST, ProcessSignal};

impl LiveView<'_> {
    /// What must be finished in the runs that this process drives.
    pub(super) fn work_before_exit(&self) -> Vec<String> {
        let now = self.clock.now();
        let runs = self.boards.iter().chain(&self.beside);
        let driven = runs.filter(|(run, _)| self.reported.contains(run));
        driven.filter_map(|(_, model)| work_before_exit(model, now)).collect()
    }

    /// Says what the runner finishes first, and returns whether there is any such work.
    pub(super) fn defers_exit(&mut self) -> bool {
        let work = self.work_before_exit();
        if work.is_empty() {
            return false;
        }
        self.print(&format!("{} {FINISHES_FIRST}", work.join(" ")));
        // The sender may kill this process before the work is done, and then nobody would be called.
        if self.stopped_by == Some(ProcessSignal::Terminate) {
            self.notify_stop(|_| true);
        }
        true
    }
}
