//! Plans, starts, resumes and adopts the runs of a journal. Every front end goes through this
//! crate, so all of them make the same checks in the same order.
//!
//! ```no_run
//! use windlass_runner::{ClusterAccess, Failure, GatePolicy, ResumeOptions, Resumed, Runner};
//!
//! async fn resume_all(access: &ClusterAccess) -> Result<(), Failure> {
//!     let runner = Runner::new(Some("journal".into()), |event| eprintln!("{event:?}"));
//!     if let Resumed::Ready(session) = runner.resume(access, &ResumeOptions::default()).await? {
//!         let worker = session.drive(GatePolicy::Stop)?;
//!         // `worker.handle()` watches the runs, sends them requests, and stops the worker.
//!         let runs = worker.finish().await?;
//!         println!("drove {} runs", runs.len());
//!     }
//!     Ok(())
//! }
//! ```
//!
//! | To | Call |
//! |---|---|
//! | plan or check a workflow | [`Runner::planner`] |
//! | start a run | [`Runner::starter`], show the plan, then [`Starter::start`] |
//! | rehearse it | [`Runner::rehearsal_starter`], then the same |
//! | follow an update without writing | [`Runner::watch`] |
//! | continue open runs | [`Runner::resume`] |
//! | drive all runs until stopped | [`Runner::serve`] |
//! | take over the runs of a lost machine | [`Runner::adopt`] |
//! | find those runs | [`Runner::runs_elsewhere`] |
//! | end a run whose cluster is gone, or that does not replay | [`Runner::abandon`] |
//! | decide about runs after a restore | [`Runner::hold_restored`], [`Runner::review`] |
//! | approve, pause, cancel, retry | [`Runner::send`] |
//! | stop a run wherever it goes on, or freeze a cluster | [`Runner::stop`], [`Visit`], [`stops`] |
//! | change the calendar of an open run | [`Runner::reschedule`] |
//! | read runs, also beside a worker | [`JournalView`], [`RunModels`] |
//!
//! Starting, resuming and adopting all lead to a [`Session`]. It takes the journal's lock, the
//! cluster's lease and the replica, in that order. The worker claims further clusters as their runs
//! need them, and releases each when its runs can't continue.
//!
//! This crate never prints or prompts. It reports [`RunnerEvent`]s, asks a [`LocalUseApprover`],
//! and fails with a [`Failure`] that says what to do next.

pub mod approval;
mod begin;
mod connect;
pub mod documents;
mod drive;
mod event;
pub mod export;
mod failure;
mod fleet;
mod host;
mod inspect;
mod journal;
mod owner;
mod plan;
mod replica;
mod restore;
pub mod rollout;
mod runbook;
mod runner;
mod shared;
mod steer;
pub mod stops;
mod transfer;

pub use begin::adopt::{AdoptOptions, Adopted, LocalUseApprover};
pub use begin::applied::{FileRun, FileRuns, Objections};
pub use begin::resume::{ResumeOptions, Resumed};
pub use begin::start::{StartOptions, Started, Starter};
pub use connect::access::{ClusterAccess, ClusterEndpoint};
pub use connect::contexts::KnownContext;
pub use drive::session::Session;
pub use drive::supervisor::{DrivenRun, MetricSink};
pub use drive::worker::{ActiveWorker, GatePolicy, ServeOptions};
pub use event::RunnerEvent;
pub use failure::{Failure, FailureCause, FailureClass};
pub use fleet::{EarlierFleet, FleetStart, MemberStanding, override_action};
pub use host::files::is_file_missing;
pub use host::identity::current_user;
pub use host::processes::ProcessUsage;
pub use host::simulated::SimulatedHost;
pub use inspect::elsewhere::{ClusterRuns, allows_beside};
pub use inspect::later_run::LaterRun;
pub use inspect::leftovers::ChangeSurvey;
pub use inspect::models::{ReadModel, RunModels};
pub use inspect::overtaken::find_overtaking;
pub use inspect::rest::RestOfRun;
pub use inspect::select::{hosted_name, is_named, or_by_name, run_named};
pub use inspect::step::step_detail;
pub use inspect::unfinished::is_harm_over;
pub use inspect::unrecorded::MarkedChanges;
pub use inspect::visit::Visit;
pub use inspect::workers::offline_registry;
pub use journal::{
    EtcdLocation, JournalLocation, JournalRecords, JournalView, JournalWorkers, LATEST, ReadRun,
    ReadRuns, RevertedChanges, RunLog, find_worker, is_of_one_run, no_such_run, retain_leftovers,
};
pub use owner::standing_refusal;
pub use plan::{
    BlockingRun, CalendarSource, ClusterStanding, DumpSource, Inheritance, PlanFile, PlanFileError,
    Planner, PreparedRun, Route, RouteRun, RunEstimate, WorkflowInput, always_open,
    combine_calendars, has_goal, ignored_blackout, refuse_missing_programs,
};
pub use replica::{
    ReplicaOptions, WITHOUT_REPLICA, has_replica, is_replica_chosen, replica_selector,
    replica_status, replica_statuses,
};
pub use restore::{LeaseStop, RunFate, RunReview, recovery_needed};
pub use runbook::Runbook;
pub use runner::{Runner, RunnerFuture};
pub use shared::{
    JournalMember, JournalOutage, UnitClaim, on_own_thread, on_own_thread_with, unblocked,
};
pub use steer::identity::needs_identity;
pub use steer::request::{Delivery, SentRequest, user_request};
pub use steer::reschedule::{CalendarEdit, ChangeAuthor, ClusterCalendar, Rescheduled, under_way};
pub use transfer::{CopyOutcome, PrunePlan, RunArchiver};
