//! A worker that has nothing left to do but keep changes, in a process that has other work.

use tokio::sync::watch;

use crate::worker::Worker;

pub(super) struct Linger {
    is_wanted: watch::Receiver<bool>,
    report: Box<dyn Fn(bool) + Send + Sync>,
    is_lingering: bool,
}

impl Worker {
    /// Stays past its [end](crate::Until) while a run [keeps](crate::WorkflowContext::keep) a change
    /// and `is_wanted` holds. `report` is told when it begins to stay only for that, and when it has
    /// work again.
    #[must_use]
    pub fn lingering(
        mut self,
        is_wanted: watch::Receiver<bool>,
        report: impl Fn(bool) + Send + Sync + 'static,
    ) -> Self {
        self.linger = Some(Linger { is_wanted, report: Box::new(report), is_lingering: false });
        self
    }

    pub(super) fn may_return(&mut self) -> bool {
        let is_done = self.reached_its_end()
            && !self.runs.values().any(|it| it.owes_look() || it.owes_restore());
        let Some(linger) = &mut self.linger else {
            return is_done;
        };
        let is_wanted = linger.is_wanted.has_changed().is_ok() && *linger.is_wanted.borrow();
        if is_done && (!is_wanted || self.runs.values().all(|it| it.keepers.is_empty())) {
            return true;
        }
        if std::mem::replace(&mut linger.is_lingering, is_done) != is_done {
            (linger.report)(is_done);
        }
        false
    }
}

/// Waits until a worker that lingers is no longer wanted.
pub(super) async fn dismissed(linger: Option<&mut Linger>) {
    match linger.filter(|it| it.is_lingering) {
        // An owner that is gone wants nothing either.
        Some(linger) => drop(linger.is_wanted.wait_for(|is_wanted| !is_wanted).await),
        None => std::future::pending().await,
    }
}
