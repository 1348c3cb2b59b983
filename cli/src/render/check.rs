//! Whether this build can replay a run, and if not, why.

use serde::Serialize;
use windlass_engine::ADVICE_MARK;
use windlass_engine::{
    DeterminismCheck, Event, OpenCommand, OpenRun, Record, Registry, RunId, replay_with,
};
use windlass_history::report::columns::columns;
use windlass_history::report::printable::visible;
use windlass_history::run::labels;
use windlass_history::run::recorded::without_engine_advice;

/// What this build would do with a run; a public contract.
#[derive(Serialize)]
pub(crate) struct ReplayCheck {
    pub(crate) run: RunId,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<String>,
    /// What the table calls its cluster or fleet.
    #[serde(skip)]
    label: String,
    workflow: String,
    /// The workflow's revision when the run was created.
    revision: u32,
    /// The workflow's revision in this build, if it has the workflow.
    revision_here: Option<u32>,
    /// The build that drove the run last.
    build: String,
    events: usize,
    /// `replays` or `would_park`.
    verdict: ReplayVerdict,
    lacks: Vec<String>,
    /// The message the run would be parked with.
    message: Option<String>,
}

/// Whether the run would continue.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum ReplayVerdict {
    Replays,
    WouldPark,
}

impl ReplayCheck {
    /// Replays a history as strictly as possible; `None` if the records are not a history.
    pub(crate) fn of(run: &OpenRun, history: Vec<Record>, registry: &Registry) -> Option<Self> {
        let state = OpenRun::fold(&history)?;
        let build = history.iter().rev().find_map(built_by)?.to_owned();
        let events = history.len();
        let lacks = lacks(&state, registry);
        let message = match replay_with(history, registry, DeterminismCheck::Twice) {
            Err(mismatch) => Some(mismatch.message),
            Ok(_) if lacks.is_empty() => None,
            Ok(_) => Some(format!(
                "run {run:#}: this build has no {}, which the run needs next{ADVICE_MARK}     \
                 `windlass resume {run:#}` with build {build}, or a newer one that has it",
                lacks.join(", "),
                run = state.run
            )),
        };
        Some(Self {
            run: state.run,
            cluster_name: labels::cluster(run).map(str::to_owned),
            label: labels::cell(run),
            revision: state.revision,
            revision_here: registry.revision(&state.workflow),
            workflow: state.workflow,
            build,
            events,
            verdict: if message.is_some() {
                ReplayVerdict::WouldPark
            } else {
                ReplayVerdict::Replays
            },
            lacks,
            message,
        })
    }

    pub(crate) fn is_good(&self) -> bool {
        self.verdict == ReplayVerdict::Replays
    }
}

fn built_by(record: &Record) -> Option<&str> {
    if let Event::RunStarted { build, .. } | Event::RunResumed { build, .. } = &record.event {
        Some(build)
    } else {
        None
    }
}

/// The run's workflow and open activities that the registry lacks.
fn lacks(state: &OpenRun, registry: &Registry) -> Vec<String> {
    let workflow = registry
        .revision(&state.workflow)
        .is_none()
        .then(|| format!("workflow {}", state.workflow));
    let activities = state.open.values().filter_map(|open| match open {
        OpenCommand::Activity(activity) => Some(activity.name.as_str()),
        OpenCommand::Timer { .. } | OpenCommand::Signal { .. } | OpenCommand::Gate { .. } => None,
    });
    let mut missing: Vec<&str> = activities.filter(|name| !registry.has_activity(name)).collect();
    missing.sort_unstable();
    missing.dedup();
    workflow.into_iter().chain(missing.into_iter().map(|name| format!("activity {name}"))).collect()
}

/// One line per run, followed by its park message.
pub(crate) fn table(verdicts: &[ReplayCheck], width: Option<usize>) -> String {
    let header = ["RUN", "CLUSTER", "WORKFLOW", "REVISION", "HERE", "BUILD", "EVENTS", "RESULT"]
        .map(str::to_owned);
    let rows: Vec<[String; 8]> =
        std::iter::once(header).chain(verdicts.iter().map(cells)).collect();
    let messages = verdicts
        .iter()
        .filter_map(|verdict| verdict.message.as_ref())
        .map(|message| format!("\n{}\n", visible(without_engine_advice(message))));
    columns(&rows, width) + &messages.collect::<String>()
}

fn cells(verdict: &ReplayCheck) -> [String; 8] {
    let judgement = match verdict.verdict {
        ReplayVerdict::Replays => "can continue",
        ReplayVerdict::WouldPark => "would park",
    };
    [
        format!("{:#}", verdict.run),
        verdict.label.clone(),
        verdict.workflow.clone(),
        verdict.revision.to_string(),
        verdict.revision_here.map_or_else(|| "-".to_owned(), |revision| revision.to_string()),
        verdict.build.clone(),
        verdict.events.to_string(),
        judgement.to_owned(),
    ]
}
