//! Shows a cluster's stops in a plan.

use windlass_cluster::lease::{Stop, StopKind};
use windlass_history::report::stop::{describe, describe_lasting};

use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::failure::Failure;
use crate::stops::{goal_of, pauses_goal};

impl Planner {
    /// They are warnings, which no digest covers: a run obeys the stops that it finds when it acts.
    pub(super) async fn add_stops(&self, prepared: &mut PreparedRun) {
        if let Some(calendar) = &prepared.plan.calendar {
            prepared.plan.warnings.extend(calendar.past_blackouts(self.blackout_time()));
        }
        let is_live = self.dump.is_none() && !self.cluster.is_none();
        let Some(runner) = self.learns_from.as_ref().filter(|_| is_live) else {
            return;
        };
        let warnings = &mut prepared.plan.warnings;
        let goal = goal_of(&prepared.plan.workflow, &prepared.input);
        match runner.earlier_withdrawals(self.cluster.id().as_str(), &goal) {
            Ok(lines) => warnings.extend(lines.iter().map(|line| {
                format!("withdrawal: {line}; an approval in advance of this run overrules that")
            })),
            Err(failure) => warnings.push(format!("withdrawal: not checked: {}", failure.message)),
        }
        let stops = match runner.stops_for_new_run(&self.cluster).await {
            Ok(stops) => stops,
            Err(failure) => return warnings.push(format!("stop: {}", failure.message)),
        };
        for stop in stops {
            let what = describe(&stop);
            if stop.kind == StopKind::Freeze {
                warnings.push(freeze_warning(&stop, prepared.is_finishing));
                prepared.freezes.push(stop);
            } else if stop.holds_goal(&goal) {
                warnings.push(format!("stop: {what}; to start overrules that"));
                prepared.overrules.push(stop);
            } else if pauses_goal(&stop, &goal) {
                warnings.push(format!("stop: {}", describe_lasting(&stop)));
            } else if stop.kind == StopKind::Pause && stop.goal.is_none() {
                warnings.push(format!("stop: {what}; it names no goal, so it holds only that run"));
            }
        }
    }
}

impl PreparedRun {
    /// Lets this run pass the freezes with these ids. The digest covers that, but the input does not
    /// have it, so no file, fleet or later run can take it over.
    pub fn pass_freezes(&mut self, ids: &[String]) -> Result<(), Failure> {
        for id in ids {
            if self.despite_freezes.iter().any(|freeze| freeze.id == *id) {
                continue;
            }
            let Some(place) = self.freezes.iter().position(|freeze| freeze.id == *id) else {
                return Err(Failure::not_found(
                    format!("--despite-freeze: this plan has found no freeze {id} on the cluster"),
                    "windlass freeze --list",
                ));
            };
            let freeze = self.freezes.remove(place);
            let plan = &mut self.plan;
            let held = freeze_warning(&freeze, self.is_finishing);
            plan.warnings.retain(|warning| *warning != held);
            let what = describe(&freeze);
            let warning = format!("stop: {what}; this run goes on in spite of it");
            plan.warnings.insert(0, warning);
            // A freeze that is lifted and given again has the same id.
            let since = freeze.since.map(|at| format!(" of {}", at.to_rfc3339()));
            let line = format!("despite freeze {id}{}", since.unwrap_or_default());
            plan.facts.push(line.clone());
            plan.scope.lines.push(line);
            plan.digest = plan.digest_of_content();
            self.outline.facts.push(("despite".to_owned(), what));
            self.despite_freezes.push(freeze);
        }
        Ok(())
    }
}

fn freeze_warning(freeze: &Stop, is_finishing: bool) -> String {
    let effect = if is_finishing {
        "this run finishes half-done work, so it goes on in spite of it"
    } else {
        "nothing disruptive begins in that time, and the dates of this plan leave it out"
    };
    format!("stop: {}; {effect}", describe(freeze))
}
