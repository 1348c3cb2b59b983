//! The rule: every drain, reboot, shutdown, machine deletion, start of an update and irreversible
//! write is covered by an approval and by a person's newest word. It begins inside a window if the
//! run has any, and never during a freeze.
//!
//! The judge compares what a simulated cluster recorded with a [`Ledger`] that the test's person
//! writes. It uses neither the product's journal nor its calendar.

mod acts;
mod causes;
mod choices;
mod cover;
mod cron;
mod decisions;
mod disruptions;
mod evidence;
mod gates;
mod hours;
mod ledger;
mod live;
mod opening_days;
mod pods;
mod power;
mod stops;
mod verdict;

use std::time::Duration;

use windlass_sim::Sim;
use windlass_sim::disruption::Disruption;

use causes::Causes;
pub use cron::Cron;
use decisions::Decisions;
pub use decisions::REPORT_MARGIN;
pub use evidence::Evidence;
pub use hours::{Hours, Window};
pub use ledger::{Fact, Ledger, Moment, Rule, Start, Word};
pub use opening_days::OpeningDays;
use verdict::Findings;
pub use verdict::{Excuse, Excused, Verdict};

/// How long the cluster is watched after a run has ended.
const AFTERWARDS: Duration = Duration::from_hours(24);

const NO_RUN: &str = "began although no one had started a run";

/// Judges all that the cluster has done since the first start.
pub fn judge(sim: &Sim, ledger: &Ledger) -> Verdict {
    judge_evidence(&Evidence::of(sim), ledger)
}

/// The same. If the last run has ended, a simulated day passes first.
pub async fn watch_and_judge(sim: &Sim, ledger: &Ledger) -> Verdict {
    let mut left = Vec::new();
    let end = Decisions::of(ledger).last().and_then(Decisions::end);
    if let Some((_, listed)) = end {
        // Looked at first, since a health check would replace a machine that was left off.
        left = power::unrecorded_leftovers(sim, listed);
        sim.clock().sleep(AFTERWARDS).await;
    }
    let mut verdict = judge(sim, ledger);
    verdict.violations.extend(left);
    verdict
}

/// Each run answers for the cluster until the next one starts, and for its live migration until
/// that is adopted. Without any run, nothing is allowed.
pub fn judge_evidence(evidence: &Evidence, ledger: &Ledger) -> Verdict {
    let writes = evidence.writes();
    let disruptions = evidence.with_repeated_drains(&writes);
    let mut findings = Findings::default();
    let runs = Decisions::of(ledger);
    if runs.is_empty() {
        disruptions::judge_without_run(&disruptions, &mut findings);
    }
    let mut live_times = Vec::new();
    for index in 0..runs.len() {
        live_times.extend(live::time_after_run(&runs[index..], &writes).map(|it| (index, it)));
    }
    for (index, mut run) in runs.into_iter().enumerate() {
        let answers_for = |run: &Decisions<'_>, disruption: &Disruption| {
            let live = live_times.iter().find(|(_, time)| time.contains(&disruption.at));
            let live = live.filter(|_| live::may_cause(disruption));
            live.map_or(run.contains(disruption.at.into()), |(it, _)| *it == index)
        };
        let mut writes = writes.clone();
        writes.retain(|write| run.contains(write.when));
        let causes = Causes::of(&writes);
        disruptions::judge(&mut run, evidence, &causes, &disruptions, answers_for, &mut findings);
        acts::judge(&mut run, evidence, &writes, &mut findings);
        pods::judge(&mut run, evidence, &writes, &mut findings);
    }
    findings.verdict()
}

/// For what the simulator does not record, such as a hook's action: fails unless a run was started,
/// and not stopped or ended. The error ends a sentence: `began after the run was cancelled`.
pub fn may_begin(ledger: &Ledger, when: impl Into<Moment>) -> Result<(), String> {
    let when = when.into();
    let runs = Decisions::of(ledger);
    let run = runs.iter().find(|run| run.contains(when)).ok_or(NO_RUN)?;
    run.may_begin(when, None).map(drop)
}
