//! What a fleet tells people: its gates and its result.

use crate::recorded::{NEXT_CLUSTER, SKIPPED_BY};
use serde::{Deserialize, Serialize};
use windlass_activities::fleet::{PlanChange, Withdrawal};
use windlass_engine::{Gate, RunId};

use super::decide::{failures, is_stopped, is_wave_held};
use super::names::CHANGE_GATE;
use super::progress::{FleetProgress, MemberProgress, MemberState};

/// Clusters that a gate or an error lists by name. `windlass status` shows all.
const LISTED: usize = 20;

const FAILURE_GATE: &str = "failures-";

/// The result of a fleet in which no cluster is left failed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FleetReport {
    pub done: usize,
    /// One line for each cluster that was left out.
    pub skipped: Vec<String>,
    /// One line for each cluster that is done after a failure.
    pub retried: Vec<String>,
    /// One line for each cluster on which something is worse than before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub worse: Vec<String>,
}

/// The gate before a wave.
pub fn wave_gate(wave: &str) -> String {
    format!("wave-{wave}")
}

/// Whether it is a gate at which a fleet has stopped for its failures.
pub fn is_failure_gate(gate: &str) -> bool {
    gate.starts_with(FAILURE_GATE)
}

/// The gate for a cluster whose plan has changed. No plan names it, so `--yes` does not answer it.
pub fn change_gate(cluster: &str, change: &PlanChange) -> String {
    change_gate_of(cluster, &change.digest)
}

/// The same from the digest of the changed plan.
pub fn change_gate_of(cluster: &str, digest: &str) -> String {
    format!("{CHANGE_GATE}{cluster}-{digest:.8}")
}

/// Whether the gate is about one cluster, so that rejecting it does not end the fleet.
pub fn is_change_gate(gate: &str) -> bool {
    gate.starts_with(CHANGE_GATE)
}

pub(super) fn ask_about_change(cluster: &str, change: &PlanChange, fleet: RunId) -> Gate {
    let text = format!(
        "The plan for {cluster} has changed since it was approved (+ is new, - is gone):\n  {}\n\
         Approve to start its run with the new plan; gates that are new in it will ask. Rejecting \
         counts {cluster} as failed. To leave it out instead: `windlass skip {fleet:#} {} --reason \
         TEXT`.",
        change.lines.join("\n  "),
        windlass_cluster::shell::quote(cluster)
    );
    // The gate `changed-CLUSTER-DIGEST` opens when a cluster's plan has changed since the approval.
    Gate::new(change_gate(cluster, change), text)
}

pub(super) fn ask_for_wave(progress: &FleetProgress, wave: usize) -> Gate {
    let name = &progress.input.waves[wave].name;
    let members = progress.members.iter();
    let next = members.filter(|one| one.wave == wave && one.state == MemberState::Pending);
    let names = listed(next.map(|one| one.name.clone()), ", ");
    let text = format!(
        "Start wave {name} ({names})? So far {}.{}",
        outcome(progress),
        open_runs(progress)
    );
    // Approving `wave-NAME` starts the next wave, if `approveWaves` is set.
    Gate::new(wave_gate(name), text)
}

pub(super) fn ask_about_failures(progress: &FleetProgress, fleet: RunId, number: u32) -> Gate {
    let input = &progress.input;
    let cause = if failures(progress).any(|one| input.waves[one.wave].canary) {
        "a canary cluster has failed".to_owned()
    } else if !is_stopped(progress) && is_wave_held(progress) {
        "an overdue run holds its wave".to_owned()
    } else if !is_stopped(progress) {
        let kind = if failures(progress).any(MemberProgress::keeps_place) {
            "overdue runs"
        } else {
            "the runs of skipped clusters"
        };
        format!("{kind} take all places that maxConcurrency allows")
    } else {
        let position = progress.exceeding_wave().unwrap_or_default();
        let (wave, failed) = (&input.waves[position], progress.failures_against(position));
        let limit = input.max_failures(Some(wave));
        let whose =
            wave.strategy.max_failures.map_or_default(|_| format!(" of wave {}", wave.name));
        format!("{failed} failed, and maxFailures{whose} is {limit}")
    };
    let members = progress.members.iter();
    let causes = members.filter(|one| one.is_counted_failure() || one.keeps_place());
    let lines = causes.map(|one| skip_line(one).unwrap_or_else(|| failure_line(one)));
    let text = format!(
        "The fleet has stopped: {cause}.\n  {}\nApprove to go on despite these failures, or reject \
         to end the fleet. For one cluster: `windlass retry {fleet:#} CLUSTER --reason TEXT` or \
         `windlass skip {fleet:#} CLUSTER --reason TEXT`.{}{}",
        listed(lines, "\n  "),
        open_runs(progress),
        paused_runs(progress)
    );
    // The gate `failures-N` opens when too many clusters have failed, or are overdue.
    Gate::new(format!("{FAILURE_GATE}{number}"), text)
}

