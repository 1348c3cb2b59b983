//! Node hardware and kubelets.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::fault_schedule::{ScriptedReboot, differ_by_script};
pub use super::host_states::Host;
use super::host_states::{KubeletOutage, OutageCause};
use super::informer::{ChangeSet, Informer};
use super::ledger::{ApiOutage, Reboot};
use super::rhel_boot::rhel_boot;
use super::silent_nodes::{
    GRACE, TOLERATION, collect_pods, evict_all, fail_bare_pods, show_ready, show_unreachable,
};
use super::{Controller, ReconcileContext, WorldState, earlier};
use crate::clock::minutes;
use crate::disruption::{Cause, Kind};
use crate::rng::Rng;
use crate::store::resources::{
    MACHINECONFIGS, NODENETWORKCONFIGURATIONPOLICIES, NODENETWORKSTATES, NODES,
};
use crate::world::graph::Release;
use crate::world::json::{ConditionValue, annotation, set_condition, text};
use crate::world::kubelets::{DEFAULT_MAX_PODS, max_pods, show_max_pods};
use crate::world::nodes::{beat, install, kubelet_conditions};
use crate::world::pools::mco;
use crate::world::render::prepared_for;
use crate::world::shape::NetworkPlugin;

/// How long clients lose the API when the control-plane node serving them reboots.
const FAILOVER: TimeDelta = TimeDelta::seconds(150);
/// How long a host takes to shut down before its kernel restarts.
const SHUTDOWN: TimeDelta = TimeDelta::seconds(30);
/// The spread of reboot times.
const SIGMA: f64 = 0.3;

impl KubeletOutage {
    fn due(&self) -> Option<DateTime<Utc>> {
        let shows = (!self.shown).then(|| self.since + GRACE);
        let evicts = (!self.evicted).then(|| self.since + GRACE + TOLERATION);
        earlier(self.back_at, earlier(shows, evicts))
    }
}

impl WorldState {
    /// Reboots a node into a release.
    pub fn reboot(&mut self, node: &str, release: Release, now: DateTime<Utc>, rng: &mut Rng) {
        let back_at = self.boot_ends(node, now, rng);
        self.silence(
            node,
            KubeletOutage {
                cause: OutageCause::Reboot(release),
                ..KubeletOutage::new(now, back_at)
            },
        );
    }

    fn boot_ends(
        &mut self,
        node: &str,
        now: DateTime<Utc>,
        rng: &mut Rng,
    ) -> Option<DateTime<Utc>> {
        let timing = &self.shape.timing;
        let usual = minutes(rng.lognormal(timing.reboot_minutes, SIGMA));
        match self.faults.reboot(node, now) {
            ScriptedReboot::AsUsual => Some(now + usual),
            ScriptedReboot::BackAt(at) => Some(at),
            ScriptedReboot::Never => None,
        }
    }

    /// Stops a node. It boots again only with `boot`, which draws the time that this takes.
    pub fn switch_power(&mut self, node: &Value, now: DateTime<Utc>, boot: Option<&mut Rng>) {
        let name = text(node, "/metadata/name");
        let back_at = boot.and_then(|rng| self.boot_ends(name, now, rng));
        let cause = OutageCause::Reboot(self.installed(node));
        let Some(Host::Down(outage)) = self.hosts.get_mut(name) else {
            let outage = KubeletOutage::new(now, back_at);
            return self.silence(name, KubeletOutage { cause, ..outage });
        };
        // The grace period goes on, and so does a boot into another release.
        outage.back_at = back_at;
        if outage.reboot_began().is_none() {
            outage.cause = cause;
        }
        self.wake("kubelets");
    }

    /// Freezes a node, with its kubelet, until `back_at`.
    pub(super) fn freeze(
        &mut self,
        node: &str,
        now: DateTime<Utc>,
        back_at: Option<DateTime<Utc>>,
    ) {
        self.silence(node, KubeletOutage::new(now, back_at));
    }

