//! Turns the steps of a dry run into those of a runbook.

use windlass_activities::alerts::FindBlockingAlerts;
use windlass_activities::openshift::admin_ack::UNKNOWN_UNTIL_HOP;
use windlass_activities::openshift::round::{AwaitRound, OpenRound, RoundGoal};
use windlass_activities::ovn_central::clients::RestartOvsPod;
use windlass_activities::windows::{FindWindow, MissedWindow};
use windlass_cluster::Cluster;
use windlass_engine::dry_run::{DryRunStep, TimedStep};
use windlass_engine::{Registry, Timestamp};
use windlass_history::report::plan::warnings;
use windlass_workflows::plan::{Draft, is_step};
use windlass_workflows::recorded::window_step;

use super::call::ActivityUse;
use super::document::{Runbook, RunbookStep, ShellLibrary};
use super::known::KnownSoFar;
use super::text::{sh, shown, word};
use super::{network, nodes, ovn, update};
use crate::plan::PreparedRun;
use crate::stops::goal_of;

pub(crate) fn of_plan(
    prepared: &PreparedRun,
    draft: &Draft,
    cluster: &Cluster,
    registry: &Registry,
) -> Runbook {
    let plan = &prepared.plan;
    let first = RunbookStep::run([sh!("require no_runner")])
        .titled("check that windlass is not working on the cluster");
    let mut runbook = assemble(vec![first], KnownSoFar::at_start(draft), cluster, registry);
    runbook.title.clone_from(&plan.workflow);
    runbook.cluster_name.clone_from(&prepared.outline.cluster_name);
    runbook.facts.push(format!("plan {}", plan.digest));
    runbook.facts.extend_from_slice(&plan.facts);
    runbook.facts.extend(warnings(plan).iter().map(|it| format!("warning: {it}")));
    runbook.blockers.clone_from(&plan.blockers);
    let goal = goal_of(&plan.workflow, &prepared.input);
    runbook.obey(&goal, None, &prepared.overrules);
    runbook
}

/// Appends the steps of the draft to the first `steps`.
pub(super) fn assemble(
    mut steps: Vec<RunbookStep>,
    mut known: KnownSoFar<'_>,
    cluster: &Cluster,
    registry: &Registry,
) -> Runbook {
    let draft = known.draft;
    for timed in draft.steps() {
        for mut step in translate(timed, &mut known, registry) {
            if step.when.is_empty() {
                step.when = known.when(timed.begins);
            }
            // A run looks for its window again when that opens.
            let is_repeat = |last: &RunbookStep| {
                last.title == step.title && last.commands == step.commands && last.done == step.done
            };
            if step.unprinted.is_some() || !steps.last().is_some_and(is_repeat) {
                steps.push(step);
            }
        }
    }
    let id = cluster.id();
    let printed_at = draft.steps().first().map_or_default(|it| it.begins);
    let files = format!("windlass-runbook-{}", printed_at.as_micros());
    let mut runbook = Runbook {
        facts: vec![format!("cluster {id}")],
        variables: vec![sh!("FILES={}  # for backups, and for what a later step needs", files)],
        cluster_check: sh!("on_cluster namespaces/kube-system .metadata.uid {}", id),
        steps,
        ..Runbook::default()
    };
    if cluster.check_openshift().is_ok() {
        runbook.cluster_check = sh!("on_cluster clusterversions/version .spec.clusterID {}", id);
        runbook.libraries.insert(ShellLibrary::Nodes);
    }
    runbook.variables.extend(nights(&known));
    runbook.variables.extend(accepted(&known));
    runbook.variables.extend(known.central.iter().flat_map(ovn::variables));
    for (library, is_used) in [
        (ShellLibrary::Update, known.release.is_some() || known.has_rounds),
        (ShellLibrary::Rounds, known.has_rounds),
        (ShellLibrary::Network, known.leaves_sdn),
        (ShellLibrary::Ovn, known.central.is_some()),
    ] {
        if is_used {
            runbook.libraries.insert(library);
        }
    }
    runbook
}

