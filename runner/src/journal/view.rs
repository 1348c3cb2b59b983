//! Read-only journal access for commands: lock-free, alongside a running worker, and as far as it
//! is readable.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tempfile::TempDir;
use windlass_engine::archive::import_run;
use windlass_engine::journal::{
    Journal as _, JournalError, JournalReader, LockOwner, ReadableRuns, RunHead,
};
use windlass_engine::remote::Remote;
use windlass_engine::view::RunView;
use windlass_engine::{Clock, Event, OpenRun, Record, RunId, SystemClock};
use windlass_etcd::{EtcdError, EtcdRun, EtcdStore};
use windlass_history::report::consent::PlanConsent;
use windlass_history::report::list::short_ids;
use windlass_history::run::change::ChangeId;
use windlass_history::run::kind::is_watch;
use windlass_history::run::labels;
use windlass_history::run::plan_signal::plan_in;
use windlass_history::run::recorded::{is_fleet_child, moved_to};
use windlass_workflows::Plan;

use super::damaged::{damage_obstacles, is_of_one_run, is_removal};
use super::etcd_reader::{self, EtcdRecords};
use super::open::open_for_writing;
use super::read_once::{JournalMemory, once};
use super::records::JournalRecords;
use super::scope::ContextScope;
use super::workers::JournalWorkers;
use crate::documents::Documents;
use crate::failure::{Failure, FailureClass};
use crate::inspect::select::{is_named, or_by_name};
use crate::runner::Runner;
use crate::shared::JournalBoard;

/// A journal that exists, open for reading.
pub struct JournalView {
    /// For a journal in etcd: the directory of this machine's own files.
    pub dir: PathBuf,
    source: RecordSource,
    /// Limits the runs that are listed and resolved.
    scope: Option<ContextScope>,
    /// Knows the names of clusters that earlier builds did not record.
    names: Option<Runner>,
}

#[derive(Clone)]
enum RecordSource {
    Folder(JournalReader),
    Etcd(EtcdStore),
}

impl RecordSource {
    fn records_of(&self, run: RunId) -> JournalRecords {
        match self {
            Self::Folder(reader) => Box::new(reader.records_of(run)),
            Self::Etcd(store) => Box::new(EtcdRecords::of(store, run)),
        }
    }
}

/// A log on disk that has a run's records.
pub struct RunLog {
    pub reader: JournalReader,
    _scratch: Option<TempDir>,
}

/// The readable runs, oldest first, and any error that stopped the read.
pub struct ReadRuns {
    pub runs: Vec<OpenRun>,
    pub damage: Option<JournalError>,
}

/// One run, as far as it could be read.
pub struct ReadRun {
    pub view: RunView,
    pub damage: Option<JournalError>,
}

/// An alias for the most recently created run. A fleet's children stand back for it, unless
/// a context is named.
pub const LATEST: &str = "latest";

/// Shorter ID fragments are too likely to match a future run.
const SHORTEST_PART: usize = 4;

impl JournalView {
    /// Opens the journal in a directory.
    pub fn open(dir: &Path) -> Result<Self, Failure> {
        Ok(Self {
            dir: dir.to_owned(),
            source: RecordSource::Folder(JournalReader::open(dir)?),
            scope: None,
            names: None,
        })
    }

    pub(crate) fn in_etcd(store: EtcdStore, local_dir: &Path) -> Self {
        Self {
            dir: local_dir.to_owned(),
            source: RecordSource::Etcd(store),
            scope: None,
            names: None,
        }
    }

    pub(crate) fn named_by(self, runner: &Runner) -> Self {
        Self { names: Some(runner.clone()), ..self }
    }

    pub(super) fn limited_to(self, scope: ContextScope) -> Self {
        Self { scope: Some(scope), ..self }
    }

    pub(super) fn etcd(&self) -> Option<&EtcdStore> {
        match &self.source {
            RecordSource::Folder(_) => None,
            RecordSource::Etcd(store) => Some(store),
        }
    }

