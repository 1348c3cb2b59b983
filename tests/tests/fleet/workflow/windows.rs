//! The order of the windows, and a cluster that is blocked before its window.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::run::fleet_schedule::{MemberWork, WindowQueue, WorkProfile, estimate_waves};
use windlass_history::run::needs::Need;
use windlass_sim::scenario::{When, WorldFault};
use windlass_workflows::fleet::ClusterAction::Retry;
use windlass_workflows::fleet::{ApprovedScope, FleetMember, MemberForecast, WorkPart};

use super::children::{child, finish};
use super::scripted::ScriptedFault::{Blocked, Fails};
use super::scripted::{HOUR, MINUTE, ScriptedFleet, fleet_of, tolerating};
use super::simulated::SimulatedFleet;
use super::standing::settings_with_window;

/// A Monday at midnight.
const MONDAY: Timestamp = Timestamp::from_micros(1_762_128_000_000_000);

/// When a wave of EUS updates ends, one at a time. Each has two hops and a pool.
fn end_of(windows: &[&str], is_by_windows: bool) -> Timestamp {
    let part = |need: u64, in_rounds: u64, rest: u64| WorkPart {
        need: Some(need * 60),
        in_rounds: in_rounds * 60,
        rest: rest * 60,
    };
    let parts = vec![WorkPart::default(), part(115, 0, 80), part(115, 0, 80), part(25, 35, 3)];
    let mut input = fleet_of(&[windows.len()], tolerating(0));
    let mut work = Vec::new();
    for (member, window) in input.waves[0].clusters.iter_mut().zip(windows) {
        member.window_group = is_by_windows.then_some(0);
        member.forecast =
            Some(MemberForecast { parts: parts.clone(), ..MemberForecast::default() });
        let calendar = Calendar::from_flags(&[format!("{window} UTC")], &[], "UTC").unwrap();
        work.push(MemberWork::Pending(WorkProfile::recorded(member, calendar)));
    }
    estimate_waves(&input, &work, |_| 0, MONDAY)[0].ends
}

/// The earliest end of all distinct orders that begin with `placed`.
fn best_end<'a>(placed: &mut Vec<&'a str>, left: &[&'a str]) -> Timestamp {
    let mut ends = Vec::new();
    for (index, next) in left.iter().enumerate() {
        if !left[..index].contains(next) {
            placed.push(next);
            ends.push(best_end(placed, &[&left[..index], &left[index + 1..]].concat()));
            placed.pop();
        }
    }
    ends.into_iter().min().unwrap_or_else(|| end_of(placed, false))
}

#[test]
fn two_calendars_end_as_early_as_in_the_best_order_by_hand() {
    // The longer windows have room for the first hop of a third cluster.
    for hours in ["22:00-02:30", "22:00-06:00", "22:00-07:00", "20:00-08:00"] {
        let (saturday, wednesday) = (format!("Sat {hours}"), format!("Wed {hours}"));
        let windows = [[saturday.as_str(); 4], [wednesday.as_str(); 4]].concat();
        let gap = end_of(&windows, true).since(best_end(&mut Vec::new(), &windows));
        println!("{hours}: {gap:?} later than the best order");
        assert_eq!(gap, Duration::ZERO, "{hours}");
        assert!(end_of(&windows, true) < end_of(&windows, false), "{hours}");
    }
}

#[test]
fn no_place_goes_to_a_cluster_that_would_miss_its_window_while_it_starts() {
    let work = WorkPart { need: Some(3 * 3600), in_rounds: 0, rest: 2 * 3600 };
    let member = FleetMember {
        forecast: Some(MemberForecast {
            parts: vec![WorkPart::default(), work],
            ..MemberForecast::default()
        }),
        ..FleetMember::default()
    };
    let profiles = ["daily 00:00-04:00 UTC", "daily 12:00-16:00 UTC"].map(|window| {
        let calendar = Calendar::from_flags(&[window.to_owned()], &[], "UTC").unwrap();
        WorkProfile::recorded(&member, calendar)
    });
    // The first cluster's latest start is at 01:00.
    for (minutes, first) in [(50, 0), (58, 1)] {
        let mut queue = WindowQueue::of(profiles.iter().enumerate());
        let next = queue.pop(MONDAY.plus(minutes * MINUTE));
        assert_eq!(next.map(|it| it.0), Some(first), "00:{minutes}");
    }
}

