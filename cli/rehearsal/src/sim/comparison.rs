//! Planned versus actual step durations.

use std::time::Duration;

use serde::Serialize;
use windlass_activities::meaning::StepRole;
use windlass_activities::openshift::round::AwaitRound;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_history::report::cause::{is_hook, matches_planned, released_summary};
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::rounds::{pool_before, pools_before};
use windlass_history::run::cards::has_role;
use windlass_workflows::{Plan, PlannedStep};

/// A plan compared with its run.
#[derive(Serialize)]
#[serde(transparent)]
pub struct Comparison(Vec<StepComparison>);

/// One planned step and its outcome.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct StepComparison {
    step: String,
    p50_seconds: u64,
    p90_seconds: u64,
    /// `None` if no step of the run matches.
    actual_seconds: Option<u64>,
    verdict: TimingVerdict,
    /// Such a wait is longer when the work before it was faster.
    #[serde(skip)]
    is_window_wait: bool,
}

/// A step's duration relative to its estimate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
enum TimingVerdict {
    WithinP50,
    WithinP90,
    /// Longer than P90.
    Over,
    /// The run did not reach or need it.
    NotRun,
}

/// The table only counts steps this short instead of listing them.
const MOMENT_SECONDS: u64 = 10;

/// The table must fit beside four columns of figures.
const STEP_WIDTH: usize = 44;
const FIGURES_WIDTH: usize = 56;

impl Comparison {
    /// Pairs planned steps with the run's steps; both are in order.
    pub fn of(plan: &Plan, view: &RunView) -> Self {
        let acts = with_lanes_as_one(&plan.steps);
        let acts: Vec<&PlannedStep> = acts.iter().filter(|step| !step.is_gate()).collect();
        let summaries: Vec<String> = view.steps.iter().map(released_summary).collect();
        Self(matched(&acts, &durations(plan, view, &summaries)))
    }

    /// The table; empty if the plan has no steps.
    pub fn text(&self, columns: usize) -> String {
        let mut text = String::new();
        if self.0.is_empty() {
            return text;
        }
        let (moments, rows): (Vec<&StepComparison>, Vec<&StepComparison>) =
            self.0.iter().partition(|line| line.is_a_moment());
        let names: Vec<String> =
            rows.iter().map(|line| format::one_line(&line.step, STEP_WIDTH)).collect();
        let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        // Figures that don't fit next to their step go below it.
        let is_narrow = width + FIGURES_WIDTH > columns;
        let width = if is_narrow { "STEP".len() } else { width };
        text.push_str("\nplanned and actual\n");
        text.line(format!(
            "  {:<width$}  {:>12}  {:>12}  {:>12}  VERDICT",
            "STEP", "P50", "P90", "ACTUAL"
        ));
        for (line, name) in rows.iter().zip(&names) {
            let time = |seconds: u64| format::duration(Duration::from_secs(seconds));
            let actual = line.actual_seconds.map_or_else(|| "-".to_owned(), time);
            let p50 = time(line.p50_seconds);
            let p90 = time(line.p90_seconds);
            let verdict = line.describe();
            if is_narrow {
                text.line(format!("  {}", format::one_line(&line.step, columns.saturating_sub(2))));
            }
            let name = if is_narrow { "" } else { name };
            text.line(format!("  {name:<width$}  {p50:>12}  {p90:>12}  {actual:>12}  {verdict}"));
        }
        if !moments.is_empty() {
            text.line(format!("  and {}, as planned", format::count(moments.len(), "short step")));
        }
        text
    }
}

impl StepComparison {
    fn is_a_moment(&self) -> bool {
        self.p90_seconds <= MOMENT_SECONDS
            && self.actual_seconds.is_some_and(|seconds| seconds <= MOMENT_SECONDS)
    }

    fn describe(&self) -> String {
        if self.is_window_wait {
            return "by the calendar".to_owned();
        }
        match self.verdict {
            TimingVerdict::WithinP50 => "within P50".to_owned(),
            TimingVerdict::WithinP90 => "within P90".to_owned(),
            TimingVerdict::Over => {
                let over = self.actual_seconds.unwrap_or(0).saturating_sub(self.p90_seconds);
                format!("over by {}", format::duration(Duration::from_secs(over)))
            }
            TimingVerdict::NotRun => "not run".to_owned(),
        }
    }
}

