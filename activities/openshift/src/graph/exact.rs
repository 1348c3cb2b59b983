//! Paths through the releases that a person has named.

use std::collections::BTreeSet;

use semver::Version;
use windlass_common::release::Minor;

use super::{Allowed, NoPath, Path, UpdateGraph};

impl UpdateGraph {
    /// As [`path`](Self::path), but each of `exact` is the only choice in its minor release.
    pub fn path_through(
        &self,
        from: &Version,
        target: Minor,
        exact: &[Version],
        allowed: Allowed<'_>,
    ) -> Result<Path, String> {
        let refusal = match self.narrowed_to(exact).path(from, target, allowed) {
            Ok(path) => return Ok(path),
            Err(refusal) => refusal,
        };
        if let NoPath::NoEdges { advice, .. } = &refusal
            && let Some(obstacle) = self.first_unreachable(from, target, exact, allowed)
        {
            return Err([vec![obstacle], advice.clone()].concat().join("; "));
        }
        Err(refusal.to_string())
    }

    /// Without the edges to the other releases of these minors.
    fn narrowed_to(&self, exact: &[Version]) -> Self {
        self.without_edges_to(&|version| {
            named_in(exact, Minor::of(version)).is_some_and(|it| it != version)
        })
    }

    /// Without the edges to 5.0 if the target is 4.23, and the other way round.
    #[must_use]
    pub fn without_twin_of(&self, target: Minor) -> Self {
        self.without_edges_to(&|version| Minor::of(version) == target && !target.has(version))
    }

    fn without_edges_to(&self, is_other: &dyn Fn(&Version) -> bool) -> Self {
        let mut graph = self.clone();
        graph
            .edges
            .retain(|(_, end)| self.nodes.get(*end).is_some_and(|node| !is_other(&node.version)));
        for group in &mut graph.conditional_edges {
            group.edges.retain(|edge| edge.to.parse::<Version>().is_ok_and(|to| !is_other(&to)));
        }
        graph
    }

    /// Names the first of `exact` that no path has, and the releases that could take its place.
    fn first_unreachable(
        &self,
        from: &Version,
        target: Minor,
        exact: &[Version],
        mut allowed: Allowed<'_>,
    ) -> Option<String> {
        let minors = Minor::of(from).path_to(target);
        let mut reached = BTreeSet::from([self.index_of(from)?]);
        let mut last = from;
        for (hop, minor) in minors.iter().enumerate() {
            reached = reached.iter().flat_map(|it| self.next(*it, *minor, allowed)).collect();
            allowed.judged = &[];
            let Some(named) = named_in(exact, *minor) else {
                continue;
            };
            let rest = &minors[hop + 1..];
            reached.retain(|it| {
                rest.is_empty() || self.way(*it, rest, allowed, &mut BTreeSet::new()).is_some()
            });
            let fault = match self.index_of(named) {
                Some(index) if reached.contains(&index) => {
                    reached = BTreeSet::from([index]);
                    last = named;
                    continue;
                }
                Some(_) if rest.is_empty() => "can't be reached".to_owned(),
                Some(_) => format!("is on no recommended path to {target}"),
                None => "is not in the channel".to_owned(),
            };
            let others: BTreeSet<&Version> =
                reached.iter().map(|it| &self.nodes[*it].version).collect();
            let others: Vec<String> = others.iter().rev().map(ToString::to_string).collect();
            return Some(if others.is_empty() {
                format!("{named} {fault}; from {last}, no release of {minor} can take its place")
            } else {
                format!("{named} {fault}; from {last}, choose one of: {}", others.join(", "))
            });
        }
        None
    }
}

fn named_in(exact: &[Version], minor: Minor) -> Option<&Version> {
    exact.iter().find(|version| Minor::of(version) == minor)
}

#[cfg(test)]
mod tests {
    use super::super::tests::graph;
    use super::*;

    fn check(exact: &str, accepted: &[String], expect: &str) {
        let nodes = ["4.16.1", "4.17.1", "4.17.2", "4.17.3", "4.18.1", "4.18.2", "4.18.3"];
        let edges = [(0, 1), (0, 2), (0, 3), (1, 4), (1, 5), (2, 5)]
            .map(|(from, to)| (nodes[from], nodes[to]));
        let graph = graph(&nodes, &edges, &[("4.17.2", "4.18.3", "SlowBoot")]);
        let exact: Vec<Version> = exact.split(' ').map(|it| it.parse().unwrap()).collect();
        let allowed = Allowed { judged: &[], accepted };
        let shown =
            match graph.path_through(&Version::new(4, 16, 1), Minor::new(4, 18), &exact, allowed) {
                Ok(path) => format!("{} {}", path.releases[0].version, path.releases[1].version),
                Err(refusal) => refusal,
            };
        assert!(shown.ends_with(expect), "{shown}");
    }

    #[test]
    fn named_releases_are_taken_or_refused_with_those_that_can_be_reached() {
        for (exact, expect) in [
            ("4.18.2", "4.17.2 4.18.2"),
            ("4.18.1", "4.17.1 4.18.1"),
            ("4.17.1", "4.17.1 4.18.2"),
            ("4.18.9", "4.18.9 is not in the channel; from 4.16.1, choose one of: 4.18.2, 4.18.1"),
            ("4.17.2 4.18.1", "4.18.1 can't be reached; from 4.17.2, choose one of: 4.18.2"),
            ("4.17.3", "path to 4.18; from 4.16.1, choose one of: 4.17.2, 4.17.1"),
            ("4.18.3", "--accept-risk SlowBoot"),
        ] {
            check(exact, &[], expect);
        }
        check("4.18.3", &["SlowBoot".to_owned()], "4.17.2 4.18.3");
    }
}
