//! What a run would do, resolved and estimated before anything is changed.
//!
//! [`draft`] dry-runs the workflow, [`plan`] describes that as a [`Plan`], and [`outline()`] sums
//! it up.

mod admission;
mod central;
mod changes;
mod commitments;
mod describe;
mod earlier;
mod faster;
mod finishing;
mod guard;
mod hooks;
mod methods;
mod nights;
mod oracle;
mod outage;
mod outline;
mod overrun;
mod owners;
mod predicted;
mod protect;
mod reworded;
mod rhel;
mod rollouts;
mod safeguards;
mod scope;
mod sources;
mod step;
mod steps;
mod timeline;
mod unhindered;
mod waits;
mod windows;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_activities::operators::ForecastRow;
use windlass_activities::windows::{Calendar, Placement};
use windlass_engine::Timestamp;

use crate::hosted::reworded::as_released;

pub use admission::{DRY_RUN_CHECK, DescribedWrite};
pub use changes::ChangeOutline;
pub use commitments::Commitment;
pub use describe::plan;
pub use faster::SAFETY_FACT;
pub use methods::MigrationMethod;
pub use nights::PoolRounds;
pub use oracle::{Draft, DraftError, draft, draft_along, draft_rest};
pub use outline::{Canary, Outline, PlanSection, outline};
pub use owners::check_owners;
pub use reworded::reworded_from;
pub use safeguards::Safeguard;
pub use scope::{PlanScope, digest_of_options};
pub use sources::{PlanSources, is_step};
pub use step::PlannedStep;

/// A run's steps in order, with the information needed to approve it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Plan {
    /// The workflow's registered name.
    pub workflow: String,
    /// The id of the cluster.
    pub cluster: String,
    /// Resolved values as text: versions, digests, pools.
    pub facts: Vec<String>,
    /// The nodes, by pool.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub nodes: BTreeMap<String, Vec<String>>,
    /// The forecast for OLM's operators. An approval covers only its channels and ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operators: Vec<ForecastRow>,
    /// In execution order.
    #[serde(deserialize_with = "earlier::read_steps")]
    pub steps: Vec<PlannedStep>,
    /// When disruptive steps may begin; at any time if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calendar: Option<Calendar>,
    /// The steps that wait for a window, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub placements: Vec<PlacedStep>,
    /// Temporary changes that are reverted on any outcome, with manual revert instructions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<String>,
    /// The run's actions on the local machine. Derived from the input, so the digest covers them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<String>,
    /// Reasons the run cannot start, if any.
    pub blockers: Vec<String>,
    /// Non-blocking warnings.
    pub warnings: Vec<String>,
    /// Sources of the duration estimates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reckoned_from: Vec<String>,
    /// The digest of the run's input, including windows and other options.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub input_digest: String,
    /// What an approval covers. Empty in the plans of builds that covered everything resolved.
    #[serde(default, skip_serializing_if = "PlanScope::is_empty")]
    pub scope: PlanScope,
    /// Identifies the scope, the gates and the blockers; an approval applies only to this digest.
    pub digest: String,
}

/// A step that waits for a window, and its placement assuming median durations for earlier steps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlacedStep {
    pub step: String,
    pub placement: Placement,
}

impl Plan {
    /// What [`Self::digest`] must be.
    pub fn digest_of_content(&self) -> String {
        if self.scope.is_empty() {
            return self.exact_digest();
        }
        let lines: BTreeSet<String> = self.covered().into_iter().collect();
        let options = &self.scope.options;
        short_digest(&(&self.workflow, &self.cluster, lines, options))
    }

    /// Whether the approval of a stored digest covers the plan. A plan file or an open fleet may hold
    /// one that an earlier release made.
    pub fn is_approved_by(&self, digest: &str) -> bool {
        self.digest == digest
            || self.exact_digest() == digest
            || self.without_targets().digest_of_content() == digest
    }

    /// As the builds made it whose digests covered no pool's target.
    fn without_targets(&self) -> Self {
        Self { scope: self.scope.without_targets(), ..self.clone() }
    }

