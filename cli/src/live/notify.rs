//! Notifications: the terminal bell and a user-supplied command.
//!
//! No call that the command has got is repeated if another process resumes the run. The command
//! never blocks the run.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use tokio::sync::Notify;
use windlass_engine::Timestamp;
use windlass_history::run::model::RunModel;
use windlass_rehearsal::Notification;
use windlass_server::notify::{CallPolicy, CommandFailure, CommandNotifier, NotifyEvent};

use crate::output::ui::Ui;

pub(crate) const OPTION: &str = "notify";

#[derive(Clone, Debug, Default)]
pub(crate) struct Channels {
    /// A command line for the shell.
    pub(crate) command: Option<String>,
    /// Whether it came from the command line rather than the config file.
    pub(crate) is_typed: bool,
    pub(crate) bell: bool,
    pub(crate) policy: CallPolicy,
}

pub(crate) struct Notifier {
    ui: Ui,
    bell: bool,
    /// Whether this process drives the runs, and so calls for all of them.
    pub(crate) is_driving: bool,
    command: CommandNotifier,
    /// Gets the notifications instead of a person, and wakes the one who plays that person.
    recorder: Option<(Sender<Notification>, Arc<Notify>)>,
}

impl Notifier {
    /// For the process that drives the runs.
    pub(crate) fn driving(ui: &Ui, channels: &Channels, dir: &Path) -> Self {
        // Without a command no one gets the calls, so they stay owed to a later runner's command.
        let dir = channels.command.is_some().then_some(dir);
        Self {
            ui: ui.clone(),
            bell: channels.bell,
            is_driving: true,
            command: CommandNotifier::new(channels.command.clone(), channels.policy, dir),
            recorder: None,
        }
    }

    /// For a watching process: rings its own terminal. The worker runs the config file's command.
    pub(crate) fn following(ui: &Ui, channels: &Channels) -> Self {
        let typed = channels.command.clone().filter(|_| channels.is_typed);
        Self {
            ui: ui.clone(),
            bell: channels.bell,
            is_driving: false,
            command: CommandNotifier::new(typed, channels.policy, None),
            recorder: None,
        }
    }

    /// For a rehearsal, which calls no one.
    #[cfg(feature = "sim")]
    pub(crate) fn recording(ui: &Ui, recorder: Sender<Notification>, pager: Arc<Notify>) -> Self {
        Self { recorder: Some((recorder, pager)), ..Self::following(ui, &Channels::default()) }
    }

    /// Notifies about new events in a run. Returns the lines to print: news that neither a frame nor
    /// the log has, and errors from earlier notifications.
    pub(crate) fn poll(&mut self, board: &RunModel, now: Timestamp) -> Vec<String> {
        let new = self.command.poll(board, now);
        self.announce(new, now)
    }

    fn announce(&mut self, new: Vec<(NotifyEvent, String)>, now: Timestamp) -> Vec<String> {
        if let Some((recorder, pager)) = &self.recorder {
            if new.iter().any(|(event, _)| *event == NotifyEvent::Gate) {
                pager.notify_one();
            }
            let sent = new.into_iter().map(|(event, text)| {
                recorder.send(Notification { at: now.to_datetime(), event, text })
            });
            return sent.filter_map(Result::err).map(|error| error.to_string()).collect();
        }
        if self.bell {
            let calls = new.iter().filter(|(event, _)| *event != NotifyEvent::Resolved);
            calls.for_each(|_| self.ui.ring());
        }
        let of_time = [
            NotifyEvent::Frozen,
            NotifyEvent::LoginEnding,
            NotifyEvent::ReplicaFull,
            NotifyEvent::WindowEnding,
            NotifyEvent::WindowMissed,
        ];
        let news = new.into_iter().filter(|(event, _)| of_time.contains(event));
        news.map(|(_, text)| text).chain(failures(self.command.outcomes())).collect()
    }

    /// Sends what is held for a run that this process no longer follows.
    pub(crate) fn left(&mut self, board: &RunModel, now: Timestamp) -> Vec<String> {
        let new = self.command.poll_last(board, now);
        self.announce(new, now)
    }

    /// Notifies that no worker drives a run any more, and sends what is held for it.
    pub(crate) fn stopped(&mut self, board: &RunModel, now: Timestamp) -> Vec<String> {
        let new = self.command.poll_stopped(board, now);
        self.announce(new, now)
    }

    /// Waits for pending notifications; each has a timeout.
    pub(crate) async fn finish(&mut self) -> Vec<String> {
        failures(self.command.finish().await)
    }
}

fn failures(outcomes: Vec<Result<(), CommandFailure>>) -> Vec<String> {
    outcomes.into_iter().filter_map(|it| Some(it.err()?.text)).collect()
}

#[cfg(test)]
mod tests;
