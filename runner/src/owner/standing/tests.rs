use std::time::Duration;

use serde_json::{Map, Value, json};
use windlass_cluster::lease::{Holder, LeaseRecord};
use windlass_cluster::replica::KeptHistory;
use windlass_engine::Timestamp;
use windlass_engine::replica::ReplicaCopy;
use windlass_history::report::scene;

use super::*;
use crate::restore::position_of;

/// One letter for each event after the start: a write, a read, a note, an adoption, a cancel, and
/// the ends `!` (completed) and `.` (cancelled).
fn history(letters: &str) -> Vec<Record> {
    let step = |class| {
        json!({"ActivityScheduled": {"command": 1, "activity": "a", "class": class, "input": null,
            "summary": "", "site": ""}})
    };
    let event = |letter| match letter {
        'w' => step("once"),
        'r' => step("observe"),
        'a' => json!({"RunAdopted": {"from": "mirror m", "host": "h", "by": "bo"}}),
        'c' => json!({"CancelRequested": {"by": "bo"}}),
        '!' => json!({"RunCompleted": {"output": null}}),
        '.' => json!({"RunCancelled": {"error": "cancelled"}}),
        _ => json!({"NoteAdded": {"by": "ana", "text": "n"}}),
    };
    let events: Vec<Value> = letters.chars().map(event).collect();
    scene::records("w", &json!({}), &events)
}

fn run() -> RunId {
    history("")[0].run
}

/// This journal is `ours`.
#[derive(Clone, Copy, Default)]
struct Scene {
    local: Option<&'static str>,
    /// The history whose position the lease has.
    position: Option<&'static str>,
    /// Release 0.4 has written that position.
    is_released_form: bool,
    adopter: Option<&'static str>,
    live_holder: Option<&'static str>,
    /// By journal. A history that has ended is dropped there, as in a cluster.
    replicas: &'static [(&'static str, &'static str)],
    kept: Option<(&'static str, &'static str)>,
}

