//! Shared test support: a simulated cluster fixture, and the proofs that every workflow must pass.

mod binary;
pub mod browser;
mod bytes;
mod cli_harness;
pub mod clusters;
mod dying;
pub mod etcd;
mod fixture;
pub mod heavy;
pub mod ledger;
pub mod manual;
pub mod migration;
pub mod mirror;
pub mod ovn_harness;
mod proof;
pub mod raft;
pub mod readers;
pub mod real;
mod rights;
mod sample;
mod seeds;
pub mod served;
pub mod shim;
pub mod sshd;
pub mod usage;

pub use binary::windlass;
pub use bytes::{FuzzBudget, fuzz_reader};
pub use cli_harness::{CliHarness, kill_after};
pub use dying::DyingJournal;
pub use fixture::{
    ConnectedCluster, Fixture, RunOutcome, ServedCluster, SimulatedTime, TIMEOUT, TestCluster,
    attempt, cloud_access, failing, failing_with, on_activity, serve,
};
pub use proof::{
    Baseline, Hooks, Proof, assert_judge_sees, assert_rule, cancel_after_every_rejection,
    cancel_at_every_append, crash_at_every_append, crash_before_every_effect, delay_every_step,
    fail_every_activity, lose_every_reply, on_paused_time, repeat_every_activity,
    undo_every_change,
};
pub use sample::{prove_cases, proving_all, sample_of_cases};
pub use seeds::{Seeds, seeds, soaking};
