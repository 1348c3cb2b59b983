//! Renders a preflight: blockers and warnings with evidence, the pass count, then predicted drain
//! problems.

use std::time::Duration;

use windlass_activities::drain::PredictedDrain;
use windlass_activities::preflight::{Check, CheckVerdict, PreflightReport};

use crate::local_time;
use crate::report::format::{self, PushLine as _};
use crate::report::plan_text::add_wrapped;
use crate::report::printable::quoted;
use crate::report::printed_command::rights_note;

/// Used when the terminal width is unknown.
const WIDTH: usize = 110;
/// Indent below a check's heading.
const INDENT: usize = 7;
/// Output overflows on narrower screens.
const NARROWEST: usize = 40;

/// More checks than this without an answer share one block.
const MOST_UNANSWERED: usize = 5;

/// Blockers first, then warnings. Passed checks are only counted unless `verbose`.
pub fn text(
    workflow: &str,
    report: &PreflightReport,
    width: Option<usize>,
    verbose: bool,
) -> String {
    let width = width.unwrap_or(WIDTH).max(NARROWEST);
    let mut text = String::new();
    let judged = |verdict| report.checks.iter().filter(move |check| check.verdict == verdict);
    for check in judged(CheckVerdict::Block).chain(judged(CheckVerdict::Warn)) {
        add_check(&mut text, check, width);
    }
    // A dump can't answer many checks, and there is nothing to do about most of them.
    let (mut unanswered, mut shown): (Vec<_>, Vec<_>) =
        judged(CheckVerdict::NotChecked).partition(|check| check.remedy.is_none());
    if verbose || unanswered.len() <= MOST_UNANSWERED {
        unanswered.clear();
        shown = judged(CheckVerdict::NotChecked).collect();
    }
    for check in shown {
        add_check(&mut text, check, width);
    }
    add_unanswered(&mut text, &unanswered, width);
    if let Some(note) = rights_note(workflow, &text) {
        add_wrapped(&mut text, "note: ", &note, width);
        text.line("");
    }
    let passed: Vec<&Check> =
        report.checks.iter().filter(|check| check.verdict == CheckVerdict::Pass).collect();
    if verbose {
        for check in &passed {
            add_passed(&mut text, check, width);
        }
    }
    add_count(&mut text, passed.len(), report.checks.len(), verbose);
    add_drains(&mut text, &report.drains, width);
    text
}

fn add_unanswered(text: &mut String, checks: &[&Check], width: usize) {
    if checks.is_empty() {
        return;
    }
    text.line(format!(
        "NOT CHECKED  {} checks could not read what they need; -v says what",
        checks.len()
    ));
    let ids: Vec<&str> = checks.iter().map(|check| check.id.as_str()).collect();
    add_indented(text, &ids.join(", "), "- ", width);
    text.line("");
}

fn add_count(text: &mut String, passed: usize, all: usize, verbose: bool) {
    if verbose && passed > 0 {
        text.line("");
    }
    let hint = if verbose || passed == 0 { "" } else { "; -v shows them" };
    let of = if passed == all { String::new() } else { format!(" of {all}") };
    text.line(format!("{passed}{of} {} passed{hint}", if all == 1 { "check" } else { "checks" }));
}

/// A check with its evidence and advice.
fn add_check(text: &mut String, check: &Check, width: usize) {
    let verdict = match check.verdict {
        CheckVerdict::Pass => "pass",
        CheckVerdict::NotChecked => "NOT CHECKED",
        CheckVerdict::Warn => "WARN",
        CheckVerdict::Block => "BLOCK",
    };
    text.line(
        [verdict, &check.number, &check.id]
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("  "),
    );
    for evidence in &check.evidence {
        add_evidence(text, evidence, width);
    }
    if let Some(accepted) = &check.accepted {
        add_indented(text, &accepted.to_string(), "", width);
    } else if let Some(remedy) = &check.remedy {
        add_indented(text, remedy, "next: ", width);
    }
    text.line("");
}

