//! What each view says in each scene.

use std::io::Write as _;
use std::pin::Pin;
use std::process::Command;
use std::sync::Arc;

use maud::ToHtml as _;
use serde_json::{Value, json};
use windlass_engine::{Clock, Record, Registry, Timestamp};
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_history::report::explain::explain;
use windlass_history::report::list::{self, ListEntry};
use windlass_history::report::person;
use windlass_history::report::printable::TextStyle;
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::Need;

use super::scenes::{self, LATER, now};
use crate::metrics::{Exposition, gauges};
use crate::notify::{CallPolicy, CommandNotifier, NotifyEvent};
use crate::page::StateLabel;
use crate::tracker::TrackedRun;

/// The word in `list`; that in `status` and on the page; the metric's state; what a person is needed
/// for; the notifications; the alerts.
const TABLE: &str = "
working           | running     | running               | working            | -              | -       | -
timer             | waiting     | waiting               | working            | -              | -       | -
window            | waiting     | waiting for window    | waiting_for_window | -              | -       | -
frozen            | frozen      | frozen                | working            | -              | -       | -
retry             | retrying    | retrying              | working            | -              | -       | -
cancelling        | cancelling  | cancelling            | working            | -              | -       | -
gate              | waiting     | waiting for approval  | waiting_for_person | gate           | gate    | NeedsAPerson
gate, no runner   | waiting     | waiting for approval  | waiting_for_person | gate           | gate    | NeedsAPerson
gate beside step  | waiting     | waiting for approval  | working            | gate           | gate    | NeedsAPerson
new plan          | waiting     | waiting for approval  | waiting_for_person | plan-approval  | gate    | RunWaits
restored          | held        | held                  | paused             | recovery       | parked  | RunWaits
repaired          | paused      | paused                | paused             | history-check  | parked  | RunWaits
paused            | paused      | paused                | paused             | -              | -       | -
parked            | parked      | parked                | parked             | parked         | parked  | Parked
parked, paused    | parked      | parked                | parked             | parked         | parked  | Parked
stuck             | stuck       | stuck                 | working            | stuck          | stuck   | RunWaits
overdue           | overdue     | overdue               | working            | overdue        | stuck   | StepTooLong
cluster away      | blocked     | blocked               | blocked            | blocked        | blocked | NobodyDrives
damaged           | damaged     | damaged               | blocked            | damage         | blocked | NobodyDrives RunWaits
no runner         | interrupted | interrupted           | blocked            | runner         | stopped | RunWaits
window, no runner | interrupted | interrupted           | blocked            | runner         | stopped | RunWaits
cluster failed    | failing     | cluster failed        | working            | cluster-failed | cluster-failed | RunWaits
watch             | watching    | watching              | working            | -              | -       | -
watch warns       | warning     | warning               | working            | warning        | warning | WatchedUpdate
watch stuck       | stuck       | stuck                 | working            | stuck          | stuck   | RunWaits WatchedUpdate
watch away        | blocked     | blocked               | blocked            | blocked        | blocked | WatchSeesNothing
completed         | completed   | completed             | -                  | -              | ended   | -
failed            | failed      | failed                | -                  | -              | ended   | -
cancelled         | cancelled   | cancelled             | -                  | -              | ended   | -
outage            | running     | running               | working            | -              | -       | -
outage, paused    | paused      | paused                | paused             | unfinished     | parked  | MustBeFinished
outage, parked    | parked      | parked                | parked             | unfinished     | parked  | MustBeFinished Parked
outage, no runner | interrupted | interrupted           | blocked            | unfinished     | stopped | MustBeFinished
outage, cancelled | cancelled   | cancelled             | -                  | unfinished     | ended   | MustBeFinished
outage, overtaken | held        | held                  | paused             | overtaken      | parked  | RunWaits
outage, said over | paused      | paused                | paused             | unfinished     | parked  | MustBeFinished
outage, over      | cancelled   | cancelled             | -                  | -              | ended   | -
outage, moved     | cancelled   | cancelled             | -                  | -              | ended   | -
quorum, cancelled | cancelled   | cancelled             | -                  | unfinished     | ended   | MustBeFinished
VM off, no runner | interrupted | interrupted           | blocked            | unfinished     | stopped | MustBeFinished
";

