//! Turns a run's draft into the plan that users read and approve.

use windlass_activities::network::infer::Inferred;
use windlass_activities::openshift::deadline::{Deadline, ReadDeadlines};
use windlass_activities::openshift::estimate::Estimated;
use windlass_activities::openshift::pool::{ListPools, PoolState};
use windlass_activities::operators::{Forecast, ForecastOperators};
use windlass_activities::ovn_central::check::CentralReport;
use windlass_activities::ovn_central::list;
use windlass_activities::preflight::{Check, Preflight};
use windlass_activities::rbac::name_workflow;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::path::{ResolvePath, UpdatePath};
use windlass_activities::update::target::{ResolveTarget, Risk, UpdateTarget};
use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::WorkflowError;
use windlass_engine::dry_run::DryRunStep;

use super::changes;
use super::hooks::never_run;
use super::predicted::{is, predicted, results};
use super::sources::{PlanSources, activities, from_results, outage};
use super::steps::steps;
use super::waits::{long_pause, pause};
use super::{PlacedStep, Plan, PlanScope};
use crate::duration::format_duration;
use crate::run::ROUND_CHECKS;
use crate::run::hooks::is_change_of_hook;
use crate::run::requests::UNFINISHED;
use crate::update::PREPARATION;
use crate::update::lanes::Lanes;

/// Builds a plan. Pure.
pub fn plan(sources: &PlanSources<'_>) -> Plan {
    let (steps, listed) = steps(sources);
    let mut plan = Plan {
        workflow: sources.workflow.to_owned(),
        cluster: sources.cluster.to_owned(),
        facts: facts(sources),
        nodes: sources.inventory.nodes.clone(),
        operators: from_results::<ForecastOperators, _>(sources, |it: Forecast| it.table()),
        steps,
        calendar: sources.draft.options.windows.clone(),
        placements: placements(sources),
        restores: restores(sources),
        local: sources.draft.options.local.lines(),
        blockers: blockers(sources),
        warnings: warnings(sources),
        reckoned_from: reckoned_from(sources),
        input_digest: blake3::hash(sources.input.to_string().as_bytes()).to_hex()[..16].to_owned(),
        ..Plan::default()
    };
    plan.scope = PlanScope::of(sources, &plan, &listed);
    plan.digest = plan.digest_of_content();
    plan
}

fn blockers(sources: &PlanSources<'_>) -> Vec<String> {
    let draft = sources.draft;
    let mut blockers: Vec<String> = draft.preflight.blockers().map(Check::line).collect();
    // The run can't continue if a check found no members or no step, but its blockers already
    // report that.
    let found_no_step = draft.adoption.iter().any(|one| !one.refusals.is_empty());
    let is_reported = !blockers.is_empty() && (found_no_step || !reboots_nodes(sources));
    if let Err(error) = draft.dry_run.end.as_ref()
        && !is_reported
    {
        blockers.push(ending(error));
    }
    // The preflight reports the same for the longest step.
    if !draft.preflight.blockers().any(|check| check.id == "window") {
        blockers.extend(never_fits(sources));
    }
    blockers.extend(paused_too_long(sources));
    blockers
}

/// A schedule that passes `--pause-days`, or a deadline. A run that only finishes paused pools is
/// the way out of a deadline, so that does not block it.
fn paused_too_long(sources: &PlanSources<'_>) -> Option<String> {
    let pause = pause(sources.draft.steps())?;
    let checks: Preflight = activities::<Preflight>(sources).next()?.input.to().ok()?;
    let now = sources.draft.steps().first()?.begins;
    let length = pause.end.since(pause.start);
    let has_hops = activities::<AwaitControlPlane>(sources).next().is_some();
    let limit = if length.as_secs() > u64::from(checks.pause_days) * 24 * 3600 {
        format!("and --pause-days allows {}", checks.pause_days)
    } else {
        let mut deadlines = results::<ReadDeadlines>(&sources.draft.dry_run).flatten();
        let is_passed = |it: &Deadline| pause.contains(&it.at) && !it.will_move(now);
        let Deadline { what, at, .. } = deadlines.find(is_passed).filter(|_| has_hops)?;
        format!("past a deadline: {what} at {at}")
    };
    Some(format!(
        "schedule: pools would stay paused for {}, until {}, {limit}; add or lengthen windows, or \
         update more nodes at a time (--max-unavailable)",
        format_duration(length),
        pause.end
    ))
}

