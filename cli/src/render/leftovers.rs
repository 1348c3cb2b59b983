//! Temporary changes that have not been reverted, run by run.

use serde::Serialize;
use windlass_engine::view::RunStatus;
use windlass_engine::{OpenRun, RunId};
use windlass_runner::report::change;
use windlass_runner::report::format::{self, PushLine as _};
use windlass_runner::report::hints::Hints;
use windlass_runner::{labels, local_time};

/// The JSON form of an unreverted temporary change; a public contract.
#[derive(Serialize)]
pub(crate) struct Leftover {
    run: RunId,
    workflow: String,
    state: RunStatus,
    cluster: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<String>,
    /// The id of the journal that has the run, unless it is ours.
    #[serde(skip_serializing_if = "Option::is_none")]
    other_journal: Option<String>,
    key: String,
    text: String,
    prior: serde_json::Value,
    since: String,
    #[serde(skip)]
    since_local: String,
    /// The change, and how to revert it by hand once the run has ended.
    #[serde(skip)]
    lines: Vec<String>,
    #[serde(skip)]
    hints: Hints,
}

impl Leftover {
    /// A run's temporary changes.
    pub(crate) fn of_run(run: &OpenRun, hints: &Hints) -> Vec<Self> {
        let of = |(key, held): (&String, &windlass_engine::PendingRevert)| Self {
            run: run.run,
            workflow: run.workflow.clone(),
            state: RunStatus::of(run),
            cluster: run.cluster.clone(),
            cluster_name: labels::cluster(run).map(str::to_owned),
            other_journal: None,
            key: key.clone(),
            text: held.text.clone(),
            prior: held.prior.to_value(),
            since: format::rfc3339(held.since),
            since_local: local_time::moment(held.since),
            hints: hints.clone(),
            lines: if run.ended.is_some() {
                change::with_revert_command(held)
            } else {
                vec![change::describe(held)]
            },
        };
        run.held.iter().map(of).collect()
    }

    pub(crate) fn in_journal(self, journal: &str) -> Self {
        Self {
            other_journal: Some(journal.to_owned()),
            ..self
        }
    }

    fn who_reverts(&self) -> String {
        if let Some(journal) = &self.other_journal {
            format!("reverted by the run, which is in another journal ({journal}):")
        } else if self.state.is_end() {
            "the run has ended, so revert these by hand, once no node is rebooting:".to_owned()
        } else {
            format!(
                "reverted by the run, also after `windlass cancel {:#}` unless nodes would reboot:",
                self.run
            )
        }
    }
}

/// Each run with its changes, and who reverts them.
pub(crate) fn text(leftovers: &[Leftover]) -> String {
    let mut text = String::new();
    let mut last = None;
    for leftover in leftovers {
        if last != Some(leftover.run) {
            let cluster = (leftover.cluster_name.as_ref())
                .or(leftover.cluster.as_ref())
                .map(|id| format!(", cluster {id}"))
                .unwrap_or_default();
            text.push_str(if last.is_none() { "" } else { "\n" });
            text.line(format!(
                "{:#}  {}, {}{cluster}",
                leftover.run, leftover.workflow, leftover.state
            ));
            text.line(format!(
                "  {}",
                leftover.hints.complete(&leftover.who_reverts())
            ));
            last = Some(leftover.run);
        }
        for (number, line) in leftover.lines.iter().enumerate() {
            let since = if number == 0 {
                format!(", since {}", leftover.since_local)
            } else {
                String::new()
            };
            text.line(format!("  {}{since}", leftover.hints.complete(line)));
        }
    }
    text
}
