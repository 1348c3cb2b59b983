//! The result of one probe.

use std::fmt;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ProbeFinding {
    probe: String,
    message: String,
    pub(super) state: ProbeState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ProbeState {
    Healthy,
    Unhealthy,
    /// The probe could not run, so application health is unknown.
    Unknown,
}

impl ProbeFinding {
    pub(super) fn healthy(probe: impl Into<String>, message: impl Into<String>) -> Self {
        Self { probe: probe.into(), message: message.into(), state: ProbeState::Healthy }
    }

    pub(super) fn unhealthy(probe: impl Into<String>, message: impl Into<String>) -> Self {
        Self { probe: probe.into(), message: message.into(), state: ProbeState::Unhealthy }
    }

    pub(super) fn unknown(probe: impl Into<String>, message: impl Into<String>) -> Self {
        Self { probe: probe.into(), message: message.into(), state: ProbeState::Unknown }
    }
}

impl fmt::Display for ProbeFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.probe, self.message)
    }
}
