use std::sync::Arc;

use super::*;
use crate::journal::MemoryJournal;
use crate::json::Json;
use crate::{
    Gate, Registry, SystemClock, Until, Worker, WorkerOptions, WorkflowContext, WorkflowResult,
};

async fn gated(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    ctx.gate(Gate::new("go", "Shall it?")).await.map(|approval| approval.by)
}

fn request(what: Action) -> Request {
    Request { run: RunId::from_bytes([7; 16]), by: "ana".to_owned(), reason: None, what }
}

fn start(cluster: Option<&str>) -> Action {
    Action::Start {
        workflow: "gated".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::null(),
        cluster: cluster.map(str::to_owned),
        approvals: Vec::new(),
        plan: None,
    }
}

fn approve(gate: &str) -> Action {
    Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None }
}

/// A worker for cluster `here` that listens in `dir`.
fn serve(dir: &Path) -> WorkerHandle {
    let registry = Registry::new().workflow("gated", 1, gated);
    let options = WorkerOptions { until: Until::Stopped, ..WorkerOptions::default() };
    let worker =
        Worker::new(Box::new(MemoryJournal::new()), registry, Arc::new(SystemClock), options);
    let handle = worker.handle();
    let listener = Listener::bind(dir).expect("the socket can be bound");
    tokio::spawn(listener.serve(handle.clone(), Some("here".to_owned())));
    tokio::spawn(worker.run());
    handle
}

async fn next_event(watch: &mut Watch) -> Event {
    loop {
        match watch.next().await.expect("the connection holds").expect("the worker lives") {
            WorkerEvent::Update(Update::Recorded(record)) => return record.event.clone(),
            WorkerEvent::Update(Update::Progress(_) | Update::Status { .. })
            | WorkerEvent::Missed(_) => {}
        }
    }
}

#[tokio::test]
async fn requests_are_applied_or_refused_over_the_socket() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    serve(dir.path());
    let mut remote = Remote::connect(dir.path()).await.expect("the worker listens");
    let other = remote.send(request(start(Some("there")))).await;
    assert!(matches!(other, Err(RemoteError::OtherCluster { worker }) if worker == "here"));
    let run = request(Action::Cancel).run;
    assert_eq!(
        remote.send(request(approve("go"))).await.expect("it answers"),
        Err(Refusal::NoSuchRun { run })
    );
    assert_eq!(remote.send(request(start(Some("here")))).await.expect("it answers"), Ok(()));
    let shut = remote.send(request(approve("stop"))).await.expect("it answers");
    assert_eq!(
        shut,
        Err(Refusal::GateNotOpen { run, gate: "stop".to_owned(), open: vec!["go".to_owned()] })
    );
    assert_eq!(remote.send(request(approve("go"))).await.expect("it answers"), Ok(()));
    assert_eq!(remote.progress().await.expect("it answers"), Vec::new());
}

fn assert_ends_right_after_unpause(received: &[Event]) {
    let kinds: Vec<bool> =
        received.iter().map(|event| matches!(event, Event::RunUnpaused { .. })).collect();
    assert_eq!(
        kinds.iter().rposition(|unpaused| *unpaused),
        Some(received.len() - 2),
        "{received:?}"
    );
}

#[tokio::test]
async fn overrides_go_through_the_socket_and_come_back_refused_in_full() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let handle = serve(dir.path());
    let mut watch =
        Remote::connect(dir.path()).await.expect("it listens").watch().await.expect("it answers");
    let mut remote = Remote::connect(dir.path()).await.expect("the worker listens");
    let mut send = async |what: Action| {
        let signed = Request { reason: Some("because".to_owned()), ..request(what) };
        remote.send(signed).await.expect("it answers")
    };
    let run = request(Action::Cancel).run;
    assert_eq!(send(start(None)).await, Ok(()));
    let text = "hm".to_owned();
    assert_eq!(send(Action::Note { text }).await, Ok(()));
    assert_eq!(send(Action::Pause).await, Ok(()));
    assert_eq!(
        send(Action::Pause).await,
        Err(Refusal::AlreadyPaused { run, by: "ana".to_owned() })
    );
    let open = vec!["#0 (gate go)".to_owned()];
    let step = || "await-pool".to_owned();
    assert_eq!(
        send(Action::Skip { step: step() }).await,
        Err(Refusal::NoSuchStep { run, step: step(), open })
    );
    let gate = "go".to_owned();
    let asked = crate::control::text_digest("Shall it?");
    let approve = |seen: &str| Action::Approve {
        gate: gate.clone(),
        in_advance: false,
        seen: Some(seen.to_owned()),
        plan: None,
    };
    let other =
        Refusal::OtherText { run, gate: gate.clone(), seen: "0".repeat(16), asked: asked.clone() };
    assert_eq!(send(approve(&"0".repeat(16))).await, Err(other));
    // The approval answers the gate, but the run ends only when it is unpaused.
    assert_eq!(send(approve(&asked)).await, Ok(()));
    assert_eq!(send(Action::Unpause).await, Ok(()));
    let mut received = Vec::new();
    while !received.last().is_some_and(Event::ends_run) {
        received.push(next_event(&mut watch).await);
    }
    assert_ends_right_after_unpause(&received);
    handle.stop();
}

