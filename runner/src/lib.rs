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
//! | end a run whose cluster is gone | [`Runner::abandon`] |
//! | decide about runs after a restore | [`Runner::hold_restored`], [`Runner::review`] |
//! | approve, pause, cancel, retry | [`Runner::send`] |
//! | change the calendar of an open run | [`Runner::reschedule`] |
//! | read runs, also beside a worker | [`JournalView`] |
//!
//! Starting, resuming and adopting all lead to a [`Session`]. It takes the journal's lock, the
//! cluster's lease and the replica, in that order. The worker claims further clusters as their runs
//! need them, and releases each when its runs can't continue.
//!
//! This crate never prints or prompts. It reports [`RunnerEvent`]s, asks a [`LocalUseApprover`],
//! and fails with a [`Failure`] that says what to do next.

mod abandon;
mod access;
mod adopt;
mod allowed;
mod applied;
pub mod approval;
mod claim;
mod connect;
mod contexts;
mod elsewhere;
mod event;
mod failure;
mod fleet;
mod front;
mod hints;
mod identity;
mod import;
mod journal;
pub mod labels;
mod leave_window;
mod leftovers;
pub mod local_time;
mod locate;
mod lost_reply;
mod network_outage;
mod open_pool;
mod own_cluster;
mod own_etcd;
mod ownership;
mod permit;
mod plan;
mod processes;
mod reconnect;
pub mod recorded;
mod replace_file;
mod replica;
pub mod report;
mod request;
mod reschedule;
mod restore;
mod resume;
pub mod rollout;
mod run_calendar;
mod runbook;
mod runner;
mod select;
mod session;
mod shared;
mod simulated;
mod start;
mod stopped_vm;
mod supervisor;
mod transfer;
mod watch;
mod worker;
mod workers;

pub use access::{ClusterAccess, ClusterEndpoint};
pub use adopt::{AdoptOptions, Adopted, LocalUseApprover};
pub use applied::{FILE_CHANGED, FileRun, FileRuns};
pub use contexts::KnownContext;
pub use elsewhere::RunElsewhere;
pub use event::RunnerEvent;
pub use failure::{Failure, FailureClass};
pub use fleet::{EarlierFleet, FleetStart, MemberStanding};
pub use identity::current_user;
pub use journal::{
    EtcdLocation, JournalLocation, JournalRecords, JournalView, JournalWorkers, LATEST,
    PLAN_SIGNAL, ReadRun, ReadRuns, RevertedChanges, RunLog, find_worker, has_leftovers, is_damage,
    is_imposed_end, is_interrupted, is_of_one_run, no_such_run, plan_in, retain_leftovers,
    short_ids, start_reason,
};
pub use leftovers::ChangeSurvey;
pub use network_outage::network_outage_warning;
pub use open_pool::open_pool_warning;
pub use plan::{
    BlockingRun, ClusterStanding, DumpSource, Inheritance, PlanFile, PlanFileError, Planner,
    PreparedRun, WorkflowInput, has_goal, refuse_missing_programs,
};
pub use processes::ProcessUsage;
pub use replica::{
    GIVE_UP_REPLICA, IN_CLUSTER, ReplicaOptions, ReplicaStatus, WITHOUT_REPLICA, has_replica,
    is_replica_chosen, replica_selector,
};
pub use request::{Delivery, SentRequest, user_request};
pub use reschedule::{
    CalendarEdit, ChangeAuthor, ClusterCalendar, Rescheduled, always_open, under_way,
};
pub use restore::{LeaseStop, RunFate, RunReview, can_only_end, recovery_needed};
pub use resume::{ResumeOptions, Resumed};
pub use run_calendar::{calendar_in, calendar_of};
pub use runbook::Runbook;
pub use runner::{Runner, RunnerFuture};
pub use select::{hosted_name, is_named, or_by_name, run_named};
pub use session::Session;
pub use shared::{
    JournalMember, JournalOutage, UnitClaim, on_own_thread, on_own_thread_with, unblocked,
};
pub use simulated::SimulatedHost;
pub use start::{StartOptions, Started, Starter};
pub use stopped_vm::stopped_vm_warning;
pub use supervisor::{DrivenRun, MetricSink};
pub use transfer::{CopyOutcome, PrunePlan, RunArchiver};
pub use watch::is_watch;
pub use worker::{ActiveWorker, GatePolicy, ServeOptions};
pub use workers::offline_registry;
