//! The config update of a single node.
//!
//! The daemon never goes from `Degraded` back to `Working`. After a failure it keeps that state and
//! its reason until the update is done, also through a retry that succeeds and reboots the node.

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::clock::minutes;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::drains::{UNSCHEDULABLE, cordon};
use windlass_sim_common::controllers::fault_schedule::differ_by_script;
use windlass_sim_common::controllers::hosts::remove_taints;
use windlass_sim_common::controllers::ledger::NodeTarget;
use windlass_sim_common::controllers::pulls::BACK_OFF;
use windlass_sim_common::controllers::systems::system_of;
use windlass_sim_common::disruption::{Cause, Disruption, Kind};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{MACHINECONFIGS, NODES};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{
    annotate, annotation, cordoned, node_ready, put, text, time,
};
use windlass_sim_common::world::pools::mco;

use super::choices::desired;
use super::configs::{self, ConfigChange};
use super::drain::Drain;
use super::image;

/// The longest back-off of a daemon whose update fails.
const RETRY_SECONDS: u64 = 60;
/// The spread of image write times.
const SIGMA: f64 = 0.3;
/// The annotation that announces a reboot, and the first minor release that has it.
const POST_CONFIG_ACTION: &str = "post-config-action";
const ANNOUNCES_REBOOTS_SINCE: u64 = 15;
const RESTART_FAILED: &str =
    "could not apply update: restarting crio.service service failed. Error: exit status 1";

/// A node that is being updated.
pub(super) struct NodeUpdate {
    pub(super) pool: String,
    target: NodeTarget,
    release: Release,
    chosen: DateTime<Utc>,
    /// Whether it drains for a mirror rule, without a reboot.
    only_reloads: bool,
    phase: NodeUpdatePhase,
    /// Whether the next step is the daemon's, and its node is down.
    awaits_node: bool,
}

/// The node's next step.
#[derive(Clone, Copy, Debug)]
enum NodeUpdatePhase {
    /// When the daemon sees its new config.
    Told(DateTime<Utc>),
    /// When the controller cordons it.
    Asked(DateTime<Utc>),
    Draining(Drain),
    /// When the new image is written.
    Writing(DateTime<Utc>),
    /// When the daemon restarts services, for a change that needs no reboot.
    Reloading(DateTime<Utc>),
    Booting,
    /// When the daemon validates the boot.
    Settling(DateTime<Utc>),
    /// When the controller uncordons it.
    Uncordoning(DateTime<Utc>),
}

impl NodeUpdatePhase {
    /// Whether the daemon takes this step, and not the controller.
    fn needs_daemon(self) -> bool {
        !matches!(self, Self::Asked(_) | Self::Draining(_) | Self::Uncordoning(_))
    }
}

impl NodeUpdate {
    pub(super) fn new(
        cx: &ReconcileContext<'_>,
        pool: &str,
        target: NodeTarget,
        chosen: DateTime<Utc>,
        due: DateTime<Utc>,
    ) -> Self {
        let rendered = cx.store.get(&MACHINECONFIGS, None, &target.config);
        Self {
            pool: pool.to_owned(),
            target,
            release: system_of(cx, &rendered.unwrap_or_default()),
            chosen,
            only_reloads: false,
            phase: NodeUpdatePhase::Told(due),
            awaits_node: false,
        }
    }

    /// When the next timed step is due.
    pub(super) fn due(&self) -> Option<DateTime<Utc>> {
        match self.phase {
            _ if self.awaits_node => None,
            NodeUpdatePhase::Told(at)
            | NodeUpdatePhase::Reloading(at)
            | NodeUpdatePhase::Asked(at)
            | NodeUpdatePhase::Writing(at)
            | NodeUpdatePhase::Settling(at)
            | NodeUpdatePhase::Uncordoning(at) => Some(at),
            NodeUpdatePhase::Draining(drain) => Some(drain.next),
            NodeUpdatePhase::Booting => None,
        }
    }