    pub(super) fn documents(&self) -> Documents {
        match &self.source {
            RecordSource::Folder(_) => Documents::in_directory(&self.dir),
            RecordSource::Etcd(store) => Documents::Etcd(store.clone()),
        }
    }

    /// ` on east` if it is limited to that context, for messages.
    pub fn on_context(&self) -> String {
        let on = |scope: &ContextScope| format!(" on {}", scope.context);
        self.scope.as_ref().map_or_default(on)
    }

    fn memory(&self) -> Option<&Arc<JournalMemory>> {
        self.names.as_ref()?.memory.as_ref()
    }

    fn heads(&self) -> ReadableRuns {
        let (runs, damage) = once(self.memory().map(|it| &it.heads), || {
            let ReadableRuns { runs, damage } = match &self.source {
                RecordSource::Folder(reader) => reader.runs(),
                RecordSource::Etcd(store) => etcd_reader::readable(store.heads()),
            };
            (runs, damage)
        });
        ReadableRuns { runs, damage }
    }

    fn heads_in_scope(&self) -> ReadableRuns {
        let mut heads = self.heads();
        if self.scope.is_some() {
            let ReadRuns { runs, damage } = self.runs();
            let covered: BTreeSet<RunId> = runs.iter().map(|run| run.run).collect();
            heads.runs.retain(|head| covered.contains(&head.run));
            heads.damage = heads.damage.or(damage);
        }
        heads
    }

    /// Cheaper than [`open_runs`](Self::open_runs), since it decodes no event.
    pub(crate) fn open_heads(&self) -> ReadableRuns {
        let mut heads = match (&self.source, &self.scope) {
            (RecordSource::Etcd(store), None) => etcd_reader::readable(store.open_heads(&[])),
            (RecordSource::Etcd(_) | RecordSource::Folder(_), _) => self.heads_in_scope(),
        };
        heads.runs.retain(|head| !head.ended);
        heads
    }

    /// The runs, each reduced to its outstanding state.
    pub fn runs(&self) -> ReadRuns {
        self.runs_where(|_| true, EtcdStore::runs)
    }

    /// The open runs. In etcd, it reads no others.
    pub fn open_runs(&self) -> ReadRuns {
        self.runs_where(|run| run.ended.is_none(), EtcdStore::open_runs)
    }

    /// The runs on a cluster, by its id. In etcd, it reads no others.
    pub fn runs_on(&self, cluster: &str) -> ReadRuns {
        let is_on = |run: &OpenRun| run.cluster.as_deref() == Some(cluster);
        self.runs_where(is_on, |store| store.runs_of(cluster))
    }

    fn runs_where(
        &self,
        is_wanted: impl Fn(&OpenRun) -> bool,
        from_etcd: impl FnOnce(&EtcdStore) -> Result<Vec<EtcdRun>, EtcdError>,
    ) -> ReadRuns {
        let (mut runs, damage) = match &self.source {
            RecordSource::Folder(reader) => {
                once(self.memory().map(|it| &it.states), || fold_all(reader))
            }
            RecordSource::Etcd(store) => etcd_reader::states(store, from_etcd(store)),
        };
        runs.retain(is_wanted);
        runs.retain(|run| self.scope.as_ref().is_none_or(|scope| scope.covers(run)));
        runs.sort_by_key(|run| (run.started_at, run.run));
        self.drop_reverted(&mut runs);
        ReadRuns { runs, damage }
    }

    /// All runs, with a name for each cluster that has one.
    pub fn named_runs(&self) -> ReadRuns {
        self.named(self.runs())
    }

    /// Gives a name to each cluster that has one.
    pub fn named(&self, mut read: ReadRuns) -> ReadRuns {
        if let Some(runner) = &self.names {
            runner.add_names(&mut read.runs);
        }
        read
    }

