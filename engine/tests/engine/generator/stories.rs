//! Cases that once broke a rule.

use windlass_engine::{Effect, Event};

use super::case::Act::{Approve, ApproveAhead, Cancel, Kill, Pause, Reject, Signal, WaitMillis};
use super::case::Kind::{
    All, Ask, Await, Beside, Child, Cleanup, Join, Sequence, Twice, UntilNews,
};
use super::case::{Act, Case, Fate, Flag, Kind, Limit, NEWS, Node};
use super::judge::judge;
use super::world::Ledger;

#[track_caller]
fn assert_holds(tree: Node, script: &[Act]) -> Ledger {
    let case = Case::new(tree, script, &[]);
    let ledger = judge(&case);
    assert!(ledger.broken.is_empty(), "{case:?}\n{ledger}");
    ledger
}

fn once(fate: Fate) -> Node {
    Kind::Step(Effect::Once, fate, Limit::Never).of([])
}

/// The first wait is dropped at the news, and the second has the same name.
fn waits_again(wait: Kind) -> Node {
    let waits = Twice.of([UntilNews.of([wait.of([])])]);
    Sequence.of([waits, once(Fate::Takes(1))])
}

#[test]
fn an_answer_to_a_dropped_gate_does_not_decide_the_next() {
    for stop in [Kill, Pause] {
        for answer in [Approve(0), Reject(0)] {
            assert_holds(waits_again(Ask), &[stop, Signal(NEWS), answer]);
        }
    }
}

#[test]
fn a_wait_that_was_passed_before_it_was_recorded_is_closed() {
    assert_holds(waits_again(Await("a")), &[Kill, Signal(NEWS), Signal("a")]);
    let tree = Sequence.of([Await("a").of([]), waits_again(Ask)]);
    assert_holds(tree, &[Kill, Signal("a"), Signal(NEWS), ApproveAhead(5)]);
}

#[test]
fn a_branch_that_misses_the_cancel_opens_no_gate() {
    for kind in [All, Join, Beside] {
        let busy = Sequence.of([once(Fate::Takes(1)), All.of([Ask.of([]), Ask.of([])])]);
        assert_holds(kind.of([busy, Ask.of([])]), &[Cancel]);
    }
}

#[test]
fn a_cleanup_may_ask_after_the_cancel() {
    for kind in [All, Join, Kind::Race] {
        let work = kind.of([Ask.of([]), once(Fate::Takes(1))]);
        let cleanup = Sequence.of([once(Fate::Takes(1)), UntilNews.of([Ask.of([])])]);
        let ledger = assert_holds(Cleanup.of([work, cleanup]), &[Cancel]);
        let mut events = ledger.records.iter().map(|it| &it.event);
        assert!(events.any(|it| matches!(it, Event::GateApproved { .. })));
    }
}

#[test]
fn a_cancel_keeps_the_outcome_check_beside_the_parked_step() {
    let both = All.of([once(Fate::FailsTimes(3)), once(Fate::LosesReply)]);
    assert_holds(both.clone(), &[WaitMillis(5000), Cancel]);
    assert_holds(both.clone(), &[WaitMillis(5000), Kill, Cancel]);
    assert_holds(Child.of([both]), &[WaitMillis(5000), Cancel]);
}

/// The revert ends under a pause, while the workflow awaits a timer in another branch.
#[test]
fn a_reverted_change_is_not_restored_before_the_workflow_reads_the_outcome() {
    let held = Kind::Held(Fate::Takes(10)).of([Kind::Nothing.of([])]);
    let tree = Kind::OnPause.of([held, Kind::Sleep(900).of([])]);
    let paused = [WaitMillis(5000), Pause, WaitMillis(9000)];
    for then in [&[][..], &[Kill, Act::Start]] {
        let script = [&paused, then].concat();
        let case = Case::new(tree.clone(), &script, &[Flag::HeedsPauses]);
        let ledger = judge(&case);
        assert!(ledger.broken.is_empty(), "{case:?}\n{ledger}");
    }
}
