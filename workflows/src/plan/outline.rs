//! A plan's summary: the target, node reboots, approvals and duration.
//!
//! It comes from the same draft as the plan but is not covered by the approval, so its wording may
//! change.

use serde::Serialize;
use windlass_activities::card::Spread;
use windlass_activities::drain::BlockCause;
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::hosted::pools::{AwaitNodePool, NodePoolGoal};
use windlass_activities::hosted::remediation::SetPoolHealthCheck;
use windlass_activities::hosted::update::AwaitHostedControlPlane;
use windlass_activities::mirror::AddRules;
use windlass_activities::openshift::machine_health::ResumeHealthCheck;
use windlass_activities::openshift::max_unavailable::SetMaxUnavailable;
use windlass_activities::openshift::node_health::ResumeNodeHealthCheck;
use windlass_activities::openshift::pool::{AwaitPool, ListPools, PoolState};
use windlass_activities::openshift::return_pool::ReturnPool;
use windlass_activities::operators::act::AwaitOlm;
use windlass_activities::preflight::PlanFindings;
use windlass_activities::release::Release;
use windlass_activities::update::canary::{AwaitWaveHealthy, ChooseWaves, Wave, Waves};
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::path::{ResolvePath, UpdatePath};
use windlass_activities::update::rhel::{AwaitPlaybook, ReturnRhelNode};
use windlass_activities::update::target::{ResolveTarget, UpdateTarget};
use windlass_engine::dry_run::{ActivityRequest, DryRunStep};
use windlass_engine::{Effect, Timestamp};

use super::changes::{self, ChangeOutline};
use super::commitments::{Commitment, commitments};
use super::describe::{of_adoption, of_central};
use super::hooks::{ends_stage, is_hook, on_failure};
use super::methods::{self, MigrationMethod};
use super::overrun::placed_rollouts;
use super::predicted::is;
use super::sources::{PlanSources, activities, from_results, is_step};
use super::steps::asked_by_step;
use super::waits::pause;
use super::{Plan, PlannedStep};
use crate::{CATALOGUE, Declaration};

/// A plan's summary.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Outline {
    /// The cluster's own name, if it has one: `harbour-k8l84`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// The hosted cluster that the run works on; `cluster_name` is then its management cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosted_cluster: Option<String>,
    /// The release before an update.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The releases that the control plane is updated to, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub updates: Vec<String>,
    /// How many nodes reboot, each counted once.
    pub nodes_rebooted: usize,
    /// Whether a mirror rule drains every node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drains_every_node: bool,
    /// How many approvals it takes.
    pub approvals: usize,
    /// Median working time, excluding the time between windows.
    pub p50_seconds: u64,
    /// The 90th percentile of the same.
    pub p90_seconds: u64,
    /// When the run is expected to end.
    #[serde(skip)]
    pub ends: Option<Timestamp>,
    /// In how many windows the run works; 0 without a calendar.
    #[serde(skip_serializing_if = "is_zero")]
    pub windows: u64,
    /// How long a migration's nodes are expected to reboot after their window has closed.
    #[serde(skip_serializing_if = "is_zero")]
    pub overrun_seconds: u64,
    /// With a calendar: from the pause of the first pool until the last one is unpaused.
    #[serde(skip_serializing_if = "is_zero")]
    pub paused_seconds: u64,
    /// The nodes updated first, by wave.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub canaries: Vec<Canary>,
    /// The network migration methods, if there is a choice.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ways: Vec<MigrationMethod>,
    /// Other resolved values, each with a label.
    #[serde(skip)]
    pub facts: Vec<(String, String)>,
    /// The steps in groups; empty where one list reads better.
    #[serde(skip)]
    pub parts: Vec<PlanSection>,
    /// What begins once the gates before it are approved.
    #[serde(skip)]
    pub commitments: Vec<Commitment>,
    #[serde(skip)]
    pub changes: ChangeOutline,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Nodes updated before the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Canary {
    pub wave: String,
    pub nodes: Vec<String>,
}

/// A group of related steps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlanSection {
    pub title: String,
    /// The index of its first step in the plan.
    pub first_step: usize,
}

