//! A fictional format 0: `TimerFired` called its command `timer`, one `GateDecided` event covered
//! two current ones, and the `seconds` of `TimeoutChanged` were minutes.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use serde_json::json;

use super::*;
use crate::event::{Event, NewEvent, Record};
use crate::ids::{CommandId, RunId};
use crate::journal::frame::{FRAME_HEADER_BYTES, FrameHeader};
use crate::journal::segment::{self, SegmentHeader};
use crate::journal::{
    Damage, DiskJournal, Examined, Journal, JournalError, JournalOptions, JournalReader,
    ReplaySource, examine, refuse_newer, verify,
};
use crate::replica::{Directory, ReplicaTarget, read_directory};
use crate::time::{Clock, SystemClock, Timestamp};

fn run() -> RunId {
    RunId::from_bytes([7; 16])
}

pub(super) fn from_format_0(event: &mut Value) -> Result<(), String> {
    let Some((kind, mut fields)) = event
        .as_object()
        .and_then(|event| event.iter().next())
        .map(|(k, v)| (k.clone(), v.clone()))
    else {
        return Err("it has no kind".to_owned());
    };
    let mut take = |name: &str| {
        fields
            .as_object_mut()
            .and_then(|fields| fields.remove(name))
            .ok_or(format!("it has no `{name}`"))
    };
    match kind.as_str() {
        "TimeoutChanged" => {
            let minutes =
                event["TimeoutChanged"]["seconds"].as_u64().ok_or("its time is no number")?;
            event["TimeoutChanged"]["seconds"] = json!(minutes * 60);
        }
        "TimerFired" => *event = json!({"TimerFired": {"command": take("timer")?}}),
        "GateDecided" => {
            let kind = if take("yes")? == true { "GateApproved" } else { "GateRejected" };
            let gate = take("gate")?;
            let by = take("by")?;
            *event = json!({kind: {"gate": gate, "by": by}});
        }
        _ => {}
    }
    Ok(())
}

