//! How a command ends, and its exit code.

use windlass_runner::{Failure, FailureClass};

pub type Outcome = Result<Exit, Failure>;

/// The result of a command that ran to completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    Done,
    /// The run failed or was cancelled; its error has been printed.
    RunFailed,
    /// The run is parked, waits at a gate, or was left resumable; the next command has been
    /// printed.
    NeedsPerson,
}

impl Exit {
    /// For a pause, a cancel or a freeze that is on record.
    pub(crate) const fn of_stop(takes_hold: bool) -> Self {
        if takes_hold { Self::Done } else { Self::NeedsPerson }
    }

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::RunFailed => exit_code(FailureClass::Failed),
            Self::NeedsPerson => exit_code(FailureClass::NeedsPerson),
        }
    }
}

/// The exit code, a public contract.
pub(crate) const fn exit_code(kind: FailureClass) -> u8 {
    match kind {
        FailureClass::Failed | FailureClass::Unavailable => 1,
        FailureClass::Usage | FailureClass::Forbidden => 2,
        FailureClass::NeedsPerson => 3,
        FailureClass::NotFound => 4,
        FailureClass::Busy => 5,
        FailureClass::Damaged => 6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: systemd restarts a server that only a person can help.
    #[test]
    fn the_systemd_unit_stays_down_after_a_damaged_journal() {
        let unit = include_str!("../../packaging/systemd/windlass.service");
        let (_, service) = unit.split_once("[Service]").unwrap();
        let setting = format!("RestartPreventExitStatus={}", exit_code(FailureClass::Damaged));
        assert!(service.lines().any(|line| line == setting), "{service}");
    }
}