/// Summarizes the plan made from these findings. Pure.
pub fn outline(sources: &PlanSources<'_>, plan: &Plan) -> Outline {
    let path = from_results::<ResolvePath, _>(sources, |path: UpdatePath| vec![path]).pop();
    let target =
        from_results::<ResolveTarget, _>(sources, |target: UpdateTarget| vec![target]).pop();
    let from = path.as_ref().map(|path| &path.from).or(target.as_ref().map(|target| &target.from));
    let (p50_seconds, p90_seconds) = work(sources);
    let canaries = from_results::<ChooseWaves, _>(sources, |waves: Waves| {
        let of = |wave: Wave| Canary {
            nodes: wave.nodes.iter().map(|node| node.name.to_string()).collect(),
            wave: wave.name,
        };
        waves.waves.into_iter().map(of).collect()
    });
    let ways = methods::compare(sources, p50_seconds);
    let mut closes: Vec<_> = plan.placements.iter().map(|it| it.placement.window.ends).collect();
    let rollouts = placed_rollouts(sources.draft);
    closes.extend(rollouts.iter().map(|it| it.close));
    closes.sort_unstable();
    closes.dedup();
    // A calendar that never closes has no windows to count.
    closes.retain(|_| plan.calendar.as_ref().is_some_and(|it| !it.is_always_open()));
    let paused = pause(sources.draft.steps()).filter(|_| plan.calendar.is_some());
    let outline = Outline {
        windows: closes.len() as u64,
        overrun_seconds: rollouts.iter().map(|it| it.after_close().as_secs()).sum(),
        paused_seconds: paused.map_or(0, |pause| pause.end.since(pause.start).as_secs()),
        cluster_name: None,
        hosted_cluster: sources.draft.options.hosted.clone().map(String::from),
        from: from.map(Release::title),
        updates: activities::<AwaitControlPlane>(sources).filter_map(updated_to).collect(),
        nodes_rebooted: nodes_rebooted(sources),
        drains_every_node: activities::<AddRules>(sources)
            .any(|asked| asked.input.to().is_ok_and(|add: AddRules| add.may_drain)),
        approvals: plan.gates().len(),
        p50_seconds,
        p90_seconds,
        ends: plan.ends(),
        canaries,
        facts: [facts(sources, path.as_ref(), target.as_ref()), methods::describe(&ways)]
            .concat()
            .into_iter()
            .map(|(label, text)| (label.to_owned(), text))
            .collect(),
        ways,
        changes: ChangeOutline::of(sources),
        parts: parts(sources, &plan.steps),
        commitments: commitments(sources, &plan.steps),
    };
    let is_plain = |known: &&Declaration| known.name == sources.workflow && known.is_plain();
    let mut outline = if outline.hosted_cluster.is_some() || CATALOGUE.iter().any(is_plain) {
        with_findings(outline, &sources.draft.findings)
    } else {
        outline
    };
    if let Some(outage) = super::outage::fact(sources, plan, outline.nodes_rebooted) {
        // The comparison of a migration's methods refers to it.
        let facts = &mut outline.facts;
        let at = facts.iter().position(|(label, _)| label == "reboots");
        let at = at.map_or(facts.len(), |reboots| reboots + 1);
        facts.insert(at, ("outage".to_owned(), outage));
    }
    let answer = sources.draft.server_answer.clone();
    let answer = answer.map(|text| ("dry run".to_owned(), text));
    outline.facts.extend(answer);
    outline.facts.extend(on_failure(sources.draft));
    outline
}

/// For the workflows whose checks report what they will do.
fn with_findings(outline: Outline, findings: &PlanFindings) -> Outline {
    Outline {
        from: findings.releases.first().cloned(),
        updates: findings.releases.iter().skip(1).cloned().collect(),
        nodes_rebooted: findings.nodes,
        facts: findings.facts.clone(),
        ..outline
    }
}

fn updated_to(asked: &ActivityRequest) -> Option<String> {
    Some(asked.input.to::<AwaitControlPlane>().ok()?.release.title())
}

/// Step time only, excluding waits for windows.
fn work(sources: &PlanSources<'_>) -> (u64, u64) {
    let predicted = sources.draft.steps().iter().zip(&sources.draft.spreads);
    let steps = predicted.filter(
        |(timed, _)| matches!(&timed.what, DryRunStep::Activity { asked, .. } if is_step(asked)),
    );
    let all: Spread = steps.map(|(_, spread)| *spread).sum();
    let overlap = sources.draft.overlap;
    (
        all.p50_seconds.saturating_sub(overlap.p50_seconds),
        all.p90_seconds.saturating_sub(overlap.p90_seconds),
    )
}