    /// The last run to own each temporary change. A later run may take over an
    /// earlier one's. In etcd, it covers only the changes that ended runs left behind.
    pub fn last_holders(&self, runs: &[OpenRun]) -> BTreeMap<ChangeId, RunId> {
        let by_id: BTreeMap<RunId, &OpenRun> = runs.iter().map(|run| (run.run, run)).collect();
        let mut holders = BTreeMap::new();
        let records: Box<dyn Iterator<Item = Record>> = match &self.source {
            RecordSource::Folder(reader) => Box::new(reader.records().map_while(Result::ok)),
            RecordSource::Etcd(store) => {
                Box::new(etcd_reader::records_since_leftovers(store, runs).into_iter())
            }
        };
        for record in records {
            if let Event::ChangeHeld { key, .. } = &record.event
                && let Some(run) = by_id.get(&record.run)
            {
                holders.insert(ChangeId::of(run, key), record.run);
            }
        }
        // A run that moved has taken its changes along.
        for moved in runs.iter().filter(|run| moved_to(run).is_some()) {
            holders.retain(|_, holder| *holder != moved.run);
        }
        holders
    }

    /// One run, folded for display.
    pub fn run(&self, run: RunId) -> Result<ReadRun, Failure> {
        let mut view: Option<RunView> = None;
        let mut damage = None;
        for record in self.records_of(run) {
            match (record, &mut view) {
                (Ok(record), Some(view)) => view.apply(&record),
                (Ok(record), none) => *none = RunView::begin(&record),
                (Err(error), _) => damage = Some(error),
            }
        }
        if let Some((runner, view)) = self.names.as_ref().zip(view.as_mut()) {
            runner.add_names([&mut view.state]);
        }
        match (view, damage) {
            (Some(mut view), damage) => {
                self.drop_reverted(std::slice::from_mut(&mut view.state));
                self.drop_taken_over(&mut view.state);
                Ok(ReadRun { view, damage })
            }
            (None, Some(error)) => Err(error.into()),
            (None, None) => Err(no_such_run(&format!("{run:#}"))),
        }
    }

    /// A run's state, as far as it can be read. A longer history takes no more memory.
    pub fn state(&self, run: RunId) -> Option<OpenRun> {
        let mut records = self.records_of(run).map_while(Result::ok);
        let mut state = OpenRun::begin(&records.next()?)?;
        records.for_each(|record| state.apply(&record));
        Some(state)
    }

    /// The runs that it has. It decodes no event.
    pub(crate) fn run_ids(&self) -> BTreeSet<RunId> {
        self.heads().runs.iter().map(|head| head.run).collect()
    }

    /// How many records are readable. It decodes none.
    pub(crate) fn record_count(&self) -> u64 {
        self.heads().runs.iter().map(|head| head.last_seq).sum()
    }

    /// All records. From etcd, this loads every history into memory.
    pub fn records(&self) -> JournalRecords {
        match &self.source {
            RecordSource::Folder(reader) => Box::new(reader.records()),
            RecordSource::Etcd(store) => {
                Box::new(etcd_reader::all_records(store, self.heads()).into_iter())
            }
        }
    }

    /// At least the records of the open runs, and of those in `also`. From etcd, it reads no others.
    pub fn records_of_open(&self, also: &[RunId]) -> JournalRecords {
        match &self.source {
            RecordSource::Folder(_) => self.records(),
            RecordSource::Etcd(store) => {
                let heads = etcd_reader::readable(store.open_heads(also));
                Box::new(etcd_reader::all_records(store, heads).into_iter())
            }
        }
    }

    /// The records of one run. After `None`, later calls yield those appended since.
    pub fn records_of(&self, run: RunId) -> JournalRecords {
        let Some(memory) = self.memory() else {
            return self.source.records_of(run);
        };
        let source = self.source.clone();
        memory.records_of(run, move || source.records_of(run))
    }