/// Whether it is an update or a network migration.
fn reboots_nodes(sources: &PlanSources<'_>) -> bool {
    sources.draft.central.is_none() && sources.draft.options.hosted.is_none()
}

fn warnings(sources: &PlanSources<'_>) -> Vec<String> {
    let preflight = &sources.draft.preflight;
    let line = |check: &Check| name_workflow(&check.line(), sources.workflow);
    let mut warnings: Vec<String> = preflight.warnings().map(line).collect();
    if let (Some(central), None) = (&sources.draft.central, preflight.blockers().next()) {
        warnings.extend(central.upgrade_advice().map(|it| format!("afterwards {it}")));
    }
    warnings.extend(sources.draft.kuryr.iter().flat_map(crate::kuryr::report::warnings));
    warnings.extend(sources.notes.iter().cloned());
    warnings.extend(from_results::<ResolvePath, _>(sources, |path: UpdatePath| path.notes));
    warnings.extend(from_results::<ResolveTarget, _>(sources, |target: UpdateTarget| target.notes));
    warnings.extend(changes::unused_options(sources));
    warnings.extend(super::rhel::warning(sources));
    warnings.extend(super::guard::weaker_promise(sources));
    warnings.extend(super::overrun::warning(sources));
    warnings.extend(super::overrun::tight_hops(sources.draft));
    warnings.extend(near_deadlines(sources));
    warnings.extend(never_run(sources.draft));
    let in_rounds = sources.draft.options.settings.rounds;
    let has_release = changes::waiting(sources).is_none() && sources.draft.migration.is_none();
    warnings.extend(long_pause(sources.draft.steps(), in_rounds, has_release));
    each_once(warnings)
}

fn each_once(mut lines: Vec<String>) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    lines.retain(|line| seen.insert(line.clone()));
    lines
}

/// The estimate sources relevant to this workflow. Membership changes have their own estimates,
/// and only updates have hops.
fn reckoned_from(sources: &PlanSources<'_>) -> Vec<String> {
    let is_update = [crate::CLUSTER_UPDATE, crate::EUS_UPDATE].contains(&sources.workflow)
        && changes::waiting(sources).is_none();
    let counts = |line: &&String| is_update || !Estimated::Hop.is_subject_of(line);
    let all = sources.estimates.source.iter().filter(counts).cloned();
    all.filter(|_| reboots_nodes(sources)).collect()
}

fn ending(error: &WorkflowError) -> String {
    format!("the run would fail: {error}")
}

/// A step that fits no window blocks the plan, rather than the run on its second weekend.
fn never_fits(sources: &PlanSources<'_>) -> Vec<String> {
    let refused = predicted(&sources.draft.dry_run)
        .filter(|(asked, _)| is::<FindWindow>(asked))
        .filter_map(|(_, result)| Some(result.as_ref().err()?.to_string()));
    let unfinished = sources.draft.nights.iter().filter_map(|nights| {
        let refusal = nights.refusal.as_ref()?;
        Some(format!("the rest of pool {}: {refusal}", nights.pool().name))
    });
    let help = if reboots_nodes(sources) && sources.draft.migration.is_none() {
        format!(
            "or set how long updates take here (--expect-hop, --expect-node), or update more \
             nodes at a time (--max-unavailable). A step needs its own time and that of its checks, \
             hooks and backup; the first hop needs {} more to prepare, and a pool {} for its checks",
            format_duration(PREPARATION),
            format_duration(ROUND_CHECKS)
        )
    } else {
        "or use a longer window".to_owned()
    };
    refused.chain(unfinished).map(|message| format!("{message}, {help}")).take(1).collect()
}