fn accepted(known: &KnownSoFar<'_>) -> Option<String> {
    let keys = known.accepted.iter().filter(|key| !key.object.is_empty());
    let findings: Vec<_> = keys.map(|key| format!("{} {}", key.object, key.symptom)).collect();
    (!findings.is_empty()).then(|| sh!("ACCEPTED={}", serde_json::json!(findings)))
}

fn nights(known: &KnownSoFar<'_>) -> Vec<String> {
    let Some(calendar) = &known.draft.options.windows else {
        return vec![sh!("NIGHTS=()  # any time")];
    };
    let mut lines = vec![sh!("NIGHTS=(  # in seconds since 1970; the last ones are spare")];
    for (number, night) in (1_usize..).zip(&known.nights) {
        let times = [night.begins, night.ends];
        let [opens, closes] = times.map(|at: Timestamp| at.to_datetime().timestamp());
        let [from, until] = times.map(|at| shown(&calendar.local_text(at)));
        lines.push(format!("  '{opens} {closes}'  # night {number}: {from} to {until}"));
    }
    if known.nights.is_empty() {
        lines.push(sh!("  '0 0'  # the calendar has no window left"));
    }
    lines.push(sh!(")"));
    lines
}

pub(super) fn gate(name: &str, text: &str) -> RunbookStep {
    let mut words = vec![sh!("gate {}", name)];
    words.extend(text.lines().map(|line| word(shown(line))));
    words.push(word("Here, any answer but yes stops the script, and reverts nothing."));
    let command = words.join(" \\\n  ");
    RunbookStep::run(command.lines().map(str::to_owned)).titled(format!("gate {name}"))
}

fn translate(
    timed: &TimedStep,
    known: &mut KnownSoFar<'_>,
    registry: &Registry,
) -> Vec<RunbookStep> {
    if let DryRunStep::Gate { gate: name, text } = &timed.what {
        // The step that acknowledges asks, with the text that exists then.
        if name.starts_with("ack-") && text.contains(UNKNOWN_UNTIL_HOP) {
            return Vec::new();
        }
        return vec![gate(name, text)];
    }
    let Some(call) = ActivityUse::of(timed) else {
        return Vec::new();
    };
    known.learn(&call);
    let asked = call.asked;
    let mut steps = by_hand(&call, known).unwrap_or_else(|| {
        vec![RunbookStep {
            unprinted: Some(registry.requests(&asked.activity, &asked.input)),
            ..RunbookStep::default()
        }]
    });
    for step in steps.iter_mut().filter(|it| it.title.is_empty()) {
        step.title.clone_from(&asked.summary);
    }
    steps
}

/// `None` if it can't be printed. A request alone is never enough: its activity checks things first.
fn by_hand(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<Vec<RunbookStep>> {
    if let Some(find) = call.input::<FindWindow>() {
        let step = RunbookStep::wait(known.in_night("await_window", known.needs));
        return Some(vec![step.titled(window_step(&find.step))]);
    }
    // In a dry run, this wait stands for all rounds, and follows the first.
    if let Some(AwaitRound { seen, beside, goal: RoundGoal::Room, .. }) = call.input() {
        if let Some(beside) = beside {
            let title = format!("update the nodes of pool {}", beside.pool);
            let mut steps = update::rounds(&beside, known);
            for step in steps.iter_mut().filter(|it| it.title.is_empty()) {
                step.title.clone_from(&title);
            }
            return Some(steps);
        }
        let is_printed = known.leaves_sdn || known.draft.migration.is_none();
        return is_printed.then(|| update::rounds(&seen, known));
    }
    if call.is::<OpenRound>() || call.is::<MissedWindow>() {
        return Some(Vec::new());
    }
    // Pods have other names by then, so the steps for all of them fold into one.
    if let Some(RestartOvsPod { client, .. }) = call.input() {
        return Some(vec![ovn::restart_pods(&client, known.members.as_ref()?)]);
    }
    let step = nodes::step(call)
        .or_else(|| update::step(call, known))
        .or_else(|| network::step(call, known))
        .or_else(|| ovn::step(call, known));
    match step {
        Some(step) => Some(vec![step]),
        None if is_step(call.asked) || call.is::<FindBlockingAlerts>() => None,
        None => Some(Vec::new()),
    }
}