/// What a run that is paused for a canary says about its pause.
pub(super) fn reason_to_pause(progress: &FleetProgress, fleet: RunId) -> String {
    let relapsed = progress.members.iter().filter(|one| one.has_relapsed);
    let names = listed(relapsed.map(|one| one.name.clone()), ", ");
    format!("the canary {names} has failed a later check; see `windlass explain {fleet:#}`")
}

/// What an approval does to the runs that were paused for a canary; empty without any.
fn paused_runs(progress: &FleetProgress) -> &'static str {
    let mut members = progress.members.iter();
    if failures(progress).any(|one| one.has_relapsed) && members.any(MemberProgress::is_under_way) {
        " Those that had not begun are paused, and approving lets them go on."
    } else {
        ""
    }
}

/// What a gate's answer does to the runs that are open; empty without any.
fn open_runs(progress: &FleetProgress) -> String {
    let members = progress.members.iter();
    let open = members.filter(|one| !one.is_being_cancelled());
    let names = open.filter_map(|one| Some(format!("{} (run {:#})", one.name, one.open_run()?)));
    match listed(names, ", ").as_str() {
        "" => String::new(),
        names => format!(
            "\nStill open: {names}. Approving starts other clusters beside them. Rejecting cancels \
             these runs."
        ),
    }
}

/// The report, or else the error that names the failed clusters.
pub(super) fn result(progress: &FleetProgress) -> Result<FleetReport, String> {
    if failed(progress).next().is_some() {
        return Err(outcome(progress));
    }
    let mut report = FleetReport {
        done: progress.input.done().count(),
        skipped: Vec::new(),
        retried: Vec::new(),
        worse: Vec::new(),
    };
    for member in &progress.members {
        let worse = member.worse.iter();
        report.worse.extend(worse.map(|summary| format!("{}: {summary}", member.name)));
        if let Some(line) = skip_line(member) {
            report.skipped.push(line);
        } else {
            let failure = member.last_failure.as_ref();
            report.done += 1;
            report.retried.extend(failure.map(|_| failure_line(member)));
        }
    }
    Ok(report)
}

/// `3 of 5 clusters done, 1 failed: b: its run was cancelled`
pub(super) fn outcome(progress: &FleetProgress) -> String {
    let count = |is: fn(&MemberState) -> bool| {
        let members = progress.members.iter();
        members.filter(|one| is(&one.state)).count()
    };
    let done = count(|state| *state == MemberState::Done) + progress.input.done().count();
    let mut parts = vec![format!("{done} of {} clusters done", progress.input.size())];
    let skipped = count(|state| matches!(state, MemberState::Skipped { .. }));
    if skipped > 0 {
        let members = progress.members.iter().filter(|one| one.is_skipped());
        let begun = members
            .filter(|one| matches!(one.withdrawal, Some(Withdrawal::Stopped | Withdrawal::GoesOn)));
        let but = match listed(begun.map(|one| one.name.clone()), ", ").as_str() {
            "" => String::new(),
            names => format!(" (but started: {names})"),
        };
        parts.push(format!("{skipped} skipped{but}"));
    }
    let failures = failed(progress).count();
    if failures > 0 {
        let lines = listed(failed(progress).map(failure_line), NEXT_CLUSTER);
        parts.push(format!("{failures} failed: {lines}"));
    }
    parts.join(", ")
}

fn failed(progress: &FleetProgress) -> impl Iterator<Item = &MemberProgress> {
    let members = progress.members.iter();
    members.filter(|one| matches!(one.state, MemberState::Failed { .. }))
}

fn failure_line(member: &MemberProgress) -> String {
    let why = member.last_failure.as_deref().unwrap_or_default();
    format!("{}: {why}{}", member.name, withdrawal(member))
}

/// `None` unless the cluster is skipped.
fn skip_line(member: &MemberProgress) -> Option<String> {
    let MemberState::Skipped { by, reason } = &member.state else {
        return None;
    };
    let failure = member.last_failure.as_ref();
    let before = failure.map_or_else(String::new, |why| format!(" (before: {why})"));
    let name = &member.name;
    Some(format!("{name}:{SKIPPED_BY}{by}: {reason}{before}{}", withdrawal(member)))
}

fn withdrawal(member: &MemberProgress) -> &'static str {
    match member.withdrawal {
        Some(Withdrawal::Cancelled) => "; its run had changed nothing, and was cancelled",
        Some(Withdrawal::Stopped) => "; its run had started, and was cancelled",
        Some(Withdrawal::GoesOn) => "; its run had changed the cluster, and was left to go on",
        Some(Withdrawal::Ended) | None => "",
    }
}

fn listed(mut lines: impl Iterator<Item = String>, between: &str) -> String {
    let mut shown: Vec<String> = lines.by_ref().take(LISTED).collect();
    match lines.count() {
        0 => {}
        more => shown.push(format!("and {more} more")),
    }
    shown.join(between)
}
