//! The scheduler: picks a node for a pod, or explains why none fits.

use std::sync::Arc;

use serde_json::Value;

use super::ReconcileContext;
use super::capacity::{Amount, NodeLoad};
use super::informer::CachedPod;
use crate::store::resources::{PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES};
use crate::world::json::{cordoned, label, node_ready, selects, text};
use crate::world::ovn_central::{crashes_on, is_central};
use crate::world::placement::{ZONE, affinity_holds, selects_node};

/// Counts of nodes that reject a pod, by reason.
#[derive(Default)]
struct FitErrors {
    selector: usize,
    volume: usize,
    apart: usize,
    cordoned: usize,
    not_ready: usize,
    cpu: usize,
    memory: usize,
    pods: usize,
}

impl FitErrors {
    fn sentence(&self, nodes: usize) -> String {
        let reasons = [
            (self.selector, "node(s) didn't match Pod's node affinity/selector"),
            (self.volume, "node(s) had volume node affinity conflict"),
            (self.apart, "node(s) didn't match pod anti-affinity rules"),
            (self.cordoned, "node(s) were unschedulable"),
            (self.not_ready, "node(s) were not ready"),
            (self.cpu, "Insufficient cpu"),
            (self.memory, "Insufficient memory"),
            (self.pods, "Too many pods"),
        ];
        let counted: Vec<String> =
            reasons.iter().filter(|(n, _)| *n > 0).map(|(n, why)| format!("{n} {why}")).collect();
        format!("0/{nodes} nodes are available: {}.", counted.join(", "))
    }
}

/// The scheduler, with placements that the cache does not show yet.
#[derive(Debug, Default)]
pub(super) struct Scheduler {
    placed: Vec<(String, CachedPod)>,
}

impl Scheduler {
    /// Clears placements once the cache has caught up.
    pub(super) fn caught_up(&mut self) {
        self.placed.clear();
    }

    /// Picks the eligible node with the fewest pods of the same owner, then overall; or explains
    /// why none fits.
    ///
    /// A real scheduler ignores `NODE_IPS`. This one picks the worst case, so that no test passes
    /// by luck: an ovn-central pod goes to a non-member node whenever one fits.
    pub(super) fn choose(
        &mut self,
        cx: &ReconcileContext<'_>,
        ns: &str,
        pod: &CachedPod,
    ) -> Result<String, String> {
        let volumes = volumes_of(cx, ns, &pod.object);
        let taken = self.taken_places(cx, ns, pod);
        let siblings = self.siblings(cx, ns, pod);
        let mut refused = FitErrors::default();
        let mut best: Option<((bool, usize, u64), &String)> = None;
        let central = is_central(&pod.object);
        for (name, node, mut load) in cx.informer.loaded_nodes() {
            // The rest of its rank can only be worse.
            if best.is_some_and(|(least, _)| (!central, 0, load.pods) >= least) {
                continue;
            }
            for (_, placed) in self.placed.iter().filter(|(at, _)| at == name) {
                load.add(placed.requests);
            }
            let runs = !(central && crashes_on(&pod.object, node));
            let rank = (runs, siblings.iter().filter(|n| *n == name).count(), load.pods);
            // Reasons are reported only if every node rejects the pod.
            if best.is_some_and(|(least, _)| rank >= least) {
                continue;
            }
            let crowded = taken.contains(&name.as_str())
                || label(node, ZONE).is_some_and(|zone| taken.contains(&zone));
            let reaches = volumes
                .iter()
                .all(|volume| affinity_holds(&volume["spec"]["nodeAffinity"]["required"], node));
            if takes(node, load, pod, reaches, crowded, &mut refused) {
                best = Some((rank, name));
            }
        }
        let node = best
            .map(|(_, name)| name.clone())
            .ok_or_else(|| refused.sentence(cx.informer.nodes.len()))?;
        self.placed.push((node.clone(), pod.clone()));
        Ok(node)
    }

