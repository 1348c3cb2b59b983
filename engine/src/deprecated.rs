//! Former names of public items.
//!
//! Enums and traits are re-exported, because a type alias supports neither `use Enum::Variant` nor
//! `impl Trait`. The compiler does not warn about the use of a re-export.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::control::{DecisionContext, Refusal, Request};
use crate::journal::{JournalError, Repair, Repaired};
use crate::remote::{Remote, RemoteError};
use crate::{
    ActivityContext, ActivityError, Clock, Effect, Json, OpenRun, OutcomeCheck, PendingRevert,
    Registry, StepDef, Timestamp, WorkerGone, WorkerHandle, WorkflowContext,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `PendingRevert`")]
pub type HeldChange = PendingRevert;

#[doc(hidden)]
#[deprecated(note = "renamed to `DecisionContext`")]
pub type Grounds<'a> = DecisionContext<'a>;

#[doc(hidden)]
#[deprecated(note = "renamed to `dry_run`")]
pub mod foresee {
    use crate::dry_run;
    pub use crate::dry_run::{
        DryRunError as Unforeseeable, DryRunStep as Deed, Oracle, dry_run as foresee,
    };

    #[doc(hidden)]
    #[deprecated(note = "renamed to `dry_run::PredictedResult`")]
    pub type Answer = dry_run::PredictedResult;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `dry_run::ActivityRequest`")]
    pub type Asked = dry_run::ActivityRequest;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `dry_run::TimedStep`")]
    pub type Foreseen = dry_run::TimedStep;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `dry_run::DryRun`")]
    pub type Foresight = dry_run::DryRun;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `replica`")]
pub mod mirror {
    use crate::replica;
    pub use crate::replica::{
        Adoptable, Barrier, BarrierCondition as Demand, Chunk, ChunkDigest, ChunkError, Directory,
        Follower, Growth, ReplicaError as MirrorError, ReplicaTarget as MirrorTarget, Selection,
        adoptable, events, grow, read_directory,
    };

    #[doc(hidden)]
    #[deprecated(note = "renamed to `replica::ReplicaContents`")]
    pub type Held = replica::ReplicaContents;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `replica::ReplicatedRun`")]
    pub type HeldRun = replica::ReplicatedRun;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `replica::ReplicaCopy`")]
    pub type MirrorCopy = replica::ReplicaCopy;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `replica::ReplicaState`")]
    pub type MirrorState = replica::ReplicaState;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `replica::ReplicaWatch`")]
    pub type MirrorWatch = replica::ReplicaWatch;
}

impl Effect {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `needs_outcome_check`")]
    pub const fn needs_probe(self) -> bool {
        self.needs_outcome_check()
    }
}

impl OpenRun {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_suspended`")]
    pub fn stands_still(&self) -> bool {
        self.is_suspended()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `needs_input`")]
    pub fn waits_for_people(&self) -> bool {
        self.needs_input()
    }
}

impl Registry {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `outcome_check`")]
    #[must_use]
    pub fn probe<I, O, W, F, Fut>(self, def: &StepDef<I, O>, world: &Arc<W>, function: F) -> Self
    where
        I: DeserializeOwned,
        O: Serialize,
        W: Send + Sync + 'static,
        F: Fn(ActivityContext<W>, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<OutcomeCheck<O>, ActivityError>> + Send + 'static,
    {
        self.outcome_check(def, world, function)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `assumed_result`")]
    pub fn foresee(&self, activity: &str, input: &Json) -> Option<Json> {
        self.assumed_result(activity, input)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `run_activity`")]
    pub async fn look(
        &self,
        activity: &str,
        input: &Json,
        clock: Arc<dyn Clock>,
    ) -> Result<Json, ActivityError> {
        self.run_activity(activity, input, clock).await
    }
}

impl Remote {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send`")]
    pub async fn tell(&mut self, request: Request) -> Result<Result<(), Refusal>, RemoteError> {
        self.send(request).await
    }
}

impl Repair {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `apply`")]
    pub fn carry_out(self, asked_by: &str, now: Timestamp) -> Result<Repaired, JournalError> {
        self.apply(asked_by, now)
    }
}

#[cfg(feature = "embed")]
impl<O> crate::RunHandle<O> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send`")]
    pub async fn tell(
        &self,
        what: crate::control::Action,
        by: &str,
        reason: Option<&str>,
    ) -> Result<(), crate::EngineError> {
        self.send(what, by, reason).await
    }
}

impl WorkerHandle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send`")]
    pub async fn tell(&self, request: Request) -> Result<Result<(), Refusal>, WorkerGone> {
        self.send(request).await
    }
}

impl WorkflowContext {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `mark_reverted`")]
    #[track_caller]
    pub fn give_back(&self, key: impl Into<String>) {
        self.mark_reverted(key);
    }
}
