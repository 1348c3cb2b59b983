//! A wait's structured progress for display: individual findings, and the nodes of pools that are
//! rolling out.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Snapshot, membership};
use windlass_engine::Timestamp;

use super::nodes::not_ready;
use super::recorded::{
    API_SERVER, LOGIN, SIGNING_REQUEST, SubjectKind, Symptom, UPDATE, UPDATE_LIST,
};
use super::rounds::moves;
use super::{Concern, Reason, Severity, fails_at_rest};

/// Maximum findings listed; the rest are counted.
const FINDINGS: usize = 64;

/// Maximum nodes listed per pool; a pool may have hundreds.
const NODES: usize = 12;

/// The details of a wait's progress.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitReport {
    /// Most severe first.
    pub findings: Vec<Finding>,
    /// Number of omitted findings.
    pub more: usize,
    /// The pools that are rolling out.
    pub rollouts: Vec<PoolRollout>,
    #[serde(skip_serializing_if = "BudgetDelay::is_none")]
    pub budget_delay: BudgetDelay,
}

/// How PDBs that can yield have delayed a step so far.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BudgetDelay {
    /// The length of the delays that are over.
    pub seconds: u64,
    /// When a drain that was held last went on.
    pub yielded_at: Option<Timestamp>,
}

impl BudgetDelay {
    fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

/// One reason the wait is not over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub severity: Severity,
    /// Starts with the subject: `node worker-0 does not drain: …`.
    pub text: String,
    /// By the cluster's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// A read-only diagnostic command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// Whether the wait needs a [silent node](crate::silent). That calls a person sooner than other
    /// problems do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent_node: bool,
    /// Whether it is a drain that waits only for PDBs that can yield by themselves. That calls a
    /// person later than other problems do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_yield: bool,
}

/// A pool that is rolling out a new config.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolRollout {
    pub pool: String,
    pub total: usize,
    pub updated: usize,
    /// Nodes that have not started.
    pub waiting: usize,
    /// Failing nodes first, then updating ones. Truncated for large pools.
    pub nodes: Vec<NodeRollout>,
}

/// A node's progress in a rollout.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeRollout {
    pub name: String,
    pub phase: NodePhase,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The cluster has kept no time, so the phase may have begun before `since`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_older: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodePhase {
    /// Its pods are being evicted.
    Draining,
    /// The new configuration is being written.
    Updating,
    Rebooting,
    /// Down, although it was not chosen for an update.
    NotReady,
    /// New, and still without a configuration.
    Joining,
    Waiting,
    Updated,
}

/// What a wait says until its view of the cluster is complete.
pub const READING: &str = "reading the state of the cluster";

impl WaitReport {
    /// Why the wait has no present view of the cluster, if it has none.
    pub fn blindness(&self) -> Option<&str> {
        let mut texts = self.findings.iter().map(|finding| finding.text.as_str());
        let no_answer = format!("{API_SERVER} {}", Symptom::NoAnswer);
        texts.find(|text| *text == READING || text.starts_with(&no_answer))
    }

    /// `reasons` must already be sorted.
    pub fn of(reasons: &[Reason]) -> Self {
        let findings = reasons.iter().take(FINDINGS).map(Finding::of).collect();
        Self { findings, more: reasons.len().saturating_sub(FINDINGS), ..Self::default() }
    }
}

impl Finding {
    pub fn is_about_login(&self) -> bool {
        self.text.starts_with(&format!("{LOGIN} "))
    }

    /// Whether it is about a node, a pool, or the nodes that have not started.
    pub fn is_about_nodes(&self) -> bool {
        SubjectKind::Node.is_kind_of(&self.text)
            || SubjectKind::Pool.is_kind_of(&self.text)
            || self.text.contains(&format!(" nodes {}", Symptom::Queued))
    }

    fn of(reason: &Reason) -> Self {
        Self {
            severity: Severity::of(&reason.concern),
            text: format!("{} {}", reason.subject, reason.what),
            since: reason.since,
            look: reason.look.clone().or_else(|| usual_look(&reason.subject)),
            remedy: reason.remedy.clone(),
            is_silent_node: reason.is_silent_node,
            may_yield: reason.may_yield,
        }
    }
}

/// The default diagnostic command for a subject.
fn usual_look(subject: &str) -> Option<String> {
    if subject == UPDATE || subject == UPDATE_LIST {
        return Some("oc adm upgrade".to_owned());
    }
    if subject.starts_with(SIGNING_REQUEST) {
        return Some("oc get csr".to_owned());
    }
    let (kind, name) = SubjectKind::read(subject)?;
    let name = quote(name);
    Some(match kind {
        SubjectKind::Node => format!("oc describe node {name}"),
        SubjectKind::Pool => format!("oc describe mcp {name}"),
        SubjectKind::Operator => format!("oc describe co {name}"),
        SubjectKind::Machine => format!("oc -n openshift-machine-api get machine {name} -o wide"),
    })
}

