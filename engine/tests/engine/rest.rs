//! A workflow that heeds pauses comes to rest under one, and a stop ends the steps that it overtakes.

use std::time::Duration;

use futures::future::BoxFuture;
use windlass_engine::control::{Action, RESTORE_CHECK, Request, record_offline_with};
use windlass_engine::{
    Gate, Json, PendingWrite, Permission, Permit, RunId, WorkerHandle, WorkflowContext,
    WorkflowResult,
};

use crate::expiry::approve;
use crate::support::{
    DeclareTouch, IrreversibleTouch, Mode, OnceTouch, Touch, Wait, WorkerHarness, signed, touch,
};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

async fn unheeding(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let work = async {
        ctx.run(Wait { seconds: 60 }).await?;
        ctx.run(Wait { seconds: 60 }).await?;
        ctx.run(DeclareTouch(touch("revert"))).reverts().await?;
        ctx.run(DeclareTouch(touch("write"))).await
    };
    ctx.despite_pause(work).await.map(drop)
}

async fn heeding(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.heed_pauses(|_| true);
    unheeding(ctx, ()).await
}

async fn draining(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    ctx.heed_pauses(|_| true);
    let drain = ctx.run(DeclareTouch(Touch { mode: Mode::Slow, ..touch("drain") }));
    let drain = drain.unless_signalled("a", 0).unless_signalled("b", 0);
    let outcome = drain.unless_paused(0).interruptible().await;
    let revert = ctx.run(DeclareTouch(touch("uncordon"))).reverts();
    ctx.despite_pause(revert).await?;
    outcome
}

async fn disrupting(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let approval = ctx.gate(Gate::new("go", "Go?")).await?;
    ctx.run(OnceTouch(touch("plain"))).await?;
    let finish = ctx.run(IrreversibleTouch(touch("finish")));
    finish.approved(&approval).finishes().await?;
    let begin = ctx.run(IrreversibleTouch(touch("begin")));
    begin.approved(&approval).unless_signalled("a", 0).await
}

struct Frozen;

impl Permit for Frozen {
    fn check<'a>(&'a self, write: &'a PendingWrite) -> BoxFuture<'a, Permission> {
        Box::pin(std::future::ready(if write.disrupts {
            Permission::Postponed("frozen".to_owned())
        } else {
            Permission::Granted
        }))
    }
}

fn harness() -> WorkerHarness {
    WorkerHarness::new(|registry| {
        registry
            .permit(Frozen)
            .workflow("unheeding", 1, unheeding)
            .workflow("heeding", 1, heeding)
            .workflow("draining", 1, draining)
            .workflow("disrupting", 1, disrupting)
    })
}

fn signal(name: &str) -> Action {
    Action::Signal { signal: name.to_owned(), payload: Json::null() }
}

async fn send_after_a_second(harness: &WorkerHarness, workflow: &str, what: Action) -> RunId {
    let person = async |handle: WorkerHandle, run| {
        tokio::time::sleep(SECOND).await;
        handle.send(signed(run, what)).await.unwrap().unwrap();
        tokio::time::sleep(HOUR).await;
        run
    };
    harness.with_worker(workflow, person).await
}

#[tokio::test(start_paused = true)]
async fn only_reads_and_reverts_go_on_under_a_pause_and_only_if_it_is_heeded() {
    let cases: [(&str, &[&str]); 2] = [("heeding", &["revert"]), ("unheeding", &[])];
    for (workflow, touched) in cases {
        let harness = harness();
        let run = send_after_a_second(&harness, workflow, Action::Pause).await;
        assert_eq!(harness.touched(), touched);
        harness.send(run, Action::Unpause).await;
        assert_eq!(harness.state(run), "completed null");
        assert_eq!(harness.touched(), ["revert", "write"]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_worker_brings_a_paused_run_to_rest_unless_its_journal_was_restored() {
    let cases: [(&str, &[&str]); 2] = [("ana", &["revert"]), (RESTORE_CHECK, &[])];
    for (by, touched) in cases {
        let harness = harness();
        let run = harness.start_and_kill("heeding").await;
        let pause = Request { by: by.to_owned(), ..signed(run, Action::Pause) };
        let now = harness.records(run)[0].at;
        let mut journal = harness.journal.reopen();
        let answer = record_offline_with(&mut journal, harness.registry(), &pause, now);
        answer.unwrap().unwrap();
        drop(journal);
        harness.resume().await;
        assert_eq!(harness.touched(), touched);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_aborts_an_interruptible_step() {
    let cases: [(Action, &str, &[&str]); 5] = [
        (Action::Cancel, "cancelled", &["uncordon"]),
        (Action::Pause, "paused", &["uncordon"]),
        (signal("a"), "failed: drain: the run got", &["uncordon"]),
        (signal("b"), "failed: drain: the run got", &["uncordon"]),
        (signal("c"), "completed", &["drain", "uncordon"]),
    ];
    for (what, state, touched) in cases {
        let harness = harness();
        let run = send_after_a_second(&harness, "draining", what).await;
        let found = harness.state(run);
        assert!(found.starts_with(state), "{found}");
        assert_eq!(harness.touched(), touched);
    }
}

#[tokio::test(start_paused = true)]
async fn a_permit_holds_back_only_what_disrupts_and_a_signal_ends_that_at_once() {
    let harness = harness();
    let person = async |handle: WorkerHandle, run| {
        let approval = signed(run, approve("go"));
        handle.send(approval).await.unwrap().unwrap();
        tokio::time::sleep(HOUR).await;
        let news = signed(run, signal("a"));
        handle.send(news).await.unwrap().unwrap();
        run
    };
    let run = harness.with_worker("disrupting", person).await;
    assert_eq!(harness.touched(), ["plain", "finish"]);
    let state = harness.state(run);
    assert!(state.starts_with("failed: begin: the run got"), "{state}");
}