    /// The records of these runs, each as far as it is readable.
    pub(crate) fn records_of_each<'a>(
        &'a self,
        runs: &'a [RunId],
    ) -> Box<dyn Iterator<Item = Record> + 'a> {
        match &self.source {
            // One pass through the log serves them all.
            RecordSource::Folder(reader) if runs.len() > 1 => {
                let wanted: BTreeSet<&RunId> = runs.iter().collect();
                let records = reader.records().map_while(Result::ok);
                Box::new(records.filter(move |record| wanted.contains(&record.run)))
            }
            RecordSource::Folder(_) | RecordSource::Etcd(_) => {
                let of_run = |run: &RunId| self.records_of(*run).map_while(Result::ok);
                Box::new(runs.iter().flat_map(of_run))
            }
        }
    }

    /// What an export reads. A run in etcd is first copied to a private temporary directory.
    pub fn log_of(&self, run: RunId) -> Result<RunLog, Failure> {
        match &self.source {
            RecordSource::Folder(reader) => Ok(RunLog { reader: reader.clone(), _scratch: None }),
            RecordSource::Etcd(store) => scratch_log(store.history(run)?),
        }
    }

    /// The plan last sent to the run.
    pub fn plan_of(&self, run: RunId) -> Option<Plan> {
        self.records_of(run)
            .map_while(Result::ok)
            .filter_map(|record| plan_in(&record.event))
            .last()
    }

    /// The digest under which people approved the run's plan.
    pub fn approved_digest(&self, run: RunId) -> Option<String> {
        let mut consent = PlanConsent::default();
        for record in self.records_of(run).map_while(Result::ok) {
            consent.apply(&record);
        }
        consent.digest
    }

    /// `708192a3 (east)` for each of the runs.
    fn with_names(&self, runs: &[RunId]) -> Vec<String> {
        let all = self.named_runs().runs;
        let named = |(run, id): (&RunId, String)| {
            let name = all.iter().find(|one| one.run == *run).and_then(labels::name);
            name.map_or_else(|| id.clone(), |name| format!("{id} ({name})"))
        };
        runs.iter().zip(short_ids(runs)).map(named).collect()
    }

    /// The default run: the only open one. Watches don't count beside another run.
    pub fn only_open(&self) -> Result<RunId, Failure> {
        let readable = self.open_heads();
        let mut open: Vec<RunId> = readable.runs.iter().map(|head| head.run).collect();
        if open.len() > 1 {
            let mut watches = self.open_runs().runs;
            watches.retain(is_watch);
            if watches.len() < open.len() {
                open.retain(|run| watches.iter().all(|watch| watch.run != *run));
            }
        }
        match (open.as_slice(), readable.damage) {
            (_, Some(damage)) => Err(damage.into()),
            ([run], None) => Ok(*run),
            ([], None) => Err(Failure::not_found(
                format!("no run is open{}", self.on_context()),
                "`windlass list` shows all runs",
            )),
            (several, None) => {
                let message = format!(
                    "{} runs are open{}: {}",
                    several.len(),
                    self.on_context(),
                    self.with_names(several).join(", ")
                );
                Err(Failure::usage(
                    message,
                    "name the one you mean; `windlass list --open` shows what each is doing",
                ))
            }
        }
    }

    /// The run that was named, or else the only open one.
    pub fn resolve_or_open(&self, text: Option<&str>) -> Result<RunId, Failure> {
        text.map_or_else(|| self.only_open(), |text| self.resolve(text))
    }

    /// Resolves a run's id, a unique prefix or suffix of it, or the name of a cluster or fleet.
    pub fn resolve(&self, text: &str) -> Result<RunId, Failure> {
        self.in_scope(or_by_name(text, self.find(text, None), || {
            let ReadRuns { runs, damage } = self.named_runs();
            // Unless the name has an open run, an unreadable one may be meant.
            let is_meant = |run: &OpenRun| run.ended.is_none() && is_named(run, text.trim());
            let damage = damage.filter(|_| !runs.iter().any(is_meant));
            damage.map_or(Ok(runs), |damage| Err(damage.into()))
        })?)
    }

    /// The same without names, for a word that may be something else.
    pub fn resolve_id(&self, text: &str) -> Result<RunId, Failure> {
        self.in_scope(self.find(text, None)?)
    }

    fn in_scope(&self, run: RunId) -> Result<RunId, Failure> {
        if let Some(scope) = &self.scope {
            let state = self.run(run)?.view.state;
            if !scope.covers(&state) {
                return Err(scope.refusal(&state));
            }
        }
        Ok(run)
    }

    /// The same among these runs, oldest first, without reading the journal.
    pub fn resolve_id_among(&self, text: &str, runs: &[RunHead]) -> Result<RunId, Failure> {
        self.find(text, Some(runs))
    }

    fn find(&self, text: &str, among: Option<&[RunHead]>) -> Result<RunId, Failure> {
        let known = || {
            let runs = among?.to_vec();
            Some(ReadableRuns { runs, damage: None })
        };
        // Accept text copied from our output: `run …708192a3`.
        let text = text.trim().trim_start_matches("run").trim_start_matches([' ', '/', '…', '.']);
        if let Ok(run) = text.parse::<RunId>() {
            return Ok(run);
        }
        if text == LATEST {
            let ReadableRuns { runs, damage } = known().unwrap_or_else(|| self.heads_in_scope());
            let is_shared = matches!(self.source, RecordSource::Etcd(_));
            let unreadable = damage.filter(|_| is_shared);
            let ids = runs.iter().map(|head| head.run);
            let latest = ids.max_by_key(|run| self.scope.is_some() || !is_fleet_child(*run));
            let no_run_yet = || no_run_yet(&self.on_context());
            return latest.ok_or_else(|| unreadable.map_or_else(no_run_yet, Failure::from));
        }
        let part = text.to_ascii_lowercase();
        if part.len() < SHORTEST_PART || !part.chars().all(|c| c.is_ascii_hexdigit() || c == '-') {
            return Err(no_such_run(text));
        }
        let readable = known().unwrap_or_else(|| self.heads());
        let all = readable.runs.iter().map(|head| head.run);
        let found: Vec<RunId> = all.filter(|run| matches_id(*run, &part)).collect();
        match (found.as_slice(), readable.damage) {
            ([run], _) => Ok(*run),
            ([], Some(damage)) => Err(damage.into()),
            ([], None) => Err(no_such_run(text)),
            (several, _) => {
                let message = format!(
                    "{text} matches {} runs: {}",
                    several.len(),
                    short_ids(several).join(", ")
                );
                Err(Failure::usage(message, "use one of these ids"))
            }
        }
    }

    /// The worker that holds the journal, if it responds.
    pub async fn worker(&self) -> Option<LockOwner> {
        find_worker(&self.dir).await
    }

    pub async fn workers(&self) -> Result<JournalWorkers, Failure> {
        Ok(match &self.source {
            RecordSource::Folder(_) => JournalWorkers::Single(find_worker(&self.dir).await),
            RecordSource::Etcd(store) => JournalWorkers::Claims(store.claims()?, BTreeMap::new()),
        })
    }

    /// The same, and in etcd what is in the way of these runs.
    pub async fn workers_of(&self, runs: &[OpenRun]) -> Result<JournalWorkers, Failure> {
        let RecordSource::Etcd(store) = &self.source else {
            return self.workers().await;
        };
        let open: Vec<&OpenRun> = runs.iter().filter(|run| run.ended.is_none()).collect();
        let board = JournalBoard::read_for(store, &open)?;
        let undriven = board.undriven_now(store)?.into_iter();
        let mut obstacles = damage_obstacles(store);
        obstacles.extend(undriven.filter_map(|(run, why)| Some((run, why?))));
        Ok(JournalWorkers::Claims(board.claims, obstacles))
    }
}

