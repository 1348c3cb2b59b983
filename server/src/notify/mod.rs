//! Notifications: webhooks, chats and commands, when a run needs a person and when it ends.

mod attention;
mod command;
mod command_notifier;
mod dispatch;
mod ledger;
mod message;
mod notice;
mod outage;
mod outbox;
mod post;
mod sender;
mod sign;
mod target;

#[cfg(test)]
pub(crate) use attention::notices;
pub use command_notifier::CommandNotifier;
pub(crate) use dispatch::run;
pub use notice::NotifyEvent;
pub use post::WebhookAddress;
pub use sign::WebhookKeys;
pub use target::{Destination, NotifyTarget, NotifyTargets, SEND_LIMIT};
