//! Notifications: webhooks, chats and commands, when a run needs a person and when it ends.

mod calls;
mod command;
mod command_notifier;
mod dispatch;
mod ledger;
mod message;
mod notice;
mod outage;
mod outbox;
mod policy;
mod post;
mod run_calls;
mod sender;
mod sign;
mod target;
mod wake;

pub use command_notifier::{CommandFailure, CommandNotifier};
pub(crate) use dispatch::run;
pub use policy::{CallPolicy, QuietHours};
pub use post::WebhookAddress;
pub use sign::WebhookKeys;
pub use target::{Destination, NotifyTarget, NotifyTargets, SEND_LIMIT};
pub use windlass_history::run::needs::NotifyEvent;
