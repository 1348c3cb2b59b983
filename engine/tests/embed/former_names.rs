//! Every former name of a public item still works.

#![expect(deprecated, reason = "the former names are under test")]

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use serde::{Deserialize, Serialize};
use windlass_engine::{
    self as engine, Activity, ActivityContext, ActivityError, ActivityName, Attempt, CommandId,
    Effect, Json, Probe, Record, Registry, RunId, StepDef, SystemClock, Timestamp, WorkflowContext,
    control, dry_run, foresee, mirror, remote, replica,
};

macro_rules! assert_same_types {
    ($($former:ty = $current:ty;)*) => { $(let _: PhantomData<$former> = PhantomData::<$current>;)* };
}

#[test]
fn former_types_are_the_current_types() {
    assert_same_types! {
        engine::HeldChange = engine::PendingRevert;
        engine::Probe<()> = engine::OutcomeCheck<()>;
        engine::ProbeVerdict = engine::OutcomeVerdict;
        engine::Scrutiny = engine::DeterminismCheck;
        control::Grounds<'_> = control::DecisionContext<'_>;
        control::What = control::Action;
        remote::Heard = remote::WorkerEvent;
        foresee::Answer = dry_run::PredictedResult;
        foresee::Asked = dry_run::ActivityRequest;
        foresee::Deed = dry_run::DryRunStep;
        foresee::Foreseen = dry_run::TimedStep;
        foresee::Foresight = dry_run::DryRun;
        foresee::Unforeseeable<()> = dry_run::DryRunError<()>;
        mirror::Adoptable = replica::Adoptable;
        mirror::Barrier = replica::Barrier;
        mirror::Chunk = replica::Chunk;
        mirror::ChunkDigest = replica::ChunkDigest;
        mirror::ChunkError = replica::ChunkError;
        mirror::Demand = replica::BarrierCondition;
        mirror::Directory = replica::Directory;
        mirror::Follower = replica::Follower;
        mirror::Growth = replica::Growth;
        mirror::Held = replica::ReplicaContents;
        mirror::HeldRun = replica::ReplicatedRun;
        mirror::MirrorCopy = replica::ReplicaCopy;
        mirror::MirrorError = replica::ReplicaError;
        mirror::MirrorState = replica::ReplicaState;
        mirror::MirrorWatch = replica::ReplicaWatch;
        mirror::Selection = replica::Selection;
    }
}

/// Catches: a type alias in place of an enum's re-export.
#[test]
#[expect(unused_imports, reason = "the imports are under test")]
fn variants_and_functions_import_by_former_paths() {
    use windlass_engine::Probe::Happened;
    use windlass_engine::ProbeVerdict::CannotTell;
    use windlass_engine::Scrutiny::Twice;
    use windlass_engine::control::What::Approve;
    use windlass_engine::foresee::{Deed::Sleep, Unforeseeable::Endless};
    use windlass_engine::mirror::{
        Demand::Holds, MirrorError::Trouble, adoptable, events, grow, read_directory,
    };
    use windlass_engine::remote::Heard::Missed;
}

#[test]
fn former_methods_exist() {
    const CHARGE: StepDef<(), ()> = StepDef::new("charge", Effect::Once);
    let _ = (
        engine::WorkerHandle::tell,
        engine::RunHandle::<()>::tell,
        remote::Remote::tell,
    );
    let _ = (
        engine::OpenRun::stands_still,
        engine::OpenRun::waits_for_people,
    );
    let _ = (
        Registry::foresee,
        Registry::look,
        engine::journal::Repair::carry_out,
    );
    let _ = |registry: Registry| {
        registry.probe(&CHARGE, &Arc::new(()), async |_, ()| {
            Ok(Probe::CannotTell(String::new()))
        })
    };
    assert!(Effect::Once.needs_probe());
}

#[derive(Clone, Serialize, Deserialize)]
struct Reboot;

impl Activity for Reboot {
    const NAME: ActivityName = ActivityName::new("reboot");
    const EFFECT: Effect = Effect::Once;
    type World = ();
    type Output = ();

    fn summary(&self) -> String {
        "reboot".to_owned()
    }

    async fn run(self, _: ActivityContext<()>) -> Result<(), ActivityError> {
        Ok(())
    }

    async fn probe(&self, _: ActivityContext<()>) -> Result<Probe<()>, ActivityError> {
        Ok(Probe::DidNotHappen("same boot id".to_owned()))
    }
}

#[tokio::test]
async fn check_outcome_calls_an_implemented_probe() {
    let attempt = Attempt {
        run: RunId::from_bytes([1; 16]),
        command: CommandId(0),
        number: 1,
    };
    let cx = ActivityContext::new(Arc::new(()), attempt, Arc::new(SystemClock), Arc::new(drop));
    assert_eq!(
        Reboot.check_outcome(cx).await,
        Ok(Probe::DidNotHappen("same boot id".to_owned()))
    );
}

struct NullTarget;

impl mirror::MirrorTarget for NullTarget {
    fn name(&self) -> String {
        "null".to_owned()
    }

    fn open(&mut self, _: bool) -> BoxFuture<'_, Result<mirror::Held, mirror::MirrorError>> {
        ready(Ok(mirror::Held::default())).boxed()
    }

    fn let_go(
        &mut self,
        ended: BTreeSet<RunId>,
    ) -> BoxFuture<'_, Result<BTreeSet<RunId>, mirror::MirrorError>> {
        ready(Ok(ended)).boxed()
    }

    fn vouch(&mut self) -> BoxFuture<'_, Result<(), mirror::MirrorError>> {
        ready(Ok(())).boxed()
    }

    fn put(&mut self, _: Vec<Record>) -> BoxFuture<'_, Result<(), mirror::MirrorError>> {
        ready(Ok(())).boxed()
    }
}

#[tokio::test]
async fn release_ended_calls_an_implemented_let_go() {
    let ended = BTreeSet::from([RunId::from_bytes([1; 16])]);
    assert_eq!(
        replica::ReplicaTarget::release_ended(&mut NullTarget, ended.clone()).await,
        Ok(ended)
    );
}

struct NullOracle;

impl foresee::Oracle for NullOracle {
    type Error = ();

    async fn answer(&mut self, _: &foresee::Asked, _: Timestamp) -> Result<foresee::Answer, ()> {
        Err(())
    }
}

#[tokio::test]
async fn foresee_reports_what_give_back_records() {
    let registry = Registry::new().workflow("flow", 1, |ctx: WorkflowContext, (): ()| async move {
        ctx.hold("pool", "unpause it", &false)?;
        ctx.give_back("pool");
        Ok(())
    });
    let planned = foresee::foresee(
        &registry,
        "flow",
        &Json::null(),
        Timestamp::default(),
        &mut NullOracle,
    )
    .await
    .unwrap();
    assert_eq!(
        planned.deeds[1].what,
        foresee::Deed::GiveBack {
            key: "pool".to_owned()
        }
    );
}
