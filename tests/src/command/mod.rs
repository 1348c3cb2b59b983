//! How every test launches the real command, waits for it, and kills it.

mod launch;
mod run;
mod wait;

pub use launch::{Running, TIMEOUT, in_environment_of, isolated};
pub use run::{CommandRun, command_on, has_completed, records};
pub use wait::{expect_exit, kill_at, output_of, printed};
