//! The codec: confidentiality, round trips and size.

use std::ops::ControlFlow;
use std::sync::Arc;

use serde_json::json;
use windlass_engine::journal::{
    Codec, CodedJournal, Encryption, Journal, JournalError, MAX_PAYLOAD_BYTES, MemoryJournal,
    OperationalNote, verify,
};
use windlass_engine::{Event, NewEvent, Timestamp};

use crate::journal_suite::support::{assert_history, event, files, history, open, run};

fn coded(inner: impl Journal + 'static, key: u8) -> CodedJournal {
    CodedJournal::new(Box::new(inner), Arc::new(Encryption::new([key; 32])))
}

fn events(journal: &mut dyn Journal, number: u8) -> Vec<Event> {
    history(journal, run(number)).into_iter().map(|record| record.event).collect()
}

fn append(journal: &mut dyn Journal, number: u8, events: &[Event]) -> Result<(), JournalError> {
    let placed = (1..)
        .zip(events)
        .map(|(seq, new)| NewEvent { event: new.clone(), ..event(run(number), seq) });
    journal.append(&placed.collect::<Vec<_>>())
}

/// Every kind of event that has values or free text, with a secret in each.
fn events_with_secrets() -> Vec<Event> {
    let secret = "card 4242 \"é\"\n";
    let mut all = json!({
        "class": windlass_engine::Effect::Once,
        "verdict": "cannot_tell",
        "due_at": Timestamp::from_micros(1),
    });
    for (names, value) in [
        ("revision command attempt attempts seconds", json!(1)),
        ("workflow build host activity site signal gate key", json!("name")),
        ("by from reason summary evidence why text seen plan message", json!(secret)),
        ("input output payload prior", json!({secret: [1.5, null]})),
        ("error", json!(windlass_engine::ActivityError::permanent("code", secret))),
    ] {
        names.split(' ').for_each(|name| all[name] = value.clone());
    }
    let kinds = "RunStarted RunAdopted ActivityScheduled ActivityCompleted ActivityRetryScheduled \
         ActivityFailed ActivityInDoubt ActivityProbed TimerStarted SignalReceived GateOpened \
         GateApproved GateRejected ChangeHeld CancelRequested RunUnparked RunPaused RunUnpaused \
         RetryRequested StepSkipped StepMarkedDone TimeoutChanged NoteAdded RunCompleted";
    let parks = ["RetriesExhausted", "InDoubt", "Nondeterminism", "Unsupported"];
    let parks = parks.map(|why| json!({"RunParked": {"why": {why: all}}}));
    let ends = ["RunFailed", "RunCancelled"].map(|kind| json!({kind: {"error": secret}}));
    let events = kinds.split(' ').map(|kind| json!({kind: all})).chain(parks).chain(ends);
    events.map(|event| serde_json::from_str(&event.to_string()).unwrap()).collect()
}

#[test]
fn no_value_or_text_reaches_the_disk_and_all_come_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = coded(open(dir.path()), 1);
    let note = OperationalNote {
        run: run(1),
        at: Timestamp::from_micros(1),
        command: None,
        text: "card 4242".to_owned(),
    };
    append(&mut journal, 1, &events_with_secrets()).unwrap();
    journal.note(note.clone());
    assert_eq!(
        (events(&mut journal, 1), journal.notes(run(1))),
        (events_with_secrets(), vec![note])
    );
    let sizes: Vec<usize> =
        events_with_secrets().iter().map(|event| journal.stored_bytes(event)).collect();
    drop(journal);
    for file in files(dir.path()) {
        assert!(
            !String::from_utf8_lossy(&std::fs::read(&file).unwrap()).contains("card 4242"),
            "{}",
            file.display()
        );
    }
    assert_eq!(verify(dir.path()).unwrap().damage, None);
    assert!(
        events(&mut open(dir.path()), 1)
            .iter()
            .map(|event| serde_json::to_vec(event).unwrap().len())
            .eq(sizes)
    );
}

#[test]
fn data_that_looks_like_an_envelope_comes_back_as_it_was() {
    let mut plain = MemoryJournal::new();
    let mut journal = coded(plain.clone(), 1);
    append(&mut journal, 1, &events_with_secrets()).unwrap();
    let envelopes = events(&mut plain, 1);
    append(&mut journal, 2, &envelopes).unwrap();
    append(&mut plain, 3, &envelopes).unwrap();
    assert_eq!(events(&mut journal, 2), envelopes);
    assert_eq!(events(&mut journal, 3), envelopes);
}

#[test]
fn wrong_key_fails_and_earlier_key_still_decrypts() {
    let mut plain = MemoryJournal::new();
    plain.append(&[event(run(1), 1), event(run(1), 2)]).unwrap();
    coded(plain.clone(), 1).append(&[event(run(1), 3)]).unwrap();
    let mut rotated = CodedJournal::new(
        Box::new(plain.clone()),
        Arc::new(Encryption::new([2; 32]).or_earlier([1; 32])),
    );
    rotated.append(&[event(run(1), 4)]).unwrap();
    assert_history(&mut rotated, run(1), 4);
    for (key, seq) in [(2, 3), (1, 4)] {
        let replayed = coded(plain.clone(), key).replay(run(1), &mut |record| {
            assert!(record.seq < seq);
            ControlFlow::Continue(())
        });
        let expect = format!(
            "decoding event {seq} of run {:#}: the encryption key is wrong, or the data was \
             changed",
            run(1)
        );
        assert_eq!(replayed.unwrap_err().to_string(), expect);
    }
}

#[test]
fn encryption_never_repeats_and_notices_every_change() {
    let codec = Encryption::new([1; 32]);
    let stored = codec.encode(b"card").unwrap();
    assert_ne!(stored[25..], codec.encode(b"card").unwrap()[25..]);
    for at in 0..stored.len() {
        let mut changed = stored.clone();
        changed[at] ^= 1;
        assert!(codec.decode(&changed).is_err() && codec.decode(&stored[..at]).is_err());
    }
    assert_eq!(format!("{codec:?}"), "Encryption { .. }");
}

#[test]
fn memory_and_disk_have_the_same_size_limit() {
    let dir = tempfile::tempdir().unwrap();
    let sized = |length| Event::RunFailed { error: "x".repeat(length) };
    for journal in [&mut MemoryJournal::new() as &mut dyn Journal, &mut open(dir.path())] {
        let room = MAX_PAYLOAD_BYTES - journal.stored_bytes(&sized(0));
        let refused = append(journal, 1, &[sized(0), sized(room + 1)]);
        assert!(
            matches!(refused, Err(JournalError::TooLarge { seq: 2, bytes, .. }) if bytes == MAX_PAYLOAD_BYTES + 1)
        );
        append(journal, 1, &[sized(room)]).unwrap();
    }
}
