//! What the notifications about runs and those about the journal share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::policy::CallPolicy;
use super::target::NotifyTarget;
use crate::metrics::WorkerMetrics;
use crate::tracker::Tracker;

#[derive(Clone)]
pub(super) struct NotifySender {
    pub(super) tracker: Arc<Tracker>,
    pub(super) metrics: WorkerMetrics,
    pub(super) public_url: String,
    pub(super) targets: Vec<Arc<NotifyTarget>>,
    /// The `--notify` command.
    pub(super) command: Option<String>,
    /// How that command is called.
    pub(super) policy: CallPolicy,
    /// Whether it is the one server that sends, as far as it knows.
    pub(super) has_turn: Arc<AtomicBool>,
    /// Whether someone has told the server to stop. Otherwise its end is a failure.
    pub(super) is_stop_requested: Arc<AtomicBool>,
}
