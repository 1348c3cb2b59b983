//! The default output fits a screen, keeps what a decision needs, and dates the end of a run.

use std::time::Duration;

use windlass_engine::view::RunView;
use windlass_engine::{Event, Record, Registry, Timestamp};
use windlass_history::report::forecast::{Forecast, TimeRemaining};
use windlass_history::report::printable::TextStyle;
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::run::model::RunModel;
use windlass_history::run::plan_signal::plan_in;
use windlass_runner::{JournalView, LATEST};

use crate::served::Served;
use crate::support::CliHarness;

const WEEKENDS: &str = "--window 'Sat,Sun 22:00-02:00 UTC'";

/// One night for the control plane and the first nodes, and two more for the rest.
const THREE_NIGHTS: &str = "rehearse cluster-update --pools worker=24 --expect-hop 50m \
                            --window 'Sat 22:00-23:50 UTC'";

fn printed(cli: &CliHarness, line: &str) -> String {
    let args = shlex::split(line).expect("it is quoted well");
    let output = cli.windlass(&args.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{line}: {}", output.transcript());
    output.out
}

#[track_caller]
fn assert_fits(text: &str, parts: &[&str]) {
    let rows = text.lines().map(|line| line.chars().count().div_ceil(100).max(1));
    assert!(rows.sum::<usize>() <= 42, "{text}");
    for part in parts.iter().chain(&["-v shows all"]) {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_plan_with_windows_and_operators_fits_and_names_each_gate_and_night() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--nodes", "3+24", "--with", "operators"]);
    let update = format!("eus-update --to 4.18 --operators update {WEEKENDS}");
    let plan = format!("--kubeconfig {} plan {update}", sim.kubeconfig());
    let short = printed(&cli, &plan);
    assert_fits(
        &short,
        &["4.17.11: pool master reboots", "InstallPlan", "of the 22 nodes of pool worker"],
    );
    assert_eq!(short.matches("  gate ").count(), 5, "{short}");
    let full = printed(&cli, &format!("{plan} -v"));
    assert_eq!(short.matches("\nwarning: ").count(), full.matches("\nwarning: ").count());
    assert!(full.contains("about 81 min (planned with 2 h)"), "{full}");
}

#[test]
fn a_rehearsal_and_its_history_fit_and_keep_what_disrupted() {
    let update =
        format!("eus-update --with operators --operators update --expect-hop 3h {WEEKENDS}");
    for (workflow, parts) in [
        (update.as_str(), ["update to 4.18.5", "InstallPlan", "roll pool worker"]),
        ("kuryr-to-ovn", ["reboot infra-0", "delete load balancer", "delete network"]),
        ("vsphere-hardware", ["drain node", "shut down the VM", "upgrade template"]),
    ] {
        let cli = CliHarness::new();
        assert_fits(&printed(&cli, &format!("rehearse {workflow}")), &parts);
        let history = printed(&cli, "history");
        assert_fits(&history, &parts);
        assert!(history.contains("rehearsal approved gates "), "{history}");
        assert!(printed(&cli, "history -v").contains("temporary change: "));
        if workflow == update {
            assert_status_fits_between_nights(&cli);
        }
    }
}

/// With a runner and without one.
fn assert_status_fits_between_nights(cli: &CliHarness) {
    let journal = JournalView::open(&cli.journal()).unwrap();
    let records = journal.records_of(journal.resolve(LATEST).unwrap());
    let records: Vec<Record> = records.map(Result::unwrap).collect();
    let mut run = RunModel::new(RunView::begin(&records[0]).unwrap());
    let registry = Registry::default();
    let style = TextStyle { width: Some(100), ..TextStyle::default() };
    let mut waits = 0;
    for record in &records {
        run.apply(record);
        if !matches!(record.event, Event::SignalAwaited { .. })
            || RunSchedule::of(&run.view).awaited_step().is_none()
        {
            continue;
        }
        waits += 1;
        for is_driven in [false, true] {
            run.is_driven = is_driven;
            let status = RunDetails::new(&run, &registry, record.at).text(style).to_string();
            assert!(status.lines().count() <= 20, "{status}");
            assert!(!status.contains("now, to resume it"), "{status}");
            assert!(status.contains("\nnext window "), "{status}");
        }
    }
    assert!(waits > 1, "{waits}");
}

#[test]
fn a_short_history_counts_retries_and_keeps_an_open_gate_and_pending_reverts() {
    let cli = CliHarness::new();
    cli.windlass(&["rehearse", "eus-update", "--ask", "--faults", "harsh"]);
    let history = printed(&cli, "history");
    for part in
        [" short retr", "gate ack-hop-2: ", "temporary change: pool worker is paused", " folded: "]
    {
        assert!(history.contains(part), "{part}: {history}");
    }
}

/// Catches: "1 min left" with a night to go, and a date that differs from the approved one.
#[test]
fn the_end_is_the_plans_date_at_first_and_always_counts_the_nights_to_come() {
    let cli = CliHarness::new();
    assert_nights_are_added_up(&printed(&cli, &format!("{THREE_NIGHTS} -o json")));
    let journal = JournalView::open(&cli.journal()).unwrap();
    let records = journal.records_of(journal.resolve(LATEST).unwrap());
    let records: Vec<Record> = records.map(Result::unwrap).collect();
    let plan = records.iter().find_map(|it| plan_in(&it.event)).unwrap();
    let ended = records.last().unwrap().at;
    let is_near = |at: Timestamp| at.since(ended).max(ended.since(at)).as_secs() < 3600;
    let week = Duration::from_hours(168);
    let mut run = RunModel::new(RunView::begin(&records[0]).unwrap());
    let mut waits = 0;
    for record in &records {
        run.apply(record);
        let ends = Forecast::of(run.at(record.at)).ends();
        let is_waiting = RunSchedule::of(&run.view).awaited_step().is_some();
        if is_waiting && matches!(record.event, Event::SignalAwaited { .. }) {
            waits += 1;
            let ends = ends.unwrap();
            assert_eq!(run.at(record.at).time_remaining(), TimeRemaining::Ends(ends));
            assert!(waits > 1 || Some(ends) == plan.ends(), "{ends}");
            let missed = Forecast::of(run.at(record.at.plus(week))).ends().unwrap();
            assert_eq!((missed.since(ends).as_secs() + 3600) / 86_400, 7);
        }
        // By then it knows the pace of the nodes.
        assert!(
            waits < 2 || ends.is_none_or(is_near),
            "event {}: {ends:?}, not {ended:?}",
            record.seq
        );
    }
    assert_eq!(waits, 3);
}

/// Catches: a pool's last night is compared with the plan for all of its nights.
fn assert_nights_are_added_up(report: &str) {
    let report: serde_json::Value = serde_json::from_str(report).unwrap();
    let actual = |step: &str| {
        let mut rows = report["planned"].as_array().unwrap().iter();
        rows.find(|row| row["step"] == step).unwrap()["actual_seconds"].as_u64()
    };
    let rounds = actual("follow the nodes of pool worker, round by round").unwrap();
    assert!((3 * 3600..4 * 3600).contains(&rounds), "{rounds}");
    assert_eq!(actual("wait for the window to update pool worker"), None);
}
