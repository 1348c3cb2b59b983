//! PinnedImageSets: the pools that take them, the pulls on the nodes, and the MachineConfigNodes
//! that report those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::pulls::BACK_OFF;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::scenario::WorldFault;
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{
    CONFIGMAPS, MACHINECONFIGNODES, MACHINECONFIGPOOLS, PINNEDIMAGESETS,
};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, condition_is, name, put, selects, set_condition, text,
};
use windlass_sim_common::world::pools::{mco, offer_pinned_images, spell_out_conditions};

use super::pool::{PINNING_DEGRADED, pool_of, show_degraded};

/// From a change of the sets until a node reports it.
const NOTICED_AFTER: TimeDelta = TimeDelta::seconds(5);
/// The daemon reports a longer pull as an error, and goes on with it.
const TIMEOUT: TimeDelta = TimeDelta::minutes(2);
const TIMED_OUT: &str = "requeue: prefetching images incomplete after timeout: 2m0s";
/// A pull takes this long, and more for each image. The control plane pulls fewer at once.
const BASE_SECONDS: u64 = 90;
const SECONDS_PER_IMAGE: u64 = 20;

#[derive(Default)]
pub struct PinnedImages {
    is_offered: bool,
    pools: Vec<String>,
    nodes: BTreeMap<String, Prefetch>,
    /// The nodes that have sets still to pull.
    busy: BTreeSet<String>,
}

/// A set's uid and generation.
type SetVersion = (String, u64);

#[derive(Default)]
struct Prefetch {
    pool: String,
    wanted: Vec<SetVersion>,
    pulled: BTreeSet<SetVersion>,
    /// When the current pull shows and when it ends; `None` before it begins and after it failed.
    span: Option<(DateTime<Utc>, DateTime<Utc>)>,
    error: Option<String>,
    has_failed: bool,
}

impl Controller for PinnedImages {
    fn name(&self) -> &'static str {
        "pinned-images"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        if !self.is_offered {
            return change_set.of(&CONFIGMAPS);
        }
        !change_set.nodes.is_empty()
            || change_set.of(&MACHINECONFIGPOOLS)
            || change_set.of(&PINNEDIMAGESETS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.is_offered = self.is_offered || offer_pinned_images(cx.store, &super::release(cx));
        if !self.is_offered {
            return None;
        }
        let pools = cx.store.list(&MACHINECONFIGPOOLS);
        let sets = cx.store.list(&PINNEDIMAGESETS);
        let names: Vec<String> = pools.iter().map(|pool| name(pool).to_owned()).collect();
        let sets_changed = cx.change_set.of(&PINNEDIMAGESETS);
        let was_busy = !self.busy.is_empty();
        let mut nodes = std::mem::take(&mut self.busy);
        nodes.extend(cx.change_set.nodes.iter().cloned());
        if sets_changed || names != self.pools {
            nodes.extend(cx.informer.nodes.keys().cloned());
        }
        self.pools = names;
        let mut due = None;
        for node in &nodes {
            due = earlier(due, self.sync_node(cx, node, &pools, &sets));
        }
        if sets_changed || was_busy || !sets.is_empty() {
            for pool in &pools {
                self.report_pool(cx, pool, &sets);
            }
        }
        due
    }
}

impl PinnedImages {
    fn sync_node(
        &mut self,
        cx: &ReconcileContext<'_>,
        node: &str,
        pools: &[Arc<Value>],
        sets: &[Arc<Value>],
    ) -> Option<DateTime<Utc>> {
        let object = cx.informer.nodes.get(node);
        let home = object.and_then(|object| pool_of(pools, object));
        let pool = pools.iter().find(|pool| Some(name(pool)) == home);
        let Some((object, pool)) = object.zip(pool) else {
            if self.nodes.remove(node).is_some() {
                let any = Preconditions::default();
                if let Err(error) = cx.store.delete(&MACHINECONFIGNODES, None, node, &any) {
                    tracing::debug!(%error, "a MachineConfigNode was already gone");
                }
            }
            return None;
        };
        let sets = sets_of(pool, sets);
        let prefetch = self.nodes.entry(node.to_owned()).or_default();
        name(pool).clone_into(&mut prefetch.pool);
        let due = prefetch.step(cx, node, &sets);
        if !prefetch.is_done() {
            self.busy.insert(node.to_owned());
        }
        if cx.store.get(&MACHINECONFIGNODES, None, node).is_none() {
            cx.create(&MACHINECONFIGNODES, json!({ "metadata": { "name": node } }));
        }
        cx.modify(&MACHINECONFIGNODES, None, node, |report| {
            show_config(report, object, name(pool), cx.now);
            if prefetch.span.is_none_or(|(shows, _)| shows <= cx.now) {
                prefetch.show(report, &sets, cx.now);
            }
        });
        due
    }