    fn covered(&self) -> Vec<String> {
        let gates = self.gates().into_iter().map(|gate| format!("gate {gate}"));
        let lines = self.scope.lines.iter().chain(&self.blockers).cloned();
        lines.chain(gates).collect()
    }

    /// The digest of everything resolved. It is the digest of a workflow without a goal.
    pub fn exact_digest(&self) -> String {
        let steps: Vec<_> = self
            .own_steps()
            .map(|step| (step.released_summary(), step.class, &step.gate, &step.requests))
            .collect();
        let restores: Vec<String> = self.restores.iter().map(|it| as_released(it)).collect();
        let content = (
            &self.workflow,
            &self.cluster,
            &self.facts,
            &self.nodes,
            steps,
            restores,
            &self.blockers,
            &self.input_digest,
        );
        short_digest(&content)
    }

    /// How often a hook runs depends on the windows, and so on the time. The digest of the input
    /// covers the hooks.
    fn own_steps(&self) -> impl Iterator<Item = &PlannedStep> {
        self.steps.iter().filter(|step| !step.is_of_hook())
    }

    /// When the run ends if it keeps to the plan.
    pub fn ends(&self) -> Option<Timestamp> {
        self.steps.last()?.expected_end()
    }

    /// The gates that the plan names, in order; `--yes` approves these and no others.
    pub fn gates(&self) -> Vec<String> {
        let mut gates: Vec<String> = Vec::new();
        for gate in self.steps.iter().filter_map(|step| step.gate.as_ref()) {
            if !gates.contains(gate) {
                gates.push(gate.clone());
            }
        }
        gates
    }

    /// The differences to `now` that an approval of this plan does not cover, one line each.
    pub fn drift(&self, now: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.cluster != now.cluster {
            lines
                .push(format!("the plan is for cluster {}, this is {}", self.cluster, now.cluster));
        }
        if !self.scope.is_empty() {
            let covered = if self.scope.has_targets() {
                now.covered()
            } else {
                now.without_targets().covered()
            };
            lines.extend(changed(&self.covered(), &covered));
            lines.extend(self.scope.growth(&now.scope));
            let has_other_options = self.scope.options != now.scope.options;
            lines.extend(has_other_options.then(|| OTHER_ARGUMENTS.to_owned()));
            return lines;
        }
        lines.extend(changed(&self.facts, &now.facts));
        lines.extend(moved_nodes(&self.nodes, &now.nodes));
        let steps = |plan: &Self| plan.own_steps().map(PlannedStep::describe).collect::<Vec<_>>();
        lines.extend(changed(&steps(self), &steps(now)));
        lines.extend(self.own_steps().flat_map(|step| {
            let same = now.steps.iter().find(|other| other.describe() == step.describe());
            same.map_or_default(|other| changed(&step.requests, &other.requests))
        }));
        lines.extend(changed(&self.blockers, &now.blockers));
        if lines.is_empty() && !now.is_approved_by(&self.digest) {
            lines.extend(changed(&self.restores, &now.restores));
            if self.input_digest != now.input_digest {
                lines.push(OTHER_ARGUMENTS.to_owned());
            }
        }
        lines
    }
}

const OTHER_ARGUMENTS: &str = "the arguments differ";

fn short_digest(content: &impl Serialize) -> String {
    // A plan is only text and numbers, so serializing can't fail.
    let text = serde_json::to_string(content).unwrap_or_default();
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}

/// Removed and added lines, as in a diff.
fn changed(before: &[String], now: &[String]) -> Vec<String> {
    let old: BTreeSet<_> = before.iter().collect();
    let new: BTreeSet<_> = now.iter().collect();
    let gone = before.iter().filter(|line| !new.contains(line)).map(|line| format!("- {line}"));
    let added = now.iter().filter(|line| !old.contains(line)).map(|line| format!("+ {line}"));
    gone.chain(added).collect()
}

fn moved_nodes(
    before: &BTreeMap<String, Vec<String>>,
    now: &BTreeMap<String, Vec<String>>,
) -> Vec<String> {
    let flat = |pools: &BTreeMap<String, Vec<String>>| -> Vec<String> {
        pools
            .iter()
            .flat_map(|(pool, nodes)| {
                nodes.iter().map(move |node| format!("node {node} of pool {pool}"))
            })
            .collect()
    };
    changed(&flat(before), &flat(now))
}