/// Deadlines that get too close before the run's expected end.
fn near_deadlines(sources: &PlanSources<'_>) -> Vec<String> {
    let Some(over) = sources.draft.steps().last().map(|timed| timed.ends) else {
        return Vec::new();
    };
    from_results::<ReadDeadlines, _>(sources, |deadlines: Vec<Deadline>| {
        let near = deadlines
            .into_iter()
            .filter(|it| it.warn_at() <= over || changes::outlasts(sources, over, it));
        near.map(|deadline| {
            let when = if deadline.warn_at() <= over {
                ""
            } else {
                "with --keep-paused, roll again before this: "
            };
            format!(
                "{when}{} at {} ({}): {}",
                deadline.what, deadline.at, deadline.source, deadline.consequence
            )
        })
        .collect()
    })
}

/// The resolved values. Other words would make saved plans and open fleets ask again. Users read
/// the outline instead.
fn facts(sources: &PlanSources<'_>) -> Vec<String> {
    let mut facts = from_results::<ResolvePath, _>(sources, |path: UpdatePath| of_path(&path));
    facts.extend(from_results::<ResolveTarget, _>(sources, |target: UpdateTarget| {
        if let Some(waiting) = &target.changes {
            let facts = changes::facts(waiting).into_iter();
            return facts.map(|(label, text)| format!("{label}: {text}")).collect();
        }
        let mut lines = vec![
            format!("from {} ({})", target.from.version, target.from.digest()),
            format!("to {} ({})", target.release.title(), target.release.digest()),
            format!("edges read from {}", target.source),
        ];
        let describe =
            |risk: &Risk| format!("risk {}, {}: {}", risk.name, risk.standing(), risk.message);
        lines.extend(target.risks.iter().map(describe));
        lines
    }));
    let found = sources.draft.findings.facts.iter();
    facts.extend(found.map(|(label, text)| format!("{label}: {text}")));
    facts.extend(sources.draft.central.iter().flat_map(of_central));
    facts.extend(sources.draft.adoption.iter().flat_map(of_adoption));
    match &sources.draft.migration {
        Some(migration) => {
            facts.extend(migration.pools.iter().map(of_pool));
            facts.extend(
                super::methods::reboots_per_node(sources)
                    .map(|times| format!("reboots: {times} per node")),
            );
            facts.extend(outage(sources).map(of_outage));
        }
        None => facts.extend(from_results::<ListPools, _>(sources, |pools: Vec<PoolState>| {
            pools.iter().map(of_pool).collect()
        })),
    }
    facts.extend(sources.draft.lanes.as_ref().map(Lanes::describe));
    facts.extend(
        sources.inventory.objection.iter().map(|objection| format!("not upgradeable: {objection}")),
    );
    facts.extend(
        sources.inventory.conditional.iter().map(|update| format!("offered with risks: {update}")),
    );
    facts
}

/// Part of [`facts`], so its wording must not change either.
fn of_path(path: &UpdatePath) -> Vec<String> {
    let mut lines = vec![format!("from {} ({})", path.from.version, path.from.digest())];
    lines.extend(path.hops.iter().map(|hop| match &hop.release {
        Some(release) => format!("to {} ({})", release.version, release.digest()),
        None => format!("to {} (pinned right before its hop)", hop.minor),
    }));
    // If only pools remain, no edges were looked up.
    lines.extend((!path.hops.is_empty()).then(|| format!("edges read from {}", path.source)));
    lines
}

/// An adopted migration's progress, with the evidence.
pub(super) fn of_adoption(adoption: &Inferred) -> Vec<String> {
    let seen = adoption.evidence.iter().map(|line| format!("seen: {line}"));
    seen.chain(adoption.done.iter().map(|line| format!("done, and not done again: {line}")))
        .collect()
}

fn of_pool(pool: &PoolState) -> String {
    format!(
        "pool {}: {} nodes, {} at a time, at {}",
        pool.name, pool.nodes, pool.max_unavailable, pool.rolled_out
    )
}