impl RunLog {
    /// A log of its own for one history. To export it does not take a pass through the whole journal.
    pub fn of_records(records: Vec<Record>) -> Result<Self, Failure> {
        scratch_log(records)
    }
}

fn scratch_log(records: Vec<Record>) -> Result<RunLog, Failure> {
    let scratch = tempfile::Builder::new()
        .prefix("windlass-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir();
    let scratch = scratch
        .map_err(|e| Failure::io("creating a scratch directory in", &std::env::temp_dir(), &e))?;
    let dir = scratch.path().join("journal");
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut journal = open_for_writing(&dir, &clock)?;
    import_run(&mut journal, records)
        .map_err(|e| Failure::new(FailureClass::Failed, e.to_string(), "windlass verify"))?;
    Box::new(journal).close()?;
    Ok(RunLog { reader: JournalReader::open(&dir)?, _scratch: Some(scratch) })
}

/// The worker that holds a directory's journal, if it responds.
pub async fn find_worker(dir: &Path) -> Option<LockOwner> {
    // The lock file outlives its worker; the socket responds only while it is alive.
    Remote::connect(dir).await.ok()?;
    lock_owner(dir)
}

/// The last worker that has held a directory's journal.
pub(crate) fn lock_owner(dir: &Path) -> Option<LockOwner> {
    let text = std::fs::read_to_string(dir.join("worker.lock")).ok()?;
    serde_json::from_str(&text).ok()
}

/// Whether `part` is a prefix or suffix of the run ID, or a prefix of the short ID.
pub(crate) fn matches_id(run: RunId, part: &str) -> bool {
    let id = run.to_string();
    id.starts_with(part) || id.ends_with(part) || format!("{run:#}").starts_with(part)
}

fn fold_all(reader: &JournalReader) -> (Vec<OpenRun>, Option<JournalError>) {
    let mut runs: BTreeMap<RunId, OpenRun> = BTreeMap::new();
    let mut damage = None;
    for record in reader.records() {
        match record {
            Ok(record) => fold_into(&mut runs, &record),
            Err(error) => damage = Some(error),
        }
    }
    (runs.into_values().collect(), damage)
}

fn fold_into(runs: &mut BTreeMap<RunId, OpenRun>, record: &Record) {
    match runs.get_mut(&record.run) {
        Some(run) => run.apply(record),
        None => runs.extend(OpenRun::begin(record).map(|run| (record.run, run))),
    }
}

fn no_run_yet(on_context: &str) -> Failure {
    Failure::not_found(
        format!("there is no run{on_context} in this journal yet"),
        "`windlass start` creates one",
    )
}

/// The error for an unknown run.
pub fn no_such_run(text: &str) -> Failure {
    Failure::not_found(
        format!("there is no run {text} in this journal"),
        "`windlass list` shows the runs",
    )
}

impl Runner {
    /// Empty for a run that the journal does not have, or that is removed during the read.
    pub(crate) fn history(&self, run: RunId) -> Result<Vec<Record>, Failure> {
        if let Some(history) = self.followed_history(run) {
            return Ok(history);
        }
        match self.view()?.records_of(run).collect() {
            Err(error) if is_removal(&error) => Ok(Vec::new()),
            history => Ok(history?),
        }
    }

    /// `None` for a damaged run. No worker drives it, and it must hold up no other.
    pub(crate) fn sound_history(&self, run: RunId) -> Result<Option<Vec<Record>>, Failure> {
        match self.view()?.records_of(run).collect() {
            Err(error) if is_of_one_run(&error) => Ok(None),
            history => Ok(Some(history?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_short_ids_are_disambiguated() {
        let id = |text: &str| text.parse::<RunId>().expect("an id");
        let runs = [
            id("018f2b6c-1d2e-7a3b-8c4d-5e6f708192a3"),
            id("018f2b6c-1d2e-7a3b-8c4d-5e60708192a3"),
            id("018f2b6c-1d2e-7a3b-8c4d-5e6f00000000"),
            id("018f2b6c-1d2e-7a3b-8c40-1e6f00000001"),
            id("018f2b6c-1d2e-7a3b-8c41-1e6f00000001"),
        ];
        let expect = ["f708192a3", "0708192a3", "00000000", "0-1e6f00000001", "1-1e6f00000001"];
        assert_eq!(short_ids(&runs), expect);
        assert!(runs.iter().zip(&expect).all(|(run, name)| matches_id(*run, name)));
    }
}
