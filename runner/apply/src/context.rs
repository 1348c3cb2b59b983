//! What planning and applying a file needs from the process that does it.

use std::sync::Arc;

use windlass_history::report::hints::Hints;
use windlass_runner::{Failure, Runner};

use crate::connections::Connections;
use crate::defaults::RunDefaults;

#[derive(Clone)]
pub struct ApplyContext {
    pub runner: Runner,
    pub connections: Connections,
    /// Completes the commands in a plan with the options of this process.
    pub hints: Hints,
    pub messages: Arc<dyn Messages>,
    /// Reads the config file as it is now; a server outlasts changes to it.
    pub read_defaults: Arc<dyn Fn() -> Result<RunDefaults, Failure> + Send + Sync>,
}

/// Where lines for a person go: a command's stderr, or a server's log.
pub trait Messages: Send + Sync {
    /// Prints a line that `--quiet` leaves out.
    fn info(&self, line: &str);

    /// Prints a line that is always shown.
    fn notice(&self, line: &str);

    /// Prints what to type next.
    fn next(&self, command: &str);

    /// Whether a person reads the lines as they come, and can be asked.
    fn can_ask(&self) -> bool;
}
