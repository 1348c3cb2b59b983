//! A journal that was restored from a backup.
//!
//! Two witnesses outlast a restore: each cluster's lease has the positions of its runs, and each
//! machine remembers what it has seen of a journal in etcd. A process that learns of a restore
//! leaves a notice with the journal, which ends all workers. Before a worker drives anything, it
//! holds the runs that the notice lists. A person then continues or ends each of them.

mod course;
mod decision;
mod hold;
mod notice;
mod review;
mod stops;
mod witness;

use windlass_engine::OpenRun;
use windlass_history::run::recorded::RESTORED;

use crate::failure::{Failure, FailureClass};
use crate::runner::{Runner, RunnerFuture};
use crate::shared::on_own_thread;

#[cfg(test)]
pub(crate) use course::position_of;
pub(crate) use course::{
    cluster_run_time, end_in, is_position, lacked_position, lacks_pause, lacks_withdrawal,
};
pub use review::{RunFate, RunReview};
pub use stops::LeaseStop;
pub(crate) use stops::cancelled_on_lease;
pub(crate) use witness::WitnessedJournal;

/// The error for a run that is held after a restore of its journal.
pub fn recovery_needed(run: &OpenRun) -> Option<Failure> {
    let id = run.run;
    run.awaits_recovery().then(|| {
        let message = format!("run {id:#} is held, because {RESTORED}");
        let next = format!("windlass recover {id:#}");
        Failure::new(FailureClass::NeedsPerson, message, next)
    })
}

impl Runner {
    /// Work that talks to clusters and to the journal in turn must not make the caller's thread
    /// wait for etcd.
    fn aside<T: Send + 'static, F: Future<Output = Result<T, Failure>> + Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> F,
    ) -> RunnerFuture<'static, T> {
        let work: RunnerFuture<'static, T> = Box::pin(work(self.clone()));
        if !self.is_shared() {
            return work;
        }
        Box::pin(async { on_own_thread("restore check", work)?.await })
    }
}
