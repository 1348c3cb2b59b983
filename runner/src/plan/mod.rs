//! From a workflow's input to its plan. Nothing here changes a cluster.

mod calendar;
mod dump;
mod dump_source;
mod file;
mod inherit;
mod input;
mod left_blackouts;
mod left_patches;
mod login;
mod open_run;
mod planner;
mod preflight;
mod prepared;
mod read_only;
mod route;
mod safeguards;
mod standing;
mod stops;
mod survey;

pub use calendar::{CalendarSource, always_open, combine_calendars, ignored_blackout};
pub use dump_source::DumpSource;
pub use file::{PlanFile, PlanFileError};
pub use inherit::Inheritance;
pub use input::{WorkflowInput, refuse_missing_programs};
pub use open_run::BlockingRun;
pub use planner::Planner;
pub use prepared::PreparedRun;
pub use route::{Route, RouteRun, RunEstimate};
pub use standing::ClusterStanding;
pub(crate) use survey::{Survey, draft_failure, survey_failure};
pub use windlass_workflows::has_goal;
