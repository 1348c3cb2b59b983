//! Notifications: the terminal bell and a user-supplied command.
//!
//! Each event notifies once, even if another process resumes the run. The command never blocks the
//! run, and its failure is only reported.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde::Serialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use windlass_cluster::shell::quote;
use windlass_engine::journal::private;
use windlass_engine::secrets::scrub;
use windlass_engine::view::RunStatus;
use windlass_engine::{CommandId, RunEnd, Timestamp};
use windlass_runner::report::format;
use windlass_runner::report::logbook;
use windlass_runner::report::printable::visible;
use windlass_runner::report::watched::WatchedRun;

use crate::output::ui::Ui;

pub(crate) const OPTION: &str = "notify";

/// Command timeout; sending a message takes seconds.
const LIMIT: Duration = Duration::from_secs(15);

/// Records sent notifications, in the journal directory.
const FILE: &str = "notified.json";

/// Messages are read on a phone.
const LONGEST_TEXT: usize = 300;

/// Bytes kept from the command's stderr.
const LONGEST_COMPLAINT: u64 = 4096;

#[derive(Clone, Debug, Default)]
pub(crate) struct Channels {
    /// A command line for the shell.
    pub(crate) command: Option<String>,
    /// Whether it came from the command line rather than the config file.
    pub(crate) is_typed: bool,
    pub(crate) bell: bool,
}

/// A notification, passed to the command as JSON and as environment variables.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct Notice {
    /// `gate`, `parked`, `stuck` or `ended`.
    event: &'static str,
    run: String,
    workflow: String,
    cluster: String,
    /// The gate that waits for approval.
    gate: String,
    /// A one-line summary.
    text: String,
    /// The suggested command.
    next: String,
}

/// A notice and its deduplication key.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Need {
    key: String,
    notice: Notice,
}

/// Tracks which notifications were sent.
pub(crate) struct Notifier {
    ui: Ui,
    channels: Channels,
    store: Option<PathBuf>,
    called: BTreeSet<String>,
    calls: JoinSet<Result<(), String>>,
}

impl Notifier {
    /// For the process that drives the runs.
    pub(crate) fn driving(ui: &Ui, channels: &Channels, dir: &Path) -> Self {
        Self::new(ui.clone(), channels.clone(), Some(dir.join(FILE)))
    }

    /// For a watching process: rings its own terminal. The worker runs the config file's command.
    pub(crate) fn following(ui: &Ui, channels: &Channels) -> Self {
        let mut channels = channels.clone();
        channels.command = channels.command.filter(|_| channels.is_typed);
        Self::new(ui.clone(), channels, None)
    }

    fn new(ui: Ui, channels: Channels, store: Option<PathBuf>) -> Self {
        // Without the file a notification is repeated, which is harmless.
        let read = |path: &PathBuf| serde_json::from_slice(&fs::read(path).ok()?).ok();
        let called = store.as_ref().and_then(read).unwrap_or_default();
        Self {
            ui,
            channels,
            store,
            called,
            calls: JoinSet::new(),
        }
    }

    /// Notifies about new events in a run. Returns errors from earlier notifications.
    pub(crate) fn poll(&mut self, board: &WatchedRun, now: Timestamp) -> Vec<String> {
        let needs = needs(board, now);
        let run = board.view.state.run.to_string();
        // A wait's reasons can flap, so a stuck step counts as notified until it ends.
        let is_live = |key: &str| {
            board
                .view
                .current()
                .any(|step| key.starts_with(&stuck_key(&run, step.command)))
        };
        let before = self.called.len();
        self.called.retain(|key| {
            !key.starts_with(&run) || needs.iter().any(|need| need.key == *key) || is_live(key)
        });
        let mut changed = self.called.len() != before;
        for need in needs {
            if self.called.insert(need.key) {
                changed = true;
                self.call(need.notice);
            }
        }
        if changed {
            self.save();
        }
        std::iter::from_fn(|| self.calls.try_join_next())
            .filter_map(trouble)
            .collect()
    }

    /// Waits for pending notifications; each has a timeout.
    pub(crate) async fn finish(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        while let Some(ended) = self.calls.join_next().await {
            lines.extend(trouble(ended));
        }
        lines
    }

    fn call(&mut self, notice: Notice) {
        if self.channels.bell {
            self.ui.ring();
        }
        if let Some(command) = self.channels.command.clone() {
            self.calls.spawn(deliver(command, without_secrets(notice)));
        }
    }

    fn save(&self) {
        let Some(path) = &self.store else { return };
        let text = serde_json::to_vec(&self.called).unwrap_or_default();
        if let Err(error) = private::create(path).and_then(|mut file| file.write_all(&text)) {
            tracing::warn!(%error, "could not save which notifications were sent");
        }
    }
}

fn stuck_key(run: &str, step: CommandId) -> String {
    format!("{run}/stuck/{}/", step.0)
}

