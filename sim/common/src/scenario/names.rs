//! Resolves a scenario's names against its cluster.

use thiserror::Error;

use super::{Scenario, WorldFault};
use crate::world::graph::UpdateGraph;
use crate::world::operators::OPERATORS;
use crate::world::shape::ClusterShape;

/// A scenario references something the cluster lacks.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("find {thing} {name} in this cluster: name one of {}", known.join(", "))]
pub struct UnknownName {
    thing: &'static str,
    name: String,
    known: Vec<String>,
}

/// A full list would bury the message on a large cluster.
const SHOWN: usize = 12;

impl Scenario {
    /// Resolves node references to names. Fails on anything a cluster of this shape lacks.
    pub fn resolved(mut self, shape: &ClusterShape) -> Result<Self, UnknownName> {
        let graph = shape.update_graph();
        for fault in &mut self.world {
            check(fault, shape, &graph)?;
            resolve_node(fault, shape);
        }
        Ok(self)
    }

    /// Drops the faults that reference something a cluster of this shape lacks.
    #[must_use]
    pub fn fitted(mut self, shape: &ClusterShape) -> Self {
        let graph = shape.update_graph();
        self.world.retain_mut(|fault| {
            let fits = check(fault, shape, &graph).is_ok();
            resolve_node(fault, shape);
            fits
        });
        self
    }
}

/// The namespace and the start of the name in `pod/NAMESPACE/NAME`, which stands for a pod's node.
pub(crate) fn pod_named(node: &str) -> Option<(&str, &str)> {
    node.strip_prefix("pod/")?.split_once('/')
}

/// Resolves `worker/0` to the name of the pool's first node.
fn resolve_node(fault: &mut WorldFault, shape: &ClusterShape) {
    if let Some(node) = fault.node_mut()
        && let Some(own) = shape.node_named(node)
    {
        *node = own;
    }
}

fn check(fault: &WorldFault, shape: &ClusterShape, graph: &UpdateGraph) -> Result<(), UnknownName> {
    let parameters = fault.parameters();
    if let Some(node) = parameters.node
        && pod_named(node).is_none()
        && shape.node_named(node).is_none()
    {
        return Err(unknown(
            "node",
            node,
            shape.nodes_by_pool().into_iter().flat_map(|(_, nodes)| nodes),
        ));
    }
    if let Some(operator) = parameters.operator
        && !OPERATORS.iter().any(|known| known.name == operator)
    {
        return Err(unknown(
            "cluster operator",
            operator,
            OPERATORS.iter().map(|o| o.name.to_owned()),
        ));
    }
    if let Some(pool) = parameters.pool
        && !shape.nodes_by_pool().iter().any(|(known, _)| known == pool)
    {
        return Err(unknown("pool", pool, shape.nodes_by_pool().into_iter().map(|(pool, _)| pool)));
    }
    // A workload may be created later, so only the form of its name is known.
    if let Some(workload) = parameters.workload
        && !workload.contains('/')
    {
        let forms = ["NAMESPACE/NAME", "NAMESPACE/*"].map(str::to_owned);
        return Err(unknown("workload", workload, forms.into_iter()));
    }
    for release in parameters.releases.into_iter().flatten() {
        let family = format!("{release}.");
        if !graph
            .releases
            .iter()
            .any(|known| known.version == release || known.version.starts_with(&family))
        {
            return Err(unknown(
                "release",
                release,
                graph.releases.iter().map(|r| r.version.clone()),
            ));
        }
    }
    Ok(())
}

/// Lists names with a matching prefix first, as the likely intent.
fn unknown(thing: &'static str, name: &str, known: impl Iterator<Item = String>) -> UnknownName {
    let mut known: Vec<String> = known.collect();
    let alike = |candidate: &String| {
        candidate.bytes().zip(name.bytes()).take_while(|(one, other)| one == other).count()
    };
    known.sort_by_key(|candidate| std::cmp::Reverse(alike(candidate)));
    if known.len() > SHOWN {
        let more = known.len() - SHOWN;
        known.truncate(SHOWN);
        known.push(format!("and {more} more"));
    }
    UnknownName { thing, name: name.to_owned(), known }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::When;

    fn check_one(fault: WorldFault, expect: Result<Option<&str>, &str>) {
        let scenario = Scenario { world: vec![fault], ..Scenario::default() };
        let seen = scenario.resolved(&ClusterShape::default());
        let seen = seen
            .map(|s| s.world[0].parameters().node.map(str::to_owned))
            .map_err(|e| e.to_string());
        match (seen, expect) {
            (Ok(node), Ok(expected)) => assert_eq!(node.as_deref(), expected),
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{error}"),
            (seen, expected) => {
                assert!(seen.is_ok() == expected.is_ok(), "{seen:?} / {expected:?}");
            }
        }
    }

    #[test]
    fn names_are_looked_up_before_anything_starts() {
        let when = When::default();
        let silent = |node: &str| WorldFault::NodeSilent { when, node: node.into(), minutes: None };
        check_one(silent("worker/1"), Ok(Some("worker-1")));
        check_one(silent("infra-0"), Ok(Some("infra-0")));
        check_one(
            silent("worker/9"),
            Err("node worker/9 in this cluster: name one of worker-0, worker-1"),
        );
        check_one(
            WorldFault::PoolPaused { when, pool: "gpu".into(), minutes: None },
            Err("name one of master, worker, infra"),
        );
        let slow = |operator: &str| WorldFault::OperatorSlow {
            when,
            operator: operator.into(),
            minutes: 3.0,
        };
        check_one(slow("etcd"), Ok(None));
        check_one(slow("kube-api"), Err("name one of kube-apiserver, "));
        let scaled = |workload: &str| WorldFault::WorkloadScaled {
            when,
            workload: workload.into(),
            replicas: 0,
        };
        check_one(scaled("shop-0/web"), Ok(None));
        check_one(scaled("web"), Err("name one of NAMESPACE/NAME"));
        let withdrawn =
            |to: &str| WorldFault::EdgeWithdrawn { when, from: "4.16.21".into(), to: to.into() };
        check_one(withdrawn("4.17"), Ok(None));
        check_one(withdrawn("4.19.1"), Err("release 4.19.1"));
    }

    #[test]
    fn built_in_scenario_skips_inapplicable_faults() {
        let alone = ClusterShape::default().with_nodes("1+2").expect("a shape");
        let fitted = Scenario::harsh().fitted(&alone);
        assert!(fitted.world.len() < Scenario::harsh().world.len());
        assert!(fitted.resolved(&alone).is_ok());
    }
}