/// A passed check, on one line if it fits.
fn add_passed(text: &mut String, check: &Check, width: usize) {
    let evidence = if check.evidence.is_empty() {
        String::new()
    } else {
        format!(" ({})", check.evidence.join("; "))
    };
    let mark = format!("pass   {:<4} ", check.number);
    add_wrapped(text, &mark, &format!("{}{evidence}", check.title), width);
}

/// A paragraph, and the rows of a table if some follow, which are kept as they are.
fn add_evidence(text: &mut String, evidence: &str, width: usize) {
    let evidence = local_time::local_times(evidence);
    let (paragraph, table) = evidence.split_once('\n').unwrap_or((&evidence, ""));
    add_indented(text, paragraph, "- ", width);
    for row in quoted(table) {
        text.line(format!("{:INDENT$}  {row}", ""));
    }
}

fn add_indented(text: &mut String, paragraph: &str, mark: &str, width: usize) {
    add_wrapped(text, &format!("{:INDENT$}{mark}", ""), paragraph, width);
}

fn add_drains(text: &mut String, drains: &[PredictedDrain], width: usize) {
    if drains.is_empty() {
        return;
    }
    let troubled: Vec<&PredictedDrain> =
        drains.iter().filter(|drain| !drain.blockers.is_empty()).collect();
    let longest = Duration::from_secs(drains.iter().map(|drain| drain.seconds).max().unwrap_or(0));
    let easy = drains.len() - troubled.len();
    text.push('\n');
    text.line(format!(
        "drains: {easy} of {} without problems, the slowest takes about {}",
        format::count(drains.len(), "node"),
        format::duration(longest)
    ));
    if !troubled.is_empty() {
        add_drain_blockers(text, &troubled, width);
    }
}

/// One row per pod that hinders a drain; `!` marks those that need manual action.
fn add_drain_blockers(text: &mut String, troubled: &[&PredictedDrain], width: usize) {
    let rows = || {
        troubled.iter().flat_map(|drain| {
            drain.blockers.iter().map(move |blocker| (drain.node.as_str(), blocker))
        })
    };
    let pod = |blocker: &windlass_activities::drain::Blocker| {
        format!("{}/{}", blocker.namespace, blocker.pod)
    };
    let widest = |lengths: &mut dyn Iterator<Item = usize>, title: &str| {
        lengths.max().unwrap_or(0).max(title.len())
    };
    let nodes = widest(&mut rows().map(|(node, _)| node.chars().count()), "NODE");
    let pods = widest(&mut rows().map(|(_, blocker)| pod(blocker).chars().count()), "POD");
    let budgets = widest(
        &mut rows()
            .map(|(_, blocker)| blocker.budget.as_ref().map_or(0, |name| name.chars().count())),
        "PDB",
    );
    let mut add = |mark: &str, node: &str, pod: &str, budget: &str, why: &str| {
        let row = format!("{mark:<1} {node:<nodes$}  {pod:<pods$}  {budget:<budgets$}  ");
        if row.chars().count() + why.chars().count() > width {
            text.line(row.trim_end());
            text.line(format!("      {why}"));
        } else {
            text.line(row + why);
        }
    };
    add("", "NODE", "POD", "PDB", "WHY");
    for (node, blocker) in rows() {
        let mark = if blocker.for_ever { "!" } else { "" };
        add(
            mark,
            node,
            &pod(blocker),
            blocker.budget.as_deref().unwrap_or("-"),
            &blocker.cause.to_string(),
        );
    }
    for drain in troubled.iter().filter(|drain| drain.more > 0) {
        text.line(format!("  {}: {} more", drain.node, drain.more));
    }
    if troubled.iter().any(|drain| drain.never_ends()) {
        text.line("! this drain is stuck until someone fixes the cause");
    }
}
