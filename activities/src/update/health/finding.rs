//! The result of one probe.

use std::fmt;

/// What one probe said.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Finding {
    who: String,
    said: String,
    pub(super) state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Well,
    Bad,
    /// It could not be asked, which says nothing of the applications.
    Unknown,
}

impl Finding {
    pub(super) fn well(who: impl Into<String>, said: impl Into<String>) -> Self {
        Self { who: who.into(), said: said.into(), state: State::Well }
    }

    pub(super) fn bad(who: impl Into<String>, said: impl Into<String>) -> Self {
        Self { who: who.into(), said: said.into(), state: State::Bad }
    }

    pub(super) fn unknown(who: impl Into<String>, said: impl Into<String>) -> Self {
        Self { who: who.into(), said: said.into(), state: State::Unknown }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.who, self.said)
    }
}
