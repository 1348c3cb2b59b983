//! Pools that are degraded, or whose target changes mid-rollout.

use std::collections::BTreeMap;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{MachineConfigPool, View as _};

use crate::condition::recorded::SubjectKind;
use crate::condition::{Concern, Reason, pool_troubles};

/// Every observed target of each pool, in order.
#[derive(Debug, Default)]
pub(super) struct PoolDiagnostics {
    targets: BTreeMap<String, Vec<PoolTarget>>,
}

/// A rendered config and its sources.
#[derive(Clone, PartialEq, Eq, Debug)]
struct PoolTarget {
    name: String,
    sources: Vec<String>,
}

impl PoolTarget {
    fn of(pool: &MachineConfigPool) -> Self {
        let configuration = &pool.spec.configuration;
        Self {
            name: configuration.name.clone(),
            sources: configuration.source.iter().map(|source| source.name.clone()).collect(),
        }
    }
}

impl PoolDiagnostics {
    pub(super) fn look(&mut self, snapshot: &Snapshot) -> Vec<Reason> {
        for pool in snapshot.pools.values().filter(|pool| !pool.spec.configuration.name.is_empty())
        {
            let targets = self.targets.entry(pool.name().to_owned()).or_default();
            let name = &pool.spec.configuration.name;
            if targets.last().is_none_or(|last| last.name != *name) {
                targets.push(PoolTarget::of(pool));
            }
        }
        let troubles = snapshot.pools.values().flat_map(|pool| pool_troubles(pool));
        troubles
            .chain(self.targets.iter().filter_map(|(name, targets)| moved(name, targets)))
            .collect()
    }
}

/// An update changes the target once; any further change is an external config change.
fn moved(pool: &str, targets: &[PoolTarget]) -> Option<Reason> {
    let [_, .., before, last] = targets else {
        return None;
    };
    if targets.len() < 3 {
        return None;
    }
    let changed: Vec<String> = difference(&last.sources, &before.sources, "added")
        .chain(difference(&before.sources, &last.sources, "removed"))
        .collect();
    let changed = if changed.is_empty() {
        "a MachineConfig was changed".to_owned()
    } else {
        changed.join(", ")
    };
    let what = format!(
        "has changed its target again, from {} to {}: {changed}; nodes that are already updated \
         reboot once more",
        before.name, last.name
    );
    Some(Reason::waiting(SubjectKind::Pool.named(pool), what).graded(Concern::Odd))
}

fn difference<'a>(
    of: &'a [String],
    without: &'a [String],
    verb: &'a str,
) -> impl Iterator<Item = String> + 'a {
    of.iter()
        .filter(|name| !without.contains(name))
        .map(move |name| format!("MachineConfig {name} was {verb}"))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{condition, healthy, pool};
    use windlass_cluster::views::{ConfigurationSource, Status};

    use super::*;

    #[test]
    fn a_target_that_moves_a_second_time_is_noted_with_what_was_added() {
        let check = |targets: &[(&str, &[&str])], expect: &[&str]| {
            let mut pools = PoolDiagnostics::default();
            let mut snapshot = healthy();
            let mut last = Vec::new();
            for (target, sources) in targets {
                pool(&mut snapshot, "master", |master| {
                    let source = sources
                        .iter()
                        .map(|&name| ConfigurationSource { name: name.to_owned() })
                        .collect();
                    master.spec.configuration = windlass_cluster::views::ConfigurationName {
                        name: (*target).to_owned(),
                        source,
                    };
                });
                last = pools.look(&snapshot);
                last.extend(pools.look(&snapshot));
                last.dedup();
            }
            assert_eq!(last.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
        };
        let old: &[&str] = &["00-master"];
        let new: &[&str] = &["00-master", "99-chrony"];
        check(&[("r0", old)], &[]);
        check(&[("r0", old), ("r1", new)], &[]);
        let again = "note: pool master has changed its target again, from r1 to r2";
        check(
            &[("r0", old), ("r1", old), ("r2", new)],
            &[&format!(
                "{again}: MachineConfig 99-chrony was added; nodes that are already updated \
                 reboot once more"
            )],
        );
        check(
            &[("r0", old), ("r1", old), ("r2", old)],
            &[&format!(
                "{again}: a MachineConfig was changed; nodes that are already updated reboot once \
                 more"
            )],
        );
    }

    #[test]
    fn every_degraded_pool_is_reported_with_its_reason() {
        let mut snapshot = healthy();
        pool(&mut snapshot, "worker", |worker| {
            worker.spec.paused = true;
            worker.status.conditions.push(condition(
                "NodeDegraded",
                Status::True,
                "Node worker-1 is reporting: \"disk full\"",
            ));
        });
        let lines: Vec<String> =
            PoolDiagnostics::default().look(&snapshot).iter().map(ToString::to_string).collect();
        assert_eq!(
            lines,
            ["!! pool worker is degraded: Node worker-1 is reporting: \"disk full\" (since \
                 2026-03-01 10:00:00Z)"]
        );
    }
}
