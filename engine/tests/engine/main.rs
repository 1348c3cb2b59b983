//! The engine's integration tests.
//!
//! Three need their own process: `embed` installs a global subscriber, `parked` measures memory,
//! and the children of `limits` would inherit other tests' file locks.
#![cfg(test)]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test matches only the cases that it is about"
)]

mod archive;
mod check;
mod commits;
mod expiry;
mod generator;
mod group;
mod hibernation;
mod journal_suite;
mod known_secrets;
mod long_runs;
mod outages;
mod overrides;
mod power;
mod races;
mod replay;
mod replica;
mod rest;
mod support;
mod upkeep;
mod worker;
