//! [guide]: crate::guide
#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

#[doc = include_str!("../GUIDE.md")]
pub mod guide {}

mod activity;
pub mod archive;
mod codec;
pub mod context;
pub mod control;
mod def;
mod embed;
mod event;
pub mod foresee;
mod ids;
pub mod journal;
mod json;
pub mod mirror;
mod origin;
mod oversize;
mod program;
pub mod remote;
mod replay;
mod retry;
pub mod secrets;
mod signature;
mod state;
mod time;
pub mod view;
mod worker;
mod workflow;
mod workflow_error;

pub use activity::{Activity, ActivityContext, ActivityError, Attempt, Effect, FailureKind, OrFail, Probe};
pub use context::{Approval, Either, Gate, WorkflowContext};
pub use def::{StepDef, WorkflowDef};
pub use embed::{Client, Engine, EngineBuilder, EngineError, Filter, RunError, RunHandle, RunSummary, Schedule, Start};
pub use event::{Event, NewEvent, ParkReason, ProbeVerdict, Record};
pub use ids::{ActivityName, CommandId, RunId};
pub use json::{Difference, Json};
pub use replay::{Mismatch, Scrutiny, Step, replay, replay_with};
pub use retry::RetryPolicy;
pub use signature::signed_by;
pub use state::{HeldChange, OpenActivity, OpenCommand, OpenRun, Pause, Phase, RunEnd};
pub use time::{Clock, SystemClock, Timestamp, TokioClock};
pub use view::RunStatus;
pub use worker::{
    AttemptHook, AttemptInfo, Before, Metric, Progress, Until, Update, Worker, WorkerError, WorkerGone, WorkerHandle,
    WorkerOptions, WorkerReport,
};
pub use workflow::{Registry, RegistryError};
pub use workflow_error::{WorkflowError, WorkflowResult};