    fn report_pool(&self, cx: &ReconcileContext<'_>, pool: &Value, sets: &[Arc<Value>]) {
        let taken = sets_of(pool, sets).into_iter();
        let taken: Vec<Value> = taken.map(|set| json!({ "name": name(set) })).collect();
        let members = || self.nodes.values().filter(|node| node.pool == name(pool));
        // A node that does not list the set yet counts as updated.
        let is_updated =
            |node: &&Prefetch| node.is_done() || node.span.is_some_and(|(shows, _)| cx.now < shows);
        let is_degraded =
            members().any(|node| node.has_failed) && cx.shared.faults.log.strikes(degrades_pools);
        cx.modify(&MACHINECONFIGPOOLS, None, name(pool), |pool| {
            let taken = json!(Some(taken).filter(|taken| !taken.is_empty()));
            put(&mut pool["spec"], "pinnedImageSets", taken);
            let status = &mut pool["status"];
            let count = |key: &str| status[key].as_u64().unwrap_or(0);
            let unavailable = count("unavailableMachineCount");
            status["poolSynchronizersStatus"] = json!([{
                "poolSynchronizerType": "PinnedImageSets",
                "machineCount": members().count(),
                "updatedMachineCount": members().filter(is_updated).count(),
                "readyMachineCount": count("readyMachineCount"),
                "availableMachineCount": count("machineCount").saturating_sub(unavailable),
                "unavailableMachineCount": unavailable,
            }]);
            if is_degraded != condition_is(pool, PINNING_DEGRADED, "True") {
                let value = if is_degraded {
                    let reason = "one or more pinned image set is reporting degraded";
                    ConditionValue::new("True", reason, "")
                } else {
                    ConditionValue::no()
                };
                set_condition(pool, PINNING_DEGRADED, &value, cx.now);
                show_degraded(pool, cx.now);
                spell_out_conditions(pool);
            }
        });
    }
}

impl Prefetch {
    fn is_done(&self) -> bool {
        self.wanted.iter().all(|set| self.pulled.contains(set))
    }

    /// Returns when the pull next changes by itself.
    fn step(
        &mut self,
        cx: &ReconcileContext<'_>,
        node: &str,
        sets: &[&Value],
    ) -> Option<DateTime<Utc>> {
        let wanted: Vec<SetVersion> = sets.iter().map(|set| version_of(set)).collect();
        let is_pull_fault = |fault: &WorldFault| matches!(fault, WorldFault::PullFails { .. });
        let pinned = sets.iter().filter_map(|set| set["spec"]["pinnedImages"].as_array());
        let mut pinned = pinned.flatten().map(|image| text(image, "/name"));
        let absent = pinned.find(|image| cx.pull_on(node, image).is_err());
        let fails = cx.shared.faults.log.strikes(is_pull_fault) || absent.is_some();
        if wanted != self.wanted || self.has_failed && !fails {
            self.wanted = wanted;
            self.span = None;
            self.error = None;
            self.has_failed = false;
        }
        if self.is_done() {
            return None;
        }
        // Nothing tells of a refilled mirror.
        let retry = absent.map(|_| cx.now + BACK_OFF);
        if self.has_failed {
            return retry;
        }
        let missing = sets.iter().filter(|s| !self.pulled.contains(&version_of(s)));
        let images = missing.filter_map(|set| set["spec"]["pinnedImages"].as_array());
        let images: Vec<&Value> = images.flatten().collect();
        let slowness = 1 + u64::from(cx.informer.masters.contains(node));
        let seconds = BASE_SECONDS + SECONDS_PER_IMAGE * slowness * images.len() as u64;
        let fresh = (cx.now + NOTICED_AFTER, cx.in_seconds(seconds));
        let (shows, ends) = *self.span.get_or_insert(fresh);
        if fails && shows <= cx.now {
            let first = images.first().map_or("", |image| text(image, "/name"));
            let image = absent.unwrap_or(first);
            self.error = Some(format!(
                "failed to execute podman manifest inspect for {image:?}: exit status 125"
            ));
            self.has_failed = true;
            self.span = None;
            return retry;
        }
        if ends <= cx.now && cx.shared.is_up(node) {
            self.pulled.extend(self.wanted.iter().cloned());
            self.error = None;
            self.span = None;
            return None;
        }
        if shows + TIMEOUT <= cx.now {
            self.error = Some(TIMED_OUT.to_owned());
        }
        let steps = [shows, shows + TIMEOUT, ends].into_iter();
        steps.filter(|at| *at > cx.now).min()
    }

