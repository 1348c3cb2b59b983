//! Runs written straight into a journal, while no server holds it.
//!
//! No kubeconfig is known for their clusters, so a server shows them and takes requests for them,
//! but does not drive them.

use std::path::Path;
use std::sync::Arc;

use serde_json::json;
use windlass_engine::journal::{DiskJournal, Journal as _, JournalOptions};
use windlass_engine::{
    ActivityError, Clock, CommandId, Effect, Event, Json, NewEvent, ParkReason, RunId, SystemClock,
    Timestamp,
};

use super::wait::try_until;

/// Html that sets `window.injected` if a browser runs it, quotes, and a direction mark.
pub const HOSTILE: &str = "\"'></textarea></title><script>window.injected=1</script>\
                           <img id=injected src=x onerror=window.injected=1>&amp;\u{202e}HOSTILE";

/// The gate of [`gated`] and [`hostile`].
pub const GATE: &str = "release-pool-worker";

const SECONDS_BETWEEN_EVENTS: i64 = 7;

/// Stays well below the size limit of a commit.
const EVENTS_PER_COMMIT: usize = 1000;

const SITE: &str = "workflows/src/eus_update.rs:70";

/// Runs on different clusters, each with a temporary change and a step that is out of attempts.
pub fn parked(journal: &Path, runs: usize) -> Vec<RunId> {
    let history = |_| {
        let summary = "pause pool infra";
        let mut events = vec![started("ana@bastion"), held("pool worker is paused")];
        events.extend((1..=20).flat_map(drained));
        events.extend([
            scheduled(21, summary),
            exhausted(21, summary, "machineconfigpool infra was changed"),
        ]);
        events
    };
    write(journal, (0..runs).map(history))
}

/// An open run with this many events. The last is a note: `the last event`.
pub fn long(journal: &Path, events: usize) -> RunId {
    let mut history = vec![started("ana@bastion")];
    history.extend((0..).flat_map(drained).take(events.saturating_sub(2)));
    history.push(note("ana@bastion", "the last event"));
    write(journal, [history])[0]
}

/// A run that waits at [`GATE`] with this text.
pub fn gated(journal: &Path, text: &str) -> RunId {
    let mut events = vec![started("ana@bastion"), held("pool worker is paused")];
    events.extend(drained(1));
    events.push(gate(2, text));
    write(journal, [events])[0]
}

/// The history of an offline migration on this cluster, just after its switch.
pub fn outage(cluster: &str) -> Vec<Event> {
    let text = "the migration is not finished. To continue: windlass adopt-procedure sdn-to-ovn";
    let events = serde_json::json!([
        {"RunStarted": {"workflow": "sdn-to-ovn", "revision": 1, "build": "0.3.0", "input": {},
            "cluster": cluster, "by": "ana"}},
        {"ChangeHeld": {"command": 0, "key": "network-migration", "text": text,
            "prior": "OpenShiftSDN"}},
        {"ActivityScheduled": {"command": 1, "activity": "switch-network-plugin",
            "class": "irreversible", "input": {}, "summary": "switch", "site": "a.rs:1"}},
        {"ActivityCompleted": {"command": 1, "attempt": 1, "output": null}},
    ]);
    serde_json::from_str(&events.to_string()).expect("they are events")
}

/// Withdraws the gate of a run from [`gated`], and opens it again with another text.
pub fn reword_gate(journal: &Path, run: RunId, text: &str) {
    let withdrawn = Event::CommandCancelled { command: CommandId(3), target: CommandId(2) };
    continue_with(journal, run, vec![withdrawn, gate(4, text)]);
}

/// Ends an open run well.
pub fn complete(journal: &Path, run: RunId) {
    let output = Json::null();
    continue_with(journal, run, vec![Event::RunCompleted { output }]);
}

fn continue_with(journal: &Path, run: RunId, events: Vec<Event>) {
    let mut journal = open(journal);
    let heads = journal.runs().expect("the journal can be read");
    let head = heads.iter().find(|head| head.run == run);
    let next_seq = head.expect("the run exists").last_seq + 1;
    append(&mut journal, run, next_seq, events);
    Box::new(journal).close().expect("the journal closes");
}

