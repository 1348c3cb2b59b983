//! Says that the journal in etcd is away or full, and that it is back. The ledger is in that journal,
//! so these messages are kept in memory.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::sync::mpsc;
use windlass_engine::{Clock as _, SystemClock};
use windlass_history::report::format;
use windlass_history::run::needs::NotifyEvent;
use windlass_runner::JournalMember;

use super::command_notifier::CommandNotifier;
use super::message::Notification;
use super::notice::Notice;
use super::outbox::Outbox;
use super::sender::NotifySender;
use super::target::NotifyTarget;
use crate::metrics::SendOutcome;

const TICK: Duration = Duration::from_millis(500);

/// A change that is over sooner is an election, or a restart of etcd.
const LASTING: Duration = Duration::from_secs(10);

/// Never returns.
pub(super) async fn report(sender: NotifySender) {
    let Some(member) = &sender.tracker.drivers.member else {
        return std::future::pending().await;
    };
    let channel = |target| {
        let (queue, queued) = mpsc::unbounded_channel();
        ((target, queue), deliver(&sender, target, queued))
    };
    let targets = sender.targets.iter().map(AsRef::as_ref);
    let (queues, deliveries): (Vec<_>, Vec<_>) = targets.map(channel).unzip();
    let watching = async {
        let mut command = CommandNotifier::new(sender.command.clone(), sender.policy, None);
        let mut outage = OutageWatch::default();
        loop {
            tokio::time::sleep(TICK).await;
            for problem in command.outcomes().into_iter().filter_map(Result::err) {
                sender.tracker.log(&problem.text);
            }
            let has_turn = sender.has_turn.load(Ordering::Relaxed);
            let Some(notice) = outage.news(member, has_turn) else {
                continue;
            };
            let message = Notification::of_journal(notice, SystemClock.now(), &sender.public_url);
            command.call_instead(message.clone());
            for (target, queue) in &queues {
                if target.events.contains(&message.notice.event) {
                    // Its delivery lasts as long as this loop.
                    let _ = queue.send(message.clone());
                }
            }
        }
    };
    tokio::select! {
        () = watching => {}
        _ = join_all(deliveries), if !queues.is_empty() => {}
    }
}

#[derive(Default)]
struct OutageWatch {
    /// When the outage began that was reported.
    reported: Option<Instant>,
    /// Since when the journal has differed from what was reported last.
    changed_at: Option<Instant>,
}

impl OutageWatch {
    /// Without etcd the servers can't agree on a sender, so it stays the one that had the turn.
    fn news(&mut self, member: &JournalMember, has_turn: bool) -> Option<Notice> {
        let outage = member.outage_failure();
        let is_news = match self.reported {
            Some(_) => outage.is_none(),
            None => outage.is_some() && has_turn,
        };
        let since = self.changed_at.unwrap_or_else(Instant::now);
        self.changed_at = is_news.then_some(since);
        self.changed_at.take_if(|_| since.elapsed() >= LASTING)?;
        let host = &member.owner().host;
        let Some(outage) = outage else {
            let lasted = format::duration(since.duration_since(self.reported.take()?));
            let address = member.store().address();
            let text = format!("{host}: the journal at {address} is back, after {lasted}");
            let next = "windlass list --open";
            return Some(Notice::of_journal(NotifyEvent::JournalBack, &text, next));
        };
        self.reported = Some(since);
        let text = format!("{host}: {}", outage.message);
        Some(Notice::of_journal(NotifyEvent::JournalAway, &text, &outage.next))
    }
}

/// Sends a target's messages, with the usual retries. A new one replaces one that is outdated.
async fn deliver(
    sender: &NotifySender,
    target: &NotifyTarget,
    mut queued: mpsc::UnboundedReceiver<Notification>,
) {
    let mut outbox = Outbox::default();
    loop {
        let due = outbox.due(SystemClock.now()).next().cloned();
        if let Some(message) = due {
            let outcome = match target.send(std::slice::from_ref(&message)).await {
                Ok(()) => {
                    outbox.on_delivered(&message.id);
                    SendOutcome::Delivered
                }
                Err(error) => {
                    let (outcome, cause) = outbox.on_error(&message.id, error, SystemClock.now());
                    let event = message.notice.event.as_str();
                    let line = format!("can't notify {} ({event}): {cause}", target.name);
                    sender.tracker.log(&line);
                    outcome
                }
            };
            sender.metrics.count_sent(&target.name, outcome, 1);
        }
        tokio::select! {
            Some(message) = queued.recv() => {
                outbox = Outbox::default();
                outbox.push(message, None, SystemClock.now());
            }
            () = tokio::time::sleep(TICK) => {}
        }
    }
}
