//! How a command ends, and its exit code.

use windlass_runner::{Failure, Kind};

/// What every command returns.
pub(crate) type Outcome = Result<Exit, Failure>;

/// How a command that was carried out ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Exit {
    /// All is done.
    Done,
    /// The run failed or was cancelled; what it said has been printed.
    RunFailed,
    /// The run is parked, waits at a gate, or was left resumable; the next command has been printed.
    NeedsPerson,
}

impl Exit {
    /// The exit code.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::RunFailed => exit_code(Kind::Failed),
            Self::NeedsPerson => exit_code(Kind::NeedsPerson),
        }
    }
}

/// The exit code, a public contract.
pub(crate) const fn exit_code(kind: Kind) -> u8 {
    match kind {
        Kind::Failed | Kind::Away => 1,
        Kind::Usage => 2,
        Kind::NeedsPerson => 3,
        Kind::NotFound => 4,
        Kind::Busy => 5,
        Kind::Damaged => 6,
    }
}
