//! How a worker is set up.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ids::RunId;
use crate::mirror::Barrier;
use crate::program::{WINDLASS, own_name};
use crate::replay::Scrutiny;
use crate::worker::AttemptHook;

/// How a [`Worker`](crate::Worker) is set up. Start from [`service`](Self::service) or [`job`](Self::job): the default is for a command
/// with a person in front of it, and returns as soon as every run waits for one.
///
/// ```
/// # use windlass_engine::WorkerOptions;
/// let options = WorkerOptions::service().named("shop", env!("CARGO_PKG_VERSION"));
/// ```
#[derive(Clone)]
pub struct WorkerOptions {
    /// What messages call the program. Default: `windlass`.
    pub program: String,
    /// Names the build, for the history. Default: the engine's version.
    pub build: String,
    /// The machine's name, for the history. Default: `localhost`.
    pub host: String,
    /// When the worker returns by itself. Default: [`Until::Settled`].
    pub until: Until,
    /// Whether it stays until it has had a run, or was asked to start one. Default: no.
    pub awaits_first_run: bool,
    /// Drives only runs that are bound to this cluster or to none; `None`, the default, drives all.
    pub cluster: Option<String>,
    /// Drives only this run; `None`, the default, drives all.
    pub only: Option<RunId>,
    /// Leaves these runs alone: another journal goes on with them. Default: none.
    pub leave: BTreeSet<RunId>,
    /// The epoch of the cluster's lease that this worker holds, for the history. Default: none.
    pub epoch: Option<u64>,
    /// How closely a workflow is watched for asking differently when replayed. Default: twice in a debug build, else once.
    pub scrutiny: Scrutiny,
    /// What must hold before anything is changed outside. Default: nothing.
    pub barrier: Option<Barrier>,
    /// Stands between the worker and each attempt, for tests. Default: none.
    pub hook: Option<Arc<dyn AttemptHook>>,
}

impl Default for WorkerOptions {
    fn default() -> Self {
        let build = env!("CARGO_PKG_VERSION").to_owned();
        Self {
            program: WINDLASS.to_owned(),
            build,
            awaits_first_run: false,
            host: "localhost".to_owned(),
            until: Until::Settled,
            cluster: None,
            only: None,
            leave: BTreeSet::new(),
            epoch: None,
            scrutiny: Scrutiny::default(),
            barrier: None,
            hook: None,
        }
    }
}

impl WorkerOptions {
    /// Runs until it is stopped. Messages name the executable.
    pub fn service() -> Self {
        Self { until: Until::Stopped, ..Self::default() }.named(&own_name(), "(unnamed)")
    }

    /// Runs until all runs have ended or are parked, but not before the first was started. Messages name the executable.
    pub fn job() -> Self {
        Self { until: Until::Ended, awaits_first_run: true, ..Self::service() }
    }

    /// Says what messages and histories call the program and this build of it.
    #[must_use]
    pub fn named(self, program: &str, build: &str) -> Self {
        Self { program: program.to_owned(), build: build.to_owned(), ..self }
    }
}

/// When a worker returns by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Until {
    /// Never; it is told to stop.
    Stopped,
    /// When every run that it drives has ended, is parked or paused.
    Ended,
    /// When every run that it drives has ended, is parked or paused, or waits at nothing but gates (with their deadlines) and
    /// signals.
    Settled,
}
