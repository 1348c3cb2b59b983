//! The blackouts of a run that was given up. They still hold for the next try, even if that run
//! left nothing to continue.

use chrono::TimeDelta;
use windlass_activities::windows::Calendar;
use windlass_engine::{OpenRun, Record, RunEnd, RunId, Timestamp};
use windlass_history::run::calendar::calendar_standing;

use super::calendar::{CalendarSource, combine_calendars, ignored_blackout};
use super::input::WorkflowInput;
use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::failure::Failure;
use crate::runner::Runner;
use crate::steer::reschedule::inherited_calendar;
use crate::stops::goal_of;

/// A cluster's last run with some goal, which has failed or was cancelled.
pub(super) struct GivenUpRun {
    pub(super) state: OpenRun,
    pub(super) history: Vec<Record>,
    /// Whether both are from another journal, and this one has only an old copy.
    pub(super) is_foreign: bool,
}

impl Runner {
    pub(super) async fn given_up(
        &self,
        runs: &[OpenRun],
        cluster: &str,
        goal: &str,
    ) -> Result<Option<GivenUpRun>, Failure> {
        let Some(last) = runs.iter().rfind(|run| {
            run.cluster.as_deref() == Some(cluster) && goal_of(&run.workflow, &run.input) == goal
        }) else {
            return Ok(None);
        };
        let (history, is_foreign) = match (self.owners_history(last).await?, &last.ended) {
            (Some(history), _) => (history, true),
            (None, Some(RunEnd::Failed(_) | RunEnd::Cancelled(_))) => {
                (self.history(last.run)?, false)
            }
            (None, None | Some(RunEnd::Completed(_))) => return Ok(None),
        };
        Ok(OpenRun::fold(&history).map(|state| GivenUpRun { state, history, is_foreign }))
    }

    /// For a plan file and a fleet, whose plans inherit nothing.
    pub async fn refuse_left_blackouts(&self, plans: &[&PreparedRun]) -> Result<(), Failure> {
        let Some(journal) = self.view_if_present()? else {
            return Ok(());
        };
        // A directory is read once for all clusters; etcd reads only the runs of each.
        let all = (!self.is_shared()).then(|| journal.runs().runs);
        for prepared in plans {
            let PreparedRun { plan, input, .. } = prepared;
            let goal = goal_of(&plan.workflow, input);
            let own = all.is_none().then(|| journal.runs_on(&plan.cluster).runs);
            let runs = all.as_deref().or(own.as_deref()).unwrap_or_default();
            let Some(earlier) = self.given_up(runs, &plan.cluster, &goal).await? else {
                continue;
            };
            let now = prepared.blackout_time;
            let left = blackouts_of(&earlier, now)?;
            if let Some(blackout) = ignored_blackout(plan.calendar.as_ref(), left.as_slice(), now)?
            {
                return Err(Failure::usage(
                    format!(
                        "nothing was changed: the plan lacks the blackout {blackout} of {}",
                        self.run_title(earlier.state.run)
                    ),
                    "plan again with that blackout, or drop it with --no-inherit",
                ));
            }
        }
        Ok(())
    }
}

/// Adds them to an input. Returns their run, if the input lacked one.
pub(super) fn take_left_blackouts(
    earlier: Option<&GivenUpRun>,
    planner: &Planner,
    input: &mut WorkflowInput,
) -> Result<Option<RunId>, Failure> {
    let Some(earlier) = earlier else {
        return Ok(None);
    };
    let now = planner.blackout_time();
    let left = blackouts_of(earlier, now)?;
    let ours = input.calendar_mut();
    if ignored_blackout(ours.as_ref(), left.as_slice(), now)?.is_none() {
        return Ok(None);
    }
    let mut sources = Vec::from_iter(ours.take().map(CalendarSource::Whole));
    sources.extend(left);
    *ours = combine_calendars(&sources)?;
    Ok(Some(earlier.state.run))
}

/// Those that may not be over, in any time zone.
fn blackouts_of(earlier: &GivenUpRun, now: Timestamp) -> Result<Option<CalendarSource>, Failure> {
    let run = &earlier.state;
    let mut input = WorkflowInput::parse(&run.workflow, &run.input)?;
    let calendar =
        inherited_calendar(calendar_standing(&earlier.history, input.calendar_mut().take()))?;
    let yesterday = (now.to_datetime() - TimeDelta::days(1)).date_naive();
    let lasting = |mut calendar: Calendar| {
        calendar.blackouts.retain(|it| it.last >= yesterday);
        CalendarSource::Blackouts(calendar)
    };
    Ok(calendar.map(lasting))
}
