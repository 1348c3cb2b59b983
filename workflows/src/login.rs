//! What a run knows of the end of its runner's login.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::{Event, Timestamp};

/// The runner sends it whenever the [`LoginEnd`] changes. The newest one holds.
pub const LOGIN_SIGNAL: &str = "login";

/// No round starts with less of the login left. It is longer than a round's writes take.
pub const TOO_NEAR: Duration = Duration::from_mins(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LoginEnd {
    /// `None` if that is unknown, or days away.
    pub ends: Option<Timestamp>,
}

impl LoginEnd {
    pub fn of(event: &Event) -> Option<Self> {
        let Event::SignalReceived { signal, payload, .. } = event else {
            return None;
        };
        (signal == LOGIN_SIGNAL).then(|| payload.to().ok())?
    }
}