    /// Cuts a node's power until `back_at`.
    pub(super) fn lose_power(
        &mut self,
        node: &str,
        now: DateTime<Utc>,
        back_at: Option<DateTime<Utc>>,
    ) {
        let cause =
            OutageCause::NoPower(self.outage(node).and_then(|it| it.next_release().cloned()));
        let outage = KubeletOutage::new(now, back_at);
        self.silence(node, KubeletOutage { cause, ..outage });
        self.wake("central");
    }

    /// Stops a node's kubelet until `back_at`, and leaves its containers running.
    pub(super) fn stop_kubelet(
        &mut self,
        node: &str,
        now: DateTime<Utc>,
        back_at: Option<DateTime<Utc>>,
    ) {
        let cause = OutageCause::Stopped;
        let outage = KubeletOutage::new(now, back_at);
        self.silence(node, KubeletOutage { cause, ..outage });
        self.wake("central");
    }

    /// Ends a node's outage, as a person at its console would. A machine that is off must boot first.
    pub(super) fn repair(&mut self, node: &str, now: DateTime<Utc>) {
        let boot = minutes(self.shape.timing.reboot_minutes);
        if let Some(Host::Down(outage)) = self.hosts.get_mut(node) {
            outage.back_at = Some(if outage.is_off() { now + boot } else { now });
        }
        self.wake("kubelets");
    }

    /// `None` if the node's kubelet runs.
    pub fn outage(&self, node: &str) -> Option<&KubeletOutage> {
        match self.hosts.get(node)? {
            Host::Down(outage) => Some(outage),
            Host::Up | Host::Stranded | Host::Starting { .. } => None,
        }
    }

    /// Whether a node's containers run, with or without their kubelet.
    pub fn runs_containers(&self, node: &str) -> bool {
        self.outage(node).is_none_or(KubeletOutage::spares_containers)
    }

    fn silence(&mut self, node: &str, outage: KubeletOutage) {
        // If the only node is down, nothing is left to detect it.
        let alone = self.hosts.count() == 1;
        let outage = KubeletOutage { shown: alone, evicted: alone, ..outage };
        self.hosts.insert(node.to_owned(), Host::Down(outage));
        self.wake("kubelets");
        self.wake("power");
    }

    /// Starts reboots scheduled on the nodes themselves. A unit for another boot id does nothing.
    fn reboot_by_units(&mut self, cx_now: DateTime<Utc>, informer: &Informer, rng: &mut Rng) {
        for (node, unit) in self.units.take_due(cx_now) {
            let Some(object) = informer.nodes.get(&node) else {
                continue;
            };
            let is_up = self.runs_containers(&node);
            let boot_id = text(object, "/status/nodeInfo/bootID");
            if (is_up || unit.hard) && unit.boot_id.is_none_or(|named| named == boot_id) {
                let release = self.installed(object);
                let store = self.api.store();
                store.note_disruption(Kind::Reboot, &node, "", Cause::Client);
                self.reboot(&node, release, cx_now, rng);
            }
        }
    }

    /// The release that a node runs.
    pub fn installed(&self, node: &Value) -> Release {
        let kubelet = text(node, "/status/nodeInfo/kubeletVersion");
        let known =
            self.graph.releases.iter().find(|release| release.kubelet() == kubelet).cloned();
        known.unwrap_or_else(|| Release::unlisted(&self.shape.version))
    }

    /// Whether a node's kubelet is reporting.
    pub fn is_up(&self, node: &str) -> bool {
        matches!(self.hosts.get(node), Some(Host::Up))
    }
}

/// All kubelets, and the control plane's view of them.
pub struct Kubelets {
    rng: Rng,
    /// Whether the API is down.
    api_away: bool,
}

impl Kubelets {
    pub fn new(rng: Rng) -> Self {
        Self { rng, api_away: false }
    }

