//! The machine-config operator: renders pools, and takes their nodes through drain, new image,
//! reboot.

mod choices;
mod configs;
mod daemons;
mod drain;
mod generator;
mod image;
mod lanes;
mod membership;
mod operator;
mod passes;
mod pinned;
mod playbook;
mod pool;
mod registries;
mod settings;
mod status;
mod sync;
mod tickets;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::hosts::{add_taint, remove_taints};
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::systems::find_release;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::releases::rules::RULES;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{
    CLUSTEROPERATORS, CONFIGMAPS, MACHINECONFIGPOOLS, MACHINECONFIGS, MACHINEOSBUILDS,
    MACHINEOSCONFIGS, NETWORKS_CONFIG, NODES, PROXIES,
};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{ConditionValue, annotation, name, set_condition, text};
use windlass_sim_common::world::network::{CLUSTER, Network, NodeNetworkConfig};
use windlass_sim_common::world::pools::{WAITING_TAINT, spell_out_conditions};
use windlass_sim_common::world::render::{
    GENERATED_BY, configuration, controller_version, rendered_object, selected,
};

use choices::Choices;
use configs::{ConfigChange, release};
use daemons::Daemons;
use generator::{Generator, is_outdated};
use image::Image;
use membership::{PoolAssignments, apply_labels, boot_pool};
use passes::{Passes, silent_daemons};
use status::StatusWriter;
use sync::{Choice, SYNC_DELAY, Step, Steps};
use tickets::Refusal;

pub use pinned::PinnedImages;
pub use playbook::Playbooks;

/// Seconds that a pool's status stays stale (green) after a new config is rendered.
const STALE_SECONDS: std::ops::Range<u64> = 10..60;

pub struct Mco {
    rng: Rng,
    pools: BTreeMap<String, PoolSync>,
    membership: PoolAssignments,
    generator: Generator,
    passes: Passes,
    /// The release whose templates the controller renders from.
    controller: String,
    /// Whether the operator's status holds until an object changes.
    is_reported: bool,
    choices: Choices,
    daemons: Daemons,
    /// The first `status.noProxy` of the Proxy, which counts as part of the templates.
    installed_no_proxy: String,
}

/// The operator's per-pool state.
#[derive(Default)]
struct PoolSync {
    uid: Value,
    /// The last observed `spec.machineConfigSelector` and `spec.nodeSelector`.
    selectors: [Value; 2],
    /// The pool's latest rendered config, as seen by the node controller.
    target: String,
    /// The last observed generation.
    generation: Value,
    /// When the next config is rendered.
    render_at: Option<DateTime<Utc>>,
    /// When the next sync begins, unless one is still under way.
    sync_at: Option<DateTime<Utc>>,
    steps: Steps,
    status: StatusWriter,
    /// Set if the last sync was refused a node.
    refusal: Option<Refusal>,
}

impl PoolSync {
    /// When a sync takes its next step, or else begins.
    fn sync_due(&self) -> Option<DateTime<Utc>> {
        let retry_at = self.refusal.as_ref().and_then(Refusal::retry_at);
        self.steps.due().or(earlier(self.sync_at, retry_at))
    }
}

impl Mco {
    pub fn new(rng: Rng) -> Self {
        Self {
            generator: Generator::new(rng.fork("generator")),
            rng,
            pools: BTreeMap::new(),
            membership: PoolAssignments::default(),
            passes: Passes::default(),
            controller: String::new(),
            is_reported: false,
            choices: Choices::default(),
            daemons: Daemons::default(),
            installed_no_proxy: String::new(),
        }
    }
}

