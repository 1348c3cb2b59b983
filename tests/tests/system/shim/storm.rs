//! Many runs at once, killed at random times.

use std::time::Duration;

use windlass_sim::Rng;
use windlass_tests::seeds;

use crate::shim::StormHarness;

/// Maximum kills per case.
const MAX_KILLS: u64 = 6;

/// Catches: an effect in doubt gets no outcome check; an effect precedes its commit.
#[test]
fn killed_at_random_no_event_is_lost_and_no_effect_doubled() {
    for seed in seeds(4) {
        let mut rng = Rng::new(seed);
        let storm = StormHarness::new(rng.range(5..25), rng.range(5..25));
        for _ in 0..=rng.range(0..MAX_KILLS) {
            let mut worker = storm.command().spawn().unwrap();
            // The sleep only varies the time of the kill.
            std::thread::sleep(Duration::from_millis(rng.range(1..120)));
            worker.kill().unwrap();
            worker.wait().unwrap();
        }
        storm.finish(&format!("WINDLASS_SEED={seed}"));
    }
}
