//! Compares what the nodes have done with what a run has opened for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{NodeName, PoolName, RenderedConfig, Snapshot};

use super::deed::{Deed, Sign};
use super::marks::NodeMarks;
use super::survey::{NodeMark, NodeSurvey, PoolSurvey, UpdatePhase, content_of};

/// What the run lets the nodes do at the moment.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Opened {
    #[default]
    Nothing,
    /// Every node reboots, but keeps its configuration.
    Reboots,
    /// The pools that update in a hop.
    ControlPlane,
    /// This pool, as soon as windlass itself has unpaused it.
    PoolOnceUnpaused(PoolName),
    Pool(PoolName),
    /// As many nodes as the pool has slots, less those that are `taken`.
    Round {
        pool: PoolName,
        target: RenderedConfig,
        taken: usize,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NodeLedger {
    pub opened: Opened,
    /// Each node as it was when it was last accounted for.
    marks: NodeMarks,
    /// Where the rounds have sent nodes since.
    sent: BTreeMap<NodeName, RenderedConfig>,
    /// What last happened to the pause of each pool.
    pub suspects: BTreeMap<PoolName, String>,
    /// The rollouts by hand that were reported, each with the content of its configuration.
    by_hand: BTreeSet<(PoolName, String)>,
}

/// For each mark of one ledger, the node that last fitted it. A watch replaces a node that changes.
#[derive(Default)]
pub(super) struct FittingNodes(Vec<Option<Arc<Node>>>);

/// The same from one round to the next, with the ledger that the nodes have fitted.
#[derive(Default)]
pub(super) struct LastFitting {
    ledger: NodeLedger,
    nodes: FittingNodes,
}

impl LastFitting {
    /// The nodes still fit if the ledger has only sent more of them since.
    pub(super) fn for_ledger(&mut self, now: &NodeLedger) -> &mut FittingNodes {
        let mut sent = now.sent.iter();
        let is_still_sent = |earlier| sent.any(|it| it == earlier);
        if self.ledger.marks != now.marks || !self.ledger.sent.iter().all(is_still_sent) {
            self.nodes = FittingNodes::default();
        }
        self.ledger.clone_from(now);
        &mut self.nodes
    }
}

/// What nodes have done although the run had not opened for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Unasked {
    /// Names the nodes and the likely actor.
    pub what: String,
    marks: BTreeMap<NodeName, NodeMark>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gone: Vec<NodeName>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    by_hand: Vec<(PoolName, String)>,
}

impl NodeLedger {
    /// Takes the nodes as they are now.
    pub fn start_from(&mut self, survey: NodeSurvey) {
        *self.marks = survey.0.into_values().flat_map(|it| it.nodes).collect();
        self.sent.clear();
    }

    /// Gives a node its earlier mark if it has only just got a configuration, so that a later look
    /// tells whether that has disrupted it.
    pub fn defer_undecided(&self, survey: &mut NodeSurvey) {
        for (name, pool) in &mut survey.0 {
            let mut deeds = self.deeds(name, pool);
            deeds.retain(|deed, _| deed.is_in_doubt());
            let in_doubt: Vec<NodeName> = deeds.into_values().flatten().cloned().collect();
            for node in in_doubt {
                if pool.nodes[&node].phase() == UpdatePhase::Chosen {
                    let before = self.marks[&node].clone();
                    pool.nodes.insert(node, before);
                }
            }
        }
    }

    pub fn note_sent(&mut self, node: &NodeName, target: &RenderedConfig) {
        self.sent.insert(node.clone(), target.clone());
    }