impl Controller for Mco {
    fn name(&self) -> &'static str {
        "mco"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        let tables = [
            &MACHINECONFIGPOOLS,
            &MACHINECONFIGS,
            &MACHINEOSCONFIGS,
            &MACHINEOSBUILDS,
            &PROXIES,
            &CONFIGMAPS,
            &CLUSTEROPERATORS,
            &NETWORKS_CONFIG,
        ];
        let mut tables = tables.into_iter().chain(RULES.map(|(kind, _)| kind));
        let is_refused = self.pools.values().any(|pool| pool.refusal.is_some());
        !change_set.nodes.is_empty()
            || tables.any(|r| change_set.of(r))
            || settings::have_changed(change_set)
            || is_refused && tickets::may_have_changed(change_set)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let revision = cx.store.revision();
        let own = release(cx);
        let is_redeployed = self.update_controller(cx, &own);
        let release = find_release(cx, &self.controller);
        let pools = cx.store.list(&MACHINECONFIGPOOLS);
        let reshaped = self.forget_deleted(cx, &pools) | self.track_new_pools(&pools);
        registries::sync(cx, &release);
        let reconfigured = reshaped || settings::have_changed(cx.change_set);
        if reconfigured || cx.change_set.of(&MACHINECONFIGPOOLS) {
            settings::report(cx, &pools);
        }
        let recovered = self.generator.step(cx, &pools, &release);
        if [&MACHINECONFIGS, &CONFIGMAPS, &NETWORKS_CONFIG, &PROXIES]
            .iter()
            .any(|r| cx.change_set.of(r))
            || reconfigured
            || recovered
            || is_redeployed
        {
            self.plan_renders(cx, &pools, &release);
            configs::check_node_configs(cx);
        }
        self.render_due(cx, &pools, &release);
        let touched = self.membership.follow(cx, &pools, reshaped);
        if reshaped || self.concerns(cx.change_set) {
            for node in self.choices.follow(cx, &pools, &self.membership) {
                self.daemons.tell(node, cx.now);
            }
        }
        self.daemons.step(cx, &self.membership, &mut self.rng);
        for pool in &pools {
            self.queue_sync(cx, pool, &touched);
            self.sync(cx, name(pool), &release);
        }
        let mut timeout = None;
        if !self.is_reported || self.concerns(cx.change_set) || cx.store.revision() != revision {
            timeout = operator::report(cx, &own, &mut self.passes);
            self.is_reported = timeout.is_none();
        }
        let due = earlier(timeout, self.generator.due());
        let pools = self
            .pools
            .values()
            .fold(due, |due, p| earlier(due, earlier(p.render_at, p.sync_due())));
        earlier(pools, self.daemons.due())
    }
}

fn selectors(pool: &Value) -> [&Value; 2] {
    ["machineConfigSelector", "nodeSelector"].map(|key| &pool["spec"][key])
}

impl Mco {
    /// The controller gets a release only after every daemon has; returns whether it got one.
    fn update_controller(&mut self, cx: &ReconcileContext<'_>, own: &Release) -> bool {
        if self.controller.is_empty() {
            self.controller.clone_from(&own.version);
        }
        if self.controller == own.version || !silent_daemons(cx).is_empty() {
            return false;
        }
        self.controller.clone_from(&own.version);
        true
    }

    /// Drops deleted pools and their rendered configs; returns whether there were any.
    fn forget_deleted(&mut self, cx: &ReconcileContext<'_>, pools: &[Arc<Value>]) -> bool {
        let lives = |state: &PoolSync| pools.iter().any(|p| p["metadata"]["uid"] == state.uid);
        let gone: Vec<Value> =
            self.pools.values().filter(|s| !lives(s)).map(|s| s.uid.clone()).collect();
        self.pools.retain(|_, state| !gone.contains(&state.uid));
        for uid in &gone {
            configs::collect(cx, uid);
        }
        !gone.is_empty()
    }

    /// Records new pools and changed selectors; returns whether there were any.
    fn track_new_pools(&mut self, pools: &[Arc<Value>]) -> bool {
        let mut met = false;
        for pool in pools {
            let state = self.pools.entry(name(pool).to_owned()).or_default();
            let selectors = selectors(pool);
            if state.uid != pool["metadata"]["uid"] {
                state.uid = pool["metadata"]["uid"].clone();
                state.generation = pool["status"]["observedGeneration"].clone();
                text(pool, "/spec/configuration/name").clone_into(&mut state.target);
            } else if state.selectors.each_ref() == selectors {
                continue;
            }
            state.selectors = selectors.map(Value::clone);
            met = true;
        }
        met
    }

