//! What every `Journal` must do. Self-contained, since the tests of the journal in etcd include it.

use std::ops::ControlFlow;

use windlass_engine::journal::{Journal, JournalError, OperationalNote, RunHead};
use windlass_engine::{CommandId, Event, Json, NewEvent, Record, RunId, Timestamp};

/// Reopens the same journal.
pub(crate) type Open<'a> = &'a mut dyn FnMut() -> Box<dyn Journal>;

pub(crate) fn assert_contract(open: Open<'_>) {
    assert_keeps_order(open);
    assert_refuses_conflicts_and_gaps(open);
    assert_replay_can_stop(open);
    assert_lists_runs(open);
    assert_bounds_notes(open);
}

fn assert_keeps_order(open: Open<'_>) {
    let mut journal = open();
    assert_eq!((journal.incarnation(), journal.runs().unwrap()), (1, Vec::new()));
    journal.append(&[]).unwrap();
    fill(journal.as_mut(), 40);
    assert_history(journal.as_mut(), run(1), 40);
    assert_history(journal.as_mut(), run(2), 40);
    assert_eq!(history(journal.as_mut(), run(9)), Vec::new(), "an unknown run has no records");
    journal.close().unwrap();
    let mut journal = open();
    assert_eq!(journal.incarnation(), 2);
    assert_history(journal.as_mut(), run(1), 40);
    journal.append(&[event(run(1), 41)]).unwrap();
    assert_history(journal.as_mut(), run(1), 41);
    let globals: Vec<u64> =
        history(journal.as_mut(), run(2)).iter().map(|record| record.global).collect();
    assert!(globals.is_sorted_by(|one, next| one < next), "{globals:?}");
}

fn assert_refuses_conflicts_and_gaps(open: Open<'_>) {
    let mut journal = open();
    let mut check = |seqs: &[u64], wanted: u64, free: u64| {
        let events: Vec<_> = seqs.iter().map(|seq| event(run(3), *seq)).collect();
        match journal.append(&events) {
            Err(JournalError::Conflict { run: of, expected, found }) => {
                assert_eq!((of, expected, found), (run(3), wanted, free));
            }
            other => panic!("{seqs:?}: {other:?}"),
        }
        assert_eq!(
            history(journal.as_mut(), run(3)),
            Vec::new(),
            "nothing of a refused commit is written"
        );
    };
    check(&[0], 0, 1);
    check(&[2], 2, 1);
    check(&[1, 1], 1, 2);
    check(&[1, 3], 3, 2);
    journal.append(&[event(run(3), 1), event(run(3), 2)]).unwrap();
    assert!(matches!(
        journal.append(&[event(run(3), 2)]),
        Err(JournalError::Conflict { expected: 2, found: 3, .. })
    ));
    assert_history(journal.as_mut(), run(3), 2);
}

fn assert_replay_can_stop(open: Open<'_>) {
    let mut journal = open();
    let mut seen = 0;
    let mut each = |record: Record| {
        seen = record.seq;
        if record.seq == 7 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    journal.replay(run(1), &mut each).unwrap();
    assert_eq!(seen, 7);
}

fn assert_lists_runs(open: Open<'_>) {
    let mut journal = open();
    journal.append(&[event(run(0), 1), ending(run(2), 41)]).unwrap();
    let expect = [(1, 41, false), (2, 41, true), (3, 2, false), (0, 1, false)]
        .map(|(n, last_seq, ended)| RunHead { run: run(n), last_seq, ended });
    assert_eq!(journal.runs().unwrap(), expect, "the oldest first");
    journal.close().unwrap();
    assert_eq!(open().runs().unwrap(), expect);
}

fn assert_bounds_notes(open: Open<'_>) {
    let note = |n: i64| OperationalNote {
        run: run(1),
        at: Timestamp::from_micros(n),
        command: None,
        text: format!("note {n}"),
    };
    let mut journal = open();
    for n in 0..1_500 {
        journal.note(note(n));
        // Let the stream catch up, since it may drop notes under load.
        if n % 500 == 0 {
            journal.notes(run(1));
        }
    }
    assert_eq!(journal.notes(run(1)), (500..1_500).map(note).collect::<Vec<_>>());
    assert_eq!(journal.notes(run(2)), Vec::new());
    journal.close().unwrap();
    let mut journal = open();
    journal.note(note(1_500));
    assert_eq!(journal.notes(run(1)), (501..=1_500).map(note).collect::<Vec<_>>());
}

pub(crate) fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

/// An event whose content depends on its position.
pub(crate) fn event(run: RunId, seq: u64) -> NewEvent {
    let command = CommandId(u32::try_from(seq).unwrap());
    let event = match seq % 3 {
        1 => Event::SignalReceived {
            signal: format!("signal-{seq}"),
            payload: Json::of(&seq).unwrap(),
            by: "ada".to_owned(),
        },
        2 => Event::TimerFired { command },
        _ => Event::ActivityCompleted {
            command,
            attempt: 1,
            output: Json::of(&[seq, seq]).unwrap(),
            evidence: None,
        },
    };
    NewEvent { run, seq, at: Timestamp::from_micros(1_000 + i64::from(command.0)), event }
}

pub(crate) fn ending(run: RunId, seq: u64) -> NewEvent {
    NewEvent { event: Event::RunCompleted { output: Json::null() }, ..event(run, seq) }
}

/// Two runs with `each` events each, in commits of up to three.
pub(crate) fn fill(journal: &mut dyn Journal, each: u64) {
    let events: Vec<NewEvent> =
        (1..=each).flat_map(|seq| [event(run(1), seq), event(run(2), seq)]).collect();
    let mut rest = events.as_slice();
    let mut size = 1;
    while !rest.is_empty() {
        let (commit, after) = rest.split_at(size.min(rest.len()));
        journal.append(commit).unwrap();
        (rest, size) = (after, size % 3 + 1);
    }
}

pub(crate) fn history(journal: &mut dyn Journal, run: RunId) -> Vec<Record> {
    let mut records = Vec::new();
    journal
        .replay(run, &mut |record| {
            records.push(record);
            ControlFlow::Continue(())
        })
        .unwrap();
    records
}

/// Asserts a run's sequence numbers and events.
pub(crate) fn assert_history(journal: &mut dyn Journal, run: RunId, count: u64) {
    let found: Vec<NewEvent> = history(journal, run)
        .into_iter()
        .map(|Record { run, seq, at, event, .. }| NewEvent { run, seq, at, event })
        .collect();
    let expect: Vec<NewEvent> = (1..=count).map(|seq| event(run, seq)).collect();
    assert_eq!(found, expect);
}
