//! Shows a cluster's stops in a plan.

use windlass_cluster::lease::StopKind;

use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::stops::{describe, goal_of};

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
        let stops = match runner.stops_for_new_run(&self.cluster).await {
            Ok(stops) => stops,
            Err(failure) => return warnings.push(format!("stop: {}", failure.message)),
        };
        let goal = goal_of(&prepared.plan.workflow, &prepared.input);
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
            }
        }
    }
}