fn rows() -> Vec<Vec<&'static str>> {
    let cells = |line: &'static str| line.split('|').map(str::trim).collect();
    TABLE.trim().lines().map(cells).collect()
}

/// The events and texts that are due, also from a worker that has just stopped.
fn notices(run: &RunModel, now: Timestamp) -> Vec<(NotifyEvent, String)> {
    let mut notifier = CommandNotifier::new(None, CallPolicy::default(), None);
    if run.is_driven { notifier.poll(run, now) } else { notifier.poll_stopped(run, now) }
}

struct StoppedClock;

impl Clock for StoppedClock {
    fn now(&self) -> Timestamp {
        now()
    }

    fn sleep_until(&self, _: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::pending())
    }
}

pub(super) fn tracked(run: &RunModel) -> Arc<TrackedRun> {
    Arc::new(TrackedRun::new(run.clone(), Arc::new(StoppedClock)))
}

fn entry(run: &RunModel) -> ListEntry<'_> {
    ListEntry { run: &run.view.state, model: Some(run), obstacle: run.obstacle(), now: now() }
}

fn status(run: &RunModel) -> String {
    let registry = Registry::default();
    let details = RunDetails::new(run, &registry, now());
    details.text(TextStyle::default()).to_string()
}

fn full_status(run: &RunModel) -> String {
    let style = TextStyle { verbose: true, ..TextStyle::default() };
    let registry = Registry::default();
    RunDetails::new(run, &registry, now()).text(style).to_string()
}

fn scrape(run: &RunModel) -> String {
    let mut out = Exposition::default();
    match run.view.state.ended {
        Some(_) => gauges(&mut out, &[], &[tracked(run)], |_| true),
        None => gauges(&mut out, &[tracked(run)], &[], |_| true),
    }
    out.finish()
}

/// The value of a label of a metric, or `-`.
fn label<'a>(scrape: &'a str, metric: &str, name: &str) -> &'a str {
    let line = scrape.lines().find(|line| line.starts_with(metric));
    let rest = line.and_then(|line| line.split_once(&format!("{name}=\"")));
    rest.and_then(|(_, rest)| rest.split('"').next()).unwrap_or("-")
}

#[test]
fn every_view_has_its_word_for_every_state() {
    let registry = Registry::default();
    let mut seen = Vec::new();
    for (name, run) in scenes::all() {
        let table = list::table(&[entry(&run)], None);
        let listed = table.lines().nth(1).unwrap().split_whitespace().nth(2);
        let details = RunDetails::new(&run, &registry, now());
        let page = StateLabel::of_details(&details).to_html().into_string();
        let scrape = scrape(&run);
        let events: Vec<_> = notices(&run, now()).iter().map(|it| it.0.as_str()).collect();
        let cells = [
            name,
            listed.unwrap(),
            page.split(['<', '>']).nth(2).unwrap(),
            label(&scrape, "windlass_run_info", "state"),
            run.need_at(now()).map_or("-", Need::as_str),
            &events.join(" "),
        ];
        seen.push(cells.map(|it| if it.is_empty() { "-" } else { it }).join(" | "));
    }
    let expected: Vec<String> = rows().iter().map(|row| row[..6].join(" | ")).collect();
    let differing: Vec<_> = seen.iter().filter(|row| !expected.contains(row)).collect();
    assert!(seen == expected, "{differing:#?}");
}

#[test]
fn all_views_agree_on_whether_a_person_is_needed() {
    let registry = Registry::default();
    for (name, run) in scenes::all() {
        let need = run.need_at(now()).map(Need::as_str);
        let object = json!(RunDetails::new(&run, &registry, now()).object());
        assert_eq!(object["needs_person"], json!(need), "status JSON: {name}");
        let is_listed = object["needs"].as_array().is_some_and(|it| !it.is_empty());
        assert_eq!(is_listed, need.is_some(), "needs in status JSON: {name}");
        let item = json!(entry(&run).item(None));
        assert_eq!(item["needs_person"], json!(need), "list JSON: {name}");
        let scrape = scrape(&run);
        let measured = label(&scrape, "windlass_run_needs_person", "need");
        assert_eq!(measured, need.unwrap_or("-"), "metric: {name}");
        let is_call = |(event, text): &(NotifyEvent, String)| {
            *event != NotifyEvent::Ended || !text.starts_with(&run.view.state.workflow)
        };
        let when = if name == "window, no runner" { "before" } else { "now," };
        for (view, says) in [
            ("list", !list::needs(&[entry(&run)]).is_empty()),
            ("status", status(&run).contains(&format!("\nneeds you    {when} "))),
            ("page", tracked(&run).need().is_some()),
            ("notification", notices(&run, now()).iter().any(is_call)),
        ] {
            assert_eq!(says, need.is_some(), "{view}: {name}");
        }
    }
}

