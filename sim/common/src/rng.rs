//! A small seeded generator, so that the same seed gives the same cluster on every machine.

use std::ops::Range;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};

/// Tests, snapshots and the manual's screens depend on each seed's exact numbers. So this type
/// derives ranges and distributions itself: those of rand can change between its releases.
#[derive(Clone, Debug)]
pub struct Rng(Xoshiro256PlusPlus);

impl Rng {
    /// A generator that depends on `seed` alone.
    pub fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// Forks a generator for one purpose. It neither affects this one nor depends on draws for
    /// other purposes.
    #[must_use]
    pub fn fork(&self, label: &str) -> Self {
        // rand exposes the generator's state only through serde.
        let state = serde_json::json!(self.0);
        let mut seed = state["s"][0].as_u64().expect("the state is a list of numbers");
        for byte in label.bytes() {
            seed = mix(seed) ^ u64::from(byte);
        }
        Self::new(seed)
    }

    /// The next 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number in `range`; its start when the range is empty.
    pub fn range(&mut self, range: Range<u64>) -> u64 {
        let width = range.end.saturating_sub(range.start).max(1);
        range.start + self.next_u64() % width
    }

    /// A number in 0.0..1.0.
    #[expect(clippy::cast_precision_loss, reason = "the top 53 bits are exactly what an f64 holds")]
    pub fn uniform(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// True with probability `p`.
    pub fn chance(&mut self, p: f64) -> bool {
        self.uniform() < p
    }

    /// A draw from a log-normal distribution with this median; `sigma` is the spread of its
    /// logarithm.
    pub fn lognormal(&mut self, median: f64, sigma: f64) -> f64 {
        let u = 1.0 - self.uniform();
        let v = self.uniform();
        let normal = (-2.0 * u.ln()).sqrt() * (std::f64::consts::TAU * v).cos();
        median * (sigma * normal).exp()
    }

    /// `N` random bytes.
    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        std::array::from_fn(|_| self.next_u64().to_le_bytes()[0])
    }

    /// A random uuid (version 4).
    pub fn uuid(&mut self) -> uuid::Uuid {
        uuid::Builder::from_random_bytes(self.bytes()).into_uuid()
    }

    /// A five-character `generateName` suffix.
    pub fn suffix(&mut self) -> String {
        // The real server's alphabet: no vowels or lookalike characters.
        const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
        (0..5)
            .map(|_| char::from(ALPHABET[usize::from(self.bytes::<1>()[0]) % ALPHABET.len()]))
            .collect()
    }
}

/// Mixes a label into a seed with one step of splitmix64 (public domain, Sebastiano Vigna).
fn mix(seed: u64) -> u64 {
    let mut z = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_gives_the_same_numbers() {
        let draw = |seed| {
            (0..4)
                .map(|_| 0)
                .fold((Rng::new(seed), vec![]), |(mut r, mut v), _| {
                    (v.push(r.next_u64()), (r, v)).1
                })
                .1
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
    }

    #[test]
    fn a_seed_keeps_its_numbers_across_releases() {
        let mut rng = Rng::new(7);
        assert_eq!(rng.fork("world").next_u64(), 0xaf00_f527_9bdc_a4dd);
        assert_eq!(rng.next_u64(), 0x0e2c_1a00_2aae_913d);
        assert_eq!(rng.next_u64(), 0x2c0f_c8dd_fa4e_9e14);
        assert_eq!(rng.fork("world").next_u64(), 0x9312_8cdb_b041_f4c9);
    }

    #[test]
    fn forks_are_independent_and_do_not_affect_their_parent() {
        let parent = Rng::new(1);
        assert_ne!(parent.fork("a").next_u64(), parent.fork("b").next_u64());
        assert_eq!(parent.fork("a").next_u64(), parent.fork("a").next_u64());
    }

    #[test]
    fn distributions_have_the_expected_shape() {
        let mut rng = Rng::new(3);
        assert!((0..1000).all(|_| (5..9).contains(&rng.range(5..9))));
        assert_eq!(rng.range(4..4), 4);
        let hits = (0..10_000).filter(|_| rng.chance(0.25)).count();
        assert!((2_300..2_700).contains(&hits), "{hits}");
        let below = (0..10_000).filter(|_| rng.lognormal(300.0, 0.5) < 300.0).count();
        assert!((4_800..5_200).contains(&below), "{below}");
    }
}
