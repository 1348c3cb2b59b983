//! Histories with faults of earlier builds replay as they ran, and go on without them.

use serde_json::{Value, json};
use windlass_engine::{
    Effect, Event, Gate, Registry, Step, StepDef, WorkflowContext, WorkflowResult, replay,
};

use crate::replay::support::History;

const WRITE: StepDef<(), ()> = StepDef::new("write", Effect::Once);

async fn asks_again(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let first = ctx.gate(Gate::new("go", "?"));
    ctx.race(first, ctx.more_unread("news", 0)).await;
    ctx.call(&WRITE, ()).await?;
    ctx.gate(Gate::new("go", "?")).await?;
    ctx.call(&WRITE, ()).await
}

async fn two_branches(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let second = async {
        ctx.call(&WRITE, ()).await?;
        ctx.gate(Gate::new("go", "?")).await
    };
    ctx.join(ctx.call(&WRITE, ()), second).await.0
}

fn replayed(workflow: &str, events: &[Value]) -> Step {
    let registry = Registry::new().workflow("asks-again", 1, asks_again).workflow(
        "two-branches",
        1,
        two_branches,
    );
    let read = |event: &Value| serde_json::from_str(&event.to_string()).unwrap();
    let history = events.iter().map(read).fold(History::of(workflow), History::then);
    replay(history.0, &registry).unwrap()
}

fn gate(id: u32) -> Value {
    json!({"GateOpened": {"command": id, "gate": "go", "text": "?", "site": ""}})
}

fn write(id: u32) -> Value {
    json!({"ActivityScheduled": {
        "command": id, "activity": "write", "class": "once", "input": null, "summary": "", "site": "",
    }})
}

fn done(id: u32) -> Value {
    json!({"ActivityCompleted": {"command": id, "attempt": 1, "output": null}})
}

#[test]
fn a_stale_yes_counts_only_if_it_was_used() {
    let events = [
        gate(0),
        json!({"SignalReceived": {"signal": "news", "payload": null, "by": "ben"}}),
        json!({"GateApproved": {"gate": "go", "by": "ana"}}),
        json!({"CommandCancelled": {"command": 1, "target": 0}}),
        write(2),
        done(2),
        gate(3),
        write(4),
    ];
    let last_asked = |length| replayed("asks-again", &events[..length]).asked.pop();
    assert!(matches!(last_asked(6), Some(Event::GateOpened { .. })));
    assert!(matches!(last_asked(8), Some(Event::CommandCancelled { target, .. }) if target.0 == 3));
}

#[test]
fn a_cancel_ends_what_it_ended_then() {
    let park =
        json!({"RunParked": {"why": {"InDoubt": {"command": 0, "summary": "", "evidence": ""}}}});
    let doubt = json!({"ActivityInDoubt": {"command": 1, "attempt": 1, "reason": ""}});
    let cancel = json!({"CancelRequested": {"by": "ana"}});
    let gave_up_both = [write(0), write(1), park.clone(), doubt, cancel.clone()];
    assert!(replayed("two-branches", &gave_up_both).ended.is_some());
    let went_on = [write(0), write(1), park, cancel, done(1), gate(2)];
    assert!(replayed("two-branches", &went_on).ended.is_none());
}