    /// Advances if due; returns whether the update is over.
    pub(super) fn step(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        rng: &mut Rng,
    ) -> bool {
        self.awaits_node = self.phase.needs_daemon() && !cx.shared.runs_containers(node);
        if self.awaits_node || self.due().is_some_and(|at| at > cx.now) {
            return false;
        }
        match self.phase {
            NodeUpdatePhase::Told(_) => {
                let is_idle = cx.informer.facts.get(node).is_none_or(|it| it.done);
                return is_idle
                    || self.is_superseded(cx, node)
                    || self.classify_change(cx, node, rng);
            }
            NodeUpdatePhase::Asked(_) => {
                self.note(cx, Kind::Drain, node);
                cordon(cx, node);
                self.phase = NodeUpdatePhase::Draining(Drain::new(cx.now));
            }
            NodeUpdatePhase::Draining(drain) => self.drain(cx, node, drain, rng),
            NodeUpdatePhase::Writing(_) if !self.has_system(cx, node) => {
                self.phase = NodeUpdatePhase::Writing(cx.now + BACK_OFF);
            }
            NodeUpdatePhase::Writing(_) => {
                if let Some(reason) = configs::write_failure(cx, &self.target.config) {
                    return self.fail(cx, node, &reason, NodeUpdatePhase::Writing);
                }
                self.note(cx, Kind::Reboot, node);
                if configs::release(cx).ordinal() >= ANNOUNCES_REBOOTS_SINCE {
                    set(cx, node, &[(POST_CONFIG_ACTION, "Rebooting")]);
                }
                cx.shared.reboot(node, self.release.clone(), cx.now, rng);
                self.phase = NodeUpdatePhase::Booting;
            }
            NodeUpdatePhase::Booting => {
                let object = cx.informer.nodes.get(node);
                if object.is_some_and(|n| !annotation(n, &mco(POST_CONFIG_ACTION)).is_empty()) {
                    set(cx, node, &[(POST_CONFIG_ACTION, "")]);
                }
                if object.is_some_and(|n| node_ready(n)) && cx.shared.is_up(node) {
                    self.phase = NodeUpdatePhase::Settling(cx.in_seconds(rng.range(5..20)));
                }
            }
            NodeUpdatePhase::Reloading(_) if cx.shared.faults.fails_service(node) => {
                return self.fail(cx, node, RESTART_FAILED, NodeUpdatePhase::Reloading);
            }
            NodeUpdatePhase::Reloading(_) | NodeUpdatePhase::Settling(_) => {
                let uncordon = format!("uncordon-{}", self.target.config);
                set(cx, node, &[("desiredDrain", &uncordon)]);
                self.phase = NodeUpdatePhase::Uncordoning(cx.in_seconds(rng.range(2..6)));
            }
            NodeUpdatePhase::Uncordoning(_) => {
                uncordon(cx, node, &self.target);
                return true;
            }
        }
        false
    }

    /// Whether the node has been given another target.
    fn is_superseded(&self, cx: &ReconcileContext<'_>, node: &str) -> bool {
        let facts = cx.informer.facts.get(node);
        facts.is_some_and(|it| desired(it) != self.target)
    }

    /// A cordoned node stays so. The daemon tries again, unless it has another target by now; returns
    /// whether it has.
    fn fail(
        &mut self,
        cx: &ReconcileContext<'_>,
        node: &str,
        reason: &str,
        retry: fn(DateTime<Utc>) -> NodeUpdatePhase,
    ) -> bool {
        if self.is_superseded(cx, node) {
            return true;
        }
        set(cx, node, &[("state", "Degraded"), ("reason", reason)]);
        self.phase = retry(cx.in_seconds(RETRY_SECONDS));
        false
    }