#[test]
fn explain_leads_with_the_headline_of_what_stops_the_run() {
    let registry = Registry::default();
    for (name, run) in scenes::all() {
        let Some(need) = run.first_need(now()) else {
            continue;
        };
        let why = explain(&RunDetails::new(&run, &registry, now()), None).why;
        // Unfinished work has its alarm above the headline.
        if run.state_at(now()).stands_still() && need.kind != Some(Need::Unfinished) {
            assert_eq!(need.headline, Some(why), "{name}");
        }
    }
}

#[test]
fn promtool_sees_an_alert_exactly_where_a_person_is_needed() {
    let minutes = LATER.as_secs() / 60;
    let mut tests = Vec::new();
    for ((name, run), row) in scenes::all().iter().zip(rows()) {
        assert_eq!(row[4] == "-", row[6] == "-", "{name}");
        let scrape = scrape(run) + "windlass_build_info 1\n";
        let samples = scrape.lines().filter(|line| !line.starts_with('#'));
        let series = samples.map(|line| {
            let (series, value) = line.rsplit_once(' ').unwrap();
            json!({"series": series, "values": format!("{value}x{minutes}")})
        });
        let alerts = row[6].split(' ').filter(|alert| *alert != "-");
        // These scenes have no calendar, so no need can wait.
        let alerts = alerts.chain((row[4] != "-").then_some("NeededSoon"));
        let firing = alerts.map(
            |alert| json!({"labels": format!("{{alertname=\"Windlass{alert}\"}}"), "value": 1}),
        );
        tests.push(json!({
            "name": name,
            "interval": "1m",
            "input_series": series.collect::<Value>(),
            "promql_expr_test": [{
                "expr": "group by (alertname) (ALERTS{alertstate=\"firing\"})",
                "eval_time": format!("{minutes}m"),
                "exp_samples": firing.collect::<Value>(),
            }],
        }));
    }
    let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/monitoring/alerts.yaml");
    let mut file = tempfile::NamedTempFile::new().unwrap();
    write!(file, "{}", json!({"rule_files": [rules], "tests": tests})).unwrap();
    let mut promtool = Command::new("promtool");
    match promtool.args(["test", "rules"]).arg(file.path()).output() {
        Ok(output) => {
            let said = [output.stdout, output.stderr].concat();
            let said = String::from_utf8_lossy(&said);
            assert!(output.status.success(), "{said}");
        }
        Err(error) => assert!(
            std::env::var_os("WINDLASS_REAL_PROMTOOL").is_none(),
            "can't run promtool: {error}"
        ),
    }
}

#[test]
fn an_outage_leads_every_view_after_the_run_has_ended() {
    let run = scenes::cancelled_outage();
    let outage = "The outage is on: pods have no network until their nodes have rebooted.";
    let finish = "windlass adopt-procedure sdn-to-ovn";
    let line = format!("{outage} To finish it: {finish}");
    let status = status(&run);
    let lead = format!("{outage}\nTo finish it:\n  {finish}\n");
    assert!(status.starts_with(&lead), "{status}");
    assert!(list::alarms(&[entry(&run)])[0].ends_with(&line));
    assert!(notices(&run, now())[0].1.starts_with(outage));
    let registry = Registry::default();
    let explanation = explain(&RunDetails::new(&run, &registry, now()), None);
    assert!(explanation.headline.starts_with(outage));
    assert_eq!(explanation.options[0].text, finish);
    // Resumed now, the health check would replace the nodes.
    for text in [status, explanation.text(None)] {
        assert!(text.contains("health check a"), "{text}");
        assert!(!text.contains("oc annotate"), "{text}");
    }
}

