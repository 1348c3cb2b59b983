//! Signal handling for the live view.

use rustix::process::Signal as Number;
use tokio::signal::unix::{Signal, SignalKind, signal};
use windlass_runner::{Failure, FailureClass};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProcessSignal {
    /// Ctrl-C: a person is there.
    Interrupt,
    /// SIGTERM.
    Terminate,
    /// The terminal was closed. The kernel and the shell may each send it, so a second one is no
    /// sign of impatience.
    Hangup,
    /// `fg`, after Ctrl-Z: other things were printed in between.
    Continue,
}

pub(crate) struct Signals {
    int: Signal,
    term: Signal,
    /// `None` under `nohup`.
    hup: Option<Signal>,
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
            hup: (!is_hangup_ignored())
                .then(|| listen(SignalKind::hangup()))
                .transpose()?,
            cont: listen(cont)?,
        })
    }

    pub(crate) async fn next(&mut self) -> ProcessSignal {
        let hangup = async { self.hup.as_mut()?.recv().await };
        tokio::select! {
            _ = self.int.recv() => ProcessSignal::Interrupt,
            _ = self.term.recv() => ProcessSignal::Terminate,
            Some(()) = hangup => ProcessSignal::Hangup,
            _ = self.cont.recv() => ProcessSignal::Continue,
        }
    }
}

/// A handler would undo `nohup`.
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (Number::HUP.as_raw() - 1)) != 0)
}
