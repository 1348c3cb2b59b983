//! Runs one workflow on many clusters, in waves. Each cluster gets a run of its own.
//!
//! [`FleetProgress`] holds each cluster's state, and [`decide`] says what follows from it. The
//! workflow carries that out; [`FleetHistory`] gets the same states from a recorded run.

mod approved;
mod calendars;
mod canaries;
mod decide;
mod history;
mod input;
mod names;
mod progress;
mod report;
mod workflow;

pub use calendars::{CALENDARS_SIGNAL, CalendarGroup, FleetCalendars};
pub use decide::{FleetDecision, decide, is_stopped};
pub use history::{FleetHistory, StepOutcome, step_outcome};
pub use input::{
    AppliedFile, ApprovedScope, ClusterCount, DoneCluster, FileCommit, FleetInput, FleetMember,
    FleetWave, MemberForecast, RolloutStrategy, WaveStrategy, WorkPart,
};
pub use names::{member_gate, short_name, split_member_gate};
pub use progress::{
    CLUSTER_SIGNAL, ClusterAction, ClusterOverride, FleetProgress, MemberEvent, MemberProgress,
    MemberState,
};
pub use report::{
    FleetReport, change_gate, change_gate_of, is_change_gate, is_failure_gate, wave_gate,
};
pub use workflow::{FLEET, REVISION, child_id, register};
