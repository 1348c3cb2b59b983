//! The plan of a fleet as text and as JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::fleet::Adoption;
use windlass_activities::windows::Calendar;
use windlass_history::local_time;
use windlass_history::report::columns::columns;
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::plan::warnings;
use windlass_history::report::wrap::wrap;
use windlass_history::run::fleet_schedule::{RunEstimate, WaveEstimate};
use windlass_workflows::Plan;
use windlass_workflows::fleet::{DoneCluster, FleetInput, FleetMember, FleetWave, short_name};

use super::plan::FleetPlan;

pub use windlass_history::report::fleet_plan::strategy;

/// How many clusters are named beside a line that they share.
const NAMED: usize = 3;

/// A table that would be wider names its windows below its rows.
const WIDEST: usize = 100;

pub fn time(seconds: u64) -> String {
    format::duration(Duration::from_secs(seconds))
}

pub fn text(plan: &FleetPlan) -> String {
    text_within(plan, None)
}

/// Wraps the warnings at a terminal's width.
pub fn text_within(plan: &FleetPlan, width: Option<usize>) -> String {
    let input = &plan.input;
    let mut text = String::new();
    if plan.members.is_empty() {
        let done = plan.done.iter().map(|one| format!("{}: {}", one.name, one.why));
        section(&mut text, "done, with nothing to do", done);
        return (text + &blocked(plan)).trim_start().to_owned();
    }
    text.line(format!(
        "fleet {}: {} on {} in {}",
        input.name,
        input.workflow,
        format::count(input.size(), "cluster"),
        format::count(input.waves.len(), "wave"),
    ));
    for line in strategy(input) {
        text.line(format!("  {line}"));
    }
    if let Some((first, last)) = plan.estimates.first().zip(plan.estimates.last()) {
        text.line(format!(
            "  expected to end {} {}, after {}, if gates are answered at once",
            local_time::minute(last.ends),
            local_time::zone(last.ends),
            format::duration(last.ends.since(first.begins))
        ));
    }
    for (wave, estimate) in input.waves.iter().zip(&plan.estimates) {
        text.push('\n');
        text.line(wave_title(input, wave, estimate));
        if wave.clusters.iter().any(|one| one.window_group.is_some()) {
            text.line("  the cluster whose window opens first goes first");
        }
        if !wave.clusters.is_empty() {
            text += &wave_table(plan, wave, estimate);
        }
        for DoneCluster { name, why, .. } in &wave.done {
            text.line(format!("  {} is done: {why}", short_name(name)));
        }
        for member in &wave.clusters {
            if let Some(Adoption { run, .. }) = member.adopts {
                let what = match member.at_target {
                    Some(_) => "is soaked and checked after",
                    None => "goes on with",
                };
                text.line(format!("  {} {what} run {run:#}", member.name));
            }
        }
    }
    section(&mut text, "changes", shared(plan, Plan::waiting_changes));
    let gates = plan.cluster_gates().into_iter();
    let when = |gate: &str, words: &str| match plan.first_opening(gate) {
        Some(at) => format!(", {words} {}", local_time::moment(at)),
        None => String::new(),
    };
    let gates = gates.map(|(gate, count)| {
        let clusters = format::count(count, "cluster");
        format!("{gate} on {clusters}{}", when(&gate, "first at about"))
    });
    let own = plan.wave_gates().into_iter();
    let own = own.map(|gate| format!("{gate}{}", when(&gate, "at about")));
    section(&mut text, "gates", gates.chain(own));
    section(&mut text, "on this machine", shared(plan, |one| one.local.clone()));
    let room = width.unwrap_or(usize::MAX).saturating_sub(2);
    let all = plan.warnings.iter().cloned().chain(shared(plan, warnings));
    let lines =
        all.flat_map(|line| wrap(&local_time::local_times(&line).replace('\n', " "), room, 2));
    section(&mut text, "warnings", lines);
    text += &blocked(plan);
    text.push('\n');
    text.line(format!("digest {}", plan.digest()));
    text
}

/// Clusters with the same blockers stand together.
pub fn blocked(plan: &FleetPlan) -> String {
    let mut names: BTreeMap<&[String], Vec<&str>> = BTreeMap::new();
    for cluster in &plan.blocked {
        names.entry(&cluster.blockers).or_default().push(&cluster.name);
    }
    let lines = names.into_iter().flat_map(|(blockers, names)| {
        let lines = blockers.iter().flat_map(|blocker| blocker.lines());
        std::iter::once(names.join(", ")).chain(lines.map(|line| format!("  {line}")))
    });
    let mut text = String::new();
    section(&mut text, "blocked, and in no wave", lines);
    text
}

fn wave_title(input: &FleetInput, wave: &FleetWave, estimate: &WaveEstimate) -> String {
    if wave.clusters.is_empty() {
        return format!("wave {}: done", wave.name);
    }
    let canary = if wave.canary { ", none may fail" } else { "" };
    let windows = match estimate.stretch.as_secs() {
        0 => String::new(),
        seconds => format!(", of which windows add {}", time(seconds)),
    };
    format!(
        "wave {}: {}, {} at once{canary}; takes {}{windows}",
        wave.name,
        format::count(wave.clusters.len(), "cluster"),
        input.at_once(wave, 0).min(wave.clusters.len()),
        format::duration(estimate.ends.since(estimate.begins)),
    )
}