    fn network(&mut self, cx: &ReconcileContext<'_>) -> NodeNetworkConfig {
        let mut network = Network::read(cx.store).rendered();
        let proxy = cx.store.get(&PROXIES, None, CLUSTER).unwrap_or_default();
        let no_proxy = text(&proxy, "/status/noProxy");
        if self.installed_no_proxy.is_empty() {
            no_proxy.clone_into(&mut self.installed_no_proxy);
        } else if self.installed_no_proxy != no_proxy {
            network.no_proxy = Some(blake3::hash(no_proxy.as_bytes()));
        }
        network
    }

    /// Detects pools whose sources or templates changed.
    fn plan_renders(&mut self, cx: &ReconcileContext<'_>, pools: &[Arc<Value>], release: &Release) {
        let configs = cx.store.list(&MACHINECONFIGS);
        let network = self.network(cx);
        for pool in pools {
            let sources =
                selected(&pool["spec"]["machineConfigSelector"], configs.iter().map(|mc| &**mc));
            let Some(state) = self.pools.get_mut(name(pool)) else {
                continue;
            };
            if settings::hold_up(cx, pool, release) {
                state.render_at = None;
                continue;
            }
            let failure = render_failure(&sources, release);
            show_render(cx, pool, failure.as_deref(), self.generator.is_recovering());
            if failure.is_some() {
                state.render_at = None;
                continue;
            }
            let rendered = rendered_object(name(pool), &sources, release, network);
            if configuration(&rendered, &sources) == pool["spec"]["configuration"] {
                state.render_at = None;
            } else if state.render_at.is_none() {
                state.render_at = Some(cx.in_seconds(self.rng.range(5..20)));
            }
        }
    }

    /// Renders configs, even for paused pools, whose nodes then wait.
    fn render_due(&mut self, cx: &ReconcileContext<'_>, pools: &[Arc<Value>], release: &Release) {
        let network = self.network(cx);
        for pool in pools {
            let Some(state) = self.pools.get_mut(name(pool)) else {
                continue;
            };
            if state.render_at.take_if(|at| *at <= cx.now).is_none() {
                continue;
            }
            let configs = cx.store.list(&MACHINECONFIGS);
            let sources =
                selected(&pool["spec"]["machineConfigSelector"], configs.iter().map(|mc| &**mc));
            let mut rendered = rendered_object(name(pool), &sources, release, network);
            rendered["metadata"]["ownerReferences"] = json!([{
                "apiVersion": "machineconfiguration.openshift.io/v1",
                "kind": "MachineConfigPool",
                "name": name(pool),
                "uid": pool["metadata"]["uid"],
                "controller": true,
                "blockOwnerDeletion": true,
            }]);
            let spec = configuration(&rendered, &sources);
            cx.create(&MACHINECONFIGS, rendered);
            cx.modify(&MACHINECONFIGPOOLS, None, name(pool), |p| {
                p["spec"]["configuration"] = spec;
            });
        }
    }

    /// Schedules a pool's sync if the pool or one of its nodes has changed.
    fn queue_sync(&mut self, cx: &ReconcileContext<'_>, pool: &Value, touched: &BTreeSet<String>) {
        let Some(state) = self.pools.get_mut(name(pool)) else {
            return;
        };
        let target = text(pool, "/spec/configuration/name");
        if state.target != target {
            // A pool that never had a config has no stale status.
            state.sync_at = Some(if state.target.is_empty() {
                cx.now + SYNC_DELAY
            } else {
                cx.in_seconds(self.rng.range(STALE_SECONDS))
            });
            target.clone_into(&mut state.target);
        }
        // A pool's image also depends on other objects.
        let reimaged = cx.change_set.of(&MACHINEOSCONFIGS) || cx.change_set.of(&MACHINEOSBUILDS);
        let respecified = state.generation != pool["metadata"]["generation"];
        if respecified || reimaged || touched.contains(name(pool)) {
            state.generation = pool["metadata"]["generation"].clone();
            state.sync_at.get_or_insert(cx.now + SYNC_DELAY);
        }
        if let Some(refusal) = &mut state.refusal {
            if tickets::may_have_changed(cx.change_set) {
                refusal.schedule_retry(cx.now);
            }
            // A write to the metadata changes no generation, but also cuts the back-off short.
            let mut written = cx.change_set.keys(&MACHINECONFIGPOOLS);
            if written.any(|(_, written)| written == name(pool)) {
                state.sync_at.get_or_insert(cx.now + SYNC_DELAY);
            }
        }
    }

