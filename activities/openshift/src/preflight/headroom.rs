//! Finds out how many nodes may be down at once, for the plan's proposal, and which pools may roll
//! beside the others.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{MachineConfigPool, Node, Pod, View as _};
use windlass_common::drain::BudgetIndex;
use windlass_common::findings::Headroom;

use super::Facts;
use super::drains::DrainPredictor;

/// A side pool's nodes all have one of these. upstream: side-pool-labels
const SIDE_LABELS: [&str; 2] =
    ["node-role.kubernetes.io/infra", "cluster.ocs.openshift.io/openshift-storage"];

/// How the names of the pods begin that keep replicated storage.
const STORAGE_PODS: [&str; 4] = ["rook-ceph-osd-", "rook-ceph-mon-", "portworx-", "longhorn-"];

/// From an eviction until its PDB allows the next, when the new pod is ready.
const POD_SECONDS: u64 = 60;

/// With fewer zones, the loss of one leaves no majority.
const FEWEST_ZONES: usize = 3;

/// The infra and storage pools.
pub(super) fn side_pools(facts: &Facts) -> impl Iterator<Item = &MachineConfigPool> {
    facts.pools.iter().filter(|pool| is_side_pool(facts, pool))
}

fn is_side_pool(facts: &Facts, pool: &MachineConfigPool) -> bool {
    let is_marked = |node: &&Node| SIDE_LABELS.iter().any(|it| node.has_label(it));
    let nodes = facts.members(pool);
    !pool.is_required_for_upgrade() && !nodes.is_empty() && nodes.iter().all(is_marked)
}

/// For each side pool that may roll beside `pool`: its name, and its fullest nodes that go at once.
pub(super) fn down_beside<'a>(
    facts: &'a Facts,
    look: &DrainPredictor<'_>,
    pool: &MachineConfigPool,
) -> Vec<(&'a str, Vec<&'a str>)> {
    if is_side_pool(facts, pool) {
        return Vec::new();
    }
    let down = side_pools(facts).map(|side| {
        let nodes = facts.members(side);
        (side.name(), look.fullest(&nodes, side.at_once(nodes.len())))
    });
    down.collect()
}

/// Leaves out the control plane and the side pools. A pool with storage, or with a router that no
/// PDB covers, is never raised either.
pub(super) fn of_pools(facts: &Facts) -> BTreeMap<String, Headroom> {
    let look = DrainPredictor::at(facts);
    let budgets = BudgetIndex::new(&facts.budgets, &facts.pods);
    let mut all = BTreeMap::new();
    for pool in &facts.pools {
        if pool.is_required_for_upgrade() || is_side_pool(facts, pool) {
            continue;
        }
        let nodes = facts.members(pool);
        let names: BTreeSet<&str> = nodes.iter().map(|node| node.name()).collect();
        let is_here = |pod: &&Pod| {
            !pod.has_ended() && pod.spec.node_name.as_deref().is_some_and(|it| names.contains(it))
        };
        let pods: Vec<&Pod> = facts.pods.iter().filter(is_here).collect();
        let is_bare_router =
            |pod: &&Pod| pod.namespace_name() == "openshift-ingress" && budgets.on(pod).is_empty();
        let most = if has_storage(pool, &nodes, &pods) || pods.iter().any(is_bare_router) {
            0
        } else if is_one_zone(facts, &nodes) {
            nodes.len()
        } else {
            nodes.len() / 2
        };
        let fullest = look.fullest(&nodes, most);
        let counts: Vec<usize> = (1..=fullest.len()).collect();
        let most_beside = |others: &[&str]| {
            let has_room = |count: &usize| {
                let gone = [&fullest[..*count], others].concat();
                look.crowded_out(&gone).is_empty()
            };
            u32::try_from(counts.partition_point(has_room)).unwrap_or(u32::MAX)
        };
        let alone = most_beside(&[]);
        let own = look.fullest(&nodes, pool.at_once(nodes.len()));
        let beside = down_beside(facts, &look, pool).into_iter();
        let beside: Vec<Vec<&str>> = beside.map(|(_, down)| down).collect();
        let has_room = |down: &Vec<&str>| look.crowded_out(&[&own[..], down].concat()).is_empty();
        let headroom = Headroom {
            nodes: alone,
            nodes_beside: beside.iter().fold(alone, |most, it| most.min(most_beside(it))),
            has_room_beside: beside.iter().all(has_room),
            ..of_workloads(facts, &budgets, &pods)
        };
        all.insert(pool.name().to_owned(), headroom);
    }
    all
}

/// Goes by names: of pods, of the pool, and of a node's labels, such as its role.
fn has_storage(pool: &MachineConfigPool, nodes: &[&Node], pods: &[&Pod]) -> bool {
    let mut labels = nodes.iter().flat_map(|it| &it.metadata.labels).flatten();
    let is_of_storage = |pod: &&Pod| STORAGE_PODS.iter().any(|it| pod.name().starts_with(it));
    pool.name().contains("storage")
        || labels.any(|(key, _)| key.ends_with("storage"))
        || pods.iter().any(is_of_storage)
}

/// Whether these are all the workers of one failure zone, and the cluster has enough others.
fn is_one_zone(facts: &Facts, nodes: &[&Node]) -> bool {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    let workers = facts.nodes.iter().filter(|node| !node.is_control_plane());
    for zone in workers.filter_map(Node::zone) {
        *sizes.entry(zone).or_default() += 1;
    }
    let zone = nodes.first().and_then(|node| node.zone());
    sizes.len() >= FEWEST_ZONES
        && zone.and_then(|it| sizes.get(it)) == Some(&nodes.len())
        && nodes.iter().all(|node| node.zone() == zone)
}

/// What protects the workloads of these pods, and how that slows their drains.
fn of_workloads(facts: &Facts, budgets: &BudgetIndex<'_>, pods: &[&Pod]) -> Headroom {
    let mut replicas: BTreeMap<_, usize> = BTreeMap::new();
    let moving = facts.pods.iter().filter(|pod| pod.must_be_evicted());
    for owner in moving.filter_map(owner_of) {
        *replicas.entry(owner).or_default() += 1;
    }
    let mut covered = BTreeMap::new();
    let mut unprotected = BTreeSet::new();
    for pod in pods.iter().filter(|pod| pod.must_be_evicted()) {
        let own = budgets.on(pod);
        if own.is_empty() {
            unprotected.extend(owner_of(pod).filter(|it| replicas.get(it) > Some(&1)));
        }
        for budget in own {
            let at_once = u64::try_from(budget.status.disruptions_allowed).unwrap_or(0);
            let name = (budget.namespace_name(), budget.name());
            covered.entry(name).or_insert((at_once.max(1), 0_u64)).1 += 1;
        }
    }
    let turns = covered.values().map(|(at_once, pods)| pods / at_once);
    Headroom {
        budgets: u32::try_from(covered.len()).unwrap_or(u32::MAX),
        budget_seconds: turns.max().unwrap_or(0) * POD_SECONDS,
        unprotected: u32::try_from(unprotected.len()).unwrap_or(u32::MAX),
        ..Headroom::default()
    }
}

fn owner_of(pod: &Pod) -> Option<(&str, &str)> {
    let owner = pod.metadata.owner_references.as_ref()?.first()?;
    Some((pod.namespace_name(), &owner.name))
}
