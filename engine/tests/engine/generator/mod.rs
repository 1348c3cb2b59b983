//! Random workflows on the real worker, with a random operator, crashes and an upgrade.
//!
//! `WINDLASS_SOAK=N` tries N times as many seeds; `WINDLASS_SEED=N` repeats one.

mod case;
mod draw;
mod judge;
mod play;
mod program;
mod stories;
mod world;

use crate::support::seeds::seeds;

#[test]
fn random_cases_break_no_rule() {
    for seed in seeds(1_000) {
        let case = draw::case(seed);
        if let Some(rule) = judge::judge(&case).broken.into_keys().next() {
            let small = case.shrink(|it| judge::judge(it).broken.contains_key(rule));
            panic!("{rule}\n{small:?}\n{}", judge::judge(&small));
        }
    }
}
