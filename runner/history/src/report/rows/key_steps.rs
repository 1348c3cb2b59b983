//! Merges the similar steps that the short forms of `plan`, `history` and `rehearse` show.

use std::collections::BTreeMap;

use windlass_engine::view::{RunView, StepKind, StepState, StepView};

use super::activities::{activity_of, is_backup, likeness};
use super::row::{LONG, Row, Weight};
use crate::report::cause::released_summary;

/// Fewer similar steps keep a line each.
const FEWEST_MERGED: usize = 3;

/// The key rows of a run, with similar ones merged. No group spans a gate or a wait for a window.
pub fn key_steps(view: &RunView, rows: &[Row]) -> Vec<Row> {
    let with_likeness = |row: &Row| {
        let step = view.step(row.first_step());
        let step = step.filter(|it| row.is_done && !row.is_rounds && !is_backup(activity_of(it)));
        let likeness = step.and_then(|it| likeness(activity_of(it), &released_summary(it)));
        (likeness, row.clone())
    };
    let stretches = rows.split(|row| view.step(row.first_step()).is_some_and(is_break));
    let groups = stretches.flat_map(|stretch| {
        let key_rows = stretch.iter().filter(|row| row.weight == Weight::Key);
        grouped(key_rows.map(with_likeness).collect())
    });
    groups.filter_map(merged).collect()
}

fn merged(group: Vec<Row>) -> Option<Row> {
    let count = group.len();
    let mut row = group.into_iter().reduce(|mut first, next| {
        first.ended_at = first.ended_at.max(next.ended_at);
        first.steps.extend(next.steps);
        first
    })?;
    row.summary = group_summary(&row.summary, count);
    Some(row)
}

fn is_break(step: &StepView) -> bool {
    match &step.kind {
        StepKind::Gate { .. } => true,
        StepKind::Timer { due_at } => {
            step.state == StepState::Done && due_at.since(step.started_at) > LONG
        }
        StepKind::Activity { .. } | StepKind::Signal { .. } => false,
    }
}

/// Puts similar items into the group of the first one. No group is empty.
pub fn grouped<T>(items: Vec<(Option<String>, T)>) -> Vec<Vec<T>> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for likeness in items.iter().filter_map(|(likeness, _)| likeness.clone()) {
        *counts.entry(likeness).or_default() += 1;
    }
    let mut places = BTreeMap::new();
    let mut groups: Vec<Vec<T>> = Vec::new();
    for (likeness, item) in items {
        let place = match likeness {
            Some(it) if counts[&it] >= FEWEST_MERGED => *places.entry(it).or_insert(groups.len()),
            Some(_) | None => groups.len(),
        };
        match groups.get_mut(place) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

/// The line for `count` similar steps, from the summary of the first.
pub fn group_summary(first: &str, count: usize) -> String {
    match count {
        0 | 1 => without_digest(first),
        _ => format!("{} (+{} similar)", without_digest(first), count - 1),
    }
}

/// Strips the digest from `ask the cluster to update to 4.17.11 (sha256:…)`.
pub fn without_digest(summary: &str) -> String {
    let Some((before, rest)) = summary.split_once(" (sha256:") else {
        return summary.to_owned();
    };
    let after = rest.split_once(')').map_or("", |(_, after)| after);
    format!("{before}{after}")
}

#[cfg(test)]
mod tests {
    use windlass_engine::Effect;

    use super::*;
    use crate::report::rows::activities::is_key_change;

    #[test]
    fn only_reads_and_routine_changes_are_folded() {
        for (activity, class, summary, expect) in [
            ("pause-pool", Effect::Declare, "pause pool worker", false),
            ("list-pools", Effect::Observe, "list the pools", false),
            ("arm-reboot", Effect::Guarded, "reboot worker-0", true),
            ("yet-unknown", Effect::Declare, "do something new", true),
            ("observe-hook", Effect::Observe, "hook smoke after hop", true),
        ] {
            assert_eq!(is_key_change(activity, class), expect, "{summary}");
        }
    }

    #[test]
    fn three_similar_steps_share_a_line_but_releases_and_other_hooks_never_do() {
        let check = |activity: &str, summaries: &[&str], expect: &[&str]| {
            let items = summaries.iter().map(|it| (likeness(activity, it), *it));
            let groups = grouped(items.collect());
            let lines: Vec<String> =
                groups.iter().map(|it| group_summary(it[0], it.len())).collect();
            assert_eq!(lines, expect);
        };
        check("drain-node", &["a", "b"], &["a", "b"]);
        check("drain-node", &["a", "b", "c"], &["a (+2 similar)"]);
        check("request-update", &["a", "b", "c"], &["a", "b", "c"]);
        let hooks = ["hook x 1", "hook y 1", "hook x 2", "hook x 3"];
        check("observe-hook", &hooks, &["hook x 1 (+2 similar)", "hook y 1"]);
    }
}
