//! Keeps the list of a cluster that we hold and the histories of its runs in step.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use windlass_cluster::lease::{self, StopList};
use windlass_cluster::{CallError, Cluster};
use windlass_engine::control::Request;
use windlass_engine::{
    Effect, Event, Pause, PendingWrite, Permission, RunId, Timestamp, WorkerHandle,
};
use windlass_history::report::stop::describe;

use super::RunWord;

/// After the list could not be written.
const RETRY_AFTER: Duration = Duration::from_secs(15);

/// How long a write that does not disrupt waits for the list.
const BRIEF_LOOK: Duration = Duration::from_secs(2);

/// Clones share everything. It calls the cluster only if a history has something to change there.
#[derive(Clone)]
pub(crate) struct StopKeeper {
    cluster: Arc<Cluster>,
    /// As last read. Each renewal of the lease reads it.
    list: watch::Sender<StopList>,
    runs: watch::Sender<BTreeMap<RunId, Box<RunWord>>>,
}

impl StopKeeper {
    pub(crate) fn new(cluster: &Arc<Cluster>, list: watch::Sender<StopList>) -> Self {
        Self { cluster: cluster.clone(), list, runs: watch::Sender::default() }
    }

    /// For a run that the worker has read.
    pub(crate) fn add(&self, run: RunId, word: RunWord) {
        self.runs.send_modify(|runs| _ = runs.insert(run, Box::new(word)));
    }

    /// See [`RunWord::listed_pause`].
    pub(crate) fn listed_pause(&self, word: &RunWord) -> Option<Pause> {
        word.listed_pause(&self.list.borrow().stops, self.cluster.time())
    }

    /// For an event that is durable.
    pub(crate) fn note(&self, run: RunId, at: Timestamp, event: &Event) {
        self.runs.send_if_modified(|runs| runs.get_mut(&run).is_some_and(|it| it.apply(at, event)));
    }

    /// Runs until the worker is gone.
    pub(crate) async fn keep(self, worker: WorkerHandle) {
        let mut list = self.list.subscribe();
        let mut runs = self.runs.subscribe();
        loop {
            list.mark_unchanged();
            runs.mark_unchanged();
            // The runs come first: a cluster that does not answer must not delay a stop.
            if !self.tell(&worker).await {
                return;
            }
            let published = self.publish().await;
            if let Err(error) = &published {
                tracing::debug!(%error, "the cluster's list of stops could not be written");
            }
            let retry = tokio::time::sleep(self.cluster.scaled(RETRY_AFTER));
            // It holds both senders itself, so these can't fail.
            tokio::select! {
                biased;
                _ = list.changed() => {}
                _ = runs.changed() => {}
                () = retry, if published.is_err() => {}
            }
        }
    }

    /// False if the worker is gone.
    async fn tell(&self, worker: &WorkerHandle) -> bool {
        let list = self.list.borrow().clone();
        let now = self.cluster.time();
        let next = |word: &RunWord| word.next_request(&list, now);
        let requests: Vec<_> = self.runs.borrow().values().filter_map(|word| next(word)).collect();
        for request in requests {
            let run = request.run;
            match worker.send(request).await {
                Ok(Ok(())) => {}
                // The run has changed in the meantime, and that brings another turn.
                Ok(Err(refusal)) => tracing::debug!(%run, "a stop is not recorded now: {refusal}"),
                Err(_) => return false,
            }
        }
        true
    }

    /// Puts on the list what the histories have to change there.
    pub(crate) async fn publish(&self) -> Result<(), CallError> {
        let words = self.runs.borrow().clone();
        let amended = |list: &StopList| {
            let mut list = list.clone();
            for word in words.values() {
                list.stops = word.amended(&list, self.cluster.time());
            }
            list.stops
        };
        let known = self.list.borrow().clone();
        if amended(&known) != known.stops {
            self.take_in(lease::edit_stops(&self.cluster, &amended).await?);
        }
        self.runs.send_if_modified(|runs| {
            runs.retain(|run, _| words.get(run).is_none_or(|word| !word.has_ended));
            false
        });
        Ok(())
    }

