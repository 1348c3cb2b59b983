//! The scheduler: picks a node for a pod, or explains why none fits.

use serde_json::Value;

use super::ReconcileContext;
use super::capacity::{Amount, NodeLoad};
use super::central::{crashes_on, is_central};
use super::informer::CachedPod;
use crate::store::resources::{PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES};
use crate::world::json::{cordoned, node_ready, selects, text};
use crate::world::placement::selects_node;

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
            (
                self.selector,
                "node(s) didn't match Pod's node affinity/selector",
            ),
            (self.volume, "node(s) had volume node affinity conflict"),
            (self.apart, "node(s) didn't match pod anti-affinity rules"),
            (self.cordoned, "node(s) were unschedulable"),
            (self.not_ready, "node(s) were not ready"),
            (self.cpu, "Insufficient cpu"),
            (self.memory, "Insufficient memory"),
            (self.pods, "Too many pods"),
        ];
        let reported: Vec<String> = reasons
            .iter()
            .filter(|(n, _)| *n > 0)
            .map(|(n, why)| format!("{n} {why}"))
            .collect();
        format!("0/{nodes} nodes are available: {}.", reported.join(", "))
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
        let home = volume_home(cx, ns, &pod.object);
        let siblings = self.siblings(cx, ns, pod);
        let mut refused = FitErrors::default();
        let mut best: Option<((bool, usize, u64), &String)> = None;
        let central = is_central(&pod.object);
        for (name, node) in &cx.informer.nodes {
            let load = self.load(cx, name);
            let runs = !(central && crashes_on(&pod.object, node));
            let rank = (
                runs,
                siblings.iter().filter(|n| *n == name).count(),
                load.pods,
            );
            // Reasons are reported only if every node rejects the pod.
            if best.is_some_and(|(least, _)| rank >= least) {
                continue;
            }
            let crowded = self.keeps_away(cx, ns, name, pod);
            if takes(
                (name, node),
                load,
                pod,
                (home.as_deref(), crowded),
                &mut refused,
            ) {
                best = Some((rank, name));
            }
        }
        let node = best
            .map(|(_, name)| name.clone())
            .ok_or_else(|| refused.sentence(cx.informer.nodes.len()))?;
        self.placed.push((node.clone(), pod.clone()));
        Ok(node)
    }

    /// Whether anti-affinity keeps the pod off a node. Terminating pods count too.
    fn keeps_away(&self, cx: &ReconcileContext<'_>, ns: &str, node: &str, pod: &CachedPod) -> bool {
        let rules = pod.object.pointer(
            "/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution",
        );
        let Some(rules) = rules.and_then(Value::as_array) else {
            return false;
        };
        let there = cx
            .informer
            .pods_on(node)
            .filter(|((other_ns, _), _)| other_ns == ns)
            .map(|(_, other)| other);
        let placed = self
            .placed
            .iter()
            .filter(|(at, _)| at == node)
            .map(|(_, other)| other);
        there.chain(placed).any(|other| {
            let labels = &other.object["metadata"]["labels"];
            text(&other.object, "/metadata/namespace") == ns
                && rules
                    .iter()
                    .any(|rule| selects(&rule["labelSelector"], labels))
        })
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
            .filter(|(_, p)| !p.terminating && !p.node.is_empty());
        let placed = self.placed.iter().filter(|(_, p)| p.owner == pod.owner);
        settled
            .map(|(_, p)| p.node.clone())
            .chain(placed.map(|(node, _)| node.clone()))
            .collect()
    }

    fn load(&self, cx: &ReconcileContext<'_>, node: &str) -> NodeLoad {
        let mut load = cx.informer.load(node);
        for (_, pod) in self.placed.iter().filter(|(n, _)| n == node) {
            load.add(pod.requests);
        }
        load
    }
}

/// Whether a pod fits on a node with this load; counts the reason if not.
fn takes(
    (name, node): (&str, &Value),
    load: NodeLoad,
    pod: &CachedPod,
    (home, crowded): (Option<&str>, bool),
    refused: &mut FitErrors,
) -> bool {
    let reason = if !admits(node, &pod.object) {
        &mut refused.selector
    } else if home.is_some_and(|home| home != name) {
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
        } else if text(room, "/pods")
            .parse()
            .is_ok_and(|max: u64| load.pods >= max)
        {
            &mut refused.pods
        } else {
            return true;
        }
    };
    *reason += 1;
    false
}

fn tolerates_cordon(pod: &Value) -> bool {
    pod["spec"]["tolerations"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|toleration| {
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
        pod["spec"]["tolerations"].as_array().is_some_and(|all| {
            all.iter()
                .any(|t| t["key"].is_null() || t["key"] == taint["key"])
        })
    };
    selected
        && node["spec"]["taints"]
            .as_array()
            .is_none_or(|taints| taints.iter().filter(of_node).all(tolerated))
}

/// The node that holds a pod's local volume.
fn volume_home(cx: &ReconcileContext<'_>, ns: &str, pod: &Value) -> Option<String> {
    let volumes = pod["spec"]["volumes"].as_array()?;
    volumes.iter().find_map(|v| {
        let claim = cx.store.get(
            &PERSISTENTVOLUMECLAIMS,
            Some(ns),
            v.pointer("/persistentVolumeClaim/claimName")?.as_str()?,
        )?;
        let volume = cx
            .store
            .get(&PERSISTENTVOLUMES, None, text(&claim, "/spec/volumeName"))?;
        let home = volume.pointer(
            "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/0",
        )?;
        home.as_str().map(str::to_owned)
    })
}
