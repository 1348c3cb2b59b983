//! The machine-config daemons. Each obeys the annotations of its node, whoever has written them, and
//! knows nothing of its pool's pause or slots.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::PoolLoad;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::scenario::WorldFault;
use windlass_sim_common::store::resources::MACHINECONFIGPOOLS;

use super::choices::desired;
use super::membership::PoolAssignments;
use super::pool::max_unavailable;
use super::update::{NodeUpdate, follow_uncordon_request};

#[derive(Default)]
pub(super) struct Daemons {
    /// When each node was chosen whose daemon has yet to act on that. A daemon first ends the update
    /// that it has begun.
    chosen: BTreeMap<String, DateTime<Utc>>,
    updates: BTreeMap<String, NodeUpdate>,
}

impl Daemons {
    pub(super) fn tell(&mut self, node: String, now: DateTime<Utc>) {
        self.chosen.insert(node, now);
    }

    pub(super) fn is_updating(&self, node: &str) -> bool {
        self.updates.contains_key(node)
    }

    pub(super) fn due(&self) -> Option<DateTime<Utc>> {
        self.updates.values().filter_map(NodeUpdate::due).min()
    }

    /// Takes the steps that are due, and begins the updates of idle nodes that have been chosen.
    pub(super) fn step(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        membership: &PoolAssignments,
        rng: &mut Rng,
    ) {
        self.updates.retain(|node, update| {
            cx.informer.nodes.contains_key(node) && !update.step(cx, node, rng)
        });
        for node in cx.change_set.nodes.iter().filter(|it| !self.is_updating(it)) {
            follow_uncordon_request(cx, node);
        }
        for (node, at) in std::mem::take(&mut self.chosen) {
            let Some(facts) = cx.informer.facts.get(&node) else {
                continue;
            };
            let pool = membership.home_of(&node);
            if self.is_updating(&node) || is_deaf(cx, pool) {
                self.chosen.insert(node, at);
                continue;
            }
            let due = cx.in_seconds(rng.range(2..6));
            let update = NodeUpdate::new(cx, pool, desired(facts), at, due);
            self.updates.insert(node, update);
            self.note_load(cx, pool, membership);
        }
    }

    fn note_load(&self, cx: &ReconcileContext<'_>, pool: &str, membership: &PoolAssignments) {
        let object = cx.store.get(&MACHINECONFIGPOOLS, None, pool);
        let size = membership.nodes_of(pool).len();
        cx.shared.ledger().pool_loads.push(PoolLoad {
            pool: pool.to_owned(),
            at: cx.now,
            updating: self.updates.values().filter(|it| it.pool == pool).count(),
            allowed: max_unavailable(&object.unwrap_or_default(), size),
        });
    }
}

fn is_deaf(cx: &ReconcileContext<'_>, pool: &str) -> bool {
    let faults = &cx.shared.faults.log;
    faults.strikes(|it| matches!(it, WorldFault::DaemonsDeaf { pool: deaf, .. } if deaf == pool))
}