/// A parked run with an open gate, and with [`HOSTILE`] in every free text.
pub fn hostile(journal: &Path) -> RunId {
    let events = vec![
        started(HOSTILE),
        held(HOSTILE),
        scheduled(1, HOSTILE),
        completed(1, HOSTILE),
        note(HOSTILE, HOSTILE),
        gate(2, HOSTILE),
        scheduled(3, HOSTILE),
        exhausted(3, HOSTILE, HOSTILE),
    ];
    write(journal, [events])[0]
}

/// Writes each history as a run with its last event now, by default on a cluster of its own.
pub fn write(journal: &Path, histories: impl IntoIterator<Item = Vec<Event>>) -> Vec<RunId> {
    let mut journal = open(journal);
    let mut runs = Vec::new();
    for mut events in histories {
        let run = RunId::generate(SystemClock.now());
        if let Some(Event::RunStarted { cluster, workflow, .. }) = events.first_mut()
            && workflow != "fleet"
        {
            cluster.get_or_insert(format!("{run:#}-7f5e-406b-8935-511eb534ed92"));
        }
        append(&mut journal, run, 1, events);
        runs.push(run);
    }
    Box::new(journal).close().expect("the journal closes");
    runs
}

/// Writes a history under a given id.
pub fn write_as(journal: &Path, run: RunId, events: Vec<Event>) {
    let mut journal = open(journal);
    append(&mut journal, run, 1, events);
    Box::new(journal).close().expect("the journal closes");
}

/// A process that a parallel test spawns holds the lock, too, between fork and exec.
fn open(dir: &Path) -> DiskJournal {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    try_until("the journal's lock", || {
        DiskJournal::open(dir, &clock, JournalOptions::default()).map_err(|e| e.to_string())
    })
}

fn append(journal: &mut DiskJournal, run: RunId, first_seq: u64, events: Vec<Event>) {
    let now = SystemClock.now().as_micros();
    let count = i64::try_from(events.len()).expect("a history is not that long");
    // Only a new run can be dated back.
    let gap = if first_seq == 1 { SECONDS_BETWEEN_EVENTS } else { 0 };
    let times = (0..count).rev().map(|later| now - later * gap * 1_000_000);
    let numbered = (first_seq..).zip(times).zip(events);
    let events: Vec<NewEvent> = numbered
        .map(|((seq, micros), event)| NewEvent {
            run,
            seq,
            at: Timestamp::from_micros(micros),
            event,
        })
        .collect();
    for commit in events.chunks(EVENTS_PER_COMMIT) {
        journal.append(commit).expect("the journal takes it");
    }
}

fn started(by: &str) -> Event {
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60});
    Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(&input).expect("it is JSON"),
        cluster: None,
        by: by.to_owned(),
    }
}

fn held(text: &str) -> Event {
    Event::ChangeHeld {
        command: CommandId(0),
        key: "pool/worker/paused".to_owned(),
        text: text.to_owned(),
        prior: Json::of(&false).expect("it is JSON"),
    }
}

fn drained(step: u32) -> [Event; 2] {
    [
        scheduled(step, &format!("drain node worker-{step}")),
        completed(step, &format!("worker-{step} has no pods left")),
    ]
}

fn scheduled(step: u32, summary: &str) -> Event {
    Event::ActivityScheduled {
        command: CommandId(step),
        activity: "pause-pool".to_owned(),
        class: Effect::Declare,
        input: Json::of(&json!({"pool": "worker"})).expect("it is JSON"),
        summary: summary.to_owned(),
        site: SITE.to_owned(),
        approval: None,
    }
}

fn completed(step: u32, evidence: &str) -> Event {
    Event::ActivityCompleted {
        command: CommandId(step),
        attempt: 1,
        output: Json::of(&json!({"seen": evidence})).expect("it is JSON"),
        evidence: Some(evidence.to_owned()),
    }
}

fn exhausted(step: u32, summary: &str, error: &str) -> Event {
    let why = ParkReason::RetriesExhausted {
        command: CommandId(step),
        summary: summary.to_owned(),
        attempts: 10,
        error: ActivityError::transient("conflict", error),
    };
    Event::RunParked { why }
}

fn gate(step: u32, text: &str) -> Event {
    Event::GateOpened {
        command: CommandId(step),
        gate: GATE.to_owned(),
        text: text.to_owned(),
        site: SITE.to_owned(),
    }
}

fn note(by: &str, text: &str) -> Event {
    Event::NoteAdded { by: by.to_owned(), text: text.to_owned() }
}
