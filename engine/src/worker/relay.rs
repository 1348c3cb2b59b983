//! A handle for workers that run elsewhere.

use std::collections::BTreeMap;

use tokio::sync::oneshot;

use crate::control::{Refusal, Request};
use crate::ids::RunId;
use crate::worker::mailbox::{Mailbox, mailbox};
use crate::worker::updates::Updates;
use crate::worker::{Message, Progress, Update, WorkerHandle};

/// The far end of a [`WorkerHandle`] that has no worker in this process. Its owner passes the calls
/// on, and announces what the real workers do.
pub struct HandleRelay {
    mailbox: Mailbox,
    updates: Updates,
}

/// A call of a [`WorkerHandle`]. If a `reply` is dropped, the caller gets
/// [`WorkerGone`](crate::WorkerGone).
#[derive(Debug)]
pub enum RelayedCall {
    /// [`WorkerHandle::send`]
    Send(Box<Request>, oneshot::Sender<Result<(), Refusal>>),
    /// [`WorkerHandle::offer`]
    Offer(RunId),
    /// [`WorkerHandle::progress`]
    Progress(oneshot::Sender<Vec<Progress>>),
    /// [`WorkerHandle::undriven`]
    Undriven(oneshot::Sender<BTreeMap<RunId, Option<String>>>),
    /// [`WorkerHandle::stop`]
    Stop,
}

impl HandleRelay {
    /// A relay, and the handle whose calls it receives.
    pub fn new() -> (Self, WorkerHandle) {
        let (sender, mailbox) = mailbox();
        let updates = Updates::default();
        let handle = WorkerHandle { mailbox: sender, updates: updates.clone() };
        (Self { mailbox, updates }, handle)
    }

    /// The next call; `None` once all handles are dropped. Cancel safe.
    pub async fn next(&mut self) -> Option<RelayedCall> {
        loop {
            return Some(match self.mailbox.recv().await? {
                Message::Request { request, reply } => RelayedCall::Send(request, reply),
                Message::Offer(run) => RelayedCall::Offer(run),
                Message::AskProgress { reply } => RelayedCall::Progress(reply),
                Message::AskUndriven { reply } => RelayedCall::Undriven(reply),
                Message::Stop => RelayedCall::Stop,
                #[cfg(feature = "embed")]
                Message::Call { .. } => continue,
                Message::AttemptEnded { .. }
                | Message::OutcomeCheckEnded { .. }
                | Message::Progress { .. }
                | Message::Observed { .. }
                | Message::AskInFlight { .. }
                | Message::Inquiry(_)
                | Message::Looked
                | Message::Advance(_) => continue,
            });
        }
    }

    /// Sends an update to the handle's watchers.
    pub fn announce(&self, update: Update) {
        self.updates.send(update);
    }
}