#[test]
fn other_mixes_end_no_later_than_in_the_order_of_their_list() {
    let (sat, wed, sun) = ("Sat 22:00-06:00", "Wed 22:00-06:00", "Sun 04:00-12:00");
    let (nightly, short) = ("Mon-Fri 22:00-02:00", "Tue 22:00-01:00");
    for windows in [
        &[sat, sat, sat, sun, sun, sun][..],
        &[sat, sat, wed, wed, nightly, nightly],
        &[sat, sat, sat, sat, sat, wed],
        &[sat, wed, sun, nightly, short],
        &[sat, sat, short, short],
        &[sat, sat, nightly, nightly, nightly, nightly],
    ] {
        let end = end_of(windows, true);
        let best = best_end(&mut Vec::new(), windows);
        let listed = end_of(windows, false);
        let hours = |at: Timestamp| at.since(MONDAY).as_secs() / 3600;
        println!(
            "{windows:?}: {} h, best {} h, listed {} h",
            hours(end),
            hours(best),
            hours(listed)
        );
        assert!(end <= listed, "{windows:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_cluster_whose_window_opens_first_starts_first_unless_the_list_is_fixed() {
    for (group, first) in [(Some(0), 1), (None, 0)] {
        let mut clusters = SimulatedFleet::quick(2);
        let mut input = clusters.plan(&[0, 2], tolerating(0)).await;
        for (cluster, window) in ["Sat 01:00-23:00 UTC", "Wed 01:00-23:00 UTC"].iter().enumerate() {
            clusters.update["terms"] = settings_with_window(window);
            let prepared = clusters.prepare(cluster).await;
            let member = &mut input.waves[1].clusters[cluster];
            member.approved = Some(ApprovedScope::of(&prepared.plan.scope, &mut input.covered));
            (member.input, member.window_group) = (prepared.input, group);
        }
        let fleet = clusters.start(input).await;
        let worker = clusters.resume(None).await;
        sleep(10 * MINUTE).await;
        worker.handle().stop();
        finish(worker).await;
        assert_eq!(clusters.table(fleet).open_runs(), [child(fleet, first)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_blocked_cluster_keeps_its_place_and_starts_once_it_is_well() {
    let fleet = ScriptedFleet::driven(&fleet_of(&[0, 2], tolerating(0)), &[("c0", Blocked)]);
    sleep(5 * HOUR).await;
    assert_eq!(fleet.states(), "blocked pending");
    assert_eq!(fleet.port.blocked_starts.load(Ordering::Relaxed), 3);
    fleet.port.faults.lock().clear();
    fleet.decide(Retry, "c0").await;
    assert_eq!(fleet.states(), "running pending");
}

#[tokio::test(start_paused = true)]
async fn a_fleet_that_has_stopped_does_not_start_its_blocked_cluster() {
    let mut strategy = tolerating(0);
    strategy.soft_failure_limit = true;
    let faults = [("c0", Blocked), ("c1", Fails)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[0, 2], strategy), &faults);
    sleep(90 * MINUTE).await;
    fleet.port.faults.lock().clear();
    sleep(5 * HOUR).await;
    assert_eq!(fleet.states(), "pending failed");
    fleet.approve("failures-1").await;
    assert_eq!(fleet.started(), "c1 c0");
}

#[tokio::test(start_paused = true)]
async fn a_passing_finding_fails_a_cluster_only_when_its_first_window_has_passed() {
    let mut clusters = SimulatedFleet::quick(2);
    clusters.update["terms"] = settings_with_window("daily 03:00-07:00 UTC");
    let fleet = clusters.start(clusters.plan(&[0, 2], tolerating(1)).await).await;
    for (sim, minutes) in clusters.sims.iter().zip([Some(90.0), None]) {
        sim.disturb(WorldFault::OperatorDegraded {
            when: When::default(),
            operator: "insights".to_owned(),
            reason: "UploadFailed".to_owned(),
            message: "no answer".to_owned(),
            minutes,
        });
    }
    sleep(MINUTE).await;
    let worker = clusters.resume(None).await;
    sleep(30 * MINUTE).await;
    let rows = clusters.rows(fleet);
    assert!(rows.iter().all(|row| row.starts_with("blocked ")), "{rows:?}");
    let model = clusters.runner.model(fleet).await.unwrap().model;
    let now = model.view.state.last_at;
    assert_eq!(model.need_at(now), Some(Need::ClusterBlocked));
    let needs = model.needs(now);
    assert!(needs[0].text.starts_with("c0 is blocked"), "{needs:?}");

    sleep(6 * HOUR).await;
    assert!(clusters.rows(fleet)[1].starts_with("blocked "));
    finish(worker).await;
    let rows = clusters.rows(fleet);
    assert_eq!(rows[0], "done");
    assert!(rows[1].starts_with("failed not started: its first window has passed"), "{rows:?}");
}
