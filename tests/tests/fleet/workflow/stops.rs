//! A person's no, or a new calendar, reaches a cluster's run whatever else has a worker.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use windlass_activities::windows::Calendar;
use windlass_engine::control::Action;
use windlass_engine::{Event, RunEnd, RunId, Timestamp};
use windlass_history::report::schedule::RunSchedule;
use windlass_runner::{
    CalendarEdit, ChangeAuthor, FailureClass, FleetStart, Rescheduled, ServeOptions, StartOptions,
    WorkflowInput, override_action,
};
use windlass_workflows::fleet::{AppliedFile, ClusterAction, ClusterOverride};

use super::children::{child, finish, send};
use super::scripted::{HOUR, MINUTE, tolerating};
use super::simulated::{SimulatedFleet, access_to};
use super::standing::updates_requested;

/// The clock starts at midnight on 2026-06-01.
fn with_windows(count: u64) -> SimulatedFleet {
    let mut clusters = SimulatedFleet::of(count);
    let windows = Calendar::from_flags(&["daily 04:00-22:00 UTC".to_owned()], &[], "UTC");
    clusters.update["terms"] = json!({"windows": windows.unwrap()});
    clusters
}

async fn drive_for(clusters: &SimulatedFleet, run: Option<RunId>, time: Duration) {
    let worker = clusters.resume(run).await;
    sleep(time).await;
    worker.handle().stop();
    finish(worker).await;
}

/// No worker runs. The first cluster's run has been driven for that long.
async fn fleet_after(clusters: &SimulatedFleet, time: Duration) -> RunId {
    let sizes = vec![1; clusters.sims.len()];
    let mut input = clusters.plan(&sizes, tolerating(0)).await;
    input.file = Some(file());
    let fleet = clusters.start(input).await;
    drive_for(clusters, None, time).await;
    fleet
}

fn file() -> AppliedFile {
    AppliedFile { name: "night".to_owned(), lines: vec!["workflow: cluster-update".to_owned()] }
}

/// Only the fleet learns of it, as if the command had died then.
async fn skip(clusters: &SimulatedFleet, fleet: RunId) {
    let skip = override_action(
        &clusters.table(fleet),
        &ClusterOverride {
            cluster: "c0".to_owned(),
            action: ClusterAction::Skip,
            by: "ana".to_owned(),
            reason: "freeze".to_owned(),
        },
    );
    send(clusters, fleet, skip.unwrap()).await;
}

