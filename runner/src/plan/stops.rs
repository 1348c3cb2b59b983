//! Shows a cluster's stops in a plan.

use windlass_cluster::lease::StopKind;

use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::stops::{describe, describe_lasting, goal_of, pauses_goal};

impl Planner {
    /// They are warnings, which no digest covers: a run obeys the stops that it finds when it acts.
    pub(super) async fn add_stops(&self, prepared: &mut PreparedRun) {
        if let Some(calendar) = &prepared.plan.calendar {
            prepared
                .plan
                .warnings
                .extend(calendar.past_blackouts(self.clock.now()));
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
                warnings.push(format!(
                    "stop: {what}; nothing disruptive begins in that time, and the dates of this \
                     plan leave it out"
                ));
            } else if stop.holds_goal(&goal) {
                warnings.push(format!("stop: {what}; to start overrules that"));
                prepared.overrules.push(stop);
            } else if pauses_goal(&stop, &goal) {
                warnings.push(format!("stop: {}", describe_lasting(&stop)));
            } else if stop.kind == StopKind::Pause && stop.goal.is_none() {
                warnings.push(format!(
                    "stop: {what}; it names no goal, so it holds only that run"
                ));
            }
        }
    }
}
