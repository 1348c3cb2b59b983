//! The blackouts of a run that was given up. They still hold for the next try, even if that run
//! left nothing to continue.

use chrono::TimeDelta;
use windlass_activities::windows::Calendar;
use windlass_engine::{OpenRun, RunEnd, RunId, Timestamp};

use super::calendar::{CalendarSource, combine_calendars, ignored_blackout};
use super::input::WorkflowInput;
use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::failure::Failure;
use crate::journal::JournalView;
use crate::runner::Runner;
use crate::steer::reschedule::calendar_standing;
use crate::stops::goal_of;

impl Runner {
    /// For a plan file and a fleet, whose plans inherit nothing.
    pub fn refuse_left_blackouts(&self, plans: &[&PreparedRun]) -> Result<(), Failure> {
        let Some(journal) = self.view_if_present()? else {
            return Ok(());
        };
        // A directory is read once for all clusters; etcd reads only the runs of each.
        let all = (!self.is_shared()).then(|| journal.runs().runs);
        for PreparedRun { plan, input, .. } in plans.iter().copied() {
            let goal = goal_of(&plan.workflow, input);
            let own = all.is_none().then(|| journal.runs_on(&plan.cluster).runs);
            let runs = all.as_deref().or(own.as_deref()).unwrap_or_default();
            let Some(earlier) = given_up(runs, &plan.cluster, &goal) else {
                continue;
            };
            let now = self.clock_of_run(earlier).now();
            let left = blackouts_of(&journal, earlier, now)?;
            if let Some(blackout) = ignored_blackout(plan.calendar.as_ref(), left.as_slice(), now)?
            {
                return Err(Failure::usage(
                    format!(
                        "nothing was changed: the plan lacks the blackout {blackout} of {}",
                        self.run_title(earlier.run)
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
    journal: &JournalView,
    planner: &Planner,
    input: &mut WorkflowInput,
) -> Result<Option<RunId>, Failure> {
    let cluster = planner.cluster.id().as_str();
    let runs = journal.runs_on(cluster).runs;
    let goal = goal_of(input.workflow(), &input.json()?);
    let Some(earlier) = given_up(&runs, cluster, &goal) else {
        return Ok(None);
    };
    let left = blackouts_of(journal, earlier, planner.now())?;
    let ours = input.calendar_mut();
    if ignored_blackout(ours.as_ref(), left.as_slice(), planner.now())?.is_none() {
        return Ok(None);
    }
    let mut sources = Vec::from_iter(ours.take().map(CalendarSource::Whole));
    sources.extend(left);
    *ours = combine_calendars(&sources)?;
    Ok(Some(earlier.run))
}

/// The cluster's last run with this goal, if that failed or was cancelled.
fn given_up<'a>(runs: &'a [OpenRun], cluster: &str, goal: &str) -> Option<&'a OpenRun> {
    let last = runs.iter().rfind(|run| {
        run.cluster.as_deref() == Some(cluster) && goal_of(&run.workflow, &run.input) == goal
    })?;
    matches!(last.ended, Some(RunEnd::Failed(_) | RunEnd::Cancelled(_))).then_some(last)
}

/// Those that may not be over, in any time zone.
fn blackouts_of(
    journal: &JournalView,
    run: &OpenRun,
    now: Timestamp,
) -> Result<Option<CalendarSource>, Failure> {
    let history: Vec<_> = journal.records_of(run.run).collect::<Result<_, _>>()?;
    let mut input = WorkflowInput::parse(&run.workflow, &run.input)?;
    let calendar = calendar_standing(&history, input.calendar_mut().take()).inherited()?;
    let yesterday = (now.to_datetime() - TimeDelta::days(1)).date_naive();
    let lasting = |mut calendar: Calendar| {
        calendar.blackouts.retain(|it| it.last >= yesterday);
        CalendarSource::Blackouts(calendar)
    };
    Ok(calendar.map(lasting))
}