/// Events in format 0 and in the current format.
fn known() -> [(&'static str, Event); 4] {
    let gate = || ("go".to_owned(), "ada".to_owned());
    let (gate_2, by_2) = gate();
    let (gate, by) = gate();
    [
        (
            r#"{"TimeoutChanged":{"command":3,"seconds":2,"by":"ada","reason":"a slow disk"}}"#,
            Event::TimeoutChanged {
                command: CommandId(3),
                seconds: 120,
                by: "ada".to_owned(),
                reason: "a slow disk".to_owned(),
            },
        ),
        (r#"{"TimerFired":{"timer":3}}"#, Event::TimerFired { command: CommandId(3) }),
        (
            r#"{"GateDecided":{"gate":"go","yes":true,"by":"ada"}}"#,
            Event::GateApproved {
                gate,
                by,
                reason: None,
                in_advance: false,
                seen: None,
                plan: None,
            },
        ),
        (
            r#"{"GateDecided":{"gate":"go","yes":false,"by":"ada"}}"#,
            Event::GateRejected { gate: gate_2, by: by_2, reason: None },
        ),
    ]
}

fn today() -> Vec<Event> {
    known().map(|(_, event)| event).to_vec()
}

/// Writes one run's log, with the given format and payloads per segment.
fn lay_down(dir: &Path, segments: &[(u32, &[&str])]) {
    let log = dir.join("log");
    fs::create_dir_all(&log).unwrap();
    let mut global = 1;
    let mut prev = [0; 32];
    for (segment, (format, payloads)) in (1..).zip(segments) {
        let header = SegmentHeader {
            format: JournalFormat(*format),
            segment,
            first_global: global,
            commit: global,
            prev,
        };
        let mut bytes = header.encode().unwrap().to_vec();
        for payload in *payloads {
            let header = FrameHeader {
                length: u32::try_from(payload.len()).unwrap(),
                global,
                run: run(),
                seq: global,
                at: Timestamp::from_micros(1),
                commit: global,
                incarnation: 4,
                last_of_commit: true,
                ends_run: false,
                prev,
            };
            let mut frame = [&[0; FRAME_HEADER_BYTES], payload.as_bytes()].concat();
            header.seal(&mut frame).unwrap();
            prev = crate::journal::frame::hash(&frame);
            bytes.extend(frame);
            global += 1;
        }
        fs::write(segment::path(&log, segment), bytes).unwrap();
    }
}

/// A journal of two segments of format 0.
fn old_journal() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let texts = known().map(|(text, _)| text);
    lay_down(dir.path(), &[(0, &texts[..2]), (0, &texts[2..])]);
    dir
}

fn open(dir: &Path, replay_from: ReplaySource) -> DiskJournal {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    DiskJournal::open(dir, &clock, JournalOptions { replay_from, ..JournalOptions::default() })
        .unwrap()
}

fn replayed(journal: &mut DiskJournal) -> Vec<Event> {
    let mut events = Vec::new();
    let each = &mut |record: Record| {
        events.push(record.event);
        ControlFlow::Continue(())
    };
    journal.replay(run(), each).unwrap();
    events
}

fn read(dir: &Path) -> Vec<Event> {
    JournalReader::open(dir).unwrap().records().map(|record| record.unwrap().event).collect()
}

fn note(seq: u64) -> NewEvent {
    let event = Event::NoteAdded { by: "bo".to_owned(), text: format!("note {seq}") };
    NewEvent { run: run(), seq, at: Timestamp::from_micros(2), event }
}

fn segments(dir: &Path) -> Vec<Vec<u8>> {
    let log = dir.join("log");
    segment::list(&log)
        .unwrap()
        .into_iter()
        .map(|number| fs::read(segment::path(&log, number)).unwrap())
        .collect()
}

/// A step that puts the event into a list with this number.
fn wrap<const NUMBER: u32>(event: &mut Value) -> Result<(), String> {
    if NUMBER == 0 {
        return Err("no".to_owned());
    }
    *event = json!([event, NUMBER]);
    Ok(())
}

/// Catches: steps run in the wrong order; one too few is skipped.
#[test]
fn remaining_upgrade_steps_apply_in_order() {
    let steps: [Upcaster; 3] = [wrap::<1>, wrap::<2>, wrap::<0>];
    assert_eq!(upcast_with(&steps[..2], "0", 0), Ok(Cow::Owned("[[0,1],2]".to_owned())));
    assert_eq!(upcast_with(&steps[..2], "0", 1), Ok(Cow::Owned("[0,2]".to_owned())));
    assert_eq!(upcast_with(&steps[..2], " 0", 2), Ok(Cow::Borrowed(" 0")));
    assert_eq!(upcast_with(&steps, "0", 0), Err("no".to_owned()));
    assert!(upcast_with(&steps, "0 0", 0).is_err());
}

/// Catches: every segment is read as the current format.
#[test]
fn old_journal_is_upgraded_on_read() {
    let dir = old_journal();
    assert_eq!(read(dir.path()), today());
    let report = verify(dir.path()).unwrap();
    assert_eq!((report.records, report.segments, report.damage), (4, 2, None));
    refuse_newer(dir.path()).unwrap();
}

/// Catches: an old segment is appended to.
#[test]
fn old_journal_continues_in_a_current_format_segment() {
    let dir = old_journal();
    let before = segments(dir.path());
    for round in 0..2 {
        let mut journal = open(dir.path(), ReplaySource::Cheapest);
        journal.append(&[note(5 + 2 * round)]).unwrap();
        journal.append(&[note(6 + 2 * round)]).unwrap();
    }
    let after = segments(dir.path());
    assert_eq!(after[..2], before);
    assert_eq!(after.len(), 3);
    assert_eq!(after[2][8..12], JournalFormat::CURRENT.0.to_le_bytes());
    let expect: Vec<Event> = today().into_iter().chain((5..9).map(|seq| note(seq).event)).collect();
    assert_eq!(read(dir.path()), expect);
    assert_eq!(verify(dir.path()).unwrap().damage, None);
}

/// The store holds raw records without their format. Catches: old runs are replayed from it.
#[test]
fn old_run_is_upgraded_when_replayed_and_followed() {
    let dir = old_journal();
    for round in 0..2 {
        let mut journal = open(dir.path(), ReplaySource::Store);
        journal.append(&[note(5 + round)]).unwrap();
        let expect: Vec<Event> =
            today().into_iter().chain((5..=5 + round).map(|seq| note(seq).event)).collect();
        assert_eq!(replayed(&mut journal), expect, "round {round}");
        let followed = journal.tail().next_batch(100, 1 << 20).unwrap();
        assert_eq!(
            followed.into_iter().map(|record| record.event).collect::<Vec<_>>(),
            expect,
            "round {round}"
        );
        Box::new(journal).close().unwrap();
    }
}

/// An old build left an empty segment. Catches: it is appended to; the last incarnation is searched
/// for only one segment back, so its number is reused.
#[test]
fn an_old_segment_without_records_is_left_as_it_is() {
    let texts = known().map(|(text, _)| text);
    // In the second case the new build also wrote only a header.
    for segments_there in [
        [(0, &texts[..]), (0, &[])].as_slice(),
        &[(0, &texts), (0, &[]), (JournalFormat::CURRENT.0, &[])],
    ] {
        let dir = tempfile::tempdir().unwrap();
        lay_down(dir.path(), segments_there);
        let before = segments(dir.path());
        let mut journal = open(dir.path(), ReplaySource::Cheapest);
        assert_eq!(journal.incarnation(), 5);
        journal.append(&[note(5)]).unwrap();
        drop(journal);
        let after = segments(dir.path());
        assert_eq!((after.len(), &after[..2]), (3, &before[..2]));
        assert_eq!(verify(dir.path()).unwrap().damage, None);
        assert_eq!(read(dir.path()).len(), 5);
    }
}

/// Catches: a step's error is mistaken for an event from a newer windlass.
#[test]
fn failed_upgrade_is_reported_as_damage_with_its_position() {
    let dir = tempfile::tempdir().unwrap();
    let [first, ..] = known().map(|(text, _)| text);
    lay_down(dir.path(), &[(0, &[first]), (0, &[first, r#"{"TimerFired":{"command":3}}"#, first])]);
    let second = segment::SEGMENT_HEADER_BYTES + FRAME_HEADER_BYTES + first.len();
    let detail = "its event can't be decoded: it has no `timer`";
    let damage = Damage {
        record: 3,
        segment: segment::name(2),
        offset: second as u64,
        detail: detail.to_owned(),
        at_tail: false,
    };
    let report = verify(dir.path()).unwrap();
    assert_eq!((report.records, report.damage), (2, Some(damage)));
    let mut records = JournalReader::open(dir.path()).unwrap().records();
    assert!(records.next().unwrap().is_ok() && records.next().unwrap().is_ok());
    let Err(JournalError::Corrupt { record: 3, .. }) = records.next().unwrap() else {
        panic!("it was read")
    };
    // A repair leaves intact records unchanged and writes its own to a new segment.
    let before = segments(dir.path());
    let Examined::Damaged(repair) = examine(dir.path(), Timestamp::from_micros(5)).unwrap() else {
        panic!("it is damaged")
    };
    let repaired = repair.apply("ada", Timestamp::from_micros(5)).unwrap();
    assert_eq!(repaired.paused, [run()]);
    let after = segments(dir.path());
    assert_eq!((after.len(), &after[0], &after[1][..]), (3, &before[0], &before[1][..second]));
    assert_eq!(verify(dir.path()).unwrap().damage, None);
}

/// An older format never follows a newer one. Catches: segment formats are not compared.
#[test]
fn formats_do_not_go_back() {
    let dir = tempfile::tempdir().unwrap();
    let [first, ..] = known().map(|(text, _)| text);
    lay_down(dir.path(), &[(0, &[first]), (1, &[first]), (0, &[first])]);
    let damage = verify(dir.path()).unwrap().damage.unwrap();
    assert_eq!((damage.record, damage.segment.as_str()), (3, "00000003.seg"));
    assert_eq!(damage.detail, "the segment has format 0, after one of format 1");
}

/// A new build updates an old journal's replica. Catches: an old segment is appended to.
#[tokio::test]
async fn old_replica_continues_in_a_current_format_segment() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("old");
    let texts = known().map(|(text, _)| text);
    lay_down(&dir, &[(0, &texts)]);
    let before = segments(&dir);
    let mut mirror = Directory::new(root.path(), "old", Arc::new(SystemClock));
    let held = mirror.open(false).await.unwrap();
    assert_eq!(held.last_seq(run()), 4);
    let NewEvent { seq, at, event, .. } = note(5);
    mirror
        .put(vec![Record { global: 5, run: run(), seq, at, event: event.clone() }])
        .await
        .unwrap();
    drop(mirror);
    assert_eq!((segments(&dir).len(), &segments(&dir)[0]), (2, &before[0]));
    let copies = read_directory(root.path()).unwrap();
    let adopted: Vec<Event> =
        copies[0].open[&run()].iter().map(|record| record.event.clone()).collect();
    assert_eq!(adopted, today().into_iter().chain([event]).collect::<Vec<_>>());
}
