//! A worker makes no external change before its intent is replicated.

use std::time::Duration;

use windlass_engine::control::Action;
use windlass_engine::replica::{BarrierCondition, ReplicaState, ReplicaWatch};
use windlass_engine::{
    RunId, Until, Update, WorkerHandle, WorkerOptions, WorkflowContext, WorkflowResult,
};

use crate::replica::harness::{Fault, MemoryReplica, ReplicaHarness, until_held};
use crate::support::{DeclareTouch, OnceTouch, Wait, WorkerHarness, signed, touch};

async fn procedure(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.run(Wait { seconds: 60 }).await?;
    ctx.run(OnceTouch(touch("kick"))).await?;
    ctx.run(DeclareTouch(touch("after"))).await.map(drop)
}

/// A worker with a disk journal and a replica, and their state after `act`.
struct BarrierHarness {
    harness: ReplicaHarness,
    fixture: WorkerHarness,
    replica: MemoryReplica,
}

impl BarrierHarness {
    fn new() -> Self {
        let harness = ReplicaHarness::new();
        let replica = MemoryReplica::default();
        Self {
            harness,
            fixture: WorkerHarness::new(|r| r.workflow("procedure", 1, procedure)),
            replica,
        }
    }

    /// Starts or resumes the run, and keeps the worker alive during `act`.
    async fn during<T>(
        &mut self,
        demand: BarrierCondition,
        first: bool,
        act: impl AsyncFnOnce(&Self, WorkerHandle, ReplicaWatch, RunId) -> T,
    ) -> T {
        self.harness.open();
        let follower = self
            .harness
            .follower(self.replica.clone(), &ReplicaState::default())
            .required(demand == BarrierCondition::Holds);
        let watch = follower.watch();
        let following = tokio::spawn(follower.run());
        let options = WorkerOptions {
            until: Until::Stopped,
            barrier: Some(watch.barrier(demand)),
            ..WorkerOptions::default()
        };
        let worker =
            self.fixture.worker_on(Box::new(self.harness.journal.take().unwrap()), options);
        let handle = worker.handle();
        let request = self.fixture.start_request("procedure", 1);
        let working = tokio::spawn(worker.run());
        let run = request.run;
        if first {
            handle.send(request).await.unwrap().unwrap();
        }
        let result = act(self, handle.clone(), watch, run).await;
        handle.stop();
        working.await.unwrap().unwrap();
        following.abort();
        let _ = following.await;
        result
    }
}

async fn minutes(count: u64) {
    tokio::time::sleep(Duration::from_secs(60 * count)).await;
}

/// Catches: the worker's loop ignores the barrier.
#[tokio::test(start_paused = true)]
async fn stuck_replica_blocks_changes_until_it_recovers() {
    let mut barrier_harness = BarrierHarness::new();
    barrier_harness.replica.plan(&[Fault::None, Fault::Hang]);
    barrier_harness
        .during(BarrierCondition::Holds, true, async |barrier_harness, handle, watch, run| {
            let mut updates = handle.watch();
            minutes(30).await;
            assert!(barrier_harness.fixture.touched().is_empty());
            let progress = handle.progress().await.unwrap();
            assert_eq!(progress.len(), 1, "the read that came before is done: {progress:?}");
            assert!(
                progress[0]
                    .text
                    .starts_with("waiting for the replica to catch up: it does not answer"),
                "{progress:?}"
            );
            let output = std::iter::from_fn(|| updates.try_recv().ok())
                .any(|update| matches!(update, Update::Progress(_)));
            assert!(output, "watchers are notified");
            let note = signed(run, Action::Note { text: "waiting".to_owned() });
            handle.send(note).await.unwrap().unwrap();
            barrier_harness.replica.unblock();
            minutes(5).await;
            assert_eq!(barrier_harness.fixture.touched(), ["kick", "after"]);
            let events = barrier_harness.replica.runs()[&run].len();
            assert!(watch.holds(run, u64::try_from(events).unwrap()));
            assert_eq!(handle.progress().await.unwrap(), []);
        })
        .await;
}

