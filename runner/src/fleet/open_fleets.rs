//! Follows the open fleets of a journal for one worker. Each look reads only the new records, and
//! reads them from the journal: the fleet may have another worker, or none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use windlass_engine::journal::JournalError;
use windlass_engine::{Record, RunId};
use windlass_history::run::kind::RunKind;

use super::word::FleetWord;
use crate::failure::Failure;
use crate::journal::{JournalRecords, is_of_one_run};
use crate::runner::Runner;

/// In etcd, how long a fleet that has adopted a run may stay unknown.
const LIST_EVERY: Duration = Duration::from_secs(10);

/// Clones share what they have read.
#[derive(Clone)]
pub(crate) struct OpenFleets {
    runner: Runner,
    known: Arc<Mutex<KnownFleets>>,
}

#[derive(Default)]
struct KnownFleets {
    words: BTreeMap<RunId, FleetWord>,
    /// A directory has one log for all runs.
    log: Option<JournalRecords>,
    /// In etcd, each fleet is read by itself.
    histories: BTreeMap<RunId, JournalRecords>,
    /// When they were listed, and the runs that have asked since.
    listed: Option<(Instant, BTreeSet<RunId>)>,
}

impl OpenFleets {
    pub(crate) fn of(runner: &Runner) -> Self {
        Self { runner: runner.clone(), known: Arc::default() }
    }

    /// The first answer of an open fleet that has the cluster with this id. `asker` is the run
    /// that wants to know.
    pub(crate) async fn find<T: Send + 'static>(
        &self,
        asker: RunId,
        cluster: &str,
        answer: impl Fn(&FleetWord) -> Option<T> + Send + 'static,
    ) -> Result<Option<T>, Failure> {
        let known = self.known.clone();
        let cluster = cluster.to_owned();
        let find = move |runner: &Runner| {
            let mut known = known.lock();
            let read = if runner.is_shared() {
                known.read_etcd(runner, asker, &cluster)
            } else {
                known.read_directory(runner)
            };
            if let Err(failure) = read {
                // An error ends a reader.
                *known = KnownFleets::default();
                return Err(failure);
            }
            let words = known.words.values();
            let mut words = words.filter(|word| word.has_cluster(&cluster));
            Ok(words.find_map(answer))
        };
        self.runner.read_unblocked(find).await
    }
}

impl KnownFleets {
    fn read_directory(&mut self, runner: &Runner) -> Result<(), Failure> {
        let mut log = match self.log.take() {
            Some(log) => log,
            None => runner.view()?.records(),
        };
        read_on(&mut self.words, &mut log)?;
        self.log = Some(log);
        Ok(())
    }

    fn read_etcd(&mut self, runner: &Runner, asker: RunId, cluster: &str) -> Result<(), Failure> {
        self.listed.take_if(|(at, _)| at.elapsed() > LIST_EVERY);
        let unlisted = || (Instant::now(), BTreeSet::new());
        let (_, askers) = self.listed.get_or_insert_with(unlisted);
        // Its fleet may be newer than the list.
        if askers.insert(asker) {
            self.list(runner)?;
        }
        for (fleet, records) in &mut self.histories {
            let word = self.words.get(fleet);
            if word.is_none_or(|word| word.has_cluster(cluster)) {
                read_on(&mut self.words, records)?;
            }
        }
        Ok(())
    }

    fn list(&mut self, runner: &Runner) -> Result<(), Failure> {
        let journal = runner.view()?;
        let read = journal.open_runs();
        if let Some(error) = read.damage.filter(|error| !is_lasting(error)) {
            return Err(error.into());
        }
        let fleets = read.runs.iter().filter(|run| RunKind::of(run) == RunKind::Fleet);
        let open: BTreeSet<RunId> = fleets.map(|fleet| fleet.run).collect();
        self.words.retain(|fleet, _| open.contains(fleet));
        self.histories.retain(|fleet, _| open.contains(fleet));
        for fleet in open {
            let records = || journal.records_of(fleet);
            self.histories.entry(fleet).or_insert_with(records);
        }
        Ok(())
    }
}

/// A damaged history counts as far as it can be read, so that it stops no other run.
fn read_on(
    words: &mut BTreeMap<RunId, FleetWord>,
    records: &mut JournalRecords,
) -> Result<(), Failure> {
    for record in records {
        match record {
            Ok(record) => apply(words, &record),
            Err(error) if is_lasting(&error) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn is_lasting(error: &JournalError) -> bool {
    matches!(error, JournalError::Corrupt { .. }) || is_of_one_run(error)
}

fn apply(words: &mut BTreeMap<RunId, FleetWord>, record: &Record) {
    let Some(word) = words.get_mut(&record.run) else {
        words.extend(FleetWord::begin(record).map(|word| (record.run, word)));
        return;
    };
    word.apply(record);
    if word.has_ended {
        words.remove(&record.run);
    }
}
