//! Requests to a worker that stops in the middle of them.

use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use tempfile::TempDir;
use windlass_engine::control::{Action, Refusal, Request, record_offline};
use windlass_engine::journal::{DiskJournal, Journal, JournalOptions, JournalReader};
use windlass_engine::{Clock, Json, RunId, SystemClock};
use windlass_runner::{Delivery, Failure, Runner, user_request};

const RUN: RunId = RunId::from_bytes([7; 16]);

/// The last thing that the worker does.
#[derive(Clone, Copy, PartialEq, Debug)]
enum LastAct {
    Greets,
    Reads,
    Records,
    /// As after a failed sync: its socket then answers that there is no such run.
    RecordsAndFails,
    RecordsAnother,
    RecordsAndCancels,
}

fn request(what: Action) -> Request {
    user_request(RUN, Some("test".to_owned()), what)
}

fn open(dir: &Path) -> DiskJournal {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    DiskJournal::open(dir, &clock, JournalOptions::default()).unwrap()
}

fn record(journal: &mut DiskJournal, what: &Action) {
    let answer = record_offline(journal, &request(what.clone()), SystemClock.now());
    answer.unwrap().unwrap();
}

/// Answers a command's greeting, and returns the request that follows.
fn greet(mut stream: &UnixStream, reads_on: bool) -> Option<String> {
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), r#""undriven""#);
    if !reads_on {
        stream.shutdown(Shutdown::Read).unwrap();
    }
    stream.write_all(b"{\"undriven\":[]}\n").unwrap();
    lines.next()
}

fn play_worker(listener: &UnixListener, dir: &Path, what: &Action, last: LastAct) {
    let (mut stream, _) = listener.accept().unwrap();
    greet(&stream, last != LastAct::Greets);
    match last {
        LastAct::Greets | LastAct::Reads => {}
        LastAct::Records => record(&mut open(dir), what),
        LastAct::RecordsAndFails => {
            record(&mut open(dir), what);
            let reply = json!({"refused": Refusal::NoSuchRun { run: RUN }});
            writeln!(stream, "{reply}").unwrap();
        }
        LastAct::RecordsAndCancels => {
            let mut journal = open(dir);
            record(&mut journal, what);
            record(&mut journal, &Action::Cancel);
        }
        LastAct::RecordsAnother => record(&mut open(dir), &signal("west")),
    }
}

fn journal_with(history: &[Action]) -> (TempDir, PathBuf, UnixListener) {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("journal");
    let mut journal = open(&dir);
    for earlier in history {
        record(&mut journal, earlier);
    }
    Box::new(journal).close().unwrap();
    let listener = UnixListener::bind(dir.join("worker.sock")).unwrap();
    (root, dir, listener)
}

async fn send(dir: &Path, what: &Action) -> Result<Delivery, Failure> {
    let runner = Runner::new(Some(dir.to_owned()), |_| {});
    let clock = runner.clock_of(None);
    let sent = runner.send_unconfirmed(request(what.clone()), &clock);
    Ok(sent.await?.delivery)
}

async fn events_added(history: &[Action], what: &Action, last: LastAct) -> usize {
    let (_root, dir, listener) = journal_with(history);
    let held = dir.clone();
    let received = what.clone();
    let worker = std::thread::spawn(move || play_worker(&listener, &held, &received, last));
    assert_eq!(send(&dir, what).await.unwrap(), Delivery::Offline);
    worker.join().unwrap();
    JournalReader::open(&dir).unwrap().records().count() - history.len()
}

fn start() -> Action {
    Action::Start {
        workflow: "cluster-update".to_owned(),
        revision: 1,
        build: "0.3.0".to_owned(),
        input: Json::null(),
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    }
}

fn signal(cluster: &str) -> Action {
    Action::Signal { signal: "skip".to_owned(), payload: Json::of(cluster).unwrap() }
}

/// Most of them come twice, and the earlier one must not pass for the later.
#[tokio::test]
async fn each_request_is_recorded_once_wherever_the_worker_stops() {
    let repeated = [
        Action::Note { text: "seen".to_owned() },
        Action::Approve { gate: "go".to_owned(), in_advance: true, seen: None, plan: None },
        signal("east"),
        Action::Pause,
        Action::Unpause,
    ];
    let story = [&[start()][..], &repeated, &repeated, &[Action::Cancel]].concat();
    for (at, what) in story.iter().enumerate() {
        for last in [LastAct::Greets, LastAct::Reads, LastAct::Records, LastAct::RecordsAndFails] {
            let added = events_added(&story[..at], what, last).await;
            assert_eq!(added, 1, "{at}: {what:?}, {last:?}");
        }
    }
}

#[tokio::test]
async fn a_similar_request_does_not_pass_for_ours() {
    let added = events_added(&[start()], &signal("east"), LastAct::RecordsAnother).await;
    assert_eq!(added, 2);
}

#[tokio::test]
async fn a_pause_does_not_come_back_after_a_newer_cancel() {
    let added = events_added(&[start()], &Action::Pause, LastAct::RecordsAndCancels).await;
    assert_eq!(added, 2);
}

#[tokio::test]
async fn the_next_worker_is_sent_only_what_the_last_one_did_not_record() {
    for is_recorded in [true, false] {
        let (_root, dir, listener) = journal_with(&[start()]);
        let mut journal = open(&dir);
        let workers = std::thread::spawn(move || {
            let (first, _) = listener.accept().unwrap();
            greet(&first, true);
            if is_recorded {
                record(&mut journal, &signal("east"));
            }
            drop(first);
            let (mut next, _) = listener.accept().unwrap();
            let is_sent_again = greet(&next, true).unwrap().contains("east");
            if is_sent_again {
                next.write_all(b"\"told\"\n").unwrap();
            }
            is_sent_again
        });
        assert_eq!(send(&dir, &signal("east")).await.unwrap(), Delivery::Worker);
        assert_eq!(workers.join().unwrap(), !is_recorded);
    }
}

#[tokio::test]
async fn a_journal_that_stays_locked_leaves_the_outcome_unknown() {
    let (_root, dir, listener) = journal_with(&[start()]);
    let _locked = open(&dir);
    std::thread::spawn(move || greet(&listener.accept().unwrap().0, true));
    let failure = send(&dir, &signal("east")).await.unwrap_err();
    assert!(failure.next.contains("may be recorded"), "{failure:?}");
}
