//! Requests to a worker that stops in the middle of them.

use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::Arc;

use windlass_engine::control::{Action, Request, record_offline};
use windlass_engine::journal::{DiskJournal, Journal, JournalOptions};
use windlass_engine::{Clock, Json, RunId, SystemClock};
use windlass_runner::{Delivery, Failure, FailureClass, Runner, user_request};

const RUN: RunId = RunId::from_bytes([7; 16]);

/// The last thing that the worker does.
#[derive(Clone, Copy, PartialEq, Debug)]
enum LastAct {
    Greets,
    Reads,
    Records,
}

fn request(what: Action) -> Request {
    user_request(RUN, Some("test".to_owned()), what)
}

fn record(dir: &Path, what: Action) {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut journal = DiskJournal::open(dir, &clock, JournalOptions::default()).unwrap();
    let answer = record_offline(&mut journal, &request(what), clock.now());
    answer.unwrap().unwrap();
    Box::new(journal).close().unwrap();
}

fn play_worker(listener: &UnixListener, dir: &Path, what: Action, last: LastAct) {
    let (stream, _) = listener.accept().unwrap();
    let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), r#""undriven""#);
    if last == LastAct::Greets {
        stream.shutdown(Shutdown::Read).unwrap();
    }
    (&stream).write_all(b"{\"undriven\":[]}\n").unwrap();
    assert_eq!(lines.next().is_none(), last == LastAct::Greets);
    if last == LastAct::Records {
        record(dir, what);
    }
}

/// Sends a request to a run with this history, and checks that exactly one event is added.
async fn send(history: &[Action], what: Action, last: LastAct) -> Result<Delivery, Failure> {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("journal");
    let start = Action::Start {
        workflow: "cluster-update".to_owned(),
        revision: 1,
        build: "0.3.0".to_owned(),
        input: Json::null(),
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    };
    record(&dir, start);
    for earlier in history {
        record(&dir, earlier.clone());
    }
    let runner = Runner::new(Some(dir.clone()), |_| {});
    let count = || runner.view().unwrap().records_of(RUN).count();
    let before = count();

    let listener = UnixListener::bind(dir.join("worker.sock")).unwrap();
    let received = what.clone();
    let worker = std::thread::spawn(move || play_worker(&listener, &dir, received, last));
    let clock = runner.clock_of(None);
    let sent = runner.send_unconfirmed(request(what.clone()), &clock).await;
    worker.join().unwrap();
    assert_eq!(count(), before + 1, "{what:?}, {last:?}: {sent:?}");
    sent.map(|sent| sent.delivery)
}

/// What a run would accept twice.
fn repeatable(name: &str) -> [Action; 3] {
    [
        Action::Note {
            text: name.to_owned(),
        },
        Action::Approve {
            gate: name.to_owned(),
            in_advance: true,
            seen: None,
            plan: None,
        },
        Action::Signal {
            signal: name.to_owned(),
            payload: Json::null(),
        },
    ]
}

#[tokio::test]
async fn a_recorded_request_is_not_sent_again() {
    for what in repeatable("go") {
        let failure = send(&[], what, LastAct::Records).await.unwrap_err();
        assert_eq!(failure.kind, FailureClass::Unavailable);
        assert!(failure.next.contains("windlass history"), "{failure:?}");
    }
}

#[tokio::test]
async fn a_request_that_the_history_lacks_is_recorded() {
    for what in repeatable("go") {
        let sent = send(&repeatable("other"), what, LastAct::Reads).await;
        assert_eq!(sent.unwrap(), Delivery::Offline);
    }
}

#[tokio::test]
async fn a_request_that_never_arrived_is_recorded_whatever_the_history() {
    for what in repeatable("go") {
        let sent = send(&repeatable("go"), what, LastAct::Greets).await;
        assert_eq!(sent.unwrap(), Delivery::Offline);
    }
}

#[tokio::test]
async fn a_stop_is_neither_lost_nor_doubled() {
    let history = [Action::Pause, Action::Unpause];
    for what in [Action::Pause, Action::Cancel] {
        let sent = send(&history, what.clone(), LastAct::Reads).await;
        assert_eq!(sent.unwrap(), Delivery::Offline);
        let refusal = send(&history, what, LastAct::Records).await.unwrap_err();
        assert!(refusal.message.contains("already"), "{refusal:?}");
    }
}