    fn take_in(&self, read: StopList) {
        if *self.list.borrow() != read {
            self.list.send_replace(read);
        }
    }

    /// It reads the list afresh. A write that does not disrupt goes by the last list if there is no
    /// answer, since it may be the one that ends an outage.
    pub(crate) async fn permission(&self, write: &PendingWrite) -> Permission {
        let read = lease::read_stops(&self.cluster);
        if write.disrupts {
            match read.await {
                Ok(read) => self.take_in(read),
                Err(error) => {
                    let why = format!("can't tell whether someone has stopped this run: {error}");
                    return Permission::Postponed(why);
                }
            }
        } else if let Ok(Ok(read)) = tokio::time::timeout(BRIEF_LOOK, read).await {
            self.take_in(read);
        }
        let list = self.list.borrow().clone();
        let word = self.runs.borrow().get(&write.run).cloned();
        let word = word.unwrap_or_else(|| Box::new(RunWord::new(write.run)));
        permission(&word, &list, WriteKind::of(write), self.cluster.time())
    }
}

/// What a freeze does to a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteKind {
    Free,
    /// Only the workflow knows whether it must be finished, so that has to hear of the freeze first.
    Deletes,
    Disrupts,
}

impl WriteKind {
    fn of(write: &PendingWrite) -> Self {
        match write.class {
            _ if write.disrupts => Self::Disrupts,
            Effect::Guarded | Effect::Once => Self::Deletes,
            Effect::Observe | Effect::Declare | Effect::Irreversible => Self::Free,
        }
    }
}

fn permission(word: &RunWord, list: &StopList, write: WriteKind, now: Timestamp) -> Permission {
    let stops = word.amended(list, now);
    if let Some(Request { by, reason, .. }) = word.cancel_request(&stops) {
        return Permission::Stopped { by, reason };
    }
    let pauses = word.unheard_pauses(&stops, now);
    let is_known = word.knows_freezes(&stops, now);
    let is_held = match write {
        WriteKind::Free => false,
        WriteKind::Deletes => !is_known,
        WriteKind::Disrupts => true,
    };
    let freezes = word.freezes(&stops, now);
    let freeze = freezes.iter().find(|stop| is_held && stop.freezes_at(now));
    if let Some(stop) = pauses.first().or(freeze) {
        return Permission::Postponed(describe(stop));
    }
    // Only the workflow knows whether the step would run into a freeze that is announced.
    if write == WriteKind::Disrupts && !is_known {
        return Permission::Postponed("the cluster's freezes have just changed".to_owned());
    }
    Permission::Granted
}

#[cfg(test)]
mod tests {
    use windlass_cluster::lease::{Stop, StopKind};

    use super::*;

    #[test]
    fn a_new_freeze_holds_deletions_and_disruptions_and_a_pause_every_write_of_its_run() {
        let [ours, other] = ["a", "b"].map(|key| RunId::of_key("test", key));
        let answers = |kind, run| {
            let stop = Stop { kind, run, ..Stop::default() };
            let list = StopList { stops: vec![stop], ..StopList::default() };
            [WriteKind::Free, WriteKind::Deletes, WriteKind::Disrupts].map(|write| {
                let word = RunWord::new(ours);
                let answer = permission(&word, &list, write, Timestamp::default());
                let is_stopped = matches!(answer, Permission::Stopped { .. });
                (answer == Permission::Granted, is_stopped)
            })
        };
        let [goes, waits, ends] = [(true, false), (false, false), (false, true)];
        assert_eq!(answers(StopKind::Freeze, None), [goes, waits, waits]);
        assert_eq!(answers(StopKind::Pause, Some(ours)), [waits; 3]);
        assert_eq!(answers(StopKind::Pause, Some(other)), [goes; 3]);
        assert_eq!(answers(StopKind::Cancel, Some(ours)), [ends; 3]);
    }
}
