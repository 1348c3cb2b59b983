//! Signal handling for the live view and the server.

use std::time::Duration;

use rustix::process::Signal as Number;
use tokio::signal::unix::{Signal, SignalKind, signal};
use windlass_runner::{Failure, FailureClass};

/// Follows the words for work that must be finished, when a runner gets its first signal to stop.
pub(crate) const FINISHES_FIRST: &str = "The runner finishes that work first, and then stops. To \
    leave it unfinished, press Ctrl-C or send the signal again.";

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
        let cont = SignalKind::from_raw(Number::CONT.as_raw());
        Ok(Self {
            int: listen(SignalKind::interrupt())?,
            term: listen(SignalKind::terminate())?,
            // A handler would undo `nohup`.
            hup: (!windlass_native::is_hangup_ignored())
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

pub(crate) enum ServerOrder {
    Stop,
    Reload,
}

/// SIGHUP asks a server to reload, and also reports that its terminal closes.
pub(crate) struct ServerSignals {
    signals: Signals,
    /// `false` under `nohup`.
    ends_with_terminal: bool,
    has_had_hangup: bool,
}

impl ServerSignals {
    pub(crate) fn new() -> Result<Self, Failure> {
        let mut signals = Signals::new()?;
        let ends_with_terminal = signals.hup.is_some() && has_terminal();
        if signals.hup.is_none() {
            signals.hup = Some(listen(SignalKind::hangup())?);
        }
        Ok(Self { signals, ends_with_terminal, has_had_hangup: false })
    }

    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> ServerOrder {
        loop {
            // A shell passes the signal on before it exits, so the terminal may close later.
            let watches = self.ends_with_terminal && self.has_had_hangup;
            if watches && !has_terminal() {
                return ServerOrder::Stop;
            }
            let signal = tokio::select! {
                signal = self.signals.next() => signal,
                () = tokio::time::sleep(Duration::from_secs(1)), if watches => continue,
            };
            match signal {
                ProcessSignal::Interrupt | ProcessSignal::Terminate => return ServerOrder::Stop,
                ProcessSignal::Hangup => {
                    self.has_had_hangup = true;
                    return ServerOrder::Reload;
                }
                ProcessSignal::Continue => {}
            }
        }
    }

    /// Waits for Ctrl-C or SIGTERM.
    pub(crate) async fn interrupted(&mut self) {
        let wanted = [ProcessSignal::Interrupt, ProcessSignal::Terminate];
        while !wanted.contains(&self.signals.next().await) {}
    }
}

/// Whether the process has a controlling terminal.
fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|e| {
        Failure::new(FailureClass::Failed, format!("can't listen for signals: {e}"), "retry")
    })
}