#[test]
fn a_live_view_has_no_alarm_for_an_outage_that_people_have_ended() {
    let hold = json!({"by": "windlass cluster check", "reason": "the network outage is over"});
    let mut run = scenes::outage(&[json!({"RunPaused": hold})]);
    for event in
        [r#"{"CancelRequested": {"by": "ana"}}"#, r#"{"RunCancelled": {"error": "cancelled"}}"#]
    {
        run.apply_live(&Record {
            global: 0,
            run: run.view.state.run,
            seq: run.view.state.next_seq,
            at: now(),
            event: serde_json::from_str(event).unwrap(),
        });
        assert!(Alarm::of(&run, now()).is_empty(), "{event}");
    }
}

#[test]
fn a_paused_run_that_works_on_its_outage_calls_no_one() {
    let run = scenes::outage(&[json!({"RunPaused": {"by": "ana", "reason": "lunch"}})]);
    assert_eq!(Alarm::of(&run, now())[0].next, None);
    assert_eq!(run.need_at(now()), None);
    assert!(Alarm::of(&scenes::undriven(run), now())[0].next.is_some());
}

#[test]
fn the_command_of_an_alarm_is_the_one_that_gets_on() {
    let next = |run: &RunModel| Alarm::of(run, now())[0].next.clone().unwrap();
    let alone = |event| scenes::undriven(scenes::outage(&[event]));
    assert_eq!(
        next(&alone(json!({"CancelRequested": {"by": "ana"}}))),
        "windlass resume 01010101; windlass adopt-procedure sdn-to-ovn"
    );
    assert_eq!(
        next(&alone(json!({"RunPaused": {"by": "ana", "reason": "lunch"}}))),
        "windlass unpause 01010101 && windlass resume 01010101"
    );
    assert_eq!(next(&scenes::outage_at_gate()), "windlass approve 01010101 go --reason '…'");
}

#[test]
fn no_view_has_an_end_for_an_endless_freeze() {
    let run = scenes::planning(scenes::frozen(None), &[("gate go", Some("go"), 0)]);
    let registry = Registry::default();
    let details = RunDetails::new(&run, &registry, now());
    let explanation = explain(&details, None);
    assert_eq!(explanation.headline, "Frozen until someone lifts it: INC-7 (by ben)");
    let item = json!(entry(&run).item(None)).to_string();
    let table = list::table(&[entry(&run)], None);
    for text in [status(&run), explanation.text(None), table, item] {
        assert!(text.contains("INC-7"), "{text}");
        // The timer is due then.
        assert!(!text.contains("1970-01-02") && !text.contains("21 h"), "{text}");
    }
    assert!(person::gates_to_come(&run, now()).is_empty());
    assert_eq!(json!(details.object())["frozen"]["id"], "freeze-1");
}

#[test]
fn nothing_is_expected_before_the_end_of_a_freeze() {
    let end = now().plus(LATER);
    let run = scenes::planning(scenes::frozen(Some(end)), &[("gate go", Some("go"), 0)]);
    assert_eq!(person::gates_to_come(&run, now())[0].at, end);
}

#[test]
fn a_runner_that_is_cut_off_in_a_round_warns_of_its_pool() {
    for is_paused in [false, true] {
        let mut run = scenes::cut_off_in_round(is_paused);
        let warning = run.cut_off_warning().unwrap();
        assert!(warning.contains("may be open and rolling; to pause it: `oc "));
        let explained = explain(&RunDetails::new(&run, &Registry::default(), now()), None);
        assert!(explained.evidence.contains(&warning));
        let mut sent = notices(&run, now()).into_iter();
        assert!(sent.any(|(event, text)| event == NotifyEvent::Blocked && text.contains(&warning)));
        run.on_obstacle(None, now());
        assert_eq!(run.cut_off_warning(), None);
    }
}

#[test]
fn a_full_replica_is_a_notification() {
    let mut run = scenes::working(&[]);
    for is_full in [false, true] {
        run.is_replica_full = is_full;
        let mut sent = notices(&run, now()).into_iter();
        assert_eq!(sent.any(|it| it.0 == NotifyEvent::ReplicaFull), is_full);
    }
}

#[test]
fn status_has_only_the_latest_note() {
    let note = |text| json!({"NoteAdded": {"by": "ben", "text": text}});
    let status = status(&scenes::working(&[note("old"), note("call\nstorage")]));
    assert!(status.contains("\nnote         call storage (ben, "), "{status}");
    assert!(!status.contains("old"), "{status}");
}

#[test]
fn a_paused_pool_is_not_promised_to_every_ending() {
    let pool = scenes::held(1, "pool/a/paused", "pool a is paused");
    let status = full_status(&scenes::working(&[pool]));
    assert!(status.contains("if the run ends early, a pool"), "{status}");
}

#[test]
fn the_notes_of_a_cancel_are_no_error() {
    let end = json!({"RunCancelled": {"error": "Alerts: new"}});
    let status = status(&scenes::working(&[end]));
    assert!(status.contains("\nnotes        Alerts: new"), "{status}");
}

#[test]
fn a_problem_is_no_all_clear_before_it_calls_a_person() {
    let (_, run) = scenes::all().into_iter().find(|it| it.0 == "stuck").unwrap();
    let needed = person::next_needed(&run, run.progress[0].at);
    assert_eq!(needed.unwrap(), "soon, if it stays stuck");
}

#[test]
fn a_wrapped_row_of_status_keeps_its_column() {
    let failed = json!({"RunFailed": {"error": "word ".repeat(30)}});
    let run = scenes::working(&[failed]);
    let style = TextStyle { width: Some(60), ..TextStyle::default() };
    let text = RunDetails::new(&run, &Registry::default(), now()).text(style).to_string();
    assert!(text.contains("\nerror        word"), "{text}");
}

#[test]
fn a_migration_is_never_promised_to_be_reverted() {
    let status = full_status(&scenes::outage(&[]));
    let (before, reverted) = status.split_once("(will be reverted)").unwrap();
    assert!(before.contains("must be finished\n  the migration"));
    assert!(reverted.contains("health check") && !reverted.contains("migration"));
}

#[test]
fn a_stop_warns_only_if_it_leaves_the_harm() {
    let warnings = |run: &RunModel, stop| Aftermath::of(run, stop).warnings.join("\n");
    let outage = scenes::outage(&[]);
    assert!(warnings(&outage, Stop::End).ends_with("windlass adopt-procedure sdn-to-ovn"));
    // Only a runner ends the outage under a pause, and only if it needs no answer.
    let paused = Aftermath::of(&outage, Stop::Pause);
    assert!(paused.warnings.is_empty() && paused.notes[0].contains("first finishes that"));
    for held in [scenes::undriven(outage), scenes::outage_at_gate()] {
        assert!(warnings(&held, Stop::Pause).contains("until: windlass unpause 01010101"));
    }
    assert!(warnings(&scenes::vm_off(), Stop::Abandon).ends_with("govc vm.power -on a"));
    for stop in [Stop::End, Stop::Pause] {
        assert_eq!(warnings(&scenes::working(&[]), stop), "");
        // Every node has its request.
        assert_eq!(warnings(&scenes::rebooting(), stop), "");
        assert_eq!(warnings(&scenes::vm_off(), stop), "");
        let alone = scenes::undriven(scenes::vm_off());
        assert!(warnings(&alone, stop).ends_with("windlass resume 01010101"));
    }
}

#[test]
fn status_names_the_next_gate_that_has_no_approval() {
    let plan = [
        ("wait", None, 4 * 3600),
        ("gate first", Some("first"), 0),
        ("roll", None, 3600),
        ("gate second", Some("second"), 0),
    ];
    let approve = |gate| json!({"GateApproved": {"gate": gate, "by": "ana"}});
    let next = |approvals: &[Value]| {
        let run = scenes::planning(scenes::working(approvals), &plan);
        let gates = person::gates_to_come(&run, now());
        let hours = gates.first().map(|it| it.at.since(now()).as_secs() / 3600);
        (hours, person::next_needed(&run, now()).unwrap())
    };
    let (hours, text) = next(&[]);
    assert!(hours == Some(1) && text.contains("at gate first"), "{text}");
    let (hours, text) = next(&[approve("first")]);
    assert!(hours == Some(2) && text.contains("at gate second"), "{text}");
    let (hours, text) = next(&[approve("first"), approve("second")]);
    assert!(hours.is_none() && text.starts_with("only if"), "{text}");
}
