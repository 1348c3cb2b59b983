//! The one place that reads the terminal. A line counts only for the question that it follows.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::fd::AsFd as _;

use rustix::termios::{QueueSelector, tcflush};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use windlass_input::limits::ANSWER;

/// A question that waits for its answer. Dropping it ends its reader, which no later question uses.
pub(crate) struct OpenQuestion {
    reader: JoinHandle<io::Result<Option<String>>>,
    _is_open: oneshot::Sender<()>,
}

impl OpenQuestion {
    /// Discards all that was typed so far, also half a line, and waits for a new line.
    #[expect(
        deprecated,
        reason = "its successor is unsafe, and asks for what an owned file guarantees"
    )]
    pub(super) fn open() -> Self {
        // Not `Stdin` itself: its buffer would keep lines for the next question.
        let terminal = io::stdin().as_fd().try_clone_to_owned().and_then(|fd| {
            rustix::io::retry_on_intr(|| tcflush(&fd, QueueSelector::IFlush))?;
            AsyncFd::with_interest(File::from(fd), Interest::READABLE)
        });
        let (is_open, withdrawn) = oneshot::channel();
        let runtime = Handle::current();
        // On a thread, so that Ctrl-C works and a paused clock does not advance.
        let read = move || read_line(&runtime, &terminal?, withdrawn);
        Self { reader: tokio::task::spawn_blocking(read), _is_open: is_open }
    }

    /// `None` if the terminal was closed. It can be cancelled, but must not be called after it has
    /// returned.
    pub(crate) async fn answer(&mut self) -> io::Result<Option<String>> {
        (&mut self.reader).await?
    }
}

/// A read can't be cancelled, so it begins only when there is something to read.
fn read_line(
    runtime: &Handle,
    terminal: &AsyncFd<File>,
    withdrawn: oneshot::Receiver<()>,
) -> io::Result<Option<String>> {
    let has_input = runtime.block_on(async {
        tokio::select! {
            biased;
            _ = withdrawn => Ok(false),
            ready = terminal.readable() => ready.map(|_| true),
        }
    })?;
    if !has_input {
        return Ok(None);
    }
    let mut line = String::new();
    let length = BufReader::new(terminal.get_ref().take(ANSWER.bytes)).read_line(&mut line)?;
    Ok((length > 0).then_some(line))
}
