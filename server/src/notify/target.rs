//! Where notifications go, and in which format.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_history::run::needs::NotifyEvent;
use windlass_runner::is_named;

use super::command;
use super::message::Notification;
use super::policy::CallPolicy;
use super::post::{SendError, WebhookAddress};
use super::sign::WebhookKeys;
use crate::tracker::{TrackedRun, Tracker};

/// The default timeout of one attempt; sending a message takes seconds.
pub const SEND_LIMIT: Duration = Duration::from_secs(15);

/// Slack takes one message a second for each channel.
const CHAT_PACE: Duration = Duration::from_secs(1);

/// So many messages are short enough for one post to a chat.
const CHAT_BATCH: usize = 5;

pub struct NotifyTargets {
    pub targets: Vec<NotifyTarget>,
    /// The `--notify` command gets the same as a `command`, without the further fields, and without
    /// the events `taken-over` and `wave`.
    pub command: Option<String>,
    /// How that command is called.
    pub policy: CallPolicy,
}

pub struct NotifyTarget {
    pub name: String,
    pub destination: Destination,
    pub events: Vec<NotifyEvent>,
    /// Context names or cluster ids; empty for all.
    pub clusters: Vec<String>,
    pub timeout: Duration,
    pub policy: CallPolicy,
}

pub enum Destination {
    /// A CloudEvents 1.0 body with the fields in `data`. Its `source` is `/windlass/runs/ID` or
    /// `/windlass/journal`. With a key, it has the headers `webhook-id`, `webhook-timestamp` and
    /// `webhook-signature`, with HMAC-SHA256. Two keys with a space between them both sign.
    Webhook { address: WebhookAddress, keys: Option<WebhookKeys> },
    /// `{"text": "…"}`.
    Slack(WebhookAddress),
    /// The variables, and the fields on stdin. The command line is for the shell.
    Command(String),
}

impl NotifyTarget {
    /// A cluster's context counts too, where a fleet has given it another name.
    pub(super) fn wants(&self, tracker: &Tracker, run: &TrackedRun, event: NotifyEvent) -> bool {
        let context = || tracker.runner().cluster_label(run.state().cluster.as_deref());
        let is_its = |name: &String| is_named(run.state(), name) || *name == context();
        self.events.contains(&event)
            && (self.clusters.is_empty() || self.clusters.iter().any(is_its))
    }

    /// The least time between two messages.
    pub(super) fn pace(&self) -> Duration {
        match self.destination {
            Destination::Slack(_) => CHAT_PACE,
            Destination::Webhook { .. } | Destination::Command(_) => Duration::ZERO,
        }
    }

    /// How many messages a server that stops sends in one attempt, so that the pace loses none.
    pub(super) fn last_batch(&self) -> usize {
        match self.destination {
            Destination::Slack(_) => CHAT_BATCH,
            Destination::Webhook { .. } | Destination::Command(_) => 1,
        }
    }

    /// A chat gets the messages in one post.
    pub(super) async fn send(&self, messages: &[Notification]) -> Result<(), SendError> {
        match &self.destination {
            Destination::Webhook { address, keys } => {
                for message in messages {
                    let body = cloud_event(message).to_string();
                    let now = chrono::Utc::now().timestamp();
                    let mut headers = vec![
                        ("webhook-id", message.id.clone()),
                        ("webhook-timestamp", now.to_string()),
                    ];
                    if let Some(keys) = keys {
                        headers.push(("webhook-signature", keys.sign(&message.id, now, &body)));
                    }
                    address
                        .post("application/cloudevents+json", headers, body, self.timeout)
                        .await?;
                }
            }
            Destination::Slack(address) => {
                let texts: Vec<String> = messages.iter().map(chat_text).collect();
                let body = json!({ "text": texts.join("\n\n") }).to_string();
                address.post("application/json", Vec::new(), body, self.timeout).await?;
            }
            Destination::Command(line) => {
                for message in messages {
                    let variables = message.variables();
                    command::run("the command", line, variables, message, self.timeout).await?;
                }
            }
        }
        Ok(())
    }
}

/// An event's CloudEvents type, and its title in a chat.
const fn type_and_title(event: NotifyEvent) -> (&'static str, &'static str) {
    match event {
        NotifyEvent::Gate => ("windlass.gate.opened", "Approval needed"),
        NotifyEvent::Parked => ("windlass.run.parked", "Run parked"),
        NotifyEvent::Stuck => ("windlass.run.stuck", "Run stuck"),
        NotifyEvent::Blocked => ("windlass.run.blocked", "Run blocked"),
        NotifyEvent::JournalAway => ("windlass.journal.away", "Journal away or full"),
        NotifyEvent::JournalBack => ("windlass.journal.back", "Journal is back"),
        NotifyEvent::WindowEnding => ("windlass.window.ending", "Window ends soon"),
        NotifyEvent::Ended => ("windlass.run.ended", "Run ended"),
        NotifyEvent::ClusterFailed => ("windlass.fleet.cluster_failed", "Cluster failed"),
        NotifyEvent::Warning => ("windlass.watch.warning", "Warning"),
        NotifyEvent::LoginEnding => ("windlass.login.ending", "Login ends soon"),
        NotifyEvent::Frozen => ("windlass.run.frozen", "Still frozen"),
        NotifyEvent::ReplicaFull => ("windlass.replica.full", "Replica is full"),
        NotifyEvent::TakenOver => ("windlass.run.taken_over", "Run taken over"),
        NotifyEvent::Wave => ("windlass.wave.started", "Wave started"),
        NotifyEvent::Interference => ("windlass.run.interference", "Interference"),
        NotifyEvent::WindowMissed => ("windlass.window.missed", "Window missed"),
        NotifyEvent::Stopped => ("windlass.run.stopped", "Runner stopped"),
        NotifyEvent::Resolved => ("windlass.run.resolved", "Resolved"),
    }
}

fn cloud_event(message: &Notification) -> Value {
    let (kind, _) = type_and_title(message.notice.event);
    let source = match message.notice.run.as_str() {
        "" => "/windlass/journal".to_owned(),
        run => format!("/windlass/runs/{run}"),
    };
    json!({
        "specversion": "1.0",
        "id": message.id,
        "source": source,
        "type": kind,
        "time": message.time,
        "datacontenttype": "application/json",
        "data": message,
    })
}

/// Text from a run goes into code spans and blocks, where no chat makes links or mentions of it.
fn chat_text(message: &Notification) -> String {
    let code = |text: &str| chat_escaped(&text.replace('`', "'"));
    let notice = &message.notice;
    let (_, title) = type_and_title(notice.event);
    let subject =
        format!("{} {} {} {}", notice.cluster, notice.workflow, notice.short_run(), notice.reason);
    let lines = [&message.explanation, &notice.text, &notice.next];
    let lines: Vec<_> =
        lines.iter().filter(|line| !line.is_empty()).map(|line| code(line)).collect();
    format!(
        "*{title}*: `{}`\n```\n{}\n```\n{}",
        code(Some(subject.trim()).filter(|it| !it.is_empty()).unwrap_or("all runs")),
        lines.join("\n"),
        chat_escaped(&message.link)
    )
}

fn chat_escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
