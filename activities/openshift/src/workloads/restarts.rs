//! What a container's restarts say: whether it is in a crash loop, and since when.
//!
//! A restart count covers the pod's whole life, with each reboot and each earlier failure. So a loop
//! is dated by the restarts since a read last found the pod sound, and no earlier than the kubelet's
//! back-off allows. That back-off starts anew with each loop, and so shows a young one exactly.

use std::time::Duration;

use windlass_cluster::views::{ContainerRunFacts, ContainerRuns};
use windlass_common::card::minutes;
use windlass_engine::Timestamp;

/// The kubelet takes a container that has run this long for stable, and resets its back-off.
/// upstream: crash-back-off
const STABLE_RUN: Duration = minutes(10);
const FIRST_BACK_OFF: Duration = Duration::from_secs(10);
const LONGEST_BACK_OFF: Duration = minutes(5);

/// A node that has booted starts its containers within this time.
const AFTER_BOOT: Duration = minutes(5);

/// Restarts that are closer together are a crash loop, and those that are further apart don't recur.
const SHORTEST_CYCLE: Duration = minutes(5);
pub(super) const LONGEST_CYCLE: Duration = minutes(4 * 60);

const CRASH_LOOP: &str = "CrashLoopBackOff";

/// The reason, if the container can't start or keeps ending. `boot` is when its node returned, if
/// the pod is older than that.
pub(super) fn crash(
    container: &ContainerRuns,
    boot: Option<Timestamp>,
    now: Timestamp,
) -> Option<&str> {
    let state = &container.state;
    if let Some(waiting) = &state.waiting {
        let mut failures = ["BackOff", "Err", "Invalid"].into_iter();
        let is_failure = failures.any(|word| waiting.reason.contains(word));
        return is_failure.then_some(waiting.reason.as_str());
    }
    let last = last_run(container).filter(|it| it.length() < STABLE_RUN)?;
    let is_in_loop = match (running_since(container), &state.terminated) {
        // It has recovered once it has clearly outlived its last run.
        (Some(since), _) => now.since(since) < 2 * last.length() + minutes(1),
        (None, Some(ended)) => ended.exit_code != Some(0),
        (None, None) => false,
    };
    let is_first_crash = container.restart_count < 2
        || boot.is_some_and(|it| last.started.since(it) <= AFTER_BOOT)
            && back_off(container).is_none_or(|it| it < 4 * FIRST_BACK_OFF);
    (is_in_loop && !is_first_crash).then_some(CRASH_LOOP)
}

/// When the first crash of its present loop was, which has at most so many `restarts`. `known` is
/// the date of the workload's failure, if earlier reads have followed it.
pub(super) fn loop_began(
    container: &ContainerRuns,
    restarts: u32,
    known: Option<Timestamp>,
) -> Option<Timestamp> {
    let last = last_run(container)?;
    if last.length() >= STABLE_RUN {
        return Some(last.finished);
    }
    let first_of = |earlier_crashes| {
        let looped = time_in_loop(last.length(), earlier_crashes);
        Timestamp::from(last.finished.to_datetime() - looped)
    };
    let has_restarted = container.state.waiting.is_none();
    let restarts = restarts.min(container.restart_count);
    let by_count = first_of(restarts.saturating_sub(has_restarted.into()));
    let growing = back_off(container).filter(|it| *it < LONGEST_BACK_OFF);
    let doublings = growing.map(|it| (it.as_secs() / FIRST_BACK_OFF.as_secs()).max(1).ilog2());
    let earliest = doublings.map(first_of).into_iter().chain(known).min();
    Some(earliest.map_or(by_count, |it| it.max(by_count)))
}

/// Why its last run ended, if so many `restarts` since it `started` show that it ends again and
/// again, after runs of some length.
pub(super) fn recurring_end(
    container: &ContainerRuns,
    restarts: u32,
    started: Timestamp,
    now: Timestamp,
) -> Option<&str> {
    let last = last_run(container)?;
    let length = last.length();
    let restarts = restarts.min(container.restart_count);
    let recurs = restarts >= 3
        && (SHORTEST_CYCLE..LONGEST_CYCLE).contains(&length)
        && now.since(running_since(container)?) < 2 * length
        // A new runner can't tell old restarts from new ones, but two runs must fit before the last.
        && last.started.since(started) >= 2 * SHORTEST_CYCLE
        // Otherwise most restarts were those of a short loop.
        && length * restarts <= 2 * now.since(started);
    recurs.then_some(last.reason)
}

pub(super) fn running_since(container: &ContainerRuns) -> Option<Timestamp> {
    Some(container.state.running.as_ref()?.started_at?.into())
}

struct EndedRun<'a> {
    started: Timestamp,
    finished: Timestamp,
    reason: &'a str,
}

impl EndedRun<'_> {
    fn length(&self) -> Duration {
        self.finished.since(self.started)
    }
}

/// `None` if a reboot of the node has ended that run. upstream: reboot-restarts-containers
fn last_run(container: &ContainerRuns) -> Option<EndedRun<'_>> {
    let is_by_reboot =
        |it: &&ContainerRunFacts| it.exit_code == Some(255) && it.reason == "Unknown";
    let ended = container.last_state.terminated.as_ref();
    let ended = ended.filter(|it| !is_by_reboot(it))?;
    Some(EndedRun {
        started: ended.started_at?.into(),
        finished: ended.finished_at?.into(),
        reason: &ended.reason,
    })
}

/// The delay after its last run. A waiting container has it in its message: `back-off 2m40s …`.
fn back_off(container: &ContainerRuns) -> Option<Duration> {
    let state = &container.state;
    let Some(waiting) = &state.waiting else {
        let next = state.running.as_ref().or(state.terminated.as_ref())?;
        return Some(Timestamp::from(next.started_at?).since(last_run(container)?.finished));
    };
    let (delay, _) = waiting.message.strip_prefix("back-off ")?.split_once("s ")?;
    let (whole, seconds) = delay.split_once('m').unwrap_or(("0", delay));
    let number = |text: &str| text.parse::<u16>().ok().map(u64::from);
    Some(Duration::from_secs(60 * number(whole)? + number(seconds)?))
}

/// How long so many restarts in a row take, each with a run of this length.
fn time_in_loop(run: Duration, restarts: u32) -> Duration {
    let mut back_off = FIRST_BACK_OFF;
    let mut total = Duration::ZERO;
    // Further restarts would change no verdict.
    for _ in 0..restarts.min(1000) {
        total += run + back_off;
        back_off = LONGEST_BACK_OFF.min(2 * back_off);
    }
    total
}
