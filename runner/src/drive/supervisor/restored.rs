//! After a restore of the journal, nothing is driven until its runs are held.

use std::time::Duration;

use windlass_engine::{GroupEvent, RunId, WorkerError};

use super::Supervisor;
use crate::event::RunnerEvent;
use crate::failure::Failure;

const RETRY_PAUSE: Duration = Duration::from_secs(5);

impl Supervisor {
    /// Records requests in the meantime, the holds among them. New runs are added to `runs`.
    pub(crate) async fn hold_restored(&mut self, runs: &mut Vec<RunId>) -> Result<(), Failure> {
        let runner = self.setup.runner.clone();
        if runner.unheld()?.1.is_empty() {
            return Ok(());
        }
        let is_server = self.is_server();
        let mut holding = Box::pin(async move {
            loop {
                match runner.hold_restored().await {
                    Err(failure) if is_server => {
                        runner.report(RunnerEvent::JournalCallFailed(&failure));
                    }
                    outcome => return outcome,
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
        loop {
            let event = tokio::select! {
                outcome = &mut holding => return outcome,
                event = self.group.next() => event,
            };
            match event.map_err(|WorkerError::Journal(error)| error)? {
                Some(GroupEvent::Offered(state)) => runs.push(state.run),
                Some(GroupEvent::Stopping) => {
                    runs.clear();
                    // Again, for the worker of a cluster that is claimed already.
                    self.group.handle().stop();
                    return Ok(());
                }
                Some(_) | None => {}
            }
        }
    }
}
