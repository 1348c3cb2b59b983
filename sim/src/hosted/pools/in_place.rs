//! In-place updates: the upgrader, the drainer and the daemon on each node. No pause stops them,
//! and their drains have no timeout.

use std::sync::Arc;

use serde_json::{Value, json};

use super::common::{
    CURRENT_CONFIG_VERSION, MAX_UNAVAILABLE, RELEASE_VERSION, SET_NAME, TARGET_CONFIG_VERSION,
    UPGRADE_FAILED, UPGRADE_GOES_ON,
};
use super::{drain, kubelets};
use crate::disruption::{Cause, Kind};
use crate::hosted::components::CONFIG_OPERATOR;
use crate::hosted::context::{HostedContext, unannotate};
use crate::hosted::guest::Guest;
use crate::hosted::shape::NodePoolShape;
use crate::hosted::state::ClusterKey;
use crate::store::resources::{CAPI_MACHINES, CAPI_MACHINESETS, NODES};
use crate::world::graph::Release;
use crate::world::json::{annotate, annotation, label, name, namespace, put, text};
use crate::world::nodes::install;
use crate::world::pools::mco;

/// Writing the new system and rebooting.
const REBOOT_SECONDS: f64 = 360.0;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let guest = &cx.state.guests[key];
    if !guest.is_up_on(cx.site) || !cx.runs(&ns, CONFIG_OPERATOR) {
        return;
    }
    let pools = cx
        .state
        .cluster_shape(&key.name)
        .map_or(&[][..], |shape| &shape.pools);
    for set in cx.store.list_in(&CAPI_MACHINESETS, &ns) {
        let target = annotation(&set, TARGET_CONFIG_VERSION);
        let release = cx
            .state
            .release_of(text(&set, "/spec/template/spec/version"));
        let user_data = text(&set, "/spec/template/spec/bootstrap/dataSecretName");
        let has_payload = !guest.lock().unserved.contains(user_data);
        if let Some(release) =
            release.filter(|_| has_payload && target != annotation(&set, CURRENT_CONFIG_VERSION))
        {
            let shape = pools.iter().find(|pool| pool.name == name(&set));
            InPlaceUpdate {
                cx,
                inside: cx.inside(guest),
                guest,
                set: &set,
                target,
                release,
                shape,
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
    release: &'a Release,
    shape: Option<&'a NodePoolShape>,
}

/// A machine config annotation of a node.
fn noted<'a>(node: &'a Value, key: &str) -> &'a str {
    annotation(node, &mco(key))
}

fn is_busy(node: &Value) -> bool {
    noted(node, "currentConfig") != noted(node, "desiredConfig")
}

impl InPlaceUpdate<'_> {
    fn run(&self) {
        let mut nodes = vec![];
        for machine in self.cx.store.list_in(&CAPI_MACHINES, namespace(self.set)) {
            let node = self
                .inside
                .get(&NODES, "", text(&machine, "/status/nodeRef/name"));
            let Some(node) = node.filter(|_| label(&machine, SET_NAME) == Some(name(self.set)))
            else {
                continue;
            };
            if self.is_done(&node) {
                self.cx.edit(&CAPI_MACHINES, &machine, |machine| {
                    annotate(machine, RELEASE_VERSION, &self.release.version);
                });
            }
            self.advance(&node);
            nodes.push(node);
        }
        let degraded = nodes.iter().find(|node| noted(node, "state") == "Degraded");
        if degraded.is_none() {
            self.choose(&nodes);
        }
        let done = nodes.iter().filter(|node| self.is_done(node)).count();
        let target = self.target;
        let (key, value) = match degraded {
            Some(node) => (
                UPGRADE_FAILED,
                format!(
                    "Node {} in nodepool degraded: {}",
                    name(node),
                    noted(node, "reason")
                ),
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
        let room = allowed.saturating_sub(busy.len());
        let is_behind = |node: &&Arc<Value>| noted(node, "desiredConfig") != self.target;
        for node in idle
            .into_iter()
            .filter(is_behind)
            .take(room)
            .chain(busy.into_iter().filter(is_behind))
        {
            self.note(node, &[("desiredConfig", self.target)]);
        }
    }

    fn note(&self, node: &Value, annotations: &[(&str, &str)]) {
        self.inside.edit(&NODES, node, |node| {
            for (key, value) in annotations {
                annotate(node, &mco(key), value);
            }
        });
    }

    fn note_disruption(&self, kind: Kind, node: &Value) {
        let cause = Cause::Rollout(self.target.to_owned());
        let store = self.inside.store;
        store.note_disruption(kind, name(node), name(self.set), cause);
    }

    /// Takes a node's next step, whose change triggers the one after.
    fn advance(&self, node: &Value) {
        let asked = noted(node, "desiredDrain");
        if asked != noted(node, "lastAppliedDrain") {
            if asked.starts_with("uncordon") {
                self.inside.edit(&NODES, node, |node| {
                    put(&mut node["spec"], "unschedulable", Value::Null);
                });
            } else if !drain::attempt(&self.inside, node).is_empty() {
                return;
            }
            self.note(node, &[("lastAppliedDrain", asked)]);
        } else if is_busy(node) && noted(node, "state") != "Degraded" {
            let drain = format!("drain-{}", noted(node, "desiredConfig"));
            if asked != drain {
                self.note_disruption(Kind::Drain, node);
                self.note(node, &[("state", "Working"), ("desiredDrain", &drain)]);
            } else if self.shape.is_some_and(|shape| shape.degrades)
                && self.cx.once(format!("degraded {}", name(self.set)))
            {
                let reason = "unexpected on-disk state: content mismatch for file \
                     \"/etc/kubernetes/kubelet.conf\"";
                self.note(node, &[("state", "Degraded"), ("reason", reason)]);
            } else {
                self.reboot(node);
            }
        }
    }

    fn reboot(&self, node: &Value) {
        let cx = self.cx;
        let id = text(node, "/spec/providerID");
        let Some(instance) = self.guest.instance(id) else {
            return;
        };
        if instance.back_at.is_none() {
            self.note_disruption(Kind::Reboot, node);
        }
        let slow = self.shape.and_then(|shape| shape.reboot_minutes);
        let back_at = instance.back_at.unwrap_or_else(|| {
            cx.after(slow.map_or(cx.paced(REBOOT_SECONDS), |minutes| minutes * 60.0))
        });
        if !cx.reached(back_at) {
            self.guest.change(id, |instance| {
                instance.back_at = Some(back_at);
                instance.shown_ready = Some(false);
            });
            kubelets::show(&self.inside, name(node), false);
            return;
        }
        self.guest.note_roll(&instance);
        self.guest.change(id, |instance| {
            instance.back_at = None;
            instance.is_fresh = true;
            instance.shown_ready = Some(true);
            instance.release = self.release.clone();
        });
        self.inside.edit(&NODES, node, |stored| {
            install(stored, self.release);
            stored["status"]["nodeInfo"]["bootID"] = json!(kubelets::boot_id(cx, name(node)));
        });
        kubelets::show(&self.inside, name(node), true);
        let config = noted(node, "desiredConfig");
        let uncordon = format!("uncordon-{config}");
        self.note(
            node,
            &[
                ("currentConfig", config),
                ("state", "Done"),
                ("reason", ""),
                ("desiredDrain", &uncordon),
            ],
        );
    }
}
