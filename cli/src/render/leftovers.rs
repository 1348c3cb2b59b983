//! Temporary changes that have not been reverted, run by run.

use serde::Serialize;
use windlass_engine::view::RunStatus;
use windlass_engine::{OpenRun, RunId};
use windlass_history::local_time;
use windlass_history::report::change::{self, ChangeFate};
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::hints::Hints;
use windlass_history::report::printed_command::rights_note;
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_runner::ChangeSurvey;
use windlass_workflows::is_request;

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
    /// The change's name, such as `update-request`, or `unfinished/request/…` for a pending
    /// request.
    key: String,
    text: String,
    prior: serde_json::Value,
    since: String,
    /// `reverted`, `stays` or `must-be-finished`.
    fate: ChangeFate,
    /// Whether the cluster has it now; absent if that was not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    in_force: Option<bool>,
    /// Whether the run has something that must be finished first.
    #[serde(skip)]
    must_wait: bool,
    #[serde(skip)]
    since_local: String,
    /// The change, and how to revert it by hand once the run has ended.
    #[serde(skip)]
    lines: Vec<String>,
    #[serde(skip)]
    age: Option<String>,
    #[serde(skip)]
    hints: Hints,
}

impl Leftover {
    /// A run's changes. Only its `model` shows the outage of a migration.
    pub(crate) fn of_run(
        run: &OpenRun,
        model: Option<&RunModel>,
        hints: &Hints,
        survey: &ChangeSurvey,
    ) -> Vec<Self> {
        let fate = |key: &str| match model {
            Some(model) => ChangeFate::of(model, key),
            None => ChangeFate::of_key(key),
        };
        let is_unfinished = run.held.keys().any(|key| fate(key) == ChangeFate::MustBeFinished);
        let must_wait = |key: &str| is_unfinished && fate(key) != ChangeFate::MustBeFinished;
        let mut keys = run.held.keys();
        let age = if keys.any(|key| survey.is_in_force(run.run, key).is_some()) {
            None
        } else {
            change::age_of_pauses(run)
        };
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
            fate: fate(key),
            must_wait: must_wait(key),
            since_local: local_time::moment(held.since),
            in_force: survey.is_in_force(run.run, key),
            age: age.clone(),
            hints: hints.clone(),
            lines: if run.ended.is_some() && !must_wait(key) || is_request(key) {
                change::with_revert_command(held)
            } else {
                vec![change::describe(held)]
            },
        };
        let mut held = run.held.clone();
        for (key, change) in &mut held {
            if let Some(text) = survey.correction(run.run, key) {
                text.clone_into(&mut change.text);
            }
        }
        let mut all: Vec<Self> = held.iter().map(of).collect();
        all.sort_by_key(|it| (is_request(&it.key), it.fate));
        all
    }

    pub(crate) fn in_journal(self, journal: &str) -> Self {
        Self { other_journal: Some(journal.to_owned()), ..self }
    }

    fn remark(&self) -> &'static str {
        match self.in_force {
            Some(true) => "",
            Some(false) if is_request(&self.key) => {
                " (not pending now; listed while the run is open)"
            }
            Some(false) => " (not on the cluster now; listed while the run is open)",
            None => " (not checked)",
        }
    }

    fn who_reverts(&self) -> String {
        if is_request(&self.key) {
            "requests that the cluster may carry out without the run:".to_owned()
        } else if self.fate == ChangeFate::MustBeFinished {
            "must be finished:".to_owned()
        } else if self.fate == ChangeFate::Stays {
            "not finished, and not reverted by any end of the run:".to_owned()
        } else if let Some(journal) = &self.other_journal {
            format!("in place until the run ends, which is in another journal ({journal}):")
        } else if self.state.is_end() && self.must_wait {
            "leave these until that is finished:".to_owned()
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
    let runs = leftovers.chunk_by(|a, b| (a.run, &a.cluster) == (b.run, &b.cluster));
    runs.map(text_of_run).collect::<Vec<_>>().join("\n")
}

fn text_of_run(leftovers: &[Leftover]) -> String {
    let mut text = String::new();
    let Some(first) = leftovers.first() else {
        return text;
    };
    let cluster = first
        .cluster_name
        .as_ref()
        .or(first.cluster.as_ref())
        .map_or_default(|id| format!(", cluster {id}"));
    text.line(format!("{:#}  {}, {}{cluster}", first.run, first.workflow, first.state));
    if let Some(age) = &first.age {
        text.line(format!("  {age}"));
    }
    let mut last_heading = String::new();
    for leftover in leftovers {
        let heading = leftover.who_reverts();
        if heading != last_heading {
            text.line(format!("  {}", leftover.hints.complete(&heading)));
            last_heading = heading;
        }
        for (number, line) in leftover.lines.iter().enumerate() {
            let since = if number == 0 {
                format!(", since {}{}", leftover.since_local, leftover.remark())
            } else {
                String::new()
            };
            text.line(format!("  {}{since}", leftover.hints.complete(line)));
        }
    }
    if let Some(note) = rights_note(&first.workflow, &text) {
        text.line(format!("  {note}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use windlass_engine::{Event, Json, PendingRevert, Record, Timestamp};

    use super::*;

    #[test]
    fn a_request_has_its_command_and_no_promise_of_a_revert() {
        let at = Timestamp::default();
        let event = Event::RunStarted {
            workflow: "eus-update".to_owned(),
            revision: 1,
            build: String::new(),
            input: Json::null(),
            cluster: None,
            by: "ana".to_owned(),
        };
        let first = Record { global: 1, run: RunId::of_key("test", "run"), seq: 1, at, event };
        let mut run = OpenRun::fold(&[first]).unwrap();
        for (key, text) in [
            ("update-request", "it may be requested. To withdraw it by hand: oc clear"),
            ("wave/a", "a wave exists. To remove it by hand: oc delete"),
        ] {
            let held = PendingRevert { text: text.to_owned(), prior: Json::null(), since: at };
            run.held.insert(key.to_owned(), held);
        }
        let mut all = Leftover::of_run(&run, None, &Hints::default(), &ChangeSurvey::default());
        for one in &mut all {
            one.in_force = Some(false);
        }
        let text = text(&all);
        let (reverted, requests) = text.split_once("requests that").unwrap();
        assert!(reverted.contains("a wave") && !reverted.contains("oc "), "{text}");
        assert!(requests.contains("oc clear"), "{text}");
        // An accepted request is still on the cluster.
        assert!(requests.contains("not pending now"), "{text}");
        assert!(reverted.contains("not on the cluster now"), "{text}");
    }
}