/// The first step of pools that roll side by side gets the time of all, and stands for the others.
fn with_lanes_as_one(steps: &[PlannedStep]) -> Vec<PlannedStep> {
    let mut merged = Vec::new();
    for part in steps.split_inclusive(|it| has_role(&it.activity, StepRole::EndsRounds)) {
        let first = part.iter().position(PlannedStep::is_in_rounds);
        let last = part.iter().rposition(PlannedStep::is_in_rounds);
        let Some((first, last)) = first.zip(last) else {
            merged.extend_from_slice(part);
            continue;
        };
        merged.extend_from_slice(&part[..first]);
        let rounds = &part[first..=last];
        merged.push(PlannedStep {
            p50_seconds: rounds.iter().map(|it| it.p50_seconds).sum(),
            p90_seconds: rounds.iter().map(|it| it.p90_seconds).sum(),
            ..part[first].clone()
        });
        // The run's own wait for its last nodes stands for those of the other pools.
        let waits = part[last + 1..].iter().take_while(|it| it.is::<AwaitRound>());
        merged.extend_from_slice(&part[last + waits.count().max(1)..]);
    }
    merged
}

/// The run's steps and their seconds. As in the plan, one round stands for all nights of a pool.
/// `summaries` has the released summary of each step.
fn durations<'a>(plan: &Plan, view: &RunView, summaries: &'a [String]) -> Vec<(&'a str, u64)> {
    let seconds = |step: &StepView| {
        let end = step.ended_at.unwrap_or(view.state.last_at);
        end.since(step.started_at).as_secs()
    };
    let pools: Vec<_> = view.steps.iter().map(|step| Some(pool_before(step)?.pool)).collect();
    let mut started = Vec::new();
    let mut rounds = 0..0;
    for (index, step) in view.steps.iter().enumerate() {
        let summary = summaries[index].as_str();
        if rounds.contains(&index) && !is_hook(step) {
            // The wait for the last node is a planned step, and its time is already counted.
            if index + 1 == rounds.end {
                started.push((summary, 0));
            }
        } else if plan.steps.iter().any(|it| it.is_in_rounds() && it.released_summary() == summary)
        {
            let is_in_lanes = pools_before(step).count() > 1;
            let of_pool = (0..pools.len()).filter(|at| {
                pools[*at] == pools[index] || is_in_lanes && *at > index && pools[*at].is_some()
            });
            rounds = index..of_pool.clone().max().unwrap_or(index) + 1;
            started.push((summary, of_pool.map(|at| seconds(&view.steps[at])).sum()));
        } else if matches!(step.kind, StepKind::Activity { .. } | StepKind::Timer { .. }) {
            // A plan names the waits for windows, which are timers.
            started.push((summary, seconds(step)));
        }
    }
    started
}

/// The most pairs that the rest of the plan and the rest of the run can form, from each position.
fn most_pairs(planned: &[&PlannedStep], started: &[(&str, u64)]) -> Vec<Vec<u32>> {
    let mut most = vec![vec![0; started.len() + 1]; planned.len() + 1];
    for (number, step) in planned.iter().enumerate().rev() {
        for (at, (summary, _)) in started.iter().enumerate().rev() {
            let paired = most[number + 1][at + 1] + u32::from(matches_planned(step, summary));
            most[number][at] = paired.max(most[number + 1][at]).max(most[number][at + 1]);
        }
    }
    most
}

