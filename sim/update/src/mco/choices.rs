//! The choice of a node: a change of its `desiredConfig` or `desiredImage`.
//!
//! The node controller chooses nodes of open pools, and a client may choose any node. For the judge,
//! the ledger gets each choice of a client, and what the controller would have gone by at the time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::{ClientChoice, NodeTarget, PoolClass, PoolView};
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::store::resources::NODES;
use windlass_sim_common::world::json::{annotate, label, name};
use windlass_sim_common::world::pools::{REQUIRED, mco};

use super::image::{Image, annotate_image};
use super::lanes::{ChosenNodes, class_of};
use super::membership::PoolAssignments;
use super::pool::max_unavailable;
use super::sync::Choice;

#[derive(Default)]
pub(super) struct Choices {
    /// Each node as it was at the last pass.
    seen: BTreeMap<String, Arc<NodeFacts>>,
    unavailable: BTreeSet<String>,
    /// The nodes that the controller has chosen since the last pass.
    own: BTreeSet<String>,
    under_way: ChosenNodes,
    /// The newest view of each pool.
    views: BTreeMap<String, PoolView>,
}

/// What a node's annotations tell it to run.
pub(super) fn desired(node: &NodeFacts) -> NodeTarget {
    NodeTarget { config: node.desired_config.to_string(), image: node.desired_image.clone() }
}

impl Choices {
    /// Makes a choice as the node controller.
    pub(super) fn write(&mut self, cx: &ReconcileContext<'_>, choice: Choice) {
        cx.modify(&NODES, None, &choice.node, |node| {
            annotate(node, &mco("desiredConfig"), &choice.target.config);
            annotate_image(node, "desiredImage", &choice.target.image);
        });
        self.own.insert(choice.node);
    }

    /// Returns the nodes that anyone has chosen since the last pass.
    pub(super) fn follow(
        &mut self,
        cx: &ReconcileContext<'_>,
        pools: &[Arc<Value>],
        membership: &PoolAssignments,
    ) -> Vec<String> {
        let own = std::mem::take(&mut self.own);
        let mut chosen = vec![];
        let mut by_clients = vec![];
        let all = self.seen.is_empty().then(|| cx.informer.nodes.keys());
        for node in cx.change_set.nodes.iter().chain(all.into_iter().flatten()) {
            let Some(now) = cx.informer.facts.get(node) else {
                self.seen.remove(node);
                self.unavailable.remove(node);
                self.under_way.remove(node);
                continue;
            };
            self.under_way.follow(now, cx.now);
            match self.seen.insert(node.clone(), now.clone()) {
                Some(old) if !has_same_target(&old, now) => {
                    chosen.push(node.clone());
                    self.under_way.remove(node);
                    if !own.contains(node) {
                        // It takes its slot only after the view that it is judged by.
                        by_clients.push(now);
                        continue;
                    }
                }
                None if now.current_config != now.desired_config => chosen.push(node.clone()),
                Some(_) | None => {}
            }
            self.count(now);
        }
        self.note_views(cx, pools, membership);
        for node in &by_clients {
            self.count(node);
            self.note_choice(cx, pools, membership, node);
        }
        if !by_clients.is_empty() {
            self.note_views(cx, pools, membership);
        }
        chosen
    }

    fn count(&mut self, node: &NodeFacts) {
        if node.is_available() {
            self.unavailable.remove(&node.name);
        } else {
            self.unavailable.insert(node.name.clone());
        }
    }

    fn note_choice(
        &mut self,
        cx: &ReconcileContext<'_>,
        pools: &[Arc<Value>],
        membership: &PoolAssignments,
        node: &NodeFacts,
    ) {
        let pool = membership.home_of(&node.name);
        let object = pools.iter().find(|it| name(it) == pool);
        let class = object.and_then(|it| class_of(cx, it, membership));
        let classes = pools.iter().filter_map(|it| class_of(cx, it, membership));
        let classes: Vec<PoolClass> = classes.collect();
        let choice = ClientChoice {
            at: cx.now,
            node: node.name.clone(),
            pool: pool.to_owned(),
            is_required: object.is_some_and(|it| label(it, REQUIRED).is_some()),
            target: desired(node),
            class: class.unwrap_or(PoolClass::General),
            has_two_lanes: classes.contains(&PoolClass::Side)
                && classes.contains(&PoolClass::General),
            beside: self.under_way.outside(pool, cx.now),
        };
        let place = cx.shared.ledger().client_choices.len();
        self.under_way.add(node, pool, place, cx.now);
        cx.shared.ledger().client_choices.push(choice);
    }

    /// Records the view of each pool, unless it is the same as the last.
    fn note_views(
        &mut self,
        cx: &ReconcileContext<'_>,
        pools: &[Arc<Value>],
        membership: &PoolAssignments,
    ) {
        let choices = cx.shared.ledger().client_choices.len();
        for pool in pools {
            let members = membership.nodes_of(name(pool));
            let unavailable = self.unavailable.iter();
            let taken = unavailable.filter(|it| members.contains_key(*it)).count();
            let free_slots = max_unavailable(pool, members.len()).saturating_sub(taken);
            let target = Image::of_pool(cx, pool).target_of(pool);
            let is_same = |last: &PoolView| {
                (last.free_slots, &last.target, last.choices) == (free_slots, &target, choices)
            };
            if !self.views.get(name(pool)).is_some_and(is_same) {
                let view = PoolView {
                    at: cx.now,
                    pool: name(pool).to_owned(),
                    free_slots,
                    target,
                    choices,
                };
                cx.shared.ledger().pool_views.push(view.clone());
                self.views.insert(view.pool.clone(), view);
            }
        }
    }
}

fn has_same_target(one: &NodeFacts, other: &NodeFacts) -> bool {
    one.desired_config == other.desired_config && one.desired_image == other.desired_image
}
