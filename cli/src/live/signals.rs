//! Signal handling for the live view.

use rustix::process::Signal as Number;
use tokio::signal::unix::{Signal, SignalKind, signal};
use windlass_runner::{Failure, FailureClass};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProcessSignal {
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
    pub(crate) fn new() -> Result<Self, Failure> {
        let listen = |kind: SignalKind| {
            signal(kind).map_err(|e| {
                Failure::new(
                    FailureClass::Failed,
                    format!("can't listen for signals: {e}"),
                    "retry",
                )
            })
        };
        let cont = SignalKind::from_raw(Number::CONT.as_raw());
        Ok(Self {
            int: listen(SignalKind::interrupt())?,
            term: listen(SignalKind::terminate())?,
            cont: listen(cont)?,
        })
    }

    pub(crate) async fn next(&mut self) -> ProcessSignal {
        tokio::select! {
            _ = self.int.recv() => ProcessSignal::Stop,
            _ = self.term.recv() => ProcessSignal::Stop,
            _ = self.cont.recv() => ProcessSignal::Continue,
        }
    }
}