    fn show(&self, report: &mut Value, sets: &[&Value], now: DateTime<Utc>) {
        let entry = |set: &&Value| {
            let version = version_of(set);
            let mut entry = json!({ "name": name(set), "desiredGeneration": version.1 });
            if self.pulled.contains(&version) {
                entry["currentGeneration"] = json!(version.1);
            } else if let Some(error) = &self.error {
                entry["lastFailedGeneration"] = json!(version.1);
                entry["lastFailedGenerationError"] = json!(error);
            }
            entry
        };
        let entries: Vec<Value> = sets.iter().map(entry).collect();
        let entries = json!(Some(entries).filter(|entries| !entries.is_empty()));
        put(&mut report["status"], "pinnedImageSets", entries);
        let progressing = if self.is_done() {
            ConditionValue::new("False", "AsExpected", "All pinned image sets complete")
        } else {
            let message = format!("node is prefetching images: {}", name(report));
            ConditionValue::new("True", "ImagePrefetch", message)
        };
        let degraded = if self.error.is_some() {
            let message = "One or more PinnedImageSet is experiencing an error.";
            ConditionValue::new("True", "PrefetchFailed", message)
        } else {
            ConditionValue::new("False", "AsExpected", "All is good")
        };
        set_condition(report, "PinnedImageSetsProgressing", &progressing, now);
        set_condition(report, PINNING_DEGRADED, &degraded, now);
    }
}

fn degrades_pools(fault: &WorldFault) -> bool {
    matches!(fault, WorldFault::PullFails { degrades_pool, .. } if *degrades_pool)
}

fn version_of(set: &Value) -> SetVersion {
    let generation = set["metadata"]["generation"].as_u64().unwrap_or(1);
    (text(set, "/metadata/uid").to_owned(), generation)
}

/// A pool takes sets as it takes MachineConfigs, paused or not.
fn sets_of<'a>(pool: &Value, sets: &'a [Arc<Value>]) -> Vec<&'a Value> {
    let selector = &pool["spec"]["machineConfigSelector"];
    let is_taken =
        |set: &&Value| selector.is_object() && selects(selector, &set["metadata"]["labels"]);
    sets.iter().map(Arc::as_ref).filter(is_taken).collect()
}

fn show_config(report: &mut Value, node: &Value, pool: &str, now: DateTime<Utc>) {
    let [current, desired] =
        ["currentConfig", "desiredConfig"].map(|key| annotation(node, &mco(key)));
    report["spec"] = json!({
        "node": { "name": name(node) },
        "pool": { "name": pool },
        "configVersion": { "desired": desired },
    });
    report["status"]["configVersion"] = json!({ "current": current, "desired": desired });
    let updated = if current == desired {
        ConditionValue::new("True", "Updated", format!("Node {} Updated", name(node)))
    } else {
        ConditionValue::new("False", "Updated", "This node has not yet completed its update")
    };
    set_condition(report, "Updated", &updated, now);
}