/// Catches: the step that waits for the replica keeps the run from its reverts for ever.
#[tokio::test(start_paused = true)]
async fn a_step_that_waits_for_the_replica_ends_at_a_cancel_and_at_its_latest_start() {
    async fn in_a_window(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
        ctx.run(Wait { seconds: 60 }).await?;
        let latest = ctx.now().plus(Duration::from_secs(3600));
        let kick = ctx.run(OnceTouch(touch("kick")));
        kick.start_by(latest).await.map(drop)
    }
    for is_cancelled in [true, false] {
        let mut barrier_harness = BarrierHarness::new();
        barrier_harness.fixture = WorkerHarness::new(|r| r.workflow("procedure", 1, in_a_window));
        barrier_harness.replica.plan(&[Fault::None, Fault::Hang]);
        barrier_harness
            .during(BarrierCondition::Holds, true, async |barrier_harness, handle, _, run| {
                minutes(30).await;
                assert_eq!(handle.progress().await.unwrap().len(), 1);
                let mut updates = handle.watch();
                if is_cancelled {
                    let cancel = signed(run, Action::Cancel);
                    handle.send(cancel).await.unwrap().unwrap();
                }
                minutes(if is_cancelled { 1 } else { 32 }).await;
                let has_ended = std::iter::from_fn(|| updates.try_recv().ok())
                    .any(|it| matches!(it, Update::Recorded(record) if record.event.ends_run()));
                assert!(has_ended, "cancelled: {is_cancelled}");
                assert!(barrier_harness.fixture.touched().is_empty());
            })
            .await;
    }
}

/// Catches: the barrier releases a run that was paused while waiting.
#[tokio::test(start_paused = true)]
async fn pause_holds_during_and_after_a_replica_outage() {
    let mut barrier_harness = BarrierHarness::new();
    barrier_harness.replica.plan(&[Fault::None, Fault::Hang]);
    barrier_harness
        .during(BarrierCondition::Holds, true, async |barrier_harness, handle, _, run| {
            minutes(2).await;
            handle.send(signed(run, Action::Pause)).await.unwrap().unwrap();
            barrier_harness.replica.unblock();
            minutes(5).await;
            assert!(barrier_harness.fixture.touched().is_empty());
            handle.send(signed(run, Action::Unpause)).await.unwrap().unwrap();
            minutes(5).await;
            assert_eq!(barrier_harness.fixture.touched(), ["kick", "after"]);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn blocked_worker_stops_at_once_and_the_next_checks_the_outcome() {
    let mut barrier_harness = BarrierHarness::new();
    barrier_harness.replica.plan(&[Fault::None, Fault::Hang]);
    let waited = barrier_harness
        .during(BarrierCondition::Holds, true, async |barrier_harness, handle, _, _| {
            minutes(3).await;
            handle.stop();
            tokio::task::yield_now().await;
            barrier_harness.fixture.elapsed()
        })
        .await;
    assert!(
        barrier_harness.fixture.elapsed() < waited + Duration::from_secs(5),
        "no grace is given to what never began"
    );
    assert!(barrier_harness.fixture.touched().is_empty());
    barrier_harness
        .during(BarrierCondition::Holds, false, async |barrier_harness, _, watch, _| {
            minutes(5).await;
            assert_eq!(barrier_harness.fixture.touched(), ["kick", "after"]);
            until_held(&watch, 1).await;
        })
        .await;
}

/// Catches: no wait for a formerly required replica.
#[tokio::test(start_paused = true)]
async fn formerly_required_replica_is_unmarked_before_any_change() {
    let mut barrier_harness = BarrierHarness::new();
    barrier_harness.replica.plan(&[Fault::Before; 6]);
    barrier_harness
        .during(BarrierCondition::KnowsItIsNotRequired, true, async |barrier_harness, _, _, _| {
            tokio::time::sleep(Duration::from_secs(62)).await;
            assert!(
                barrier_harness.fixture.touched().is_empty()
                    && barrier_harness.replica.required().is_none()
            );
            minutes(5).await;
            assert_eq!(barrier_harness.replica.required(), Some(false));
            assert_eq!(barrier_harness.fixture.touched(), ["kick", "after"]);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn optional_replica_blocks_nothing() {
    let mut barrier_harness = BarrierHarness::new();
    barrier_harness.harness.open();
    barrier_harness.replica.plan(&[Fault::Hang]);
    let (_watch, following) = barrier_harness.harness.follow(barrier_harness.replica.clone());
    let options = WorkerOptions::default();
    let worker = barrier_harness
        .fixture
        .worker_on(Box::new(barrier_harness.harness.journal.take().unwrap()), options);
    let handle = worker.handle();
    let request = barrier_harness.fixture.start_request("procedure", 1);
    futures::future::join(handle.send(request), worker.run()).await.1.unwrap();
    assert_eq!(barrier_harness.fixture.touched(), ["kick", "after"]);
    following.abort();
}