#[cfg(test)]
mod tests {
    use windlass_engine::Effect;

    use super::*;

    fn plan() -> Plan {
        let step = |summary: &str, class| PlannedStep {
            class,
            p50_seconds: 60,
            p90_seconds: 120,
            ..PlannedStep::from_summary(summary)
        };
        let mut plan = Plan {
            workflow: "eus-update".to_owned(),
            cluster: "c1".to_owned(),
            facts: vec!["from 4.16.20".to_owned(), "to 4.17.9".to_owned()],
            nodes: [("worker".to_owned(), vec!["worker-0".to_owned(), "worker-1".to_owned()])]
                .into(),
            steps: vec![
                step("pause pool worker", Effect::Declare),
                step("unpause pool worker", Effect::Irreversible),
            ],
            input_digest: "i".to_owned(),
            ..Plan::default()
        };
        plan.digest = plan.digest_of_content();
        plan
    }

    #[test]
    fn drift_is_reported_and_changes_the_digest() {
        let check = |edit: &dyn Fn(&mut Plan), expect: &[&str]| {
            let before = plan();
            let mut now = plan();
            edit(&mut now);
            now.digest = now.digest_of_content();
            assert_eq!(before.drift(&now), expect);
            assert_eq!(before.digest == now.digest, expect.is_empty());
        };
        check(&|_| {}, &[]);
        check(&|now| now.facts[1] = "to 4.17.11".to_owned(), &["- to 4.17.9", "+ to 4.17.11"]);
        check(
            &|now| {
                now.nodes.entry("worker".to_owned()).or_default().push("worker-2".to_owned());
            },
            &["+ node worker-2 of pool worker"],
        );
        check(&|now| drop(now.steps.remove(0)), &["- pause pool worker (declare)"]);
        check(&|now| now.steps[0].requests.push("PATCH /a".to_owned()), &["+ PATCH /a"]);
        check(
            &|now| {
                now.blockers.push("pools: pool worker is degraded".to_owned());
            },
            &["+ pools: pool worker is degraded"],
        );
        check(&|now| now.input_digest = "j".to_owned(), &["the arguments differ"]);
        check(&|now| now.cluster = "c2".to_owned(), &["the plan is for cluster c1, this is c2"]);
    }

    #[test]
    fn a_plan_of_an_earlier_build_keeps_its_digest_and_is_compared_exactly() {
        let old = plan();
        let mut now = plan();
        now.scope.lines = vec!["release 4.17.9".to_owned()];
        now.digest = now.digest_of_content();
        assert!(now.digest != old.digest && now.is_approved_by(&old.digest));
        assert_eq!(old.drift(&now), [""; 0]);

        let mut scaled = now.clone();
        scaled.nodes.clear();
        assert_eq!(scaled.digest_of_content(), now.digest);
        assert_eq!(now.drift(&scaled), [""; 0]);
        assert!(!scaled.is_approved_by(&old.digest) && !old.drift(&scaled).is_empty());
    }

    #[test]
    fn approval_excludes_estimates_and_warnings() {
        let before = plan();
        let mut now = plan();
        now.steps[0].expected_at = Some(Timestamp::from_micros(5));
        now.steps[0].p90_seconds = 7;
        now.warnings.push("node worker-1 has DiskPressure".to_owned());
        assert_eq!(before.digest, now.digest_of_content());
    }

    #[test]
    fn a_gate_that_two_steps_share_is_named_once() {
        let mut plan = plan();
        for step in &mut plan.steps {
            step.gate = Some("release-pool-worker".to_owned());
        }
        assert_eq!(plan.gates(), ["release-pool-worker"]);
    }

    #[test]
    fn a_reworded_step_keeps_the_digest() {
        let old = plan();
        let mut now = plan();
        now.steps[0].summary = "hook pool worker up to a pause".to_owned();
        assert_ne!(now.exact_digest(), old.digest);
        now.steps[0].reworded_from = Some("pause pool worker".to_owned());
        assert_eq!(now.exact_digest(), old.digest);
        assert_eq!(old.drift(&now), [""; 0]);
    }
}
