//! Worker configuration.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ids::RunId;
use crate::program::{Program, own_name};
use crate::replay::DeterminismCheck;
use crate::replica::Barrier;
use crate::worker::AttemptHook;

/// How a [`Worker`](crate::Worker) is set up. Start from [`service`](Self::service) or
/// [`job`](Self::job): the default is for a command with a person in front of it, and returns as
/// soon as every run waits for one.
///
/// ```
/// # use windlass_engine::WorkerOptions;
/// let options = WorkerOptions::service().named("shop", env!("CARGO_PKG_VERSION"));
/// ```
#[derive(Clone)]
pub struct WorkerOptions {
    /// The build name for the history. `PROGRAM@VERSION` also sets the program name in messages,
    /// otherwise `windlass`. Default: the engine's version.
    pub build: String,
    /// The machine's name, for the history. Default: `localhost`.
    pub host: String,
    /// When the worker returns by itself. Default: [`Until::Settled`].
    pub until: Until,
    /// Whether a worker that finds no open run waits for the first start. Default: no.
    pub awaits_first_run: bool,
    /// Drives only runs that are bound to this cluster or to none; `None`, the default, drives all.
    pub cluster: Option<String>,
    /// Drives only this run; `None`, the default, drives all.
    pub only: Option<RunId>,
    /// Runs to skip because another journal adopted them. Default: none.
    pub leave: BTreeSet<RunId>,
    /// The epoch of the cluster's lease that this worker holds, for the history. Default: none.
    pub epoch: Option<u64>,
    /// The determinism check. Default: replay twice in a debug build, otherwise once.
    pub scrutiny: DeterminismCheck,
    /// The precondition for external changes. Default: none.
    pub barrier: Option<Barrier>,
    /// Intercepts each attempt, for tests. Default: none.
    pub hook: Option<Arc<dyn AttemptHook>>,
}

impl Default for WorkerOptions {
    fn default() -> Self {
        let build = env!("CARGO_PKG_VERSION").to_owned();
        Self {
            build,
            host: "localhost".to_owned(),
            until: Until::Settled,
            awaits_first_run: false,
            cluster: None,
            only: None,
            leave: BTreeSet::new(),
            epoch: None,
            scrutiny: DeterminismCheck::default(),
            barrier: None,
            hook: None,
        }
    }
}

impl WorkerOptions {
    /// Runs until it is stopped. Messages name the executable.
    pub fn service() -> Self {
        Self { until: Until::Stopped, ..Self::default() }.named(&own_name(), "unversioned")
    }

    /// Runs until all runs have ended or are parked, but not before the first was started. Messages
    /// name the executable.
    pub fn job() -> Self {
        Self { until: Until::Ended, awaits_first_run: true, ..Self::service() }
    }

    /// Sets the program and build names for messages and histories.
    #[must_use]
    pub fn named(self, program: &str, build: &str) -> Self {
        Self { build: format!("{program}@{build}"), ..self }
    }

    pub(crate) fn program(&self) -> Program {
        self.build.split_once('@').map_or_default(|(name, _)| Program::named(name))
    }
}

/// When a worker returns by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Until {
    /// Only when explicitly stopped.
    Stopped,
    /// When every run that it drives has ended, is parked or paused.
    Ended,
    /// When every run that it drives has ended, is parked or paused, or waits at nothing but gates
    /// (with their deadlines) and signals.
    Settled,
}
