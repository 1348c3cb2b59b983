//! The channel to a worker.

use tokio::sync::mpsc;

use crate::worker::{Message, WorkerGone};

/// Messages are boxed: even an empty channel sets room for 32 aside, and a server has a worker for
/// each cluster.
pub(super) fn mailbox() -> (MailboxSender, Mailbox) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (MailboxSender(sender), Mailbox(receiver))
}

#[derive(Clone)]
pub(super) struct MailboxSender(mpsc::UnboundedSender<Box<Message>>);

pub(super) struct Mailbox(mpsc::UnboundedReceiver<Box<Message>>);

impl MailboxSender {
    pub(super) fn send(&self, message: Message) -> Result<(), WorkerGone> {
        self.0.send(Box::new(message)).map_err(|_| WorkerGone)
    }

    pub(super) fn same_channel(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }
}

impl Mailbox {
    /// `None` once all senders are gone. Cancel safe.
    pub(super) async fn recv(&mut self) -> Option<Message> {
        self.0.recv().await.map(|message| *message)
    }

    pub(super) fn try_recv(&mut self) -> Option<Message> {
        self.0.try_recv().ok().map(|message| *message)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