    /// So that it is not found again. A round that has overflowed has no slot left.
    pub fn note_reported(&mut self, unasked: Unasked) {
        if let Opened::Round { target, taken, .. } = &mut self.opened {
            let has_joined = |(name, now): &(&NodeName, &NodeMark)| {
                let before = self.marks.get(*name);
                now.config == content_of(target.as_str())
                    && before.is_some_and(|before| {
                        before.config != now.config && !now.is_replacement_of(before)
                    })
            };
            *taken += unasked.marks.iter().filter(has_joined).count();
        }
        self.by_hand.extend(unasked.by_hand);
        self.marks.extend(unasked.marks);
        for node in &unasked.gone {
            self.marks.remove(node);
        }
    }

    /// Whether the pools have exactly the marked nodes, each as marked or where it was sent. Then
    /// nothing is [unasked](Self::unasked), and this usual case needs no survey.
    pub(super) fn is_as_expected(&self, snapshot: &Snapshot, fitting: &mut FittingNodes) -> bool {
        let Some(index) = &snapshot.index else {
            return false;
        };
        fitting.0.resize(self.marks.len(), None);
        let mut marks = self.marks.iter().zip(&mut fitting.0);
        // Both are in the order of the nodes' names.
        for (node, home) in snapshot.nodes.values().zip(index.homes()) {
            if home.is_none() {
                continue;
            }
            let Some(((name, mark), known)) = marks.next() else {
                return false;
            };
            if known.as_ref().is_some_and(|known| Arc::ptr_eq(known, node)) {
                continue;
            }
            let is_where_sent =
                || self.sent.get(name).is_some_and(|it| it.as_str() == node.desired_config());
            if name.as_str() != node.name() || !(mark.still_fits(node) || is_where_sent()) {
                return false;
            }
            *known = Some(node.clone());
        }
        !self.marks.is_empty() && marks.next().is_none()
    }

    /// For a survey that replaces the marks, so nothing can wait for a later one.
    pub fn unasked(&self, survey: &NodeSurvey) -> Option<Unasked> {
        self.report(survey, |_| true, Deed::is_routine)
    }

    /// The same as releases up to 0.6 had it, which reported every replaced node.
    pub fn unasked_with_replacements(&self, survey: &NodeSurvey) -> Option<Unasked> {
        self.report(survey, |_| true, |deed| *deed == Deed::Appeared)
    }

    /// For the watch, which waits until a new configuration drains or reboots a node.
    pub(super) fn unasked_so_far(&self, survey: &NodeSurvey) -> Option<Unasked> {
        self.report(survey, |deed| !deed.is_in_doubt(), Deed::is_routine)
    }

    fn report(
        &self,
        survey: &NodeSurvey,
        is_due: fn(&Deed) -> bool,
        is_routine: fn(&Deed) -> bool,
    ) -> Option<Unasked> {
        // The first survey has nothing to be compared with.
        if self.marks.is_empty() {
            return None;
        }
        let mut sentences = Vec::new();
        let mut marks = BTreeMap::new();
        let mut by_hand = Vec::new();
        let mut deeds: Vec<_> =
            survey.0.iter().map(|(name, pool)| self.deeds(name, pool)).collect();
        for of_pool in &mut deeds {
            of_pool.retain(|deed, _| is_due(deed));
        }
        let has_any_updated = deeds
            .iter()
            .flat_map(BTreeMap::keys)
            .any(|deed| matches!(deed, Deed::Updated(_) | Deed::JoinedRound(_)));
        // Autoscalers and health checks add, remove and replace nodes, so that alone is not news.
        let was_open = has_any_updated || self.was_pause_undone(survey);
        for ((name, pool), deeds) in survey.0.iter().zip(deeds) {
            for (deed, nodes) in deeds {
                if is_routine(&deed) && !was_open {
                    continue;
                }
                if deed == Deed::RolledByHand {
                    by_hand.extend(pool.by_hand.clone().map(|config| (name.clone(), config)));
                }
                sentences.push(deed.sentence(&nodes, name, self.cause(name, pool)));
                marks.extend(nodes.into_iter().map(|it| (it.clone(), pool.nodes[it].clone())));
            }
        }
        let mut gone = Vec::new();
        if was_open {
            gone = self.gone(survey);
        }
        for node in &gone {
            sentences.push(format!("node {node} is gone, and may have rebooted unasked before"));
        }
        (!sentences.is_empty()).then(|| Unasked {
            what: sentences.join("; "),
            marks,
            gone,
            by_hand,
        })
    }