/// The pools that are rolling out, with `reasons` attached to their nodes.
pub fn rollouts(snapshot: &Snapshot, reasons: &[Reason]) -> Vec<PoolRollout> {
    let has_moving_node = |pool: &MachineConfigPool| {
        let moving = snapshot.restless_nodes().filter(|node| moves(node));
        let mut homes =
            moving.filter_map(|node| membership(node, snapshot.pools.values().map(AsRef::as_ref)));
        homes.any(|home| home.name() == pool.name())
    };
    let pools = snapshot
        .pools
        .values()
        .filter(|pool| is_rolling(pool))
        // A pause does not stop the nodes that are chosen.
        .filter(|pool| !pool.spec.paused || has_moving_node(pool));
    pools
        .map(|pool| rollout(snapshot, pool, reasons))
        .filter(|rollout| rollout.updated < rollout.total)
        .collect()
}

fn is_rolling(pool: &MachineConfigPool) -> bool {
    let status = &pool.status;
    status.configuration.name != pool.spec.configuration.name
        || status.updated_machine_count < status.machine_count
}

fn rollout(snapshot: &Snapshot, pool: &MachineConfigPool, reasons: &[Reason]) -> PoolRollout {
    let target = &pool.spec.configuration.name;
    let is_trouble = |reason: &&Reason| reason.concern < Concern::Odd;
    let troubled: BTreeSet<&str> = reasons
        .iter()
        .filter(is_trouble)
        .filter_map(|reason| SubjectKind::Node.name_in(&reason.subject))
        .collect();
    let nodes = snapshot.pool_nodes(pool);
    let total = nodes.count();
    let mut updated = 0;
    let mut waiting = 0;
    // This runs for every change of every node, so most nodes of a group are only counted.
    let mut candidates = nodes.ungrouped;
    for (config, group) in nodes.groups {
        let before = candidates.len();
        candidates.extend(troubled.iter().filter_map(|name| group.get(name)));
        let fine = group.nodes().filter(|node| !troubled.contains(node.name()));
        candidates.extend(fine.take(NODES));
        let rest = group.count() - (candidates.len() - before);
        if config == target {
            updated += rest;
        } else {
            waiting += rest;
        }
    }
    let mut ranked = Vec::with_capacity(candidates.len());
    for node in candidates {
        let (phase, _) = phase_of(snapshot, node, target);
        let name = node.name();
        let is_fine = !troubled.contains(name);
        updated += usize::from(is_fine && phase == NodePhase::Updated);
        waiting += usize::from(is_fine && phase == NodePhase::Waiting);
        // By length first, so that worker-10 comes after worker-9.
        ranked.push(((is_fine, phase, name.len(), name), node));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let nodes = ranked
        .into_iter()
        .take(NODES)
        .map(|(_, node)| of_node(snapshot, node, target, reasons))
        .collect();
    PoolRollout { pool: pool.name().to_owned(), total, updated, waiting, nodes }
}

fn phase_of(snapshot: &Snapshot, node: &Node, target: &str) -> (NodePhase, Option<Timestamp>) {
    if node.is_at_rest() {
        return (
            if node.current_config() == target { NodePhase::Updated } else { NodePhase::Waiting },
            None,
        );
    }
    let name = node.name();
    let is_idle = node.config_state() == "Done" || fails_at_rest(node);
    match not_ready(node) {
        _ if node.is_draining() => (
            NodePhase::Draining,
            snapshot.draining_since.get(name).copied().or_else(|| node.cordoned_at()),
        ),
        away if node.is_joining() => (NodePhase::Joining, away.and_then(|it| it.since)),
        Some(away) if !moves(node) => (NodePhase::NotReady, away.since),
        Some(away) => (NodePhase::Rebooting, away.since),
        None if is_idle && node.desired_config() != target => (NodePhase::Waiting, None),
        None if is_idle && node.current_config() == target => (NodePhase::Updated, None),
        None if node.is_rebooting() => (NodePhase::Rebooting, None),
        None => (NodePhase::Updating, None),
    }
}

fn of_node(snapshot: &Snapshot, node: &Node, target: &str, reasons: &[Reason]) -> NodeRollout {
    let name = node.name();
    let (phase, since) = phase_of(snapshot, node, target);
    let is_about = |reason: &&Reason| SubjectKind::Node.name_in(&reason.subject) == Some(name);
    let trouble = reasons.iter().filter(is_about).find(|reason| reason.concern < Concern::Odd);
    NodeRollout {
        name: name.to_owned(),
        phase,
        since,
        may_be_older: phase == NodePhase::Draining && node.cordoned_at().is_none(),
        trouble: trouble.map(|reason| reason.what.clone()),
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::NodeName;
    use windlass_cluster::testing::fixtures::{at, healthy, node, pool};
    use windlass_cluster::views::Status;

    use super::*;

    #[test]
    fn a_finding_has_its_own_command_or_the_usual_one() {
        let check = |reason: Reason, look: Option<&str>| {
            let report = WaitReport::of(&[reason]);
            assert_eq!(report.findings[0].look.as_deref(), look, "{report:?}");
        };
        check(Reason::waiting("node a", "is not ready"), Some("oc describe node a"));
        check(Reason::waiting("operator dns", "is degraded"), Some("oc describe co dns"));
        check(Reason::waiting("the update", "is failing"), Some("oc adm upgrade"));
        check(Reason::waiting("3 of 4 operators", "are not there yet"), None);
        check(
            Reason::waiting("node a", "does not drain").look("oc get pdb".to_owned()),
            Some("oc get pdb"),
        );
    }

    #[test]
    fn many_findings_are_counted() {
        let reasons: Vec<Reason> = (0..67)
            .map(|number| Reason::waiting(format!("node {number}"), "is not ready"))
            .collect();
        let report = WaitReport::of(&reasons);
        assert_eq!((report.findings.len(), report.more), (64, 3));
    }

    fn annotate(snapshot: &mut Snapshot, name: &str, values: &[(&str, &str)]) {
        node(snapshot, name, |node| {
            let annotations = node.metadata.annotations.get_or_insert_default();
            for (key, value) in values {
                annotations.insert(
                    format!("machineconfiguration.openshift.io/{key}"),
                    (*value).to_owned(),
                );
            }
        });
    }

    #[test]
    fn rollout_nodes_are_sorted_by_importance() {
        let mut snapshot = healthy();
        assert_eq!(rollouts(&snapshot, &[]), []);
        pool(&mut snapshot, "worker", |pool| {
            pool.spec.configuration.name = "r1".to_owned();
        });
        pool(&mut snapshot, "master", |pool| {
            pool.spec.configuration.name = "r1".to_owned();
        });
        annotate(&mut snapshot, "master-0", &[("currentConfig", "r1"), ("desiredConfig", "r1")]);
        annotate(&mut snapshot, "master-1", &[("desiredConfig", "r1"), ("state", "Working")]);
        node(&mut snapshot, "master-1", |node| {
            node.status.conditions[0].status = Status::Unknown;
        });
        annotate(
            &mut snapshot,
            "worker-1",
            &[("desiredConfig", "r1"), ("desiredDrain", "drain-r1"), ("state", "Working")],
        );
        snapshot.draining_since = std::sync::Arc::new([("worker-1".to_owned(), at(-9))].into());
        let blocked = Reason::waiting("node worker-1", "does not drain: PDB")
            .graded(Concern::BlockedDrain(NodeName::new("worker-1")));
        let seen = |rollout: &PoolRollout| -> Vec<String> {
            let row = |node: &NodeRollout| {
                format!(
                    "{} {:?} {:?}",
                    node.name,
                    node.phase,
                    node.trouble.as_deref().unwrap_or("-")
                )
            };
            rollout.nodes.iter().map(row).collect()
        };
        let found = rollouts(&snapshot, &[blocked]);
        assert_eq!(
            seen(&found[0]),
            [r#"master-1 Rebooting "-""#, r#"master-2 Waiting "-""#, r#"master-0 Updated "-""#]
        );
        assert_eq!((found[0].total, found[0].updated, found[0].waiting), (3, 1, 1));
        assert_eq!(
            seen(&found[1]),
            [r#"worker-1 Draining "does not drain: PDB""#, r#"worker-0 Waiting "-""#]
        );
        assert_eq!(found[1].nodes[0].since, Some(at(-9)));
        pool(&mut snapshot, "worker", |pool| pool.spec.paused = true);
        assert!(rollouts(&snapshot, &[])[1].nodes[0].may_be_older);
        snapshot.nodes = healthy().nodes;
        assert_eq!(rollouts(&snapshot, &[]).len(), 1);
    }

    #[test]
    fn only_a_chosen_node_is_rebooting() {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            node.status.conditions[0].status = Status::False;
        });
        let phase = |it: &Snapshot| phase_of(it, &it.nodes["worker-0"], "r1").0;
        assert_eq!(phase(&snapshot), NodePhase::NotReady);
        annotate(&mut snapshot, "worker-0", &[("currentConfig", "")]);
        assert_eq!(phase(&snapshot), NodePhase::Joining);
        annotate(&mut snapshot, "worker-1", &[("state", "Degraded")]);
        let (drifted, _) = phase_of(&snapshot, &snapshot.nodes["worker-1"], "r1");
        assert_eq!(drifted, NodePhase::Waiting);
    }

    #[test]
    fn marks_are_read_as_released() {
        for (concern, released) in [
            (Concern::Broken, "!! a b"),
            (Concern::Slow, "slow: a b"),
            (Concern::Odd, "note: a b"),
            (Concern::Waiting, "a b"),
        ] {
            assert_eq!(Severity::read(released), (Severity::of(&concern), "a b"));
            assert_eq!(Reason::waiting("a", "b").graded(concern).to_string(), released);
        }
    }
}