    /// Begins a pool's sync if it is due, and takes the steps that are.
    fn sync(&mut self, cx: &ReconcileContext<'_>, pool_name: &str, release: &Release) {
        let Some(state) = self.pools.get_mut(pool_name) else {
            return;
        };
        let begins = state.steps.due().is_none() && state.sync_due().is_some_and(|at| at <= cx.now);
        if begins {
            state.sync_at.take_if(|at| *at <= cx.now);
            state.refusal = None;
        }
        let mut steps = std::mem::take(&mut state.steps);
        let mut refusal = state.refusal.take();
        if begins
            && let Some(pool) = cx.store.get(&MACHINECONFIGPOOLS, None, pool_name)
            && !text(&pool, "/spec/configuration/name").is_empty()
        {
            let members = self.membership.nodes_of(pool_name);
            let nodes: Vec<_> = members.values().map(Arc::as_ref).collect();
            let image = Image::of_pool(cx, &pool);
            steps = Steps::plan(&pool, &nodes, &image, |it| boot_pool(cx, it), cx.now);
        }
        while let Some(step) = steps.take_due(cx.now) {
            match step {
                Step::Taint(nodes) => set_taints(cx, &nodes),
                Step::Label { node, pool } => apply_labels(cx, &node, &pool),
                Step::Choose(choice) if tickets::refuses(cx, &choice) => {
                    steps.stop_choosing(cx.now);
                    refusal = Some(Refusal::new(cx.now));
                }
                Step::Choose(choice) => self.choose(cx, pool_name, choice),
                Step::Count => {
                    let nodes = self.membership.nodes_of(pool_name);
                    steps = Steps::report(nodes, release.ordinal(), cx.now);
                }
                Step::Report(nodes) => {
                    let state = self.pools.entry(pool_name.to_owned()).or_default();
                    state.status.report(cx, pool_name, &nodes, release);
                }
            }
        }
        if let Some(state) = self.pools.get_mut(pool_name) {
            state.steps = steps;
            state.refusal = refusal;
        }
    }

    fn choose(&mut self, cx: &ReconcileContext<'_>, pool: &str, choice: Choice) {
        // A client may have been quicker, or another pool that the node has moved to.
        if self.daemons.is_updating(&choice.node) {
            return;
        }
        let change = || configs::change_on(cx, &choice.node, &choice.target.config);
        if pool == "master" && change() != (ConfigChange::Reload { drains: false }) {
            // The drain of a control-plane node moves the controller's pod.
            self.generator.restart(cx.now);
        }
        self.choices.write(cx, choice);
    }
}

fn set_taints(cx: &ReconcileContext<'_>, nodes: &[(String, bool)]) {
    for (node, is_waiting) in nodes {
        cx.modify(&NODES, None, node, |n| {
            if *is_waiting {
                add_taint(n, WAITING_TAINT, "PreferNoSchedule");
            } else {
                remove_taints(n, WAITING_TAINT);
            }
        });
    }
}

/// Why a pool's sources do not render.
fn render_failure(sources: &[&Value], release: &Release) -> Option<String> {
    if sources.is_empty() {
        return Some("no MachineConfigs found matching selector".to_owned());
    }
    let outdated = sources.iter().find(|mc| is_outdated(mc, release))?;
    Some(format!(
        "could not generate rendered MachineConfig: Ignoring MC {} generated by older version {} \
         (my version: {})",
        name(outdated),
        annotation(outdated, GENERATED_BY),
        controller_version(release)
    ))
}

/// Reports whether a pool's sources rendered. If `Degraded` lingers, it outlasts the failure.
fn show_render(cx: &ReconcileContext<'_>, pool: &Value, failure: Option<&str>, lingers: bool) {
    let pool = name(pool);
    let value = failure.map_or_else(ConditionValue::no, |why| {
        let message = format!("Failed to render configuration for pool {pool}: {why}");
        ConditionValue::new("True", "", message)
    });
    cx.modify(&MACHINECONFIGPOOLS, None, pool, |p| {
        set_condition(p, "RenderDegraded", &value, cx.now);
        if failure.is_some() || !lingers {
            pool::show_degraded(p, cx.now);
        }
        spell_out_conditions(p);
    });
}