/// Each release ships its own OS, so an update reboots the control plane and every pool it waits
/// for. A network migration reboots all nodes.
fn nodes_rebooted(sources: &PlanSources<'_>) -> usize {
    let of_pools = |pools: &[PoolState]| pools.iter().map(|pool| pool.nodes as usize).sum();
    if let Some(migration) = &sources.draft.migration {
        return of_pools(&migration.pools);
    }
    if let Some(adoption) = &sources.draft.adoption {
        let paused = adoption
            .rendered
            .iter()
            .chain(&adoption.unrendered)
            .filter(|pool| pool.waits_for_update());
        return adoption.left.all().count().max(paused.map(|pool| pool.nodes as usize).sum());
    }
    if let Some(waiting) = changes::waiting(sources) {
        return waiting.iter().map(|change| change.reboots as usize).sum();
    }
    let updates = activities::<AwaitControlPlane>(sources).next().is_some();
    let mut pools = from_results::<ListPools, _>(sources, |pools: Vec<PoolState>| vec![pools])
        .pop()
        .unwrap_or_default();
    let waited_for: Vec<_> =
        activities::<AwaitPool>(sources).filter_map(|asked| asked.input.to().ok()).collect();
    pools.retain(|pool| {
        updates && pool.required
            || sources.draft.nights.iter().any(|nights| nights.pool().name == pool.name)
            || waited_for.iter().any(|wait: &AwaitPool| wait.pool == pool.name)
    });
    let mut rhel = super::rhel::nodes(sources);
    rhel.retain(|node| !updates && pools.iter().all(|pool| pool.name != node.pool));
    if updates {
        return of_pools(&pools) + rhel.len();
    }
    let waiting: u32 = pools.iter().map(PoolState::nodes_to_update).sum();
    waiting as usize + rhel.len()
}

/// What `--delete-blocking-pods` allows, and the pods that would block as they are now.
fn deletions(sources: &PlanSources<'_>) -> Vec<String> {
    let Some(deletion) = &sources.draft.options.settings.delete_blocking_pods else {
        return Vec::new();
    };
    let mut lines = vec![deletion.to_string()];
    for drain in &sources.draft.findings.drains {
        for it in drain.blockers.iter().filter(|it| it.cause == BlockCause::Deleted) {
            lines.push(format!("expected: {}/{} on {}", it.namespace, it.pod, drain.node));
        }
    }
    lines
}

fn facts(
    sources: &PlanSources<'_>,
    path: Option<&UpdatePath>,
    target: Option<&UpdateTarget>,
) -> Vec<(&'static str, String)> {
    let mut facts = release_facts(path, target);
    facts.extend(
        sources.draft.central.iter().flat_map(of_central).map(|line| ("ovn-central", line)),
    );
    facts.extend(sources.draft.adoption.iter().flat_map(of_adoption).map(|line| ("found", line)));
    let migrated = sources.draft.migration.as_ref().map(|migration| migration.pools.clone());
    let listed =
        || from_results::<ListPools, _>(sources, |pools: Vec<PoolState>| vec![pools]).pop();
    facts.extend(migrated.or_else(listed).iter().flatten().map(|pool| ("pools", of_pool(pool))));
    facts.extend(sources.draft.lanes.iter().map(|it| ("together", it.describe())));
    facts.extend(super::rhel::fact(sources));
    let workloads = sources.draft.options.extras.workloads.describe();
    facts.extend(workloads.map(|it| ("workloads", it)));
    facts.extend(deletions(sources).into_iter().map(|it| ("deletes", it)));
    facts.extend(super::faster::advice(sources));
    facts.extend(
        methods::reboots_per_node(sources).map(|times| ("reboots", format!("{times} per node"))),
    );
    // It concerns the control plane, which a run that only finishes paused pools leaves alone.
    let moves = activities::<AwaitControlPlane>(sources).next().is_some();
    facts.extend(
        sources
            .inventory
            .objection
            .iter()
            .filter(|_| moves)
            .map(|objection| ("not upgradeable", objection.clone())),
    );
    facts
}

fn release_facts(
    path: Option<&UpdatePath>,
    target: Option<&UpdateTarget>,
) -> Vec<(&'static str, String)> {
    let mut facts = Vec::new();
    if let Some(path) = path {
        let hops = path.hops.iter().map(|hop| match &hop.release {
            Some(release) => release.title(),
            None => format!("{} (release chosen right before the update)", hop.minor),
        });
        let releases: Vec<String> = std::iter::once(path.from.title()).chain(hops).collect();
        facts.push(("releases", releases.join(", then ")));
        facts.push(("update graph", path.source.clone()));
    }
    if let Some(waiting) = target.and_then(|it| it.changes.as_ref()) {
        facts.extend(changes::facts(waiting));
    } else if let Some(target) = target {
        facts.push((
            "releases",
            format!("{}, then {}", target.from.title(), target.release.title()),
        ));
        facts.push(("update graph", target.source.clone()));
        facts.extend(
            target.risks.iter().map(|risk| {
                ("risk", format!("{}, {}: {}", risk.name, risk.standing(), risk.message))
            }),
        );
    }
    facts
}

