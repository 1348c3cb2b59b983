//! Random choices from a list.

use windlass_sim::Rng;

pub(super) fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[usize::try_from(rng.range(0..all.len() as u64)).unwrap()]
}

pub(super) fn weighted<T: Copy>(rng: &mut Rng, all: &[(u64, T)]) -> T {
    let mut left = rng.range(0..all.iter().map(|(weight, _)| weight).sum());
    for (weight, one) in all {
        if left < *weight {
            return *one;
        }
        left -= weight;
    }
    unreachable!("the draw is below the sum")
}
