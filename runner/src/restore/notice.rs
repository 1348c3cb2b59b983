//! The notice of a restore. In etcd it is no document, but a key that every append compares.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_engine::journal::JournalId;
use windlass_engine::{OpenRun, RunId, WorkerHandle};
use windlass_etcd::{EtcdError, EtcdStore};
use windlass_history::run::kind::is_watch;

use crate::documents::Document;
use crate::event::RunnerEvent;
use crate::failure::{AFTER_RESTORE, Failure, FailureCause, FailureClass, restored};
use crate::runner::{Runner, RunnerFuture};

const NOTICE: Document<RestoreNotice> =
    Document::new("restored.json", "pause the open runs, then delete it");

#[derive(Default, Serialize, Deserialize)]
pub(super) struct RestoreNotice {
    /// How the restore was noticed.
    pub(super) sign: String,
    /// The runs to hold, each with its next event at that time.
    pub(super) runs: BTreeMap<RunId, u64>,
}

impl RestoreNotice {
    fn in_etcd(store: &EtcdStore) -> Result<Option<Self>, Failure> {
        let text = store.restore_notice()?;
        let notice = text.map(|text| serde_json::from_str(&text)).transpose();
        notice.map_err(|error| unusable(&error))
    }

    /// The notice that follows this one. It keeps the runs that may not be held yet.
    fn next(self, sign: &str, open: &[OpenRun], only: Option<RunId>) -> Self {
        let entry = |run: &OpenRun| {
            let is_new = only.is_none_or(|only| only == run.run) && !run.awaits_recovery();
            let seq = is_new.then_some(&run.next_seq);
            Some((run.run, *seq.or(self.runs.get(&run.run))?))
        };
        Self {
            sign: sign.to_owned(),
            runs: open.iter().filter(|run| !is_watch(run)).filter_map(entry).collect(),
        }
    }
}

impl Runner {
    pub(super) fn restore_notice(&self) -> Result<Option<RestoreNotice>, Failure> {
        match self.etcd()? {
            Some(store) => RestoreNotice::in_etcd(&store),
            None => self.local_documents()?.read(&NOTICE),
        }
    }

    /// Whether a restore was ever noticed.
    pub(crate) fn was_restored(&self) -> Result<bool, Failure> {
        Ok(self.restore_notice()?.is_some())
    }

    /// Leaves a notice for all open runs, or `only` for one, and ends this process's worker.
    pub(super) fn notice_restore(&self, sign: &str, only: Option<RunId>) -> Failure {
        let failure = match self.leave_notice(sign, only) {
            Ok(()) => restored(sign),
            Err(failure) => failure,
        };
        self.restore.send_replace(Some(failure.clone()));
        failure
    }

    pub(super) fn leave_notice(&self, sign: &str, only: Option<RunId>) -> Result<(), Failure> {
        if let Some(store) = self.etcd()? {
            return notice_in_etcd(&store, sign, only).map(drop);
        }
        let last = self.restore_notice()?.unwrap_or_default();
        let next = last.next(sign, &self.view()?.open_runs().runs, only);
        self.local_documents()?.write(&NOTICE, &next)
    }

    /// Compares a new connection to etcd with what this machine has seen. A login that can't leave
    /// the notice may still read, and appends nothing.
    pub(crate) fn recall(&self, store: &EtcdStore, journal: JournalId) -> Result<(), Failure> {
        // Whatever needs that directory reports what is wrong with it.
        let dir = self.journal_dir().ok();
        while let Some(sign) = store.recall(journal, dir)? {
            let outcome = notice_in_etcd(store, &sign, None);
            if outcome != Ok(false) {
                let next =
                    outcome.map_or_else(|failure| failure.message, |_| AFTER_RESTORE.to_owned());
                let warning = format!("{}; {next}", restored(&sign));
                self.report(RunnerEvent::JournalWarning(&warning));
                break;
            }
        }
        Ok(())
    }

    /// Stops a worker when this process leaves a notice.
    pub(crate) fn stop_after_restore(
        &self,
        worker: WorkerHandle,
    ) -> impl Future<Output = ()> + Send + use<> {
        self.restore.send_replace(None);
        let mut signal = self.restore.subscribe();
        async move {
            if signal.wait_for(Option::is_some).await.is_ok() {
                worker.stop();
            }
        }
    }

    /// Whether a worker or its server has ended with `failure` because the journal was restored.
    /// If so, all that this runner knows of the journal is dropped, and it can start another.
    pub fn start_over(&self, failure: &Failure) -> RunnerFuture<'static, bool> {
        let sign = if let FailureCause::Restored { sign } = &failure.cause {
            Some(sign.clone())
        } else {
            None
        };
        self.aside(|runner| async move {
            let is_noticed = runner.restore.send_replace(None).is_some();
            let Some(store) = runner.etcd.connection() else {
                return Ok(sign.is_some());
            };
            // A restore can also make an append or a watch fail in other ways.
            let sign = sign.or_else(|| match store.refuse_restored() {
                Err(EtcdError::Restored(sign)) => Some(sign),
                Ok(()) | Err(_) => None,
            });
            let Some(sign) = sign else { return Ok(false) };
            if !is_noticed {
                store.remember_loss(&sign);
            }
            runner.etcd.disconnect();
            Ok(true)
        })
    }
}

/// False if another process has just left one.
fn notice_in_etcd(store: &EtcdStore, sign: &str, only: Option<RunId>) -> Result<bool, Failure> {
    let last = RestoreNotice::in_etcd(store)?.unwrap_or_default();
    let runs = store.open_runs()?.into_iter();
    let runs: Vec<OpenRun> = runs.filter_map(|run| run.state).collect();
    let text = serde_json::to_string(&last.next(sign, &runs, only));
    Ok(store.record_restore(&text.map_err(|error| unusable(&error))?)?)
}

fn unusable(error: &serde_json::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the journal's notice of a restore is not valid: {error}"),
        "pause the open runs, then delete its key `restored` in etcd",
    )
}