/// Resumes only this run, and returns why it was cancelled.
async fn cancelled_alone(clusters: &SimulatedFleet, run: RunId) -> String {
    finish(clusters.resume(Some(run)).await).await;
    let ended = clusters.state(run).ended;
    assert!(matches!(ended, Some(RunEnd::Cancelled(_))), "{ended:?}");
    let reason = clusters.history(run).into_iter().find_map(|record| {
        let Event::CancelRequested { reason, .. } = record.event else {
            return None;
        };
        reason
    });
    reason.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_skip_that_only_the_fleet_has_stops_a_run_after_its_hop() {
    let clusters = SimulatedFleet::of(1);
    let fleet = fleet_after(&clusters, 20 * MINUTE).await;
    let run = child(fleet, 0);
    assert_eq!(updates_requested(&clusters.sims[0]), 1);
    skip(&clusters, fleet).await;
    let row = "skipped by ana: freeze; its run stops before its next change";
    assert_eq!(clusters.rows(fleet), [row]);

    let reason = cancelled_alone(&clusters, run).await;
    assert_eq!(reason, "its cluster was skipped by ana: freeze");
    let held = clusters.state(run).held;
    let mut pools = held.keys().map(|key| windlass_workflows::paused_pool(key));
    assert!(pools.any(|pool| pool == Some("worker")), "{held:?}");
    finish(clusters.resume(Some(fleet)).await).await;
    let row = "skipped by ana: freeze; its run had started, and was cancelled";
    assert_eq!(clusters.rows(fleet), [row]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_that_only_the_fleet_has_stops_its_run() {
    let clusters = with_windows(1);
    let fleet = fleet_after(&clusters, HOUR).await;
    send(&clusters, fleet, Action::Cancel).await;
    let reason = cancelled_alone(&clusters, child(fleet, 0)).await;
    assert!(reason.starts_with("its fleet was cancelled by "), "{reason}");
    assert_eq!(updates_requested(&clusters.sims[0]), 0);
}

#[tokio::test(start_paused = true)]
async fn a_fleets_cancel_that_only_the_lease_has_stops_its_run() {
    let clusters = with_windows(1);
    let fleet = fleet_after(&clusters, HOUR).await;
    let position = json!({"at": 1, "seq": 99, "what": "cancelled", "stopped": true});
    let key = format!("windlass.dev/position-{fleet}");
    let patch = json!({"metadata": {"annotations": {key: position.to_string()}}});
    let url = "/apis/coordination.k8s.io/v1/namespaces/windlass/leases/windlass";
    let request = http::Request::patch(url).header("content-type", "application/merge-patch+json");
    let request = request.body(patch.to_string().into_bytes()).unwrap();
    let client = kube::Client::new(clusters.sims[0].service(), "default");
    client.request_text(request).await.unwrap();

    let reason = cancelled_alone(&clusters, child(fleet, 0)).await;
    assert!(reason.contains("lease says that its fleet was cancelled"));
    assert_eq!(updates_requested(&clusters.sims[0]), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stop_outlasts_prunes_and_a_late_start_until_the_file_has_another_run() {
    let clusters = with_windows(1);
    let mut input = clusters.plan(&[1], tolerating(0)).await;
    input.file = Some(file());
    let fleet = fleet_after(&clusters, HOUR).await;
    skip(&clusters, fleet).await;
    finish(clusters.resume(None).await).await;

    let clock = access_to(&clusters.sims[0]).settings.clock;
    let late = FleetStart {
        input: input.clone(),
        digest: "approved".to_owned(),
        options: StartOptions {
            file: Some(file()),
            known_runs: Some(BTreeSet::new()),
            ..StartOptions::default()
        },
    };
    let refusal = clusters.runner.start_fleet(late, &clock).await.err();
    let refusal = refusal.unwrap();
    assert_eq!(refusal.kind, FailureClass::Busy);
    assert!(refusal.message.contains("has started since the plan"));

    let stops = |cluster: &str| {
        let runs = clusters.runner.file_runs("night").unwrap();
        runs.stops(&[cluster].into()).unwrap()
    };
    let id = clusters.sims[0].cluster_id();
    let expect = format!("night, run {fleet:#}: cluster c0 skipped by ana: freeze");
    for removed in [2, 0] {
        let cutoff = clock.now().plus(HOUR);
        let pruned = clusters.runner.prune(cutoff, &clock, &mut |_, _| Ok(()));
        assert_eq!(pruned.unwrap().removed.len(), removed);
        assert_eq!(stops(id), [expect.as_str()]);
    }
    assert_eq!(stops("another cluster"), [""; 0]);
    clusters.start(input).await;
    assert_eq!(stops(id), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_fleet_and_its_runs_are_pruned_only_together() {
    let clusters = with_windows(2);
    let fleet = fleet_after(&clusters, HOUR).await;
    skip(&clusters, fleet).await;
    drive_for(&clusters, None, HOUR).await;
    send(&clusters, fleet, Action::Cancel).await;
    finish(clusters.resume(None).await).await;
    let runs = clusters.runner.view().unwrap().runs().runs;
    let last_end = runs.iter().map(|run| run.last_at).max().unwrap();
    let split = clusters.runner.plan_prune(last_end).unwrap();
    assert_eq!(split.removed, []);
    assert!(split.kept[0].1.contains("go only together"));
    let whole = clusters.runner.plan_prune(last_end.plus(MINUTE)).unwrap();
    assert_eq!(whole.removed.len(), 3);
}

async fn reschedule(clusters: &SimulatedFleet, run: RunId, add: &str, lift: &str) -> Rescheduled {
    let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
    let edit = CalendarEdit::parse(&[], &lines(add), &lines(lift)).unwrap();
    let author = ChangeAuthor { by: "ana", reason: Some("CHG-1"), is_operator: false };
    let outcome = clusters.runner.reschedule(run, &edit, author).await;
    outcome.unwrap()
}

fn next_start(clusters: &SimulatedFleet, run: RunId) -> String {
    let view = clusters.runner.view().unwrap().run(run).unwrap().view;
    let placement = RunSchedule::of(&view).next_placement(view.state.last_at);
    day_of(placement.unwrap().begin_at)
}

fn day_of(at: Timestamp) -> String {
    at.to_datetime().format("%F").to_string()
}

#[tokio::test(start_paused = true)]
async fn a_blackout_holds_for_an_open_run_and_for_a_cluster_that_has_not_started() {
    let clusters = with_windows(2);
    let fleet = fleet_after(&clusters, HOUR).await;
    let outcome = reschedule(&clusters, fleet, "2026-06-01..2026-06-02 freeze", "").await;
    let expect = [
        "c0, c1: daily 04:00-22:00 (UTC); no work on 2026-06-01 to 2026-06-02 (freeze)",
        "  next window: Wed 2026-06-03 04:00 UTC",
    ];
    assert_eq!(outcome.lines, expect);
    assert_eq!(outcome.notices, [""; 0]);
    assert_eq!(next_start(&clusters, child(fleet, 0)), "2026-06-03");
    let repeated = reschedule(&clusters, fleet, "2026-06-01..2026-06-02 freeze", "").await;
    assert_eq!(repeated.delivery, None);
    let typo = CalendarEdit::parse(&[], &["2025-06-03".to_owned()], &[]).unwrap();
    let author = ChangeAuthor { by: "ana", reason: None, is_operator: false };
    let refusal = clusters.runner.reschedule(fleet, &typo, author).await.err().unwrap();
    assert!(refusal.message.contains("2025-06-03 is over"), "{refusal:?}");

    let worker = clusters.runner.serve(ServeOptions::default());
    let worker = worker.await.unwrap();
    sleep(6 * HOUR).await;
    assert_eq!(updates_requested(&clusters.sims[0]), 0);
    skip(&clusters, fleet).await;
    sleep(HOUR).await;
    assert_eq!(next_start(&clusters, child(fleet, 1)), "2026-06-03");
    assert_eq!(updates_requested(&clusters.sims[1]), 0);
    worker.handle().stop();
    finish(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_run_takes_its_files_calendar_whenever_that_has_changed() {
    let clusters = with_windows(1);
    let run = child(fleet_after(&clusters, HOUR).await, 0);
    let runner = &clusters.runner;
    let cluster = || runner.calendars(run).unwrap().remove(0);
    let takes = |stated: &Calendar| runner.takes_file_calendar(&cluster(), Some(stated)).unwrap();
    let apply = async |stated: &Calendar| {
        let author = ChangeAuthor { by: "ci", reason: None, is_operator: false };
        let wanted = [(cluster().id, stated.clone())].into();
        runner.set_calendars(run, wanted, author).await.unwrap()
    };
    let first = cluster().planned.unwrap();
    reschedule(&clusters, run, "2026-06-03", "").await;
    assert!(!takes(&first), "the file is unchanged");

    let copied = cluster().calendar.unwrap();
    apply(&copied).await;
    assert_eq!(apply(&copied).await.delivery, None);
    assert!(takes(&first), "the file has moved back");
    reschedule(&clusters, run, "2026-06-04", "").await;
    assert!(!takes(&copied), "the file is unchanged");
    assert!(takes(&first), "the file has moved back");
}

#[tokio::test(start_paused = true)]
async fn a_lifted_blackout_needs_approval_for_each_cluster() {
    let clusters = with_windows(2);
    let fleet = fleet_after(&clusters, HOUR).await;
    let run = child(fleet, 0);
    reschedule(&clusters, fleet, "2026-06-01..2026-06-03 freeze", "").await;
    let outcome = reschedule(&clusters, fleet, "", "2026-06-02").await;
    let left = "no work on 2026-06-01 (freeze), 2026-06-03 (freeze)";
    assert!(outcome.lines[0].ends_with(left), "{:?}", outcome.lines);
    assert!(outcome.notices[0].ends_with(&format!("windlass approve {run:#} calendar-2")));
    assert!(outcome.notices[1].starts_with("c1: more time needs approval"));

    finish(clusters.resume(None).await).await;
    assert_eq!(clusters.rows(fleet)[0], "waiting approval at gate calendar-2");
    skip(&clusters, fleet).await;
    drive_for(&clusters, None, HOUR).await;
    let row = clusters.rows(fleet).remove(1);
    assert!(row.contains("gate changed-c1-") && row.contains("+ more time"), "{row}");

    let approval = Action::Approve {
        gate: clusters.state(fleet).open_gates().collect(),
        in_advance: false,
        seen: None,
        plan: None,
    };
    send(&clusters, fleet, approval).await;
    drive_for(&clusters, None, HOUR).await;
    let started = clusters.table(fleet).clusters[1].run.unwrap();
    assert_eq!(next_start(&clusters, started), "2026-06-02");
}

#[tokio::test(start_paused = true)]
async fn a_hop_in_a_new_blackout_is_named_and_the_next_run_inherits_the_blackout() {
    let clusters = SimulatedFleet::of(1);
    let run = clusters.start_alone(0, true).await;
    drive_for(&clusters, Some(run), 20 * MINUTE).await;
    let outcome = reschedule(&clusters, run, "2026-05-31..2026-06-02 freeze", "").await;
    assert!(outcome.notices[0].contains("can't be stopped"));
    assert_eq!(outcome.notices.len(), 1, "its pools stop by themselves");
    let breach = outcome.refuse_breaches().unwrap_err();
    assert_eq!(breach.kind, FailureClass::NeedsPerson);

    send(&clusters, run, Action::Cancel).await;
    finish(clusters.resume(Some(run)).await).await;
    let json = windlass_engine::Json::of(&clusters.update).unwrap();
    let mut input = WorkflowInput::read(clusters.workflow, &json).unwrap();
    let access = access_to(&clusters.sims[0]);
    let planner = clusters.runner.planner(&access).await.unwrap();
    clusters.runner.inherit(&planner, &mut input).await.unwrap();
    let inherited = input.calendar_mut().take().unwrap();
    assert_eq!(inherited.blackouts[0].reason, "freeze");
}