    /// Takes the API down during control-plane reboots, if the shape enables that, and restores it.
    fn follow_api(&mut self, cx: &mut ReconcileContext<'_>) {
        let single = cx.shared.shape.control_plane == 1;
        let takes = single || cx.shared.shape.api_outage_on_master_reboot;
        let away = |host: &Host| match host {
            Host::Down(outage) => {
                matches!(outage.cause, OutageCause::Reboot(_))
                    && (single || cx.now < outage.since + FAILOVER)
            }
            Host::Starting { .. } => single,
            Host::Up | Host::Stranded => false,
        };
        let masters = || cx.informer.masters.iter().filter_map(|node| cx.shared.hosts.get(node));
        // etcd is unavailable without quorum.
        let down =
            masters().filter(|host| matches!(host, Host::Down(outage) if outage.is_off())).count();
        let away = (takes && masters().any(away))
            || down * 2 > masters().count()
            || cx.shared.faults.api_away();
        if away == self.api_away {
            return;
        }
        self.api_away = away;
        cx.shared.api.set_reachable(!away);
        let mut ledger = cx.shared.ledger();
        if away {
            ledger.api_outages.push(ApiOutage { from: cx.now, to: None });
        } else if let Some(last) = ledger.api_outages.last_mut() {
            last.to = Some(cx.now);
        }
    }

    fn step(&mut self, cx: &mut ReconcileContext<'_>, node: &str, host: Host) -> Host {
        let now = cx.now;
        match host {
            Host::Up => Host::Up,
            // OpenShift SDN needs no bridge.
            Host::Stranded
                if !cx.shared.both_plugins && cx.deployed_plugin() == NetworkPlugin::Sdn =>
            {
                self.connect(cx, node, NetworkPlugin::Sdn)
            }
            Host::Stranded => Host::Stranded,
            Host::Down(outage) if outage.back_at.is_some_and(|at| at <= now) => {
                self.come_back(cx, node, &outage)
            }
            Host::Down(mut outage) => {
                if !outage.shown && outage.since + GRACE <= now {
                    show_unreachable(cx, node);
                    outage.shown = true;
                }
                if !outage.evicted && outage.since + GRACE + TOLERATION <= now {
                    evict_all(cx, node);
                    outage.evicted = true;
                }
                Host::Down(outage)
            }
            Host::Starting { ready_at } if ready_at <= now => {
                show_ready(cx, node, true);
                Host::Up
            }
            Host::Starting { ready_at } => Host::Starting { ready_at },
        }
    }

    fn come_back(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        outage: &KubeletOutage,
    ) -> Host {
        if !outage.is_off() {
            show_ready(cx, node, false);
            return Host::Up;
        }
        if outage.is_unpowered() {
            fail_bare_pods(cx, node);
        }
        let installed = || {
            let object = cx.informer.nodes.get(node);
            cx.shared.installed(object.map_or(&Value::Null, |it| it))
        };
        let release = outage.next_release().cloned().unwrap_or_else(installed);
        let is_openshift = cx.shared.shape.kube_ovn.is_none();
        let rhel = rhel_boot(cx, node);
        let release = rhel.as_ref().map_or(&release, |rhel| &rhel.release);
        let kubelet_starts = rhel.as_ref().is_none_or(|rhel| rhel.kubelet_starts);
        let boot_id = self.rng.uuid().to_string();
        let unreported = (!kubelet_starts).then(|| boot_id.clone());
        cx.shared.units.set_unreported_boot(node, unreported);
        let now = cx.now;
        let [before, max_pods] =
            ["currentConfig", "desiredConfig"].map(|key| max_pods_of(cx, node, key));
        let fresh = cx.modify(&NODES, None, node, |n| {
            if kubelet_starts {
                show_max_pods(n, before, max_pods);
                n["status"]["nodeInfo"]["bootID"] = json!(boot_id);
                if is_openshift {
                    install(n, release);
                }
                show_network_not_ready(n, now);
            }
        });
        if let Some(fresh) = &fresh {
            let config = annotation(fresh, &mco("desiredConfig")).to_owned();
            let scripted =
                outage.scripted || outage.next_release().is_none() || for_added_config(cx, fresh);
            let reboot = Reboot {
                node: node.to_owned(),
                at: now,
                boot_id,
                config,
                version: release.version.clone(),
                max_pods,
                scripted,
            };
            note_reboot(cx, reboot);
        }
        let booted = outage.reboot_began().map_or(now, |at| at + SHUTDOWN);
        cx.shared.units.boot(node, booted);
        if !kubelet_starts {
            return Host::Down(KubeletOutage {
                cause: OutageCause::Silence,
                back_at: None,
                ..outage.clone()
            });
        }
        if cx.shared.faults.boots_again(node) {
            let back_at = Some(now + minutes(cx.shared.shape.timing.reboot_minutes));
            let cause = OutageCause::Reboot(release.clone());
            return Host::Down(KubeletOutage {
                cause,
                scripted: true,
                ..KubeletOutage::new(now, back_at)
            });
        }
        let config = fresh.as_deref().map_or("", |node| annotation(node, &mco("desiredConfig")));
        self.choose_plugin(cx, node, config)
    }

