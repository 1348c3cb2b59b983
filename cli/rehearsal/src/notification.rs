//! A notification that a rehearsal records, instead of calling a person.

use chrono::{DateTime, Utc};
use windlass_history::run::needs::NotifyEvent;

#[derive(serde::Serialize)]
pub struct Notification {
    pub at: DateTime<Utc>,
    pub event: NotifyEvent,
    pub text: String,
}