impl Scene {
    fn lease(self) -> LeaseReading {
        let run = run();
        let mut marks = Map::new();
        if let Some(letters) = self.position {
            let mut text = position_of(&history(letters));
            if self.is_released_form {
                text = text.replace(r#","ended":true"#, "");
            }
            marks.insert(format!("windlass.dev/position-{run}"), json!(text));
        }
        if let Some(mark) = self.adopter {
            let mark = json!(mark);
            marks.insert(format!("windlass.dev/run-{run}"), mark);
        }
        let holder = self.live_holder.map(|journal| format!("home/{journal}/1"));
        let lease = json!({"metadata": {"annotations": marks}, "spec": {
            "holderIdentity": holder.unwrap_or_default(),
            "renewTime": "1970-01-01T00:00:00.000000Z",
        }});
        let record = LeaseRecord::of(&serde_json::from_value(lease).unwrap());
        let us =
            Holder { home: "here".to_owned(), journal: "ours".to_owned(), start: "1".to_owned() };
        LeaseReading::new(Some(record), Some(&us), Timestamp::default(), Duration::ZERO)
    }

    fn copies(self) -> ClusterCopies {
        let replica = |(journal, letters): &(&str, &str)| {
            let records = history(letters).into_iter().map(Ok);
            ReplicaCopy::of((*journal).to_owned(), false, records).unwrap()
        };
        let kept = self.kept.map(|(journal, letters)| KeptHistory {
            journal: journal.to_owned(),
            records: history(letters),
        });
        ClusterCopies {
            replicas: self.replicas.iter().map(replica).collect(),
            ended: Vec::from_iter(kept),
            ..ClusterCopies::default()
        }
    }

    fn standing(self) -> RunStanding {
        let local = self.local.map_or_default(history);
        standing_of(run(), &local, &self.lease(), Some(&self.copies()))
    }
}

fn ours(local: &'static str, position: &'static str) -> Scene {
    Scene { local: Some(local), position: Some(position), ..Scene::default() }
}

/// This journal has `w`, and journal `b` has adopted the run.
fn handed_over(position: &'static str) -> Scene {
    Scene { adopter: Some("b"), ..ours("w", position) }
}

/// The three facts; where a stop goes; and what any other request is told.
fn answers(standing: &RunStanding) -> String {
    let owner = match &standing.owner {
        RunOwner::Here => "here",
        RunOwner::Other { is_live: true, .. } => "live",
        RunOwner::Other { is_live: false, .. } => "idle",
        RunOwner::Runbook => "runbook",
        RunOwner::Unknown => "unknown",
    };
    let end = standing.end.map_or("open".to_owned(), |end| format!("{end:?}"));
    let advice = standing_refusal(standing).map_or("record", |refusal| {
        let all = [
            "catches up",
            "closes",
            "at a terminal",
            "no replica",
            "is active",
            "--journal NEW",
            "--abandon",
            "history",
        ];
        all.into_iter().find(|it| refusal.next.contains(it)).unwrap()
    });
    format!("{owner} {end} {:?}; {:?}; {advice}", standing.copy, standing.stop_route())
}

#[test]
fn each_standing_has_one_answer_for_stops_and_one_for_other_requests() {
    let with = |scene, replicas| Scene { replicas, ..scene };
    let kept = |scene, kept| Scene { kept: Some(kept), ..scene };
    let live = |scene, holder| Scene { live_holder: Some(holder), ..scene };
    let released = |scene| Scene { is_released_form: true, ..scene };
    let stranger = |position| Scene { local: None, ..ours("", position) };
    let marked = |scene, adopter| Scene { adopter: Some(adopter), ..scene };
    for (name, scene, expected) in [
        ("ours, whole", ours("wr", "w"), "here open Whole; Journal; record"),
        (
            "ours, ahead of its replica",
            with(ours("wr", "w"), &[("ours", "w")]),
            "here open Whole; Journal; record",
        ),
        (
            "ours, with a new lease",
            Scene { position: None, ..ours("w", "") },
            "here open NotCompared; Journal; record",
        ),
        (
            "ours, handed back",
            marked(with(ours("waa", "waa"), &[("b", "wa")]), "ours"),
            "here open Whole; Journal; record",
        ),
        ("ours, ended", kept(ours("w!", "w!"), ("ours", "w!")), "here open Whole; Journal; record"),
        (
            "ours, behind its replica",
            with(ours("w", "ww"), &[("ours", "wwr")]),
            "here open Behind; ClusterList; catches up",
        ),
        (
            "ours, started after the backup",
            with(stranger("w"), &[("ours", "w")]),
            "here open Absent; ClusterList; catches up",
        ),
        (
            "ours, behind without a replica",
            ours("w", "ww"),
            "here open BehindLease; Journal; record",
        ),
        (
            "ours, forked",
            with(ours("wn", "ww"), &[("ours", "ww")]),
            "here open Forked(1); Journal; record",
        ),
        (
            "ours, ended since the backup",
            kept(ours("w", "ww!"), ("ours", "ww!")),
            "here Completed Behind; Nowhere; closes",
        ),
        (
            "ours, ended without a history",
            ours("w", "ww!"),
            "here Completed BehindLease; Journal; record",
        ),
        (
            "another's, live",
            live(with(handed_over("waw"), &[("b", "waw")]), "b"),
            "live open Behind; ClusterList; is active",
        ),
        (
            "another's, idle",
            with(handed_over("waw"), &[("b", "waw")]),
            "idle open Behind; ClusterList; at a terminal",
        ),
        (
            "another's, beside a third's runner",
            live(handed_over("waw"), "c"),
            "idle open BehindLease; ClusterList; no replica",
        ),
        (
            "another's, seen by a stranger",
            with(stranger("w"), &[("b", "w")]),
            "idle open Absent; ClusterList; at a terminal",
        ),
        (
            "another's, with our copy forked",
            with(Scene { local: Some("wn"), ..handed_over("wa") }, &[("b", "wa")]),
            "idle open Forked(1); ClusterList; --journal NEW",
        ),
        (
            "another's, being cancelled",
            handed_over("wac"),
            "idle open BehindLease; ClusterList; no replica",
        ),
        (
            "another's, given up by a former owner",
            with(marked(stranger("wa"), "b"), &[("a", "w."), ("b", "wa")]),
            "idle open Absent; ClusterList; at a terminal",
        ),
        (
            "ended elsewhere",
            kept(handed_over("wa!"), ("b", "wa!")),
            "idle Completed Behind; Nowhere; closes",
        ),
        (
            "ended elsewhere, without a history",
            handed_over("wac."),
            "idle Cancelled BehindLease; Nowhere; closes",
        ),
        (
            "ended elsewhere, seen by a stranger",
            kept(stranger("w!"), ("b", "w!")),
            "idle Completed Absent; Nowhere; history",
        ),
        (
            "completed by release 0.4",
            released(handed_over("wa!")),
            "idle Completed BehindLease; Nowhere; closes",
        ),
        (
            "cancelled by release 0.4",
            released(with(handed_over("wac."), &[("b", "wac.")])),
            "idle Cancelled BehindLease; Nowhere; closes",
        ),
        (
            "the same, without a replica",
            released(handed_over("wac.")),
            "idle open BehindLease; ClusterList; no replica",
        ),
        (
            "a runbook's",
            marked(ours("w", "w"), "runbook"),
            "runbook open NotCompared; ClusterList; --abandon",
        ),
    ] {
        assert_eq!(answers(&scene.standing()), expected, "{name}");
    }
    let under_policy =
        RunStanding { has_policy: true, ..with(handed_over("wa"), &[("b", "wa")]).standing() };
    assert!(!under_policy.is_offered() && !under_policy.next().contains("resume"));
    for closed in [ours("w.", "waw"), marked(ours("w.", "w"), "runbook")] {
        let next = closed.standing().next();
        assert!(next.contains("leftovers"), "{next}");
    }
    let unknown = RunStanding::unknown(run());
    assert_eq!(answers(&unknown), "unknown open NotCompared; Journal; record");
    assert!(unknown.summary().unwrap().contains("not checked"));
}

/// Catches: `cancel --abandon` of an old copy hides the colleague's live run.
#[test]
fn only_the_owners_end_keeps_a_run_from_being_adopted() {
    let scene = |position, replicas| Scene { replicas, ..handed_over(position) };
    for (scene, adopted_from) in [
        (scene("wa", &[("a", "w."), ("b", "wa")]), Some("b")),
        (scene("wa", &[("a", "w"), ("b", "wa!")]), None),
        // The owner has no replica.
        (scene("wa!", &[("a", "w")]), None),
        (scene("waw", &[("a", "w")]), Some("a")),
    ] {
        let open = scene.copies().open_runs(&scene.lease()).unwrap();
        let journal = open.first().map(|found| found.journal.as_str());
        assert_eq!(journal, adopted_from, "{:?}", scene.replicas);
    }
}

#[test]
fn an_old_copy_is_closed_with_the_owners_history_or_else_with_its_outcome() {
    let kept = Scene { kept: Some(("b", "wa!")), ..handed_over("wa!") };
    let forked = Scene { local: Some("wn"), ..kept };
    for (scene, closed) in [
        (kept, Some((EndCause::Completed, EndCause::Completed))),
        (forked, Some((EndCause::Moved, EndCause::Completed))),
        (handed_over("wac."), Some((EndCause::Moved, EndCause::Cancelled))),
        (handed_over("wac"), None),
        (ours("w", "ww!"), None),
    ] {
        let local = history(scene.local.unwrap());
        let now = Timestamp::default();
        let found = crate::owner::closed_history(
            &local,
            &scene.standing(),
            &scene.lease(),
            &scene.copies(),
            now,
        );
        assert!(found.iter().all(|it| continues(&local, it)));
        let state = found.and_then(|it| windlass_engine::OpenRun::fold(&it));
        let ends = state.and_then(|it| EndCause::of(&it).zip(EndCause::of_owner(&it)));
        assert_eq!(ends, closed, "{:?} beside {:?}", scene.local, scene.position);
    }
}

/// Catches: after a hand-back, a second `adopt` takes the previous adopter for a later one.
#[test]
fn a_replica_is_outdated_only_by_an_owner_that_came_after_it() {
    for (mark, origin, later) in [
        ("b", "b", None),
        ("b", "a", Some("b")),
        ("runbook", "a", Some("runbook")),
        ("ours bo after b", "ours", None),
        ("ours bo after b", "b", None),
        ("ours bo after b", "a", Some("b")),
    ] {
        let adopter = Some(mark);
        let lease = Scene { adopter, ..ours("", "") }.lease();
        assert_eq!(lease.owner_after(run(), origin), later, "{mark} for {origin}");
    }
}