fn of_pool(pool: &PoolState) -> String {
    match pool.nodes {
        0 => format!("{}: no nodes", pool.name),
        1 => format!("{}: 1 node", pool.name),
        nodes => format!("{}: {nodes} nodes, {} at a time", pool.name, pool.max_unavailable),
    }
}

/// Groups an update by hop, then by pool. Each group ends with its wait.
fn parts(sources: &PlanSources<'_>, steps: &[PlannedStep]) -> Vec<PlanSection> {
    let steps: Vec<(&PlannedStep, Option<&ActivityRequest>)> =
        steps.iter().zip(asked_by_step(sources)).collect();
    let Some(first_request) = steps
        .iter()
        .position(|(step, asked)| step.class == Effect::Once && !asked.is_some_and(is_hook))
    else {
        return Vec::new();
    };
    if !steps.iter().any(|(_, asked)| asked.is_some_and(|asked| updated_to(asked).is_some())) {
        return Vec::new();
    }
    let mut parts = Vec::new();
    let mut first_step = 0;
    if let Some(last) = steps[..first_request]
        .iter()
        .rposition(|(step, asked)| step.class != Effect::Observe && !asked.is_some_and(is_hook))
    {
        parts.push(PlanSection { title: "prepare".to_owned(), first_step });
        first_step = last + 1;
    }
    for (place, (_, asked)) in steps.iter().enumerate().skip(first_step) {
        let Some(title) = asked.and_then(ended_by) else {
            continue;
        };
        // The playbooks of a pool follow each other.
        if title != RHEL || parts.last().is_none_or(|last| last.title != RHEL) {
            parts.push(PlanSection { title, first_step });
        }
        let belongs = |(step, asked): &&(&PlannedStep, Option<&ActivityRequest>)| {
            step.gate.as_ref().is_some_and(|gate| gate.starts_with("layered-"))
                || asked.is_some_and(ends_stage)
                || asked.is_some_and(|asked| {
                    is::<AwaitWaveHealthy>(asked)
                        || resumes_hosted(asked)
                        || asked.input.to().is_ok_and(|it: SetMaxUnavailable| it.value.is_none())
                            && is::<SetMaxUnavailable>(asked)
                        || sources.draft.options.settings.rounds
                            && (is::<ResumeHealthCheck>(asked)
                                || is::<ResumeNodeHealthCheck>(asked))
                })
        };
        first_step = place + 1 + steps[place + 1..].iter().take_while(belongs).count();
    }
    if first_step < steps.len() {
        parts.push(PlanSection { title: "finish".to_owned(), first_step });
    }
    parts
}

fn resumes_hosted(asked: &ActivityRequest) -> bool {
    is::<InHosted<ResumeNodeHealthCheck>>(asked)
        || is::<SetPoolHealthCheck>(asked)
            && asked.input.to().is_ok_and(|set: SetPoolHealthCheck| !set.paused)
}

const RHEL: &str = "RHEL nodes";

/// The group that this step ends.
fn ended_by(asked: &ActivityRequest) -> Option<String> {
    if is::<AwaitControlPlane>(asked) || is::<AwaitHostedControlPlane>(asked) {
        Some(format!("control plane to {}", updated_to(asked)?))
    } else if is::<AwaitOlm>(asked) {
        let slot = asked.input.to::<AwaitOlm>().ok()?.slot;
        (slot.number > 0).then(|| format!("operators {slot}"))
    } else if is::<AwaitPool>(asked) {
        Some(format!("pool {}", asked.input.to::<AwaitPool>().ok()?.pool))
    } else if is::<ReturnPool>(asked) {
        Some(format!("pool {}", asked.input.to::<ReturnPool>().ok()?.pool))
    } else if is::<ReturnRhelNode>(asked) || is::<AwaitPlaybook>(asked) {
        Some(RHEL.to_owned())
    } else if is::<AwaitNodePool>(asked) {
        let wait: AwaitNodePool = asked.input.to().ok()?;
        matches!(wait.goal, NodePoolGoal::Updated(_)).then(|| format!("node pool {}", wait.pool))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_risk_of_other_clusters_is_not_called_unaccepted() {
        let release = json!({"version": "4.17.9", "image": "r"});
        let target = json!({
            "from": release, "release": release, "source": "", "notes": [], "disconnected": false,
            "risks": [{"name": "Nics", "message": "Slow.", "url": "", "state": "True", "accepted": false}],
        });
        let facts = super::release_facts(None, Some(&serde_json::from_value(target).unwrap()));
        assert_eq!(facts[2].1, "Nics, does not apply: Slow.");
    }
}