    /// The nodes and zones that anti-affinity keeps the pod from. Terminating pods count too.
    fn taken_places<'a>(
        &self,
        cx: &'a ReconcileContext<'_>,
        ns: &str,
        pod: &CachedPod,
    ) -> Vec<&'a str> {
        let rules = pod.object.pointer(
            "/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution",
        );
        let mut taken = vec![];
        for rule in rules.and_then(Value::as_array).into_iter().flatten() {
            let settled = cx.informer.pods_in(ns).map(|(_, one)| (&one.node, one));
            let placed = self.placed.iter().map(|(at, one)| (at, one));
            let rivals = settled.chain(placed).filter(|(_, other)| {
                text(&other.object, "/metadata/namespace") == ns
                    && selects(&rule["labelSelector"], &other.object["metadata"]["labels"])
            });
            for (name, node) in rivals.filter_map(|(at, _)| cx.informer.nodes.get_key_value(at)) {
                if rule["topologyKey"] == ZONE {
                    taken.extend(label(node, ZONE));
                } else {
                    taken.push(name.as_str());
                }
            }
        }
        taken
    }

    /// The node of each pod with the same owner.
    fn siblings(&self, cx: &ReconcileContext<'_>, ns: &str, pod: &CachedPod) -> Vec<String> {
        let Some((_, owner)) = &pod.owner else {
            return vec![];
        };
        let owner = (ns.to_owned(), owner.clone());
        let settled = cx
            .informer
            .pods_of(&owner)
            .filter(|(_, p)| !p.terminating && !p.has_failed && !p.node.is_empty());
        let placed = self.placed.iter().filter(|(_, p)| p.owner == pod.owner);
        settled.map(|(_, p)| p.node.clone()).chain(placed.map(|(node, _)| node.clone())).collect()
    }
}

/// Whether a pod fits on a node with this load; counts the reason if not.
fn takes(
    node: &Value,
    load: NodeLoad,
    pod: &CachedPod,
    reaches_volumes: bool,
    crowded: bool,
    refused: &mut FitErrors,
) -> bool {
    let reason = if !admits(node, &pod.object) {
        &mut refused.selector
    } else if !reaches_volumes {
        &mut refused.volume
    } else if crowded {
        &mut refused.apart
    } else if cordoned(node) && !(is_central(&pod.object) && tolerates_cordon(&pod.object)) {
        &mut refused.cordoned
    } else if !node_ready(node) {
        &mut refused.not_ready
    } else {
        let room = &node["status"]["allocatable"];
        let needed = load.requested.plus(pod.requests);
        let has = Amount::read(room);
        if needed.cpu_millis > has.cpu_millis {
            &mut refused.cpu
        } else if needed.memory_mib > has.memory_mib {
            &mut refused.memory
        } else if text(room, "/pods").parse().is_ok_and(|max: u64| load.pods >= max) {
            &mut refused.pods
        } else {
            return true;
        }
    };
    *reason += 1;
    false
}

fn tolerates_cordon(pod: &Value) -> bool {
    pod["spec"]["tolerations"].as_array().into_iter().flatten().any(|toleration| {
        matches!(
            (text(toleration, "/key"), text(toleration, "/effect")),
            ("" | "node.kubernetes.io/unschedulable", "" | "NoSchedule")
        )
    })
}

/// Whether a node's labels and taints admit a pod.
pub(super) fn admits(node: &Value, pod: &Value) -> bool {
    let selected = selects_node(&pod["spec"], node);
    // Cordons and unresponsive kubelets are checked separately.
    let of_node = |taint: &&Value| {
        taint["effect"] != "PreferNoSchedule"
            && !text(taint, "/key").starts_with("node.kubernetes.io/")
    };
    let tolerated = |taint: &Value| {
        pod["spec"]["tolerations"]
            .as_array()
            .is_some_and(|all| all.iter().any(|t| t["key"].is_null() || t["key"] == taint["key"]))
    };
    selected
        && node["spec"]["taints"]
            .as_array()
            .is_none_or(|taints| taints.iter().filter(of_node).all(tolerated))
}

/// The persistent volumes that a pod's claims are bound to.
fn volumes_of(cx: &ReconcileContext<'_>, ns: &str, pod: &Value) -> Vec<Arc<Value>> {
    let bound = |source: &Value| {
        let claim = source["persistentVolumeClaim"]["claimName"].as_str()?;
        let claim = cx.store.get(&PERSISTENTVOLUMECLAIMS, Some(ns), claim)?;
        cx.store.get(&PERSISTENTVOLUMES, None, text(&claim, "/spec/volumeName"))
    };
    let sources = pod["spec"]["volumes"].as_array().into_iter().flatten();
    sources.filter_map(bound).collect()
}
