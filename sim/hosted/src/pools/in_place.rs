//! The upgrader of in-place updates, which chooses the nodes. No pause stops it.

use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::store::resources::{CAPI_MACHINES, CAPI_MACHINESETS, NODES};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{
    annotate, annotation, has_annotation, label, name, namespace, text,
};
use windlass_sim_common::world::shape::hosted::NodePoolShape;

use super::common::{
    CURRENT_CONFIG_VERSION, MAX_UNAVAILABLE, RELEASE_VERSION, SET_NAME, TARGET_CONFIG_VERSION,
    UPGRADE_FAILED, UPGRADE_GOES_ON,
};
use super::daemon::{NodeDaemons, is_busy, note, noted};
use crate::components::CONFIG_OPERATOR;
use crate::context::{HostedContext, unannotate};
use crate::guest::Guest;
use crate::state::ClusterKey;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let guest = &cx.state.guests[key];
    if !guest.is_up_on(cx.site) {
        return;
    }
    let pools = cx.state.cluster_shape(&key.name).map_or(&[][..], |shape| &shape.pools);
    for set in cx.store.list_in(&CAPI_MACHINESETS, &ns) {
        if has_annotation(&set, TARGET_CONFIG_VERSION) {
            InPlaceUpdate {
                cx,
                inside: cx.inside(guest),
                guest,
                set: &set,
                target: annotation(&set, TARGET_CONFIG_VERSION),
                shape: pools.iter().find(|pool| pool.name == name(&set)),
            }
            .run();
        }
    }
}

struct InPlaceUpdate<'a> {
    cx: &'a HostedContext<'a>,
    inside: HostedContext<'a>,
    guest: &'a Guest,
    set: &'a Value,
    /// The hash of the wanted configuration and version.
    target: &'a str,
    shape: Option<&'a NodePoolShape>,
}

impl InPlaceUpdate<'_> {
    fn run(&self) {
        let release = self.release();
        let daemons = NodeDaemons {
            cx: self.cx,
            inside: self.inside,
            guest: self.guest,
            set: self.set,
            shape: self.shape,
        };
        let mut nodes = vec![];
        for machine in self.cx.store.list_in(&CAPI_MACHINES, namespace(self.set)) {
            let node = self.inside.get(&NODES, "", text(&machine, "/status/nodeRef/name"));
            let Some(node) = node.filter(|_| label(&machine, SET_NAME) == Some(name(self.set)))
            else {
                continue;
            };
            if let Some(release) = release
                && self.is_done(&node)
            {
                self.cx.edit(&CAPI_MACHINES, &machine, |machine| {
                    annotate(machine, RELEASE_VERSION, &release.version);
                });
            }
            daemons.advance(&node);
            nodes.push(node);
        }
        if let Some(release) = release {
            let hash = self.target.to_owned();
            self.guest.lock().payloads.insert(hash, release.clone());
            self.upgrade(&nodes);
        }
    }

    /// The target's release; `None` while the upgrader does nothing. It looks at no node when the
    /// target is the set's current hash, although some may have left that hash.
    fn release(&self) -> Option<&Release> {
        let template = &self.set["spec"]["template"]["spec"];
        let user_data = text(template, "/bootstrap/dataSecretName");
        if self.target == annotation(self.set, CURRENT_CONFIG_VERSION)
            || !self.cx.runs(namespace(self.set), CONFIG_OPERATOR)
            || self.guest.lock().unserved.contains(user_data)
        {
            return None;
        }
        self.cx.state.release_of(text(template, "/version"))
    }

    fn upgrade(&self, nodes: &[Arc<Value>]) {
        let degraded = nodes.iter().find(|node| noted(node, "state") == "Degraded");
        if degraded.is_none() {
            self.choose(nodes);
        }
        let done = nodes.iter().filter(|node| self.is_done(node)).count();
        let target = self.target;
        let (key, value) = match degraded {
            Some(node) => (
                UPGRADE_FAILED,
                format!("Node {} in nodepool degraded: {}", name(node), noted(node, "reason")),
            ),
            None if done == nodes.len() => (CURRENT_CONFIG_VERSION, target.to_owned()),
            None => (
                UPGRADE_GOES_ON,
                format!(
                    "Nodepool update in progress. Target Config version: {target}. Total \
                     Nodes: {}. Upgraded: {done}",
                    nodes.len()
                ),
            ),
        };
        self.cx.edit(&CAPI_MACHINESETS, self.set, |set| {
            unannotate(set, UPGRADE_FAILED);
            unannotate(set, UPGRADE_GOES_ON);
            annotate(set, key, &value);
        });
    }

    fn is_done(&self, node: &Value) -> bool {
        noted(node, "currentConfig") == self.target
            && noted(node, "state") == "Done"
            && noted(node, "desiredDrain") == noted(node, "lastAppliedDrain")
    }

    /// Gives the target to as many nodes as may be unavailable. Their readiness plays no part.
    fn choose(&self, nodes: &[Arc<Value>]) {
        let allowed: usize = annotation(self.set, MAX_UNAVAILABLE).parse().unwrap_or(1);
        let (busy, idle): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| is_busy(node));
        let mut room = allowed.saturating_sub(busy.len());
        // Upstream counts the busy nodes in a cache, which may lack its own last choice.
        if self.shape.is_some_and(|shape| shape.overshoots)
            && self.cx.once(format!("overshot {}", name(self.set)))
        {
            room += 1;
        }
        let is_behind = |node: &&Arc<Value>| noted(node, "desiredConfig") != self.target;
        for node in
            idle.into_iter().filter(is_behind).take(room).chain(busy.into_iter().filter(is_behind))
        {
            note(&self.inside, node, &[("desiredConfig", self.target)]);
        }
    }
}