#[tokio::test]
async fn watcher_receives_each_event_and_the_end() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let handle = serve(dir.path());
    let mut watch =
        Remote::connect(dir.path()).await.expect("it listens").watch().await.expect("it answers");
    let mut teller = Remote::connect(dir.path()).await.expect("it listens");
    for what in [start(None), approve("go")] {
        teller.send(request(what)).await.expect("it answers").expect("it is not refused");
    }
    assert!(matches!(next_event(&mut watch).await, Event::RunStarted { .. }));
    assert!(matches!(next_event(&mut watch).await, Event::GateOpened { .. }));
    assert!(matches!(next_event(&mut watch).await, Event::GateApproved { .. }));
    assert!(next_event(&mut watch).await.ends_run());
    handle.stop();
}

#[tokio::test]
async fn path_may_exceed_the_socket_address_limit() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let deep = root.path().join("d".repeat(100)).join("e".repeat(100));
    std::fs::create_dir_all(&deep).expect("it can be made");
    serve(&deep);
    let mut remote = Remote::connect(&deep).await.expect("the worker listens");
    assert_eq!(remote.progress().await.expect("it answers"), Vec::new());
}

#[tokio::test]
async fn stale_socket_means_no_worker_and_is_replaced() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert!(matches!(Remote::connect(dir.path()).await, Err(RemoteError::NoWorker)));
    let killed = UnixListener::bind(dir.path().join(SOCKET)).expect("it can be bound");
    // A test beside this one may be starting a child, which has a copy.
    let _ = rustix::net::shutdown(&killed, rustix::net::Shutdown::Both);
    drop(killed);
    assert!(dir.path().join(SOCKET).exists(), "a killed worker leaves its socket");
    assert!(matches!(Remote::connect(dir.path()).await, Err(RemoteError::NoWorker)));
    serve(dir.path());
    assert!(Remote::connect(dir.path()).await.is_ok());
}

/// Catches: a worker that has stopped looks suspended, because a child process was just starting.
#[tokio::test]
async fn a_copy_of_a_closed_socket_takes_no_connection() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let bound = Listener::bind(dir.path()).expect("it can be bound");
    let _inherited = rustix::io::fcntl_dupfd_cloexec(&bound.listener, 0).expect("it can be copied");
    drop(bound);
    assert!(matches!(Remote::connect(dir.path()).await, Err(RemoteError::NoWorker)));
}

/// Catches: a worker that stops late removes the socket of the next one.
#[tokio::test]
async fn a_listener_unlinks_only_its_own_socket() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let earlier = Listener::bind(dir.path()).expect("it can be bound");
    let later = Listener::bind(dir.path()).expect("it can be bound");
    earlier.unlink().expect("it can look");
    assert!(Remote::connect(dir.path()).await.is_ok());
    later.unlink().expect("it can be removed");
    assert!(matches!(Remote::connect(dir.path()).await, Err(RemoteError::NoWorker)));
}

/// Catches: without `/proc`, a journal in a deep directory has no socket, or links are left behind.
#[tokio::test]
async fn a_link_reaches_the_socket_of_a_deep_directory() {
    let top = tempfile::tempdir().expect("a temporary directory");
    let dir = top.path().join("d".repeat(120));
    std::fs::create_dir(&dir).expect("it can be made");
    let address = SocketAddress::linked(&dir).expect("it can be linked");
    let short = address.path();
    let _listener = UnixListener::bind(&short).expect("the path is short enough");
    drop(address);
    assert!(!short.parent().expect("it is in the link").is_symlink());
    assert!(Remote::connect(&dir).await.is_ok());
}

#[tokio::test]
async fn unknown_request_gets_an_error_response() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    serve(dir.path());
    let mut remote = Remote::connect(dir.path()).await.expect("the worker listens");
    remote.wire.send(&"retire").await.expect("it is sent");
    assert!(matches!(remote.answer().await, Ok(WireResponse::Unreadable(_))));
    assert_eq!(remote.progress().await.expect("the connection still serves"), Vec::new());
}
