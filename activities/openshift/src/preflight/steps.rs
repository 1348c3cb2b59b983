//! Which steps of a run a finding stops. The checks see the whole cluster, since other nodes still
//! offer room, and their findings are then filtered.

use std::collections::BTreeSet;

use windlass_cluster::NodeName;
use windlass_cluster::views::{CephCluster, MachineConfigPool, Node, View};
use windlass_common::check::{AcceptedFindings, BlockingFinding, FindingKey};
use windlass_common::condition::health::{NextStep, findings};

use super::health::by_name;
use super::{CHECKS, Check, CheckRow, CheckVerdict, Fact, Facts, Preflight, Repetition, why_firm};
use crate::recheck::{Obstacle, RecheckFindings};
use crate::rhel::nodes::RhelNode;

/// What a step touches.
pub(super) struct StepScope<'a> {
    pub(super) name: &'a str,
    pub(super) is_hop: bool,
    pub(super) drained: BTreeSet<&'a str>,
}

impl<'a> StepScope<'a> {
    fn of(name: &'a str, next: &NextStep, facts: &'a Facts, has_hop: bool) -> Self {
        let mut drained = BTreeSet::new();
        for pool in &facts.pools {
            let is_its_own = if pool.is_required_for_upgrade() {
                is_hop(next)
            } else {
                matches!(next, NextStep::Pool { pool: own, .. } if own.as_str() == pool.name())
            };
            if is_its_own {
                drained.extend(nodes_to_drain(facts, pool, has_hop));
            }
        }
        Self { name, is_hop: is_hop(next), drained }
    }

    /// At a start, a check only warns of what stops no step.
    pub(super) fn narrow(&self, row: &CheckRow, check: &mut Check) {
        let applies = self.is_hop || !matches!(row.repetition, Repetition::BeforeHops(_));
        let had_findings = !check.blocks_on.is_empty();
        check.blocks_on.retain(|it| applies && it.concerns(&self.drained));
        if had_findings && check.blocks_on.is_empty() {
            check.verdict = CheckVerdict::Warn;
        }
    }
}

fn is_hop(next: &NextStep) -> bool {
    matches!(next, NextStep::Hop | NextStep::PatchHop)
}

/// Before the last hop, no node has the update's configuration. The playbook drains a RHEL node again.
fn nodes_to_drain<'a>(facts: &'a Facts, pool: &MachineConfigPool, has_hop: bool) -> Vec<&'a str> {
    let rhel_nodes = RhelNode::all(&facts.pools, &facts.nodes);
    let is_behind = |node: &&Node| {
        has_hop
            || node.current_config() != pool.spec.configuration.name
            || rhel_nodes.iter().any(|it| it.is_behind && it.name.as_str() == node.name())
    };
    let members = facts.members(pool).into_iter();
    members.filter(is_behind).map(View::name).collect()
}

/// All steps of a run that only has pools left. `None` for any other, or if it is not known which
/// nodes and pods they concern.
pub(super) fn without_hop<'a>(facts: &'a Facts, plan: &Preflight) -> Option<StepScope<'a>> {
    if plan.has_hop(facts) || facts.is_updating() || facts.unread.contains_key(&Fact::Pods) {
        return None;
    }
    let pools = facts.pools.iter();
    let drained: BTreeSet<&str> =
        pools.flat_map(|pool| nodes_to_drain(facts, pool, false)).collect();
    (!drained.is_empty()).then_some(StepScope { name: "pools", is_hop: false, drained })
}

impl Preflight {
    /// The same without what only a start needs. A blackout's text may differ on replay.
    #[must_use]
    pub fn for_rechecks(&self) -> Self {
        Self {
            window_seconds: None,
            longest_step: None,
            prometheus: None,
            alerts: None,
            blackout: None,
            ..self.clone()
        }
    }

    pub fn accepts(&self, check: &str) -> bool {
        self.accepted_checks.iter().any(|it| it.check == check)
    }

    /// Judges the named steps of an open run, the next one first.
    pub fn judge_steps(
        &self,
        facts: Facts,
        steps: &[(String, NextStep)],
        accepted: &AcceptedFindings,
    ) -> RecheckFindings {
        self.judge_steps_draining(facts, steps, &[], accepted)
    }

