//! What a step sees and does on its way, recorded for readers of the history.
//!
//! A result is recorded only if its attempt succeeds. An observation is recorded at once, so it
//! outlasts an attempt that fails, is cancelled or is killed. Workflows never see one.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::ids::CommandId;
use crate::json::Json;
use crate::secrets::Scrub as _;

/// The signal with which the worker records an [`Observation`].
pub const OBSERVED_SIGNAL: &str = "engine/observed";

/// Something that a step saw or did.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Observation {
    /// `None` if the worker was restoring a [kept](crate::WorkflowContext::keep) change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<CommandId>,
    /// Says how to read `what`.
    pub kind: String,
    /// The content, scrubbed.
    pub what: Json,
}

impl Observation {
    /// The observation that an event records, if any.
    pub fn of(event: &Event) -> Option<Self> {
        let Event::SignalReceived { payload, .. } = event else {
            return None;
        };
        event.is_observation().then(|| payload.to().ok())?
    }

    /// The content, if it is of this kind and shape.
    pub fn read<T: DeserializeOwned>(&self, kind: &str) -> Option<T> {
        (self.kind == kind).then(|| self.what.to().ok())?
    }
}

impl Event {
    /// Whether this event records an [`Observation`].
    pub fn is_observation(&self) -> bool {
        matches!(self, Self::SignalReceived { signal, .. } if signal == OBSERVED_SIGNAL)
    }
}

/// One value of each type, for [`Observer::with_memory`].
pub(crate) type Memory = Arc<Mutex<HashMap<TypeId, Box<dyn Any + Send>>>>;

/// Records the observations of one attempt.
#[derive(Clone)]
pub struct Observer {
    pub(crate) step: Option<CommandId>,
    pub(crate) memory: Memory,
    pub(crate) send: Arc<dyn Fn(Json) + Send + Sync>,
}

tokio::task_local! {
    static CURRENT: Observer;
}

impl Observer {
    /// The observer of the attempt that this task runs. It is found through the task, so that a
    /// client far below an activity can record what it sends. `None` outside a worker.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    pub(crate) fn scope<F: Future>(self, attempt: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, attempt)
    }

    /// The step that it records for.
    pub fn step(&self) -> Option<CommandId> {
        self.step
    }

    /// Adds an event to the history, without waiting for its commit. Record changes, not samples.
    pub fn record(&self, kind: &str, what: &impl Serialize) {
        let observation = Json::of(what).map(|what| Observation {
            step: self.step,
            kind: kind.to_owned(),
            what: what.scrubbed(),
        });
        match observation.and_then(|observation| Json::of(&observation)) {
            Ok(payload) => (self.send)(payload),
            Err(error) => tracing::error!(kind, "can't record an observation: {error}"),
        }
    }

    /// Lends the run's value of type `T`, in which to remember what is already recorded. All steps
    /// share it. It is new whenever a worker loads the run. Calls must not be nested.
    pub fn with_memory<T: Default + Send + 'static, R>(&self, work: impl FnOnce(&mut T) -> R) -> R {
        let mut memory = self.memory.lock();
        let value = memory.entry(TypeId::of::<T>()).or_insert_with(|| Box::new(T::default()));
        work(value.downcast_mut().expect("it is stored under its type"))
    }
}