/// Pairs each planned step with the next matching step of the run, unless that is a later one's.
fn matched(planned: &[&PlannedStep], started: &[(&str, u64)]) -> Vec<StepComparison> {
    let most = most_pairs(planned, started);
    let mut next = 0;
    let mut lines = Vec::with_capacity(planned.len());
    for (number, step) in planned.iter().enumerate() {
        let found = started[next..]
            .iter()
            .position(|(summary, _)| matches_planned(step, summary))
            .map(|at| next + at)
            .filter(|at| most[number + 1][at + 1] + 1 == most[number][next]);
        let actual_seconds = found.map(|at| {
            // Sum all restarts of the step up to the next planned step.
            let rest = &started[at + 1..];
            let following = planned[number + 1..].first();
            let until = following.and_then(|following| {
                rest.iter().position(|(summary, _)| matches_planned(following, summary))
            });
            let again: Vec<(usize, u64)> = rest[..until.unwrap_or(0)]
                .iter()
                .enumerate()
                .filter(|(_, (summary, _))| matches_planned(step, summary))
                .map(|(place, (_, seconds))| (place, *seconds))
                .collect();
            next = again.last().map_or(at + 1, |(place, _)| at + 2 + place);
            started[at].1 + again.iter().map(|(_, seconds)| seconds).sum::<u64>()
        });
        let verdict = match actual_seconds {
            None => TimingVerdict::NotRun,
            Some(seconds) if seconds <= step.p50_seconds => TimingVerdict::WithinP50,
            Some(seconds) if seconds <= step.p90_seconds => TimingVerdict::WithinP90,
            Some(_) => TimingVerdict::Over,
        };
        let p50_seconds = step.p50_seconds;
        let p90_seconds = step.p90_seconds;
        lines.push(StepComparison {
            step: step.summary.clone(),
            p50_seconds,
            p90_seconds,
            actual_seconds,
            verdict,
            is_window_wait: step.awaits_window_to().is_some(),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(summary: &str, p50: u64, p90: u64) -> PlannedStep {
        PlannedStep { p50_seconds: p50, p90_seconds: p90, ..PlannedStep::from_summary(summary) }
    }

    #[test]
    fn planned_steps_are_paired_with_actual_steps() {
        let check =
            |planned: &PlannedStep, started: &[(&str, u64)], expect: (Option<u64>, &str)| {
                let lines = matched(&[planned], started);
                assert_eq!(
                    (lines[0].actual_seconds, lines[0].describe().as_str()),
                    expect,
                    "{started:?}"
                );
            };
        let wait = step("wait until the control plane is at 4.17.11", 60, 600);
        let started = |seconds| {
            [("pause pool infra", 0), ("wait until the control plane is at 4.17.11", seconds)]
        };
        check(&wait, &started(60), (Some(60), "within P50"));
        check(&wait, &started(61), (Some(61), "within P90"));
        check(&wait, &started(720), (Some(720), "over by 2 min"));
        check(&wait, &[("pause pool infra", 0)], (None, "not run"));
    }

    #[test]
    fn restarted_step_sums_its_durations() {
        let planned = [step("ask", 1, 5), step("wait", 60, 600), step("verify", 1, 5)];
        let started = [("ask", 1), ("wait", 100), ("ask", 1), ("wait", 200), ("verify", 2)];
        let lines = matched(&planned.iter().collect::<Vec<_>>(), &started);
        let seen: Vec<Option<u64>> = lines.iter().map(|line| line.actual_seconds).collect();
        assert_eq!(seen, [Some(1), Some(300), Some(2)]);
    }

    #[test]
    fn a_step_that_did_not_run_is_not_paired_with_its_later_twin() {
        let planned = ["approve", "ask", "wait", "approve"].map(|it| step(it, 1, 5));
        let started = [("ask", 1), ("wait", 2), ("approve: a.v2", 3)];
        let lines = matched(&planned.iter().collect::<Vec<_>>(), &started);
        let seen: Vec<Option<u64>> = lines.iter().map(|line| line.actual_seconds).collect();
        assert_eq!(seen, [None, Some(1), Some(2), Some(3)]);
    }

    #[test]
    fn a_step_that_did_not_run_does_not_shift_the_others() {
        let planned = [
            step("pause pool infra", 1, 5),
            step("pause pool gpu", 1, 5),
            step("pause pool worker", 1, 5),
        ];
        let lines = matched(
            &planned.iter().collect::<Vec<_>>(),
            &[("pause pool infra", 2), ("pause pool worker", 9)],
        );
        let seen: Vec<Option<u64>> = lines.iter().map(|line| line.actual_seconds).collect();
        assert_eq!(seen, [Some(2), None, Some(9)]);
        let text = Comparison(lines).text(usize::MAX);
        assert!(text.contains("pause pool gpu") && !text.contains("pause pool infra"), "{text}");
    }
}
