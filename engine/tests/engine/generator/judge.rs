//! The rules for a finished case. `world.rs` and `play.rs` check the others as it runs.

use std::collections::BTreeSet;

use windlass_engine::view::RunView;
use windlass_engine::{
    DeterminismCheck, Event, OpenCommand, ParkReason, Record, RunEnd, Step, replay_with,
};

use super::case::{Act, Case, Flag, Kind, Limit, Node};
use super::play::{RUN, play};
use super::program::{Beliefs, Build};
use super::world::Ledger;

pub fn judge(case: &Case) -> Ledger {
    let mut ledger = play(case);
    for run in ledger.states.clone().into_keys() {
        let mut history = ledger.records.clone();
        history.retain(|it| it.run == run);
        check_replays(case, &history, &mut ledger);
        check_folds(&history, &mut ledger);
    }
    let left = ledger.changes.clone();
    ledger.check(left.is_empty(), "every change is reverted", left);
    let mut calm = case.clone();
    calm.flags.retain(|it| !matches!(it, Flag::Tears { .. }));
    if calm.flags != case.flags && has_one_outcome(case) {
        let both = [outcome(&ledger), outcome(&play(&calm))];
        ledger.check(both[0] == both[1], "a crash changes no outcome", both);
    }
    ledger
}

/// Replays every prefix with the new build, whichever has recorded it.
fn check_replays(case: &Case, history: &[Record], ledger: &mut Ledger) {
    let build = Build::new(case, true);
    let registry = build.registry();
    for (length, last) in (1..).zip(history) {
        if matches!(last.event, Event::NoteAdded { .. }) {
            continue;
        }
        let (before, after) = history.split_at(length);
        let step = match replay_with(before.to_vec(), &registry, DeterminismCheck::Once) {
            Ok(step) => step,
            Err(error) => return ledger.check(false, "every prefix replays", (length, error)),
        };
        if after.is_empty() || ledger.upgraded_at.is_some_and(|at| at <= last.global) {
            let holds = foretells(&step, after, ledger.states[&last.run].ended.as_ref());
            ledger.check(holds, "a replay leads to what came next", length);
        }
        check_beliefs(&step, &mut build.beliefs.lock(), ledger);
    }
}

/// Whether the rest of the history begins with the commands of a replay, and has its end.
fn foretells(step: &Step, rest: &[Record], end: Option<&RunEnd>) -> bool {
    let mut asked = step.asked.iter();
    for Record { event, .. } in rest {
        // It takes back what is not recorded yet.
        if matches!(event, Event::CancelRequested { .. }) && asked.len() > 0 {
            return true;
        }
        if event.asked().is_some() {
            match asked.next() {
                Some(next) if next == event => {}
                // A late answer can add a marker of the engine.
                None if matches!(event, Event::PatchMarked { patch, .. } if patch.starts_with("engine/")) =>
                    {}
                None if step.ended.is_none() => return true,
                _ => return false,
            }
        }
    }
    let ends_alike = match (&step.ended, end) {
        (None, _) => step.state.ended.is_none(),
        (Some(Ok(output)), Some(RunEnd::Completed(recorded))) => output == recorded,
        (Some(Err(error)), Some(RunEnd::Failed(text) | RunEnd::Cancelled(text))) => {
            error.to_string() == *text
        }
        _ => false,
    };
    asked.len() == 0 && ends_alike
}

fn check_beliefs(step: &Step, beliefs: &mut Beliefs, ledger: &mut Ledger) {
    let wrong = &beliefs.wrong_answers;
    ledger.check(wrong.is_empty(), "an answer is for one question", wrong);
    for key in &beliefs.not_begun {
        let has_happened = ledger.effects.contains_key(&(step.state.run, key.clone()));
        ledger.check(!has_happened, "what has not begun has no effect", key);
    }
    if !step.asked.is_empty() || step.ended.is_some() {
        return;
    }
    for (id, open) in &step.state.open {
        if let OpenCommand::Gate { gate: name, .. } | OpenCommand::Signal { signal: name } = open {
            let found = beliefs.waits.iter().position(|it| it == name);
            let is_real = found.map(|at| beliefs.waits.remove(at)).is_some();
            ledger.check(is_real, "a wait that is shown is real", id);
        }
    }
}

fn check_folds(history: &[Record], ledger: &mut Ledger) {
    let mut view = RunView::begin(&history[0]).unwrap();
    let mut settled = BTreeSet::new();
    for record in &history[1..] {
        let seq = record.seq;
        ledger.check(view.state.ended.is_none(), "nothing follows the end", seq);
        match (&record.event, &view.state.parked) {
            (
                Event::ActivityCompleted { command, .. } | Event::StepMarkedDone { command, .. },
                _,
            )
            | (Event::CancelRequested { .. }, Some(ParkReason::InDoubt { command, .. })) => {
                settled.insert(*command);
            }
            _ => {}
        }
        view.apply(record);
        let state = &view.state;
        let gates: BTreeSet<_> = view.open_gates().map(|it| it.name.as_str()).collect();
        let unfinished = view.steps.iter().filter(|it| !it.state.is_over());
        let agrees = view.current().map(|it| &it.command).eq(state.open.keys())
            && unfinished.map(|it| &it.command).eq(state.open.keys())
            && view.parked_at.is_some() == state.parked.is_some()
            && gates == state.open_gates().collect();
        ledger.check(agrees, "the view agrees with the state", seq);
    }
    let held = &view.state.held;
    ledger.check(held.is_empty(), "every revert is recorded", held);
    for ((run, _), (class, id, _)) in ledger.effects.clone() {
        if run == view.state.run && class.needs_outcome_check() {
            ledger.check(settled.contains(&id), "an effect has its outcome", id);
        }
    }
}

/// Whether no order or timing of events may change how the case ends.
fn has_one_outcome(case: &Case) -> bool {
    let depends = |node: &Node| match node.kind {
        Kind::Step(_, _, limit) => limit != Limit::Never,
        Kind::Patched | Kind::PatchedOnward => case.has(Flag::BeginsOld),
        Kind::Race | Kind::Beside | Kind::Timeout(_) | Kind::UntilNews | Kind::OnPause => true,
        _ => false,
    };
    let decides = |act: &Act| matches!(act, Act::Cancel | Act::Reject(_) | Act::Skip(_));
    case.tree.find(&depends).is_none() && !case.script.iter().any(decides)
}

fn outcome(ledger: &Ledger) -> String {
    let effects = ledger.effects.keys();
    match &ledger.states[&RUN].ended {
        Some(RunEnd::Completed(output)) => format!("{} {effects:?}", output.to_value()[0]),
        end => format!("{end:?} {effects:?}"),
    }
}