/// The outage as a plan fact. The wording is part of the digest.
fn of_outage((p50, p90): (u64, u64)) -> String {
    // In tenths of an hour, rounded up.
    let hours = |seconds: u64| {
        let tenths = seconds.div_ceil(360);
        format!("{}.{} h", tenths / 10, tenths % 10)
    };
    format!(
        "outage: from the switch until all nodes have rebooted pods do not reach one another, for \
         {}, and {} at P90; the API is away for a part of it",
        hours(p50),
        hours(p90)
    )
}

/// Describes ovn-central. Leaders may change at any time, so they appear only in warnings.
pub(super) fn of_central(report: &CentralReport) -> Vec<String> {
    let central = &report.central;
    let version = central
        .version
        .as_ref()
        .map_or_else(|| "of no known version".to_owned(), ToString::to_string);
    let mut lines = vec![format!("ovn-central {version}, NODE_IPS {}", list(&central.node_ips))];
    lines.extend(report.installation.iter().map(ToString::to_string));
    for raft in &central.databases {
        let cluster = raft
            .cluster
            .map_or_else(|| "of no cluster".to_owned(), |cluster| format!("of cluster {cluster}"));
        let mut voters: Vec<_> = raft.voters().collect();
        voters.sort_by_key(|server| server.address);
        let each = voters.iter().map(|server| match server.id {
            Some(id) => format!("{} {id}", server.address),
            None => format!("{} {} (does not answer)", server.address, server.short),
        });
        lines.push(format!(
            "{} database {cluster}: {}",
            raft.database,
            each.collect::<Vec<_>>().join(", ")
        ));
    }
    lines.extend(report.all_leaving().map(|leaving| format!("leaves: {}", leaving.describe())));
    lines.extend(report.joining.iter().map(|address| format!("joins: {address}")));
    lines
}

/// Keys of changes that must be completed, not reverted.
const UNFINISHED_KEY: [&str; 3] = [
    crate::kuryr::UNFINISHED_KEY,
    crate::network::UNFINISHED_KEY,
    crate::ovn_central::UNFINISHED_KEY,
];

fn restores(sources: &PlanSources<'_>) -> Vec<String> {
    let mut held = Vec::new();
    let mut of_hooks = Vec::new();
    for timed in sources.draft.steps() {
        let DryRunStep::Hold { key, text } = &timed.what else {
            continue;
        };
        // An unfinished change stays pending; it is not reverted.
        let is_unfinished = UNFINISHED_KEY.contains(&key.as_str()) || key.starts_with(UNFINISHED);
        let is_kept =
            sources.draft.options.settings.keep_paused && crate::paused_pool(key).is_some();
        if is_change_of_hook(key) {
            of_hooks.push(text.clone());
        } else if !is_unfinished && !is_kept && !crate::is_request(key) {
            held.push(text.clone());
        }
    }
    held.extend(each_once(of_hooks));
    let options = &sources.draft.options;
    // These pause the same health checks for each disruptive step.
    if options.hosted.is_some() || options.settings.rounds {
        return each_once(held);
    }
    held
}

/// The windows that the steps are predicted to start in.
fn placements(sources: &PlanSources<'_>) -> Vec<PlacedStep> {
    let mut placed = Vec::new();
    for (asked, result) in predicted(&sources.draft.dry_run) {
        if let Ok(output) = result
            && is::<FindWindow>(asked)
            && let (Ok(find), Ok(placement)) =
                (asked.input.to::<FindWindow>(), output.to::<Placement>())
        {
            // A step that waits is placed again when its window opens; the last placement wins.
            placed.retain(|known: &PlacedStep| known.step != find.step);
            placed.push(PlacedStep { step: find.step, placement });
        }
    }
    if let Some(lanes) = &sources.draft.lanes {
        placed.retain(|known| known.step != lanes.work());
    }
    for nights in &sources.draft.nights {
        let step = sources.draft.options.settings.rollout_of(&nights.pool().name);
        placed.retain(|known| known.step != step);
        placed.extend(nights.windows.iter().map(|(placement, nodes)| PlacedStep {
            step: format!(
                "update {nodes} of the {} nodes of pool {}",
                nights.pool().nodes,
                nights.pool().name
            ),
            placement: *placement,
        }));
    }
    placed.sort_by_key(|placed| placed.placement.begin_at);
    placed
}
