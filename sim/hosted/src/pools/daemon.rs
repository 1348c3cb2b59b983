//! The drainer, and the daemon that updates a node in place. They follow only the node's
//! annotations, whatever its pool wants by now. Their drains have no timeout.

use serde_json::{Value, json};
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::resources::NODES;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{annotate, annotation, name, namespace, put, text};
use windlass_sim_common::world::nodes::install;
use windlass_sim_common::world::pools::mco;
use windlass_sim_common::world::shape::hosted::NodePoolShape;

use super::{drain, kubelets};
use crate::components::CONFIG_OPERATOR;
use crate::context::HostedContext;
use crate::guest::Guest;

/// Writing the new system and rebooting.
const REBOOT_SECONDS: f64 = 360.0;

/// The daemons on the nodes of one MachineSet.
pub(super) struct NodeDaemons<'a> {
    pub(super) cx: &'a HostedContext<'a>,
    pub(super) inside: HostedContext<'a>,
    pub(super) guest: &'a Guest,
    pub(super) set: &'a Value,
    pub(super) shape: Option<&'a NodePoolShape>,
}

impl NodeDaemons<'_> {
    /// Takes a node's next step, whose change triggers the one after.
    pub(super) fn advance(&self, node: &Value) {
        if noted(node, "desiredDrain") != noted(node, "lastAppliedDrain") {
            self.drain_or_uncordon(node);
        } else if is_busy(node) && noted(node, "state") != "Degraded" && !self.is_off(node) {
            self.update(node);
        }
    }

    fn is_off(&self, node: &Value) -> bool {
        self.guest.lock().silent.contains(name(node))
    }

    fn drain_or_uncordon(&self, node: &Value) {
        if !self.cx.runs(namespace(self.set), CONFIG_OPERATOR) {
            return;
        }
        let asked = noted(node, "desiredDrain");
        if asked.starts_with("uncordon") {
            self.inside.edit(&NODES, node, |node| {
                put(&mut node["spec"], "unschedulable", Value::Null);
            });
        } else if !drain::attempt(&self.inside, node).is_empty() {
            return;
        }
        note(&self.inside, node, &[("lastAppliedDrain", asked)]);
    }

    fn update(&self, node: &Value) {
        let config = noted(node, "desiredConfig");
        let Some(release) = self.guest.lock().payloads.get(config).cloned() else {
            return;
        };
        let drain = format!("drain-{config}");
        if noted(node, "desiredDrain") != drain {
            self.note_disruption(Kind::Drain, node);
            note(&self.inside, node, &[("state", "Working"), ("desiredDrain", &drain)]);
        } else if self.shape.is_some_and(|shape| shape.degrades)
            && self.cx.once(format!("degraded {}", name(self.set)))
        {
            let reason = "unexpected on-disk state: content mismatch for file \
                 \"/etc/kubernetes/kubelet.conf\"";
            note(&self.inside, node, &[("state", "Degraded"), ("reason", reason)]);
        } else {
            self.reboot(node, &release);
        }
    }

    fn note_disruption(&self, kind: Kind, node: &Value) {
        let cause = Cause::Rollout(noted(node, "desiredConfig").to_owned());
        let store = self.inside.store;
        store.note_disruption(kind, name(node), name(self.set), cause);
    }

    fn reboot(&self, node: &Value, release: &Release) {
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
            instance.release = release.clone();
        });
        self.inside.edit(&NODES, node, |stored| {
            install(stored, release);
            stored["status"]["nodeInfo"]["bootID"] = json!(kubelets::boot_id(cx, name(node)));
        });
        kubelets::show(&self.inside, name(node), true);
        let config = noted(node, "desiredConfig");
        let uncordon = format!("uncordon-{config}");
        note(
            &self.inside,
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

/// A machine config annotation of a node.
pub(super) fn noted<'a>(node: &'a Value, key: &str) -> &'a str {
    annotation(node, &mco(key))
}

/// Sets machine config annotations of a node.
pub(super) fn note(inside: &HostedContext<'_>, node: &Value, annotations: &[(&str, &str)]) {
    inside.edit(&NODES, node, |node| {
        for (key, value) in annotations {
            annotate(node, &mco(key), value);
        }
    });
}

pub(super) fn is_busy(node: &Value) -> bool {
    noted(node, "currentConfig") != noted(node, "desiredConfig")
}