    /// Like [`Self::judge_steps`], if the next step also `drains` these nodes.
    pub fn judge_steps_draining(
        &self,
        mut facts: Facts,
        steps: &[(String, NextStep)],
        drains: &[NodeName],
        accepted: &AcceptedFindings,
    ) -> RecheckFindings {
        // The wait for health sees the pools as they are, and what holds it must be found here.
        let mut snapshot = facts.snapshot_without_nodes();
        self.resize_pools(&mut facts);
        let has_hop = steps.iter().any(|(_, next)| is_hop(next));
        let mut judged = Vec::new();
        let mut scopes = Vec::new();
        for (name, next) in steps {
            let mut scope = StepScope::of(name, next, &facts, has_hop);
            if scopes.is_empty() {
                scope.drained.extend(drains.iter().map(NodeName::as_str));
            }
            if scopes.is_empty() || !scope.drained.is_empty() {
                judged.push((name, next));
                scopes.push(scope);
            }
        }
        let plan = self.clone().rest_of(&facts);
        let mut found = RecheckFindings::default();
        recheck_rows(&mut found, CHECKS.iter(), &facts, &plan, &scopes);
        snapshot.nodes = by_name(std::mem::take(&mut facts.nodes));
        let storage = facts.all::<CephCluster>();
        let health = judged.into_iter().flat_map(|(name, next)| {
            let health = findings(&snapshot, storage, next, accepted).into_iter();
            health.filter_map(|it| Obstacle::of_health(name, it))
        });
        found.obstacles.splice(..0, health);
        // `--accept-check` also covers these if the start had none.
        found
            .obstacles
            .retain(|it| it.is_firm || it.key.names_object() || !self.accepts(&it.key.check));
        found
    }
}

/// Runs each row once, for all steps.
pub(super) fn recheck_rows(
    found: &mut RecheckFindings,
    rows: impl Iterator<Item = &'static CheckRow>,
    facts: &Facts,
    plan: &Preflight,
    steps: &[StepScope<'_>],
) {
    let has_hop = steps.iter().any(|step| step.is_hop);
    for row in rows {
        if !row.is_rechecked(has_hop) {
            if row.is_rechecked(true) {
                found.unjudged.insert(FindingKey::plain(row.id));
            }
            continue;
        }
        // Without the pods, every webhook would seem to be down.
        if row.reads.contains(&Fact::Pods) && facts.unread.contains_key(&Fact::Pods) {
            found.unread.insert(row.id.to_owned());
            continue;
        }
        let Some(outcome) = row.outcome(facts, plan) else {
            continue;
        };
        if outcome.is_unread {
            found.unread.insert(row.id.to_owned());
        }
        let check = row.with_outcome(outcome);
        for step in steps.iter().filter(|step| row.is_rechecked(step.is_hop)) {
            for finding in &check.blocks_on {
                if finding.concerns(&step.drained) {
                    found.add_joined(obstacle(step.name, &check, finding));
                } else {
                    found.unjudged.insert(finding.key.clone());
                }
            }
        }
    }
}

impl RecheckFindings {
    /// Adds all that these checks block on. They were judged without acceptances.
    pub fn add_checks(&mut self, step: &str, checks: &[Check]) {
        for check in checks {
            match check.verdict {
                CheckVerdict::Block if check.blocks_on.is_empty() => {
                    let text = check.evidence.join("; ");
                    let whole = BlockingFinding::new(FindingKey::of_text(&check.id, &text), text);
                    self.add_joined(obstacle(step, check, &whole));
                }
                CheckVerdict::Block => {
                    for finding in &check.blocks_on {
                        self.add_joined(obstacle(step, check, finding));
                    }
                }
                CheckVerdict::NotChecked => {
                    self.unread.insert(check.id.clone());
                }
                CheckVerdict::Pass | CheckVerdict::Warn => {}
            }
        }
    }

    /// Findings with one key get one answer, so their obstacle shows all their texts.
    fn add_joined(&mut self, new: Obstacle) {
        let mut known = self.obstacles.iter_mut();
        match known.find(|it| it.key == new.key && it.step == new.step && it.is_firm == new.is_firm)
        {
            Some(same) if same.text == new.text => {}
            Some(same) => same.text = format!("{}; {}", same.text, new.text),
            None => self.obstacles.push(new),
        }
    }
}

fn obstacle(step: &str, check: &Check, finding: &BlockingFinding) -> Obstacle {
    let is_firm = finding.is_firm || why_firm(&check.id).is_some();
    let mut key = finding.key.clone();
    // No one can accept it, so its key only tells news. Another count or time is none.
    if is_firm && !key.names_object() {
        key.symptom.retain(|letter| !letter.is_ascii_digit());
    }
    Obstacle {
        step: step.to_owned(),
        is_of_partial_read: false,
        since: None,
        key,
        text: finding.text.clone(),
        remedy: check.remedy.clone(),
        is_firm,
    }
}
