//! The releases that a cluster can update to, and those of them that its mirror starts with.

use crate::world::graph::{Release, UpdateGraph};
use crate::world::shape::ClusterShape;

/// The hops of the longest update without known risks, through the newest releases that allow it.
pub fn eus_path(shape: &ClusterShape) -> Vec<Release> {
    path_from(&shape.update_graph(), &shape.version)
}

/// The newest patch release of the installed minor release, if that is another one.
pub fn newest_patch(shape: &ClusterShape) -> Option<Release> {
    let graph = shape.update_graph();
    let installed = graph.release(&shape.version)?.ordinal();
    let patches = recommended(&graph, &shape.version).filter(|to| to.ordinal() == installed);
    patches.max_by_key(|to| to.semver()).cloned()
}

fn recommended<'a>(graph: &'a UpdateGraph, from: &'a str) -> impl Iterator<Item = &'a Release> {
    let edges = graph.edges.iter();
    let edges = edges.filter(move |edge| edge.from == from && edge.risks.is_empty());
    edges.filter_map(|edge| graph.release(&edge.to))
}

fn path_from(graph: &UpdateGraph, from: &str) -> Vec<Release> {
    let next = graph.release(from).map(|release| release.ordinal() + 1);
    let hops = recommended(graph, from).filter(|to| Some(to.ordinal()) == next);
    let paths = hops.map(|to| [vec![to.clone()], path_from(graph, &to.version)].concat());
    let rank = |path: &Vec<Release>| {
        let versions: Vec<_> = path.iter().rev().map(Release::semver).collect();
        (path.len(), versions)
    };
    paths.max_by_key(rank).unwrap_or_default()
}

/// The releases in the mirror when the simulation starts.
pub fn mirrored(shape: &ClusterShape) -> Vec<Release> {
    let Some(mirror) = &shape.add_ons.mirror else {
        return vec![];
    };
    let installed = shape.update_graph().release(&shape.version).cloned();
    let mut all: Vec<Release> = installed.into_iter().collect();
    if !mirror.stale {
        all.extend(newest_patch(shape));
        all.extend(eus_path(shape));
    }
    all
}