/// Notices for anything that needs attention now, and for the run's end.
fn needs(board: &WatchedRun, now: Timestamp) -> Vec<Need> {
    let state = &board.view.state;
    let run = state.run.to_string();
    let short = format!("{:#}", state.run);
    let need = |event, key: String, gate: &str, text: &str, next: String| Need {
        key,
        notice: Notice {
            event,
            run: run.clone(),
            workflow: state.workflow.clone(),
            cluster: state.cluster.clone().unwrap_or_default(),
            gate: gate.to_owned(),
            text: format::one_line(text, LONGEST_TEXT),
            next,
        },
    };
    if let Some(end) = &state.ended {
        let took = format::duration(state.last_at.since(state.started_at));
        let (why, next) = match end {
            RunEnd::Completed(_) => (String::new(), String::new()),
            RunEnd::Failed(error) | RunEnd::Cancelled(error) => {
                (format!(": {error}"), format!("windlass history {short}"))
            }
        };
        let text = format!(
            "{} {} after {took}{why}",
            state.workflow,
            RunStatus::of(state)
        );
        return vec![need("ended", format!("{run}/ended"), "", &text, next)];
    }
    let mut needs = Vec::new();
    if let Some(why) = &state.parked {
        let text = format!("parked: {}", logbook::park_reason(why));
        needs.push(need(
            "parked",
            format!("{run}/parked"),
            "",
            &text,
            format!("windlass explain {short}"),
        ));
    }
    for gate in board.view.open_gates() {
        let opened = gate.opened_at.unwrap_or_default().as_micros();
        let text = format!("gate {} needs approval: {}", gate.name, gate.text);
        let next = format!(
            "windlass approve {short} {} --reason '…'",
            quote(&gate.name)
        );
        needs.push(need(
            "gate",
            format!("{run}/gate/{}/{opened}", gate.name),
            &gate.name,
            &text,
            next,
        ));
    }
    if let Some((step, why)) = board.at(now).trouble() {
        let subject = stuck_subject(&why);
        let key = format!("{}{}", stuck_key(&run, step.command), subject.trim());
        needs.push(need(
            "stuck",
            key,
            "",
            &why,
            format!("windlass explain {short}"),
        ));
    }
    needs
}

/// The stable part of a reason. The text after the second colon varies over time.
fn stuck_subject(why: &str) -> String {
    why.split('(')
        .next()
        .unwrap_or(why)
        .splitn(3, ':')
        .take(2)
        .collect::<Vec<_>>()
        .join(":")
}

/// Notifications may reach people who can't read the journal.
fn without_secrets(notice: Notice) -> Notice {
    Notice {
        text: visible(&scrub(&notice.text)),
        ..notice
    }
}

fn trouble(ended: Result<Result<(), String>, tokio::task::JoinError>) -> Option<String> {
    let cause = match ended {
        Ok(Ok(())) => return None,
        Ok(Err(cause)) => cause,
        Err(error) => error.to_string(),
    };
    Some(format!("the notify command {cause}; the run continues"))
}

/// Runs the notification command.
async fn deliver(command: String, notice: Notice) -> Result<(), String> {
    let run = notice.run[notice.run.len().saturating_sub(8)..].to_owned();
    let variables = [
        ("EVENT", notice.event),
        ("RUN", &run),
        ("WORKFLOW", &notice.workflow),
        ("CLUSTER", &notice.cluster),
        ("GATE", &notice.gate),
        ("TEXT", &notice.text),
        ("NEXT", &notice.next),
    ];
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", &command])
        .envs(variables.map(|(name, value)| (format!("WINDLASS_{name}"), value)));
    // In its own process group it survives Ctrl-C and can be killed with its children.
    shell
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .process_group(0);
    let mut child = shell
        .spawn()
        .map_err(|error| format!("could not be started: {error}"))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let text = serde_json::to_vec(&notice).unwrap_or_default();
    let Ok(ended) = tokio::time::timeout(LIMIT, ended(&mut child, &text)).await else {
        if let Some(group) = group {
            // It may have just exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
        return Err(format!(
            "did not end within {} s and was stopped",
            LIMIT.as_secs()
        ));
    };
    ended
}

async fn ended(child: &mut Child, text: &[u8]) -> Result<(), String> {
    if let Some(mut stdin) = child.stdin.take() {
        // A command that uses the variables need not read stdin.
        let _ = stdin.write_all(text).await;
    }
    let mut said = Vec::new();
    if let Some(mut stderr) = child.stderr.take() {
        // Keep only enough for the message; drain the rest so the command can exit.
        let _ = (&mut stderr)
            .take(LONGEST_COMPLAINT)
            .read_to_end(&mut said)
            .await;
        let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&said);
    let last = said
        .lines()
        .rfind(|line| !line.trim().is_empty())
        .map(|line| format!(": {}", scrub(line)))
        .unwrap_or_default();
    if status.success() {
        Ok(())
    } else {
        Err(format!("failed ({status}){last}"))
    }
}

#[cfg(test)]
mod tests;
