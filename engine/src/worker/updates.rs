//! The channel from a worker to its watchers.

use std::sync::{Arc, OnceLock};

use tokio::sync::broadcast;

use crate::worker::Update;

/// How many updates a slow watcher may lag behind.
const BACKLOG: usize = 4096;

/// Created for the first watcher, since its backlog takes 400 KiB even when unused.
#[derive(Clone, Default)]
pub(super) struct Updates(Arc<OnceLock<broadcast::Sender<Update>>>);

impl Updates {
    pub(super) fn subscribe(&self) -> broadcast::Receiver<Update> {
        self.0.get_or_init(|| broadcast::Sender::new(BACKLOG)).subscribe()
    }

    pub(super) fn is_watched(&self) -> bool {
        self.0.get().is_some_and(|sender| sender.receiver_count() > 0)
    }

    pub(super) fn send(&self, update: Update) {
        if let Some(sender) = self.0.get() {
            // Having no watchers is fine.
            let _ = sender.send(update);
        }
    }
}
