//! Shared test support: a simulated cluster fixture, and the proofs that every workflow must pass.

mod binary;
pub mod browser;
mod bytes;
mod cli_harness;
pub mod clusters;
pub mod command;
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
pub mod prose;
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
pub use cli_harness::CliHarness;
pub use command::TIMEOUT;
pub use dying::DyingJournal;
pub use fixture::{
    ConnectedCluster, Fixture, ResolvedInput, RunOutcome, ServedCluster, SimulatedTime,
    TestCluster, attempt, cloud_access, failing, failing_with, on_activity, serve,
};
pub use proof::{
    Baseline, Hooks, Proof, StopKind, assert_judge_sees, assert_rule, cancel_after_every_rejection,
    cancel_at_every_append, crash_at_every_append, delay_every_step, fail_every_activity,
    finish_in_a_pause, on_paused_time, overtake_every_wait, recover_from_every_fault,
    repeat_every_activity, set_stop, stop_at_every_append, undo_every_change,
};
pub use sample::{prove_cases, proving_all, sample_of_cases, sample_unless_soaking};
pub use seeds::{Seeds, seeds, soaking};
