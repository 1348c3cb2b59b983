//! `--side-by-side`: the infra and storage pools roll one after another, beside the other pools,
//! which also roll one after another. Canary waves go first, and alone.

use windlass_activities::openshift::estimate::at_once;
use windlass_activities::openshift::max_unavailable::{PoolSizes, resized};
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::update::canary::Wave;
use windlass_cluster::PoolName;

use crate::steps::rounds::Lane;

/// Pools that roll side by side. Neither lane is empty, and each is in the order of its rollouts.
#[derive(Clone, Debug)]
pub(crate) struct Lanes {
    pub(crate) main: Vec<PoolState>,
    pub(crate) side: Vec<PoolState>,
}

impl Lanes {
    /// `pools` are in the order of their rollouts. `None` if one lane would be empty.
    pub(crate) fn of(pools: &[PoolState], side_pools: &[PoolName], waves: &[Wave]) -> Option<Self> {
        let is_wave = |pool: &PoolState| waves.iter().any(|wave| wave.pool == pool.name);
        let pools = pools.iter().filter(|pool| !is_wave(pool)).cloned();
        let (side, main): (Vec<_>, Vec<_>) = pools.partition(|it| side_pools.contains(&it.name));
        (!main.is_empty() && !side.is_empty()).then_some(Self { main, side })
    }

    /// The side pools come first, since they are small.
    pub(crate) fn pools(&self) -> impl Iterator<Item = (Lane, &PoolState)> {
        let side = self.side.iter().map(|pool| (Lane::Side, pool));
        side.chain(self.main.iter().map(|pool| (Lane::Main, pool)))
    }

    pub(crate) fn has(&self, pool: &PoolName) -> bool {
        self.pools().any(|(_, it)| it.name == *pool)
    }

    /// The same lanes, with these values of `maxUnavailable`.
    pub(crate) fn resized(&self, sizes: &PoolSizes) -> Self {
        Self { main: resized(sizes, self.main.clone()), side: resized(sizes, self.side.clone()) }
    }

    /// How many nodes may be down at once, in both lanes together.
    pub(crate) fn most_down(&self) -> u32 {
        most_down(&self.main) + most_down(&self.side)
    }

    /// What their rollout is called, as in "the window to …".
    pub(crate) fn work(&self) -> String {
        let all = self.pools().map(|(_, pool)| pool);
        format!("update {} side by side", named(all))
    }

    /// For the plan and the gates.
    pub(crate) fn describe(&self) -> String {
        format!(
            "{} beside {}: up to {} nodes are down at once",
            named(&self.side),
            named(&self.main),
            self.most_down()
        )
    }
}

/// The same for pools that roll one after another.
pub(crate) fn most_down(pools: &[PoolState]) -> u32 {
    let each = pools.iter().map(|it| at_once(it.nodes, &it.max_unavailable).min(it.nodes));
    each.max().unwrap_or(0)
}

/// `pool a`, or `pools a, b and c`.
fn named<'p>(pools: impl IntoIterator<Item = &'p PoolState>) -> String {
    let mut names: Vec<&str> = pools.into_iter().map(|it| it.name.as_str()).collect();
    let last = names.pop().unwrap_or_default();
    if names.is_empty() {
        format!("pool {last}")
    } else {
        format!("pools {} and {last}", names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_is_that_of_the_widest_pool_in_each_lane() {
        let pools = [("infra", 3, "1"), ("storage", 6, "2"), ("worker", 40, "10%")];
        let pools = pools.map(|(name, nodes, slots)| PoolState {
            nodes,
            max_unavailable: slots.to_owned(),
            ..PoolState::unseen(&name.into(), true)
        });
        let describe = |side: &[&str]| {
            let side: Vec<PoolName> = side.iter().map(|it| (*it).into()).collect();
            Lanes::of(&pools, &side, &[]).map(|it| it.describe())
        };
        assert_eq!(
            describe(&["infra", "storage"]).unwrap(),
            "pools infra and storage beside pool worker: up to 6 nodes are down at once"
        );
        assert_eq!(describe(&[]), None);
        assert_eq!(describe(&["infra", "storage", "worker"]), None);
    }
}