/// A wave's clusters in the order in which they are expected to get their turn.
fn in_turn<'a>(
    wave: &'a FleetWave,
    estimate: &'a WaveEstimate,
) -> Vec<(&'a FleetMember, &'a RunEstimate)> {
    let mut clusters: Vec<_> = wave.clusters.iter().zip(&estimate.runs).collect();
    clusters.sort_by_key(|(member, run)| (run.turn, member.window_group.and(run.begins)));
    clusters
}

fn wave_table(plan: &FleetPlan, wave: &FleetWave, estimate: &WaveEstimate) -> String {
    let titles = ["  CLUSTER", "FROM", "TO", "WORK", "ENDS", "WINDOWS"];
    let mut rows = vec![titles.map(str::to_owned)];
    let mut sharing: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (member, run) in in_turn(wave, estimate) {
        let planned = &plan.members[&member.id];
        let outline = &planned.prepared.outline;
        let calendar = planned.prepared.plan.calendar.as_ref();
        let windows = calendar.map_or_else(|| "any time".to_owned(), windows);
        sharing.entry(windows.clone()).or_default().push(member.label());
        // `oc login` makes a context for each project and user, and none says more than the first.
        let others = planned.candidate.names[1..].iter().map(String::as_str);
        let mut names = vec![member.label()];
        names.extend(others.filter(|name| short_name(name) == *name));
        let or_dash = |text: Option<&String>| text.map_or("-", String::as_str).to_owned();
        rows.push([
            format!("  {}", names.join(" = ")),
            or_dash(outline.from.as_ref()),
            or_dash(outline.updates.last()),
            time(member.expected_seconds),
            or_dash(run.ends.map(local_time::minute).as_ref()),
            windows,
        ]);
    }
    let table = columns(&rows, None);
    if table.lines().all(|line| line.chars().count() <= WIDEST) {
        return table;
    }
    for [.., windows] in &mut rows {
        windows.clear();
    }
    let mut table = columns(&rows, None);
    for (windows, names) in sharing {
        for line in wrap(&format!("  {windows}: {}", names.join(", ")), WIDEST, 2) {
            table.line(line);
        }
    }
    table
}

pub fn windows(calendar: &Calendar) -> String {
    format!("{} ({})", calendar.summary(), calendar.zone)
}

/// The lines of the clusters' plans, each once, with the clusters that have it.
pub(crate) fn shared(plan: &FleetPlan, lines: fn(&Plan) -> Vec<String>) -> Vec<String> {
    let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (_, member) in plan.input.members() {
        for line in lines(&plan.members[&member.id].prepared.plan) {
            names.entry(line).or_default().push(member.label());
        }
    }
    let line = |(line, names): (String, Vec<&str>)| match names.len() {
        count if count > NAMED => format!("{count} clusters: {line}"),
        _ => format!("{}: {line}", names.join(", ")),
    };
    names.into_iter().map(line).collect()
}

fn section(text: &mut String, title: &str, lines: impl IntoIterator<Item = String>) {
    for (index, line) in lines.into_iter().enumerate() {
        if index == 0 {
            text.push('\n');
            text.line(title);
        }
        text.line(format!("  {}", line.replace('\n', " ")));
    }
}

pub fn value(plan: &FleetPlan) -> Value {
    let input = &plan.input;
    let waves = input.waves.iter().zip(&plan.estimates).map(|(wave, estimate)| {
        let clusters = in_turn(wave, estimate).into_iter().map(|(member, run)| {
            let planned = &plan.members[&member.id];
            json!({
                "name": member.name,
                "other_names": planned.candidate.names[1..],
                "id": member.id,
                "login": member.login,
                "labels": planned.candidate.labels,
                "digest": member.plan,
                "from": planned.prepared.outline.from,
                "to": planned.prepared.outline.updates.last(),
                "covers": planned.prepared.plan.scope.lines,
                "adopts": member.adopts.map(|adoption| adoption.run),
                "gates": planned.prepared.plan.gates(),
                "calendar": planned.prepared.plan.calendar,
                "local": planned.prepared.plan.local,
                "warnings": planned.prepared.plan.warnings,
                "expected_seconds": member.expected_seconds,
                "turn": format::rfc3339(run.turn),
                "ends": run.ends.map(format::rfc3339),
            })
        });
        json!({
            "name": wave.name,
            "canary": wave.canary,
            "strategy": wave.strategy,
            "at_once": input.at_once(wave, 0).min(wave.clusters.len()),
            "begins": format::rfc3339(estimate.begins),
            "ends": format::rfc3339(estimate.ends),
            "added_by_windows_seconds": estimate.stretch.as_secs(),
            "clusters": clusters.collect::<Vec<_>>(),
            "done": wave.done,
        })
    });
    let gate_time = |gate: &String| {
        let at = plan.first_opening(gate).map(format::rfc3339);
        json!({"gate": gate, "expected_at_utc": at})
    };
    json!({
        "name": input.name,
        "workflow": input.workflow,
        "strategy": input.strategy,
        "waves": waves.collect::<Vec<_>>(),
        "gates": plan.wave_gates(),
        "gate_times": plan.gates().iter().map(gate_time).collect::<Vec<_>>(),
        "warnings": plan.warnings,
        "done": plan.done,
        "blocked": plan.blocked,
        "digest": plan.digest(),
    })
}
