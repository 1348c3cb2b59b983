//! The tab "Now" against `windlass status`.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::alerts::AlertNote;
use windlass_activities::fleet::{Blockage, Withdrawal};
use windlass_cluster::lease::Stop;
use windlass_engine::control::WITHDRAWAL_SIGNAL;
use windlass_engine::{Registry, RunId};
use windlass_history::report::explain::explain;
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::printable::TextStyle;
use windlass_history::report::run_details::RunDetails;
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::requester;
use windlass_workflows::fleet::{ClusterAction, ClusterOverride, FleetInput, MemberState};

use super::scenes::{self, LATER, held, now, run_of};
use super::views::tracked;
use crate::page::{NowForms, StateLabel, arranged, gate_question};

const KEEP_PAUSED: &str = "Health checks stay paused, or they would replace nodes";

/// A run, and the run of its cluster `west` if it is a fleet.
type Scene = (&'static str, RunModel, Option<RunModel>);

/// It was started without `north`.
fn fleet(events: &[Value]) -> RunModel {
    let member = |name: &str| {
        json!({"name": name, "id": name, "login": name, "input": {}, "plan": "p",
            "expected_seconds": 60})
    };
    let mut input = json!(FleetInput::default());
    input["waves"] = json!([{"name": "all", "clusters": [member("east"), member("west")]}]);
    input["warnings"] = json!(["north is left out: its console is degraded"]);
    run_of("fleet", &input, events)
}

/// The cluster `east` is blocked some hours before its window, and `west` has a run.
fn blocked_fleet(events: &[Value]) -> RunModel {
    let mut run = fleet(events);
    let members = &mut run.fleet.as_mut().expect("a fleet").progress.members;
    members[0].state = MemberState::Blocked;
    members[0].blockage = Some(Blockage {
        why: "a route is broken".to_owned(),
        since: now(),
        check_at: now().plus(Duration::from_mins(5)),
        needed_by: now().plus(LATER),
        fails_at: now().plus(2 * LATER),
    });
    members[1].state = MemberState::Running { deadline: None };
    members[1].run = Some(RunId::from_bytes([2; 16]));
    run
}

/// Both clusters were skipped, `west` in the middle of its run.
fn skipped_fleet() -> RunModel {
    let report = json!({"done": 0, "skipped": ["east", "west"], "retried": []});
    let mut run = blocked_fleet(&[json!({"RunCompleted": {"output": report}})]);
    let progress = &mut run.fleet.as_mut().expect("a fleet").progress;
    for cluster in ["east", "west"] {
        let skip = ClusterOverride {
            cluster: cluster.to_owned(),
            action: ClusterAction::Skip,
            by: "bo".to_owned(),
            reason: "not tonight".to_owned(),
        };
        progress.apply_override(&skip, now()).expect("it applies");
    }
    progress.members[1].withdrawal = Some(Withdrawal::Stopped);
    run
}

fn cancelled_in_reboot() -> RunModel {
    let check = "machine health check a is paused. To resume it by hand: oc annotate mhc/a";
    scenes::working(&[
        held(1, "machine-health-check/a/paused", check),
        held(2, "pool/worker/paused", "pool worker is paused"),
        json!({"CancelRequested": {"by": "ana", "reason": "INC-9"}}),
        json!({"RunCancelled": {"error": KEEP_PAUSED}}),
    ])
}

/// The run of `west`, whose fleet has the withdrawal of an approval at its gate.
fn withdrawn_in_fleet(events: &[Value]) -> RunModel {
    let withdrawal = |gate: &str, reason: &str| {
        let payload = json!({"gate": gate, "seq": 0, "reason": reason});
        json!({"SignalReceived": {"signal": WITHDRAWAL_SIGNAL, "by": "bo", "payload": payload}})
    };
    let fleet = blocked_fleet(&[withdrawal("go@east", "audit"), withdrawal("go@west", "sale")]);
    let mut run = scenes::working(events);
    run.view.by = requester(fleet.view.state.run);
    run.view.state.run = RunId::from_bytes([2; 16]);
    run.learn_from_fleet(|_| Some(&fleet));
    run
}

/// An hour of work is left, and the freeze ends at 06:00.
fn frozen_for_now() -> RunModel {
    let run = scenes::frozen(Some(now().plus(LATER)));
    let mut run = scenes::planning(run, &[("roll", None, 3600)]);
    run.planned[0].activity = "await-control-plane".into();
    run
}

fn cancelled_with_alert() -> RunModel {
    let mut run = scenes::working(&[json!({"RunCancelled": {"error": "Alerts: DiskFull"}})]);
    run.alerts.push(AlertNote("DiskFull".to_owned()));
    run
}

fn all() -> Vec<Scene> {
    let known = scenes::all().into_iter();
    let mut all: Vec<Scene> = known.map(|(name, run)| (name, run, None)).collect();
    let at_gate = || scenes::working(&[scenes::gate(1)]);
    let mut frozen_gate = at_gate();
    frozen_gate.on_stops(scenes::frozen(None).stops);
    let first = json!({"SignalReceived": {"signal": "first-approval", "by": "bo",
        "payload": {"by": "bo", "subject": {"ahead": {"name": "go"}}}}});
    let second = json!({"GateApproved": {"gate": "go", "by": "cy"}});
    let stuck =
        |more: &[Value]| scenes::reporting(scenes::working(more), "!! node a does not drain");
    let before_window = scenes::frozen_before_window(now().plus(8 * LATER));
    all.extend(vec![
        ("frozen gate", frozen_gate, None),
        ("frozen for now", frozen_for_now(), None),
        ("frozen before a window", before_window, None),
        ("stuck, paused", stuck(&[scenes::pause("ana", "lunch")]), None),
        ("stuck, no runner", scenes::undriven(stuck(&[])), None),
        ("stuck beside a gate", stuck(&[scenes::gate(1)]), None),
        ("withdrawn", withdrawn_in_fleet(&[scenes::gate(1)]), None),
        ("cancelled with an alert", cancelled_with_alert(), None),
        ("cancelled in a reboot", cancelled_in_reboot(), None),
        ("one approver", scenes::working(std::slice::from_ref(&first)), None),
        ("two approvers", scenes::working(&[first, second]), None),
        ("blocked fleet", blocked_fleet(&[]), Some(scenes::working(&[]))),
        ("blocked fleet, gate", blocked_fleet(&[]), Some(at_gate())),
        ("skipped fleet", skipped_fleet(), Some(cancelled_in_reboot())),
    ]);
    all
}

/// The text of `status`, and that of the page with its label.
fn views((_, run, child): &Scene) -> (String, String) {
    let registry = Registry::default();
    let state_of = |_| child.as_ref().map(|child| child.view.state.clone());
    let table = run.fleet.as_ref().map(|history| {
        let open = |id| state_of(id).filter(|state| state.ended.is_none());
        let table = FleetTable::of(&run.view.state, history, open, now());
        let table = table.with_outlook(run, |_| child.as_ref());
        table.with_leftovers(state_of)
    });
    let details = RunDetails { fleet: table, ..RunDetails::new(run, &registry, now()) };
    let explanation = explain(&details, None);
    let page = maud::html! {
        (StateLabel::of_details(&details))
        (crate::page::alarms(&details))
        (arranged(&tracked(run), &details, &explanation, &NowForms::default()))
        @for gate in run.view.open_gates() { (gate_question(&tracked(run), gate)) }
        @for option in &explanation.options { p { (option.to_string()) } }
    };
    let page = page.into_string();
    let pieces = page.split('<').filter_map(|piece| piece.split_once('>'));
    let text: Vec<&str> = pieces.map(|(_, text)| text).collect();
    let text = text.join(" ").replace("&quot;", "\"");
    (details.text(TextStyle::default()).to_string(), text)
}

/// Only the letters and digits, with one space around each word.
fn words(text: &str) -> String {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    format!(" {} ", words.join(" ").to_lowercase())
}

/// The page names a step without its number and start, since its headline may have it, and a gate
/// with its age alone.
fn as_on_page(section: &str, line: &str) -> String {
    let step = line.strip_prefix("  #").filter(|_| section == "now");
    if let Some((_, step)) = step.and_then(|it| it.split_once(' ')) {
        let summary = step.split_once(", since 19").map_or(step, |it| it.0);
        return summary.split_once(", until 19").map_or(summary, |it| it.0).to_owned();
    }
    let gate = line.split_once(": open since").filter(|_| section == "gates");
    if let Some((gate, since)) = gate {
        let (_, age) = since.split_once('(').expect("an age");
        return format!("gate {gate}, open for {}", age.replace(" ago", ""));
    }
    // The page lists the changes, and has their times as tooltips.
    line.split_once(", since 19").map_or(line, |it| it.0).to_owned()
}

#[test]
fn the_page_says_all_that_status_says() {
    let mut missing = Vec::new();
    for scene in all() {
        let (status, page) = views(&scene);
        let page = words(&page);
        let workflow = format!("{}, ", scene.1.view.state.workflow);
        let mut section = "";
        for line in status.lines().filter(|line| !line.is_empty()) {
            if !line.starts_with(' ') {
                section = line;
            }
            if let Some((_, label)) = line.split_once(&workflow).filter(|_| line == section) {
                assert!(page.starts_with(&words(label)), "{}: {page}", scene.0);
                continue;
            }
            let reworded = as_on_page(section, line);
            let mut line = reworded.as_str();
            // The page lists the changes that this row counts.
            let is_laid_out = line.starts_with("on record");
            let is_heading = line == section && !line.contains([' ', '.']);
            // The page drops a row whose text is in its headline.
            for name in ["error ", "forecast ", "held up by ", "notes "] {
                line = line.strip_prefix(name).unwrap_or(line);
            }
            // An alarm has its own words for the effect of its command.
            if section == "next" {
                line = line.trim().split("  ").next().unwrap_or(line);
            }
            if !is_laid_out && !is_heading && !page.contains(&words(line)) {
                missing.push(format!("{}: {line}", scene.0));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn no_view_offers_to_skip_the_timer_of_the_deadline_check() {
    let timer = json!({"TimerStarted": {"command": 0, "due_at": now().plus(LATER), "site": "a",
        "why": "the next deadline check"}});
    let pause = json!({"RunPaused": {"by": "ana", "reason": "lunch"}});
    let run = run_of("eus-update", &json!({}), &[timer, pause]);
    let (status, page) = views(&("paused", run, None));
    assert!(!status.contains("windlass skip"), "{status}");
    assert!(!page.contains("windlass skip") && !page.contains("deadline check"));
}

#[test]
fn a_blocked_cluster_needs_a_person_on_the_list_of_clusters() {
    let run = blocked_fleet(&[]);
    let table = FleetTable::of(&run.view.state, run.fleet.as_ref().unwrap(), |_| None, now());
    assert!(table.clusters[0].need().unwrap().starts_with("a route"));
    assert_eq!(table.clusters[1].need(), None);
}

#[test]
fn both_views_name_what_a_person_must_know() {
    let all = all();
    for (name, phrase) in [
        ("frozen gate", "frozen by ben until it is lifted: INC-7"),
        ("frozen for now", "ends about 1970-01-01 07:00"),
        ("frozen for now", "after freeze about 1970-01-01 06:00 UTC: the control plane updates"),
        ("frozen before a window", "ends about 1970-01-02 23:00"),
        ("stuck, paused", "node a does not drain"),
        ("withdrawn", "withdrawn by bo: sale"),
        ("cancelled in a reboot", KEEP_PAUSED),
        ("cancelled in a reboot", "cancelled by ana: INC-9"),
        ("blocked fleet", "needs a person"),
        ("blocked fleet", "needs you before"),
        ("blocked fleet", "north, by ana at the start: its console is degraded"),
        ("blocked fleet, gate", "needs you now, to answer its gate (cluster west)"),
        ("blocked fleet, gate", "east is blocked, and fails at"),
        ("skipped fleet", "0 of 2 clusters done; 1 left out"),
        ("skipped fleet", "by bo: not tonight; it was blocked: a route"),
        (
            "skipped fleet",
            "left half done: machine health check a is paused, pool worker is paused",
        ),
    ] {
        let (status, page) = views(all.iter().find(|it| it.0 == name).unwrap());
        for text in [status, page] {
            assert!(words(&text).contains(&words(phrase)), "{name}: {phrase}: {text}");
        }
    }
    for (name, phrase) in [
        ("blocked fleet, gate", "west needs a person: approval at gate go"),
        ("two approvers", "go: approved in advance by bo and cy"),
    ] {
        let (_, page) = views(all.iter().find(|it| it.0 == name).unwrap());
        assert!(page.contains(phrase), "{name}: {page}");
    }
}

#[test]
fn each_view_gives_a_reason_once() {
    let all = all();
    for (name, reason) in [
        ("paused", "lunch"),
        ("parked, paused", "lunch"),
        ("repaired", "cut"),
        ("restored", "the journal was restored"),
        ("frozen", "INC-7"),
        ("frozen gate", "INC-7"),
        ("cancelled with an alert", "DiskFull"),
    ] {
        let scene = all.iter().find(|it| it.0 == name).unwrap();
        let (status, page) = views(scene);
        for text in [status, page] {
            let count = words(&text).matches(&words(reason)).count();
            assert_eq!(count, 1, "{name}: {text}");
        }
        let registry = Registry::default();
        let explained = explain(&RunDetails::new(&scene.1, &registry, now()), None).text(None);
        assert!(explained.contains(reason), "{name}: {explained}");
    }
}

#[test]
fn a_second_freeze_leaves_no_forecast() {
    let mut run = frozen_for_now();
    let endless = Stop { since: run.stops[0].until, until: None, ..run.stops[0].clone() };
    run.stops.push(endless);
    let (status, _) = views(&("frozen twice", run, None));
    assert!(!status.contains("about 1970"), "{status}");
}

#[test]
fn status_has_a_fleets_withdrawal_until_the_gate_is_approved() {
    let approval = json!({"GateApproved": {"gate": "go", "by": "cy"}});
    for (events, is_shown) in [(vec![], true), (vec![approval], false)] {
        let (status, _) = views(&("withdrawn", withdrawn_in_fleet(&events), None));
        assert_eq!(status.contains("withdrawn by bo: sale"), is_shown, "{status}");
    }
}
