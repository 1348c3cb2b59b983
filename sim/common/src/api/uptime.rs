//! Whether the API server can be reached, and whether it has just started.

use chrono::{DateTime, TimeDelta, Utc};
use tokio::sync::watch;

/// A new server responds before it has loaded its roles. Until then all but `system:masters`
/// get 403.
const READS_ROLES: TimeDelta = TimeDelta::seconds(3);

/// The state of the server's process, and of the network in front of it.
#[derive(Debug)]
pub(super) struct Uptime(watch::Sender<UptimeState>);

#[derive(Clone, Copy, Debug, Default)]
struct UptimeState {
    stopped: bool,
    cut_off: bool,
    /// How often connections were broken.
    breaks: u32,
    /// When the process started last, if it did since the simulation began.
    started: Option<DateTime<Utc>>,
}

impl Uptime {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(UptimeState::default()))
    }

    /// Starts or stops the process; stopping breaks all connections.
    pub(super) fn run(&self, running: bool, now: DateTime<Utc>) {
        self.0.send_if_modified(|state| {
            let changed = state.stopped == running;
            state.stopped = !running;
            if changed && running {
                state.started = Some(now);
            }
            state.breaks += u32::from(changed && !running);
            changed
        });
    }

    /// Cuts or restores the network in front of the server.
    pub(super) fn cut_off(&self, cut: bool) {
        self.0.send_if_modified(|state| {
            let changed = state.cut_off != cut;
            state.cut_off = cut;
            state.breaks += u32::from(changed && cut);
            changed
        });
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.0.borrow().cut_off
    }

    pub(super) fn is_reachable(&self) -> bool {
        let state = self.0.borrow();
        !state.stopped && !state.cut_off
    }

    /// Whether the server has not read its roles yet.
    pub(super) fn is_starting(&self, now: DateTime<Utc>) -> bool {
        self.0.borrow().started.is_some_and(|started| now - started < READS_ROLES)
    }

    /// Opens a connection.
    pub(super) fn connect(&self) -> ClientConnection {
        let state = self.0.subscribe();
        let breaks = state.borrow().breaks;
        ClientConnection { state, breaks }
    }
}

/// An open connection to the server.
pub(super) struct ClientConnection {
    state: watch::Receiver<UptimeState>,
    breaks: u32,
}

impl ClientConnection {
    /// Returns when the connection breaks.
    pub(super) async fn broken(&mut self) {
        let breaks = self.breaks;
        // Dropping the simulation also breaks the connection.
        let _ = self.state.wait_for(|state| state.breaks != breaks).await;
    }
}