    /// Pulls a new operating system. A failure degrades the node.
    fn has_system(&self, cx: &ReconcileContext<'_>, node: &str) -> bool {
        let object = cx.informer.nodes.get(node);
        let runs = object.map_or("", |it| text(it, "/status/nodeInfo/kubeletVersion"));
        if cx.shared.backends.mirror.is_none() || runs == self.release.kubelet() {
            return true;
        }
        let pulled = cx.pull_system(&self.target.config, &self.release.image());
        if let Err(reason) = &pulled {
            set(cx, node, &[("state", "Degraded"), ("reason", reason)]);
        }
        pulled.is_ok()
    }

    /// A new node boots with its pool's target only if another node has that target already. So a
    /// scenario's new machine config makes it boot with the config from before the last rollout.
    fn has_joined_behind_script(&self, cx: &ReconcileContext<'_>, node: &str, new: &Value) -> bool {
        let created = |object: &Value| time(object, "/metadata/creationTimestamp");
        let joined = cx.informer.nodes.get(node).and_then(|it| created(it));
        let is_rollout_without_script = |earlier: &Disruption| {
            let Cause::Rollout(config) = &earlier.cause else {
                return false;
            };
            let config = cx.store.get(&MACHINECONFIGS, None, config);
            earlier.pool == self.pool
                && Some(earlier.at) < joined
                && config.is_some_and(|config| differ_by_script(&config, new))
        };
        created(new) < joined && cx.store.disruptions.all().iter().any(is_rollout_without_script)
    }

    fn note(&self, cx: &ReconcileContext<'_>, kind: Kind, node: &str) {
        let config = |name: &str| cx.store.get(&MACHINECONFIGS, None, name);
        let old = cx.informer.nodes.get(node);
        let old = old.and_then(|node| config(annotation(node, &mco("currentConfig"))));
        let cause = match (old, config(&self.target.config)) {
            (Some(old), Some(new)) if differ_by_script(&old, &new) => Cause::Scenario,
            (_, Some(new)) if self.has_joined_behind_script(cx, node, &new) => Cause::Scenario,
            _ if self.only_reloads => Cause::MirrorRule(self.target.config.clone()),
            _ => Cause::Rollout(self.target.config.clone()),
        };
        cx.store.disruptions.push(Disruption {
            at: cx.now,
            chosen: Some(self.chosen),
            hosted: None,
            kind,
            node: node.to_owned(),
            pool: self.pool.clone(),
            cause,
        });
    }

    /// Evaluates the config change; returns whether the update is over.
    fn classify_change(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        rng: &mut Rng,
    ) -> bool {
        // Another image is written and booted, even if the config is the same.
        let reimaged = cx.informer.nodes.get(node).is_some_and(|n| !image::is_done(n));
        match configs::change_on(cx, node, &self.target.config) {
            ConfigChange::Rename | ConfigChange::Reload { .. } if reimaged => {
                self.request_drain(cx, node, rng);
            }
            ConfigChange::Reload { drains: true } if cx.shared.shape.control_plane > 1 => {
                self.only_reloads = true;
                self.request_drain(cx, node, rng);
            }
            ConfigChange::Missing(config) => {
                return self.fail(cx, node, &configs::not_found(&config), NodeUpdatePhase::Told);
            }
            ConfigChange::Rename => {
                begin_work(cx, node, None);
                self.phase = NodeUpdatePhase::Settling(cx.in_seconds(rng.range(1..4)));
            }
            ConfigChange::Reload { .. } => {
                begin_work(cx, node, None);
                self.phase = NodeUpdatePhase::Reloading(cx.in_seconds(rng.range(1..4)));
            }
            // There is nowhere for the pods of a single node to go.
            ConfigChange::Reboot if cx.shared.shape.control_plane == 1 => {
                begin_work(cx, node, None);
                self.write(cx, rng);
            }
            ConfigChange::Reboot => self.request_drain(cx, node, rng),
        }
        false
    }

