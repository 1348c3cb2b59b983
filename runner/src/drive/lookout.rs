//! Checks after each absence whether someone has overtaken a cluster's runs.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::meaning::{Harm, RecordedMeaning};
use windlass_cluster::Cluster;
use windlass_engine::{Clock, Effect, Event, Record, RunId, Timestamp};
use windlass_history::run::cards::meaning_of;
use windlass_history::run::overtaken::Expectation;
use windlass_history::run::recorded::Overtaking;

use crate::inspect::overtaken::{Asker, compare};
use crate::runner::Runner;

/// So long without a completed step is an absence: a closed laptop, a lost connection, or a wait. It is
/// longer than the waits between a migration's switch and its reboots.
const ABSENCE: Duration = Duration::from_mins(10);

/// The same once a run has stopped a hosted API server, which people can start in about this time.
const ABSENCE_IN_OUTAGE: Duration = Duration::from_secs(60);

/// Clones share everything.
#[derive(Clone)]
pub(crate) struct Lookout(Arc<WatchedCluster>);

struct WatchedCluster {
    runner: Runner,
    cluster: Arc<Cluster>,
    /// Boxed, because the map has room for eleven, and mostly one entry.
    runs: Mutex<BTreeMap<RunId, Box<Presence>>>,
}

#[derive(Default)]
struct Presence {
    expected: Expectation,
    /// The last check that found nothing, or the last step that followed it without an absence.
    until: Option<Timestamp>,
}

impl Presence {
    fn lasts_at(&self, now: Timestamp) -> bool {
        let absence = if self.expected.harms.contains(&Harm::HostedApi) {
            ABSENCE_IN_OUTAGE
        } else {
            ABSENCE
        };
        self.expected.is_blank() || self.until.is_some_and(|at| now.since(at) < absence)
    }

    fn note(&mut self, at: Timestamp, event: &Event) {
        if matches!(event, Event::ActivityCompleted { .. }) && self.lasts_at(at) {
            self.until = Some(at);
        }
        // The last check could not know this write's premises, and its input may be older than that.
        if let Event::ActivityScheduled { activity, class, .. } = event
            && *class != Effect::Observe
            && meaning_of(activity).is_some_and(RecordedMeaning::has_premises)
        {
            self.until = None;
        }
        self.expected.apply(event);
    }
}

type Finding = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

impl Lookout {
    pub(crate) fn new(runner: &Runner, cluster: &Arc<Cluster>) -> Self {
        Self(Arc::new(WatchedCluster {
            runner: runner.clone(),
            cluster: cluster.clone(),
            runs: Mutex::default(),
        }))
    }

    fn runs(&self) -> MutexGuard<'_, BTreeMap<RunId, Box<Presence>>> {
        self.0.runs.lock()
    }

    /// For a run that has been read.
    pub(crate) fn add(&self, run: RunId, expected: Expectation) {
        self.runs().entry(run).or_default().expected = expected;
    }

    /// For an event that is durable.
    pub(crate) fn note(&self, run: RunId, at: Timestamp, event: &Event) {
        let mut runs = self.runs();
        if event.ends_run() {
            runs.remove(&run);
        } else if let Some(presence) = runs.get_mut(&run) {
            presence.note(at, event);
        }
    }

    /// What a run expects of the cluster, if it comes back from an absence.
    fn due(&self, run: RunId, now: Timestamp) -> Option<Expectation> {
        let runs = self.runs();
        let absent = runs.get(&run).filter(|it| !it.lasts_at(now))?;
        Some(absent.expected.clone())
    }

    /// For the engine's worker. `None` unless the run comes back from an absence.
    pub(crate) fn check_if_due(&self, run: RunId, clock: &Arc<dyn Clock>) -> Option<Finding> {
        self.due(run, clock.now())?;
        let lookout = self.clone();
        let clock = clock.clone();
        Some(Box::pin(async move {
            let mut history = Vec::new();
            // An attempt may have waited for its turn, while another one made the check.
            if !lookout.due(run, clock.now())?.harms.is_empty() {
                history = lookout.history(run).await?;
            }
            Some(lookout.check(run, &clock, &history).await?.to_string())
        }))
    }

    /// The worker reports a journal that can't be read.
    pub(crate) async fn history(&self, run: RunId) -> Option<Vec<Record>> {
        let read = self.0.runner.read_unblocked(move |it| it.history(run));
        read.await
            .inspect_err(|failure| tracing::debug!(%run, cause = failure.message, "not checked"))
            .ok()
    }

    /// Unless the whole cluster could be read and showed nothing, the next step checks again.
    pub(crate) async fn check(
        &self,
        run: RunId,
        clock: &Arc<dyn Clock>,
        history: &[Record],
    ) -> Option<Overtaking> {
        let expected = self.runs().get(&run)?.expected.clone();
        if expected.must_close_round() {
            return None;
        }
        let began = clock.now();
        let compared =
            Box::pin(compare(&self.0.cluster, clock, &expected, history, Asker::Runner)).await;
        if compared.overtaking.is_none() && !compared.is_partial {
            self.runs().get_mut(&run)?.until = Some(began);
        }
        compared.overtaking
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use windlass_engine::journal::JournalReader;

    use super::*;

    #[test]
    fn a_write_with_premises_of_its_own_is_checked_without_an_absence() {
        let histories = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/histories");
        let journal = JournalReader::open(&histories.join("vsphere-hardware-r1-windows"));
        let mut presence = Presence::default();
        let mut checked = Vec::new();
        for record in journal.unwrap().records().map(Result::unwrap) {
            presence.until = Some(record.at);
            presence.note(record.at, &record.event);
            if let Event::ActivityScheduled { activity, .. } = record.event
                && !presence.lasts_at(record.at)
            {
                checked.push(activity);
            }
        }
        checked.dedup();
        assert_eq!(checked, ["upgrade-vm"]);
    }
}