    fn was_pause_undone(&self, survey: &NodeSurvey) -> bool {
        let mut pools = survey.0.values();
        let is_open = pools.any(|it| it.unpaused_by.is_some() && !it.is_unpaused_by_us());
        self.opened != Opened::Reboots && (is_open || !self.suspects.is_empty())
    }

    /// What a deleted node has done can't be read any more.
    fn gone(&self, survey: &NodeSurvey) -> Vec<NodeName> {
        let is_gone = |node: &&NodeName| survey.0.values().all(|it| !it.nodes.contains_key(node));
        self.marks.keys().filter(is_gone).cloned().collect()
    }

    fn deeds<'a>(
        &self,
        name: &PoolName,
        pool: &'a PoolSurvey,
    ) -> BTreeMap<Deed, Vec<&'a NodeName>> {
        let mut deeds: BTreeMap<Deed, Vec<&NodeName>> = BTreeMap::new();
        let mut round = None;
        let mut free_slots = 0;
        match &self.opened {
            Opened::ControlPlane if pool.is_required => return deeds,
            Opened::Pool(open) if open == name => return deeds,
            Opened::PoolOnceUnpaused(open) if open == name && pool.is_unpaused_by_us() => {
                return deeds;
            }
            Opened::Round { pool: open, target, taken } if open == name => {
                round = Some(target);
                free_slots = pool.slots.saturating_sub(*taken);
            }
            Opened::Nothing
            | Opened::Reboots
            | Opened::ControlPlane
            | Opened::Pool(_)
            | Opened::PoolOnceUnpaused(_)
            | Opened::Round { .. } => {}
        }
        for (node, now) in &pool.nodes {
            let deed = match self.marks.get(node) {
                Some(before) if before == now => None,
                Some(before) => self.deed(node, before, round, name, pool),
                None if now.config == pool.target && !self.sent.contains_key(node) => {
                    Some(Deed::Appeared)
                }
                None => None,
            };
            if let Some(deed) = deed {
                deeds.entry(deed).or_default().push(node);
            }
        }
        deeds.retain(|deed, nodes| {
            !matches!(deed, Deed::JoinedRound(_)) || nodes.len() > free_slots
        });
        deeds
    }

    fn deed(
        &self,
        node: &NodeName,
        before: &NodeMark,
        round: Option<&RenderedConfig>,
        name: &PoolName,
        pool: &PoolSurvey,
    ) -> Option<Deed> {
        let now = &pool.nodes[node];
        let is_at = |target: &RenderedConfig| content_of(target.as_str()) == now.config;
        if now.is_replacement_of(before) {
            return Some(Deed::Replaced);
        }
        if self.sent.get(node).is_some_and(is_at) {
            return None;
        }
        let is_reboot_planned = self.opened == Opened::Reboots;
        // The drain of a node that is down, being removed or finished is routine.
        let is_routine = now.is_down || pool.has_update && now.config == pool.target;
        let cordoned =
            (now.is_cordoned && !before.is_cordoned && !is_routine).then_some(Deed::Cordoned);
        if now.config == before.config {
            let has_booted = before.boot.is_some() && now.boot.is_some() && now.boot != before.boot;
            return if has_booted && !is_reboot_planned { Some(Deed::Rebooted) } else { cordoned };
        }
        if self.by_hand.contains(&(name.clone(), now.config.clone())) {
            return None;
        }
        if pool.by_hand.as_ref() == Some(&now.config) {
            return Some(Deed::RolledByHand);
        }
        if round.is_some_and(is_at) {
            // They count together, however far each has come.
            let sign = if now.uid.is_some() { Sign::Unknown } else { Sign::Assumed };
            return Some(Deed::JoinedRound(sign));
        }
        let has_booted = match now.has_booted_since(before) {
            Some(true) if is_reboot_planned => None,
            known => known,
        };
        let Some(sign) = Sign::of(now, has_booted) else {
            return cordoned;
        };
        Some(match &before.pool {
            Some(from) if from != name => Deed::Moved(from.clone(), sign),
            Some(_) | None => Deed::Updated(sign),
        })
    }

    fn cause(&self, name: &PoolName, pool: &PoolSurvey) -> Option<String> {
        match &pool.unpaused_by {
            // No pool is meant to be paused then.
            _ if self.opened == Opened::Reboots => None,
            Some(actor) if !pool.is_unpaused_by_us() => {
                Some(format!("pool {name} was unpaused by {actor}"))
            }
            Some(_) => None,
            None => self.suspects.get(name).cloned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, node};

    use super::*;
    use crate::accounts::survey::Unsettled;

    /// A paused pool with one slot. Each node is given as its configuration and its boot.
    fn survey(nodes: [(&str, &str); 3]) -> NodeSurvey {
        let mark = |(config, boot): (&str, &str)| NodeMark {
            config: config.to_owned(),
            boot: (!boot.is_empty()).then(|| boot.to_owned()),
            is_cordoned: false,
            is_down: false,
            uid: Some("first".to_owned()),
            pool: Some("worker".into()),
            unsettled: boot
                .is_empty()
                .then(|| Unsettled { boot: "1".to_owned(), phase: UpdatePhase::Draining }),
        };
        let names = ["a", "b", "c"].map(NodeName::new);
        let pool = PoolSurvey {
            slots: 1,
            target: "new".to_owned(),
            is_required: false,
            has_update: false,
            unpaused_by: None,
            by_hand: None,
            nodes: names.into_iter().zip(nodes.map(mark)).collect(),
        };
        NodeSurvey([("worker".into(), pool)].into())
    }

    const OLD: (&str, &str) = ("old", "1");
    const MOVING: (&str, &str) = ("new", "");
    const NEW: (&str, &str) = ("new", "2");

    fn ledger(opened: Opened) -> NodeLedger {
        let mut ledger = NodeLedger { opened, ..NodeLedger::default() };
        ledger.start_from(survey([OLD; 3]));
        ledger
    }

    #[track_caller]
    fn assert_reports(ledger: &mut NodeLedger, nodes: [(&str, &str); 3], start: &str) {
        let unasked = ledger.unasked(&survey(nodes)).unwrap();
        assert!(unasked.what.starts_with(start), "{}", unasked.what);
        ledger.note_reported(unasked);
    }

    #[test]
    fn a_cordon_is_news_only_on_a_node_that_is_not_finished() {
        for (config, has_update, is_news) in
            [("old", true, true), ("new", false, true), ("new", true, false)]
        {
            let mut now = survey([(config, "1"); 3]);
            let mut ledger = NodeLedger::default();
            ledger.start_from(now.clone());
            let pool = now.0.values_mut().next().unwrap();
            pool.has_update = has_update;
            pool.nodes.values_mut().next().unwrap().is_cordoned = true;
            assert_eq!(ledger.unasked(&now).is_some(), is_news, "{config}");
        }
    }

    /// Catches: the short check of a snapshot hides something that a survey would report.
    #[test]
    fn only_marked_and_sent_nodes_are_as_expected() {
        fn send(node: &mut Node) {
            let key = "machineconfiguration.openshift.io/desiredConfig".to_owned();
            let annotations = node.metadata.annotations.get_or_insert_default();
            annotations.insert(key, "rendered-worker-new".to_owned());
        }
        let before = healthy();
        let after = |name: &str, change: fn(&mut Node)| {
            let mut snapshot = before.clone();
            node(&mut snapshot, name, change);
            snapshot.sort_nodes();
            snapshot
        };
        let mut ledger = NodeLedger::default();
        ledger.start_from(NodeSurvey::of(&healthy()).unwrap());
        ledger.note_sent(&"worker-0".into(), &"rendered-worker-new".into());
        // What it remembers of one snapshot must hide nothing in the next.
        let mut fitting = FittingNodes::default();
        let mut is_expected = |snapshot: &Snapshot| {
            assert!(ledger.is_as_expected(&after("worker-0", |_| {}), &mut fitting));
            let first = ledger.is_as_expected(snapshot, &mut fitting);
            assert_eq!(ledger.is_as_expected(snapshot, &mut fitting), first);
            first
        };
        assert!(is_expected(&after("worker-0", send)));
        assert!(!is_expected(&after("worker-1", send)));
        for name in ["master-0", "worker-0", "worker-1"] {
            assert!(!is_expected(&after(name, |it| it.spec.unschedulable = true)));
            assert!(!is_expected(&after(name, |it| it.status.node_info.boot_id.push('x'))));
            let mut without = before.clone();
            Arc::make_mut(&mut without.nodes).remove(name);
            without.sort_nodes();
            assert!(!is_expected(&without));
            let mut earlier = NodeLedger::default();
            earlier.start_from(NodeSurvey::of(&without).unwrap());
            assert!(!earlier.is_as_expected(&after(name, |_| {}), &mut FittingNodes::default()));
        }
    }

    /// Catches: a node that fitted the ledger of one round hides in that of the next.
    #[test]
    fn a_node_is_compared_again_once_its_mark_or_its_destination_changes() {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            let key = "machineconfiguration.openshift.io/desiredConfig".to_owned();
            let annotations = node.metadata.annotations.get_or_insert_default();
            annotations.insert(key, "new".to_owned());
        });
        snapshot.sort_nodes();
        let mut first = NodeLedger::default();
        first.start_from(NodeSurvey::of(&healthy()).unwrap());
        first.note_sent(&"worker-0".into(), &"new".into());
        let is_expected_after = |change: fn(&mut NodeLedger)| {
            let mut last = LastFitting::default();
            assert!(first.is_as_expected(&snapshot, last.for_ledger(&first)));
            let mut next = first.clone();
            change(&mut next);
            next.is_as_expected(&snapshot, last.for_ledger(&next))
        };
        assert!(is_expected_after(|it| it.note_sent(&"worker-1".into(), &"new".into())));
        assert!(!is_expected_after(|it| it.note_sent(&"worker-0".into(), &"other".into())));
        assert!(!is_expected_after(|it| it.sent.clear()));
        assert!(!is_expected_after(|it| {
            it.marks.values_mut().next().unwrap().boot = Some("earlier".to_owned());
        }));
    }

    /// Catches: a node that a watch has found at rest is not compared in full.
    #[test]
    fn a_node_at_rest_fits_only_with_the_same_boot_and_configuration() {
        let mut node = (*healthy().nodes["worker-0"]).clone();
        node.status.node_info.boot_id = "first".to_owned();
        node.settle();
        assert!(node.is_at_rest());
        let fits = |change: fn(&mut NodeMark)| {
            let mut mark = NodeMark::of(&node);
            change(&mut mark);
            mark.still_fits(&node)
        };
        assert!(fits(|_| {}));
        assert!(!fits(|it| it.boot = Some("earlier".to_owned())));
        assert!(!fits(|it| it.config.push('x')));
    }

    #[test]
    fn a_node_is_reported_once_for_its_drain_and_its_reboot() {
        let mut ledger = ledger(Opened::ControlPlane);
        assert_reports(&mut ledger, [MOVING, OLD, OLD], "node a began to drain unasked");
        assert_eq!(ledger.unasked(&survey([NEW, OLD, OLD])), None);
        assert_reports(&mut ledger, [NEW, ("old", "2"), OLD], "node b rebooted unasked");
    }

    #[test]
    fn a_deleted_node_is_named_once_and_only_if_a_pool_was_open() {
        let mut ledger = ledger(Opened::Nothing);
        let mut now = survey([OLD; 3]);
        let pool = now.0.get_mut(&"worker".into()).unwrap();
        pool.nodes.remove(&NodeName::new("a"));
        assert_eq!(ledger.unasked(&now), None);
        ledger.suspects.insert("worker".into(), "unpaused".into());
        let unasked = ledger.unasked(&now).unwrap();
        assert!(unasked.what.starts_with("node a is gone"));
        ledger.note_reported(unasked);
        assert_eq!(ledger.unasked(&now), None);
    }

    #[test]
    fn a_new_node_at_the_target_is_named_only_if_a_pool_was_open() {
        let mut ledger = ledger(Opened::Nothing);
        ledger.marks.remove(&NodeName::new("a"));
        assert_eq!(ledger.unasked(&survey([NEW, OLD, OLD])), None);
        ledger.suspects.insert("worker".into(), "unpaused".into());
        assert_eq!(ledger.unasked(&survey([OLD; 3])), None);
        assert_reports(&mut ledger, [MOVING, OLD, OLD], "node a joined pool worker");
        assert_eq!(ledger.unasked(&survey([NEW, OLD, OLD])), None);
    }

    #[test]
    fn the_first_survey_of_an_unpaused_pool_is_not_news() {
        let mut first = survey([NEW; 3]);
        first.0.get_mut(&"worker".into()).unwrap().unpaused_by = Some("installer".to_owned());
        assert_eq!(NodeLedger::default().unasked(&first), None);
    }

    #[test]
    fn a_planned_reboot_hides_no_cordon() {
        let ledger = ledger(Opened::Reboots);
        let mut now = survey([("old", "2"); 3]);
        assert_eq!(ledger.unasked(&now), None);
        let nodes = now.0.values_mut().flat_map(|it| it.nodes.values_mut());
        nodes.for_each(|it| it.is_cordoned = true);
        assert!(ledger.unasked(&now).unwrap().what.contains("cordoned"));
    }

    #[test]
    fn a_round_covers_its_slots_and_none_once_it_has_overflowed() {
        let mut ledger = ledger(Opened::Round {
            pool: "worker".into(),
            target: "rendered-worker-new".into(),
            taken: 0,
        });
        assert_eq!(ledger.unasked(&survey([NEW, OLD, OLD])), None);
        assert!(ledger.unasked(&survey([("other", ""), OLD, OLD])).is_some());
        assert_reports(&mut ledger, [NEW, MOVING, OLD], "nodes a, b got");
        assert_reports(&mut ledger, [NEW, NEW, MOVING], "node c got");
    }

    #[test]
    fn a_pool_that_the_run_is_about_to_unpause_is_covered_only_by_its_own_write() {
        let ledger = ledger(Opened::PoolOnceUnpaused("worker".into()));
        for (actor, is_reported) in [(windlass_cluster::FIELD_MANAGER, false), ("gitops", true)] {
            let mut now = survey([MOVING, OLD, OLD]);
            now.0.get_mut(&"worker".into()).unwrap().unpaused_by = Some(actor.to_owned());
            assert_eq!(ledger.unasked(&now).is_some(), is_reported);
        }
    }

    fn mark<'a>(survey: &'a mut NodeSurvey, node: &str) -> &'a mut NodeMark {
        let pool = survey.0.get_mut(&"worker".into()).unwrap();
        pool.nodes.get_mut(&NodeName::new(node)).unwrap()
    }

    /// upstream: changes-without-reboot
    #[test]
    fn a_new_configuration_is_no_reboot() {
        let mut ledger = ledger(Opened::Nothing);
        assert_eq!(ledger.unasked(&survey([("new", "1"); 3])), None);
        let mut chosen = survey([MOVING, OLD, OLD]);
        mark(&mut chosen, "a").unsettled.as_mut().unwrap().phase = UpdatePhase::Chosen;
        assert_eq!(ledger.unasked_so_far(&chosen), None);
        let last_look = ledger.unasked(&chosen).unwrap().what;
        assert!(last_look.starts_with("node a got a new configuration unasked, which may"));
        ledger.defer_undecided(&mut chosen);
        assert_eq!(ledger.unasked(&chosen), None);
        ledger.start_from(chosen);
        assert_reports(&mut ledger, [NEW, OLD, OLD], "node a rebooted unasked, with a new");
    }

    #[test]
    fn replaced_and_moved_nodes_do_not_overflow_a_round() {
        let mut ledger = ledger(Opened::Round {
            pool: "worker".into(),
            target: "rendered-worker-new".into(),
            taken: 0,
        });
        let mut now = survey([NEW, ("other", "2"), NEW]);
        mark(&mut now, "c").uid = Some("second".to_owned());
        let worker = now.0.get_mut(&"worker".into()).unwrap();
        let moved = worker.nodes.remove_entry(&NodeName::new("b"));
        let infra = PoolSurvey { nodes: moved.into_iter().collect(), ..worker.clone() };
        now.0.insert("infra".into(), infra);
        let unasked = ledger.unasked(&now).unwrap();
        assert_eq!(unasked.what, "node b moved from pool worker to pool infra, and rebooted");
        ledger.note_reported(unasked);
        assert_eq!(ledger.unasked(&now), None);
    }

    #[test]
    fn a_replaced_node_is_named_only_if_a_pool_was_open() {
        const REPLACED: &str = "node c was replaced under the same name";
        let mut ledger = ledger(Opened::Nothing);
        let mut now = survey([OLD, OLD, NEW]);
        mark(&mut now, "c").uid = Some("second".to_owned());
        assert_eq!(ledger.unasked(&now), None);
        assert_eq!(ledger.unasked_so_far(&now), None);
        let released = ledger.unasked_with_replacements(&now);
        assert_eq!(released.unwrap().what, REPLACED);
        ledger.suspects.insert("worker".into(), "unpaused".into());
        assert_eq!(ledger.unasked(&now).unwrap().what, REPLACED);
    }

    /// Catches: an open run of 0.3 that has reported a node no longer replays.
    #[test]
    fn a_released_survey_gives_the_released_report() {
        let survey = |config: &str| -> NodeSurvey {
            let nodes = serde_json::json!({"a": {"config": config, "boot": "1"}});
            let pools = serde_json::json!({"worker": {"slots": 1, "nodes": nodes}});
            serde_json::from_value(pools).unwrap()
        };
        let mut ledger = NodeLedger::default();
        ledger.start_from(survey("old"));
        let what = "node a began to drain and reboot unasked (likely cause: pool worker was open, \
                    and had another configuration for its nodes)";
        assert_eq!(
            serde_json::json!(ledger.unasked(&survey("new"))),
            serde_json::json!({"what": what, "marks": {"a": {"config": "new", "boot": "1"}}})
        );
    }

    #[test]
    fn the_cordon_of_a_node_that_is_scaled_down_or_dead_is_not_news() {
        let mut ledger = NodeLedger::default();
        let mut before = healthy();
        windlass_cluster::testing::fixtures::pool(&mut before, "worker", |it| {
            it.spec.paused = true;
        });
        ledger.start_from(NodeSurvey::of(&before).unwrap());
        let is_news = |change: fn(&mut Node)| {
            let mut now = before.clone();
            node(&mut now, "worker-0", |it| it.spec.unschedulable = true);
            node(&mut now, "worker-0", change);
            ledger.unasked(&NodeSurvey::of(&now).unwrap()).is_some()
        };
        assert!(is_news(|_| {}));
        assert!(!is_news(windlass_common::testing::scale_down));
        assert!(!is_news(|it| it.status.conditions.clear()));
    }
}