    fn request_drain(&mut self, cx: &ReconcileContext<'_>, node: &str, rng: &mut Rng) {
        begin_work(cx, node, Some(&format!("drain-{}", self.target.config)));
        self.phase = NodeUpdatePhase::Asked(cx.in_seconds(rng.range(1..4)));
    }

    fn write(&mut self, cx: &ReconcileContext<'_>, rng: &mut Rng) {
        if self.only_reloads {
            self.phase = NodeUpdatePhase::Reloading(cx.in_seconds(rng.range(1..4)));
            return;
        }
        let until = cx.now + minutes(rng.lognormal(cx.shared.shape.timing.write_minutes, SIGMA));
        self.phase = NodeUpdatePhase::Writing(until);
    }

    fn drain(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        mut drain: Drain,
        rng: &mut Rng,
    ) {
        // Revert another actor's uncordon.
        if cx.informer.nodes.get(node).is_some_and(|n| !cordoned(n)) {
            cordon(cx, node);
        }
        if drain.request_evictions(cx, node) {
            let applied = format!("drain-{}", self.target.config);
            set(cx, node, &[("lastAppliedDrain", &applied)]);
            self.write(cx, rng);
            return;
        }
        if drain.is_overdue(cx.now) {
            drain.reported = true;
            let reason = format!(
                "failed to drain node: {node} after 1 hour. Please see machine-config-controller \
                 logs for more information"
            );
            if cx.shared.runs_containers(node) {
                set(cx, node, &[("state", "Degraded"), ("reason", &reason)]);
            }
        }
        self.phase = NodeUpdatePhase::Draining(drain);
    }
}

/// Reports `Working`, unless the node is degraded, and requests a drain if the change needs one.
fn begin_work(cx: &ReconcileContext<'_>, node: &str, drain: Option<&str>) {
    cx.modify(&NODES, None, node, |n| {
        if annotation(n, &mco("state")) != "Degraded" {
            annotate(n, &mco("state"), "Working");
            annotate(n, &mco("reason"), "");
        }
        if let Some(drain) = drain {
            annotate(n, &mco("desiredDrain"), drain);
        }
    });
}

fn set(cx: &ReconcileContext<'_>, node: &str, annotations: &[(&str, &str)]) {
    cx.modify(&NODES, None, node, |n| {
        for (key, value) in annotations {
            annotate(n, &mco(key), value);
        }
    });
}

pub(super) fn make_schedulable(node: &mut Value) {
    put(&mut node["spec"], "unschedulable", Value::Null);
    remove_taints(node, UNSCHEDULABLE);
}

/// The controller follows such a request, whoever has written it. upstream: drain-request-stays
pub(super) fn follow_uncordon_request(cx: &ReconcileContext<'_>, node: &str) {
    let is_open = |n: &Value| {
        let request = annotation(n, &mco("desiredDrain"));
        request.starts_with("uncordon-") && request != annotation(n, &mco("lastAppliedDrain"))
    };
    if !cx.informer.nodes.get(node).is_some_and(|n| is_open(n)) {
        return;
    }
    cx.modify(&NODES, None, node, |n| {
        if is_open(n) {
            let request = annotation(n, &mco("desiredDrain")).to_owned();
            make_schedulable(n);
            annotate(n, &mco("lastAppliedDrain"), &request);
        }
    });
}

fn uncordon(cx: &ReconcileContext<'_>, node: &str, target: &NodeTarget) {
    cx.modify(&NODES, None, node, |n| {
        make_schedulable(n);
        let applied = n["metadata"]["annotations"][mco("desiredDrain")].clone();
        annotate(n, &mco("lastAppliedDrain"), applied.as_str().unwrap_or_default());
        annotate(n, &mco("currentConfig"), &target.config);
        image::annotate_image(n, "currentImage", &target.image);
        annotate(n, &mco("state"), "Done");
        annotate(n, &mco("reason"), "");
    });
}
