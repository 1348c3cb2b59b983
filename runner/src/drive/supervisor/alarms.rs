//! A worker that stops at gates leaves a run there, although a timer of it may be due later: the close
//! of its window, or the gate's deadline. While other runs keep the process busy, it comes back then.

use windlass_engine::{OpenCommand, OpenRun, RunId, Timestamp, Until};

use super::{Supervisor, WorkUnit};

impl Supervisor {
    /// An alarm does not keep the supervisor from returning.
    pub(super) fn set_alarm(&mut self, unit: &WorkUnit, run: &OpenRun) {
        let Some(due_at) = first_timer(run).filter(|_| self.setup.until == Until::Settled) else {
            return;
        };
        let clock = self.setup.runner.clock_of(Some(&unit.name()));
        let run = run.run;
        self.alarms.spawn(async move {
            clock.sleep_until(due_at).await;
            (run, due_at)
        });
    }

    /// The run may have gone on since the alarm was set.
    pub(super) fn on_alarm(&mut self, run: RunId, due_at: Timestamp) {
        let wanted = self.runs.get_mut(&run);
        if let Some(wanted) = wanted.filter(|it| first_timer(&it.run.state) == Some(due_at)) {
            wanted.is_due = true;
            let unit = wanted.unit.clone();
            self.reconcile(&unit);
        }
    }
}

fn first_timer(run: &OpenRun) -> Option<Timestamp> {
    let timers = run.open.values().filter_map(|command| match command {
        OpenCommand::Timer { due_at } => Some(*due_at),
        OpenCommand::Activity(_) | OpenCommand::Gate { .. } | OpenCommand::Signal { .. } => None,
    });
    timers.min().filter(|_| run.ended.is_none() && !run.is_suspended())
}
