//! Connections and events.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use windlass_engine::journal::{Journal, JournalError};
use windlass_engine::{Event, Json, NewEvent, RunId, Timestamp};
use windlass_etcd::{EtcdClaim, EtcdOptions, EtcdSession, EtcdStore, JournalChange};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::poll;

pub(super) const CLUSTER: &str = "cluster-a";

/// Neither a lease nor a reader's time limit runs out on a loaded machine.
pub(super) fn generous(mut options: EtcdOptions) -> EtcdOptions {
    options.time_limit = Duration::from_secs(60);
    options.lease = Duration::from_secs(300);
    options
}

pub(super) fn connect_with(address: &str, options: &EtcdOptions) -> EtcdStore {
    EtcdStore::connect(&address.parse().unwrap(), options).unwrap()
}

pub(super) fn connect(address: &str) -> EtcdStore {
    connect_with(address, &generous(EtcdOptions::default()))
}

/// The options that the members' certificates call for.
pub(super) fn variables_of(etcd: &EtcdMembers) -> EtcdOptions {
    let files = etcd.environment();
    let lookup = |name: &str| files.iter().find(|(key, _)| *key == name);
    EtcdOptions::from_variables(&|name| Some(lookup(name)?.1.display().to_string())).unwrap()
}

/// Where members with TLS have their certificates and data.
pub(super) fn directory_of(etcd: &EtcdMembers) -> PathBuf {
    etcd.environment()[0].1.parent().unwrap().to_owned()
}

/// A session that has claimed [`CLUSTER`].
pub(super) fn worker(address: &str, host: &str) -> (EtcdSession, EtcdClaim) {
    let session = connect(address).session(host).unwrap();
    let claim = session.claim(CLUSTER).unwrap().unwrap();
    (session, claim)
}

pub(super) fn at(run: RunId, seq: u64, event: Event) -> NewEvent {
    let at = Timestamp::from_micros(seq.try_into().unwrap());
    NewEvent { run, seq, at, event }
}

pub(super) fn started(run: RunId) -> NewEvent {
    let event = Event::RunStarted {
        workflow: "update".to_owned(),
        revision: 1,
        build: "test".to_owned(),
        input: Json::of("4.17").unwrap(),
        cluster: Some(CLUSTER.to_owned()),
        by: "ada".to_owned(),
    };
    at(run, 1, event)
}

pub(super) fn noted(run: RunId, seq: u64, text: &str) -> NewEvent {
    let by = "ada".to_owned();
    let text = text.to_owned();
    at(run, seq, Event::NoteAdded { by, text })
}

pub(super) fn step(journal: &mut dyn Journal, run: RunId, seq: u64) -> Result<(), JournalError> {
    journal.append(&[noted(run, seq, &format!("step {seq}"))])
}

/// Asserts that the run has its start and then each step once, with an intact chain.
pub(super) fn assert_steps(store: &EtcdStore, run: RunId, last: u64) {
    let found = store.history(run).unwrap().into_iter();
    let found: Vec<_> = found.map(|record| at(run, record.seq, record.event)).collect();
    let steps = (2..=last).map(|seq| noted(run, seq, &format!("step {seq}")));
    let expected: Vec<_> = [started(run)].into_iter().chain(steps).collect();
    assert_eq!(found, expected);
}

pub(super) fn holder_of_lock(outcome: Result<(), JournalError>) -> String {
    let Err(JournalError::Locked { owner }) = outcome else {
        panic!("not locked: {outcome:?}");
    };
    owner.host
}

/// The next changes, one line each.
pub(super) fn changes(watch: &mut Receiver<JournalChange>, count: usize) -> Vec<String> {
    let next = |_| match poll("a change", || watch.try_recv().ok()) {
        JournalChange::Recorded { record, .. } => format!("{:#} {}", record.run, record.seq),
        JournalChange::Removed(run) => format!("{run:#} removed"),
        JournalChange::Claim { unit, holder } => {
            format!("claim {unit} {:?}", holder.map(|owner| owner.host))
        }
        JournalChange::Value { key, text } => format!("value {key} {text:?}"),
        JournalChange::Request(request) => format!("request {}", request.unit),
        JournalChange::Synced => "synced".to_owned(),
        JournalChange::Failed(error) => panic!("{error}"),
    };
    (0..count).map(next).collect()
}