    /// Starts the plugin that a host has booted for with this config, if it can.
    fn choose_plugin(&mut self, cx: &mut ReconcileContext<'_>, node: &str, config: &str) -> Host {
        let prepared =
            cx.store.get(&MACHINECONFIGS, None, config).and_then(|config| prepared_for(&config));
        // With both plugins deployed, multus chooses by whether the host has `br-ex`.
        let plugin =
            prepared.filter(|_| cx.shared.both_plugins).unwrap_or_else(|| cx.deployed_plugin());
        // For any other plugin `configure-ovs.sh` removes `br-ex`, without which OVN-Kubernetes
        // does not start.
        if plugin == NetworkPlugin::Ovn && prepared.is_some_and(|found| found != plugin) {
            cx.shared.ledger().boots_without_bridge.push(node.to_owned());
            return Host::Stranded;
        }
        if plugin == NetworkPlugin::Ovn && is_held_by_policy(cx, node) {
            return Host::Stranded;
        }
        self.connect(cx, node, plugin)
    }

    /// Starts a plugin on a host that has booted.
    fn connect(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        plugin: NetworkPlugin,
    ) -> Host {
        let was = cx.shared.plugins.insert(node.to_owned(), plugin);
        cx.shared.stranded.remove(node);
        if was.is_some_and(|was| was != plugin) && cx.shared.faults.strands_pods(node) {
            cx.shared.stranded.insert(node.to_owned());
        }
        Host::Starting { ready_at: cx.in_seconds(self.rng.range(20..50)) }
    }
}

fn note_reboot(cx: &mut ReconcileContext<'_>, reboot: Reboot) {
    if !reboot.scripted && !cx.informer.masters.contains(&reboot.node) {
        let elapsed = cx.now - cx.shared.started;
        cx.shared.faults.note_update(&reboot.node, elapsed);
        cx.shared.wake("disruptions");
    }
    cx.shared.ledger().reboots.push(reboot);
}

/// Tells the API server which kubelets and pods it can't reach.
fn publish_reach(cx: &ReconcileContext<'_>) {
    let mut kubelets = BTreeMap::new();
    for (node, host) in cx.shared.hosts.not_up() {
        if let Host::Down(outage) = host
            && outage.back_at.is_none_or(|at| at > cx.now)
        {
            kubelets.insert(node.clone(), outage.unreachable());
        }
    }
    let mut without_pod_network = BTreeSet::new();
    if cx.shared.switched.is_some() {
        let nodes = cx.informer.nodes.keys();
        without_pod_network.extend(nodes.filter(|node| !cx.has_pod_network(node)).cloned());
    }
    cx.store.reach.publish(kubelets, without_pod_network);
}

/// `maxPods` in the config that one of a node's annotations names.
fn max_pods_of(cx: &ReconcileContext<'_>, node: &str, key: &str) -> u32 {
    let node = cx.informer.nodes.get(node);
    node.and_then(|n| cx.store.get(&MACHINECONFIGS, None, annotation(n, &mco(key))))
        .map_or(DEFAULT_MAX_PODS, |config| max_pods(&config))
}

