//! What the terminal and the system tell a process that shows a run.

use rustix::process::Signal as Number;
use tokio::signal::unix::{Signal, SignalKind, signal};
use windlass_runner::{Failure, Kind};

/// What arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Told {
    /// Ctrl-C or SIGTERM.
    Stop,
    /// `fg`, after Ctrl-Z: other things were printed in between.
    Continue,
}

/// Ctrl-C, SIGTERM, and SIGCONT.
pub(crate) struct Signals {
    int: Signal,
    term: Signal,
    cont: Signal,
}

impl Signals {
    /// Begins to listen.
    pub(crate) fn new() -> Result<Self, Failure> {
        let listen = |kind: SignalKind| {
            signal(kind).map_err(|e| Failure::new(Kind::Failed, format!("can't listen for signals: {e}"), "retry"))
        };
        let cont = SignalKind::from_raw(Number::CONT.as_raw());
        Ok(Self { int: listen(SignalKind::interrupt())?, term: listen(SignalKind::terminate())?, cont: listen(cont)? })
    }

    /// The next one.
    pub(crate) async fn next(&mut self) -> Told {
        tokio::select! {
            _ = self.int.recv() => Told::Stop,
            _ = self.term.recv() => Told::Stop,
            _ = self.cont.recv() => Told::Continue,
        }
    }
}
