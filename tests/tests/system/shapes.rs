//! Clusters that cost less to update than the default one. The cost follows the pods that are
//! drained and the simulated time that the run waits.

use windlass_sim::ClusterShape;
use windlass_sim::shape::{PoolShape, Timing};

/// The default nodes and timings, with only the platform's pods.
pub(crate) fn lean() -> ClusterShape {
    ClusterShape { workloads_per_node: 0, ..ClusterShape::default() }
}

/// Operators and nodes that update in minutes.
pub(crate) fn short_timing() -> Timing {
    Timing { operators_minutes: 5.0, write_minutes: 0.3, reboot_minutes: 1.0, ..Timing::default() }
}

/// Has the default pools, and so the same steps and gates. An EUS update takes a third as long.
pub(crate) fn quick() -> ClusterShape {
    ClusterShape {
        pools: vec![PoolShape::new("worker", 2), PoolShape::new("infra", 1)],
        timing: short_timing(),
        ..lean()
    }
}

/// The same with another seed.
pub(crate) fn quick_with_seed(seed: u64) -> ClusterShape {
    ClusterShape { seed, ..quick() }
}