/// Reports a kubelet that is up and waiting for its network plugin.
fn show_network_not_ready(node: &mut Value, now: DateTime<Utc>) {
    let waiting = "container runtime network not ready: NetworkReady=false \
         reason:NetworkPluginNotReady";
    kubelet_conditions(node, now);
    set_condition(node, "Ready", &ConditionValue::new("False", "KubeletNotReady", waiting), now);
    beat(node, now);
}

/// Whether a node network policy configures the host's default-route interface, which prevents
/// creating `br-ex` on it.
fn is_held_by_policy(cx: &ReconcileContext<'_>, node: &str) -> bool {
    let Some(state) = cx.store.get(&NODENETWORKSTATES, None, node) else {
        return false;
    };
    let routes = state
        .pointer("/status/currentState/routes/running")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let over = routes
        .filter(|route| route["destination"] == "0.0.0.0/0")
        .map(|route| text(route, "/next-hop-interface"));
    let over: Vec<&str> = over.collect();
    cx.store.list(&NODENETWORKCONFIGURATIONPOLICIES).iter().any(|policy| {
        let interfaces = policy
            .pointer("/spec/desiredState/interfaces")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        interfaces.into_iter().any(|interface| over.contains(&text(interface, "/name")))
    })
}

/// Whether a node rebooted only for a machine config that the scenario added.
fn for_added_config(cx: &ReconcileContext<'_>, node: &Value) -> bool {
    let config = |key: &str| cx.store.get(&MACHINECONFIGS, None, annotation(node, &mco(key)));
    let (Some(old), Some(new)) = (config("currentConfig"), config("desiredConfig")) else {
        return false;
    };
    differ_by_script(&old, &new)
}

impl Controller for Kubelets {
    fn name(&self) -> &'static str {
        "kubelets"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        // A node starts the pods scheduled on it.
        !change_set.nodes.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        cx.shared.reboot_by_units(cx.now, cx.informer, &mut self.rng);
        // A node must be within reach before its object says so.
        publish_reach(cx);
        for (node, host) in cx.shared.hosts.not_up().clone() {
            let next = self.step(cx, &node, host);
            cx.shared.hosts.insert(node, next);
        }
        for node in &cx.change_set.nodes {
            if !cx.informer.nodes.contains_key(node) {
                cx.shared.hosts.remove(node);
                collect_pods(cx, node);
            } else if cx.shared.hosts.get(node).is_none() {
                cx.shared.hosts.insert(node.clone(), Host::Up);
            }
        }
        let is_off = |host: &Host| matches!(host, Host::Down(outage) if outage.is_off());
        cx.shared.units.note_off(
            cx.shared
                .hosts
                .not_up()
                .iter()
                .filter(|(_, h)| is_off(h))
                .map(|(node, _)| node.clone())
                .collect(),
        );
        publish_reach(cx);
        self.follow_api(cx);
        let failover = |outage: &KubeletOutage| {
            Some(outage.since + FAILOVER).filter(|at| self.api_away && *at > cx.now)
        };
        cx.shared.hosts.not_up().values().fold(
            cx.shared.units.next_due(),
            |next, host| match host {
                Host::Up | Host::Stranded => next,
                Host::Down(outage) => earlier(next, earlier(outage.due(), failover(outage))),
                Host::Starting { ready_at } => earlier(next, Some(*ready_at)),
            },
        )
    }
}

/// Adds a taint if it is missing.
pub fn add_taint(node: &mut Value, key: &str, effect: &str) {
    if !node["spec"]["taints"].is_array() {
        node["spec"]["taints"] = json!([]);
    }
    let Some(taints) = node["spec"]["taints"].as_array_mut() else {
        return;
    };
    if !taints.iter().any(|t| t["key"] == key && t["effect"] == effect) {
        taints.push(json!({ "key": key, "effect": effect }));
    }
}

/// Removes all taints with a key, and the list if it becomes empty.
pub fn remove_taints(node: &mut Value, key: &str) {
    let Some(spec) = node["spec"].as_object_mut() else {
        return;
    };
    let Some(taints) = spec.get_mut("taints").and_then(Value::as_array_mut) else {
        return;
    };
    taints.retain(|t| t["key"] != key);
    if taints.is_empty() {
        spec.remove("taints");
    }
}
