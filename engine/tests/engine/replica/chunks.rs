//! Chunked histories: size limit, round trip and tamper detection.

use windlass_engine::replica::{Chunk, Growth, events, grow};
use windlass_engine::{Event, NewEvent, Record};

use crate::power::seeds::Rng;
use crate::replica::harness::{event, run};
use crate::support::seeds::seeds;

/// Small, to produce many chunks.
const LIMIT: usize = 400;

fn record(new: NewEvent) -> Record {
    let NewEvent { run, seq, at, event } = new;
    Record { global: 0, run, seq, at, event }
}

/// An event of the given size, with a newline in its recorded value.
fn note(seq: u64, bytes: usize) -> Record {
    let mut note = record(event(1, seq));
    note.event = Event::SignalReceived {
        signal: "s".to_owned(),
        payload: serde_json::from_str(&format!("[\n\"{}\"]", "x".repeat(bytes))).unwrap(),
        by: "ada".to_owned(),
    };
    note
}

/// Appends as a target would: replaces the last chunk and adds the new ones.
fn put(chunks: &mut Vec<Chunk>, records: &[Record]) {
    let Growth { grown, new } = grow(run(1), chunks.last(), records, LIMIT).unwrap();
    if let Some(grown) = grown {
        let last = chunks.pop().unwrap();
        assert!(
            grown.text.len() > last.text.len() && grown.text.starts_with(&last.text),
            "it only grows"
        );
        assert_eq!((grown.number, grown.before), (last.number, last.before));
        chunks.push(grown);
    }
    chunks.extend(new);
}

/// Catches: the limit is ignored; a partial event is put into the last chunk.
#[test]
fn records_round_trip_in_order_within_the_chunk_limit() {
    for seed in seeds(50) {
        let mut rng = Rng::of(seed);
        let mut chunks = Vec::new();
        let mut all = vec![record(event(1, 1))];
        put(&mut chunks, &all);
        while all.len() < 40 {
            let count = 1 + rng.next() % 5;
            let first = all.len() as u64 + 1;
            let records: Vec<Record> = (first..first + count)
                .map(|seq| {
                    let sizes = [10, 150, LIMIT - 100, LIMIT, 3 * LIMIT];
                    note(seq, sizes[rng.below(5)])
                })
                .collect();
            let before = chunks.len();
            put(&mut chunks, &records);
            assert!(chunks.iter().all(|chunk| chunk.text.len() <= LIMIT), "seed {seed}");
            // If interrupted before the new chunks take effect, only whole events remain.
            let left = events(run(1), &chunks[..before]).unwrap();
            assert!(left.len() >= all.len(), "seed {seed}");
            all.extend(records);
            assert_eq!(events(run(1), &chunks).unwrap(), all, "seed {seed}");
            assert_eq!(left, all[..left.len()], "seed {seed}");
        }
    }
}

/// Catches: the previous chunk's digest is not compared.
#[test]
fn changed_removed_or_moved_chunk_is_reported() {
    let mut chunks = Vec::new();
    let all: Vec<Record> =
        std::iter::once(record(event(1, 1))).chain((2..12).map(|seq| note(seq, 150))).collect();
    put(&mut chunks, &all);
    assert!(chunks.len() > 4);
    let check = |change: &dyn Fn(&mut Vec<Chunk>), expect: u32| {
        let mut changed = chunks.clone();
        change(&mut changed);
        let error = events(run(1), &changed).unwrap_err();
        assert_eq!(error.number, expect, "{error}");
    };
    check(&|chunks| chunks[1].text[7] ^= 1, 3);
    check(&|chunks| drop(chunks.remove(2)), 3);
    check(&|chunks| chunks.swap(1, 2), 2);
    check(&|chunks| chunks[1].run = run(2), 2);
    check(&|chunks| chunks[0].before[0] = 1, 1);
    // No chunk covers the last one, so the target must keep its digest.
    let last = chunks.last().unwrap().digest();
    let mut changed = chunks.clone();
    changed.last_mut().unwrap().text.pop();
    assert_ne!(changed.last().unwrap().digest(), last);
}

/// Catches: unknown events count as damage; the format is not checked.
#[test]
fn an_event_of_a_newer_windlass_is_named() {
    let check = |line: &str, expect: &str| {
        let chunk =
            Chunk { run: run(1), number: 1, before: [0; 32], text: line.as_bytes().to_owned() };
        let error = events(run(1), &[chunk]).unwrap_err().to_string();
        assert_eq!(error, expect);
    };
    let newer = "from a newer windlass";
    check(
        r#"{"format":1,"seq":7,"at":0,"event":{"MoonRose":{}}}"#,
        &format!("event 7 is a MoonRose, {newer}"),
    );
    check(
        r#"{"format":2,"seq":7,"at":0,"event":{"TimerFired":{"command":3}}}"#,
        &format!("event 7 has format 2, {newer}"),
    );
}
