//! The words for what must be finished. They lead every view of a run.

use serde::Serialize;
use windlass_engine::Timestamp;
use windlass_workflows::fate::Harm;
use windlass_workflows::stopped_vm;

use crate::report::change;
use crate::run::model::RunModel;
use crate::run::recorded::PauseCause;
use crate::run::state::RunState;
use crate::run::unfinished::Unfinished;

/// The JSON form is a public contract.
#[derive(Clone, Serialize)]
pub struct Alarm {
    pub what: &'static str,
    pub text: String,
    /// The command that gets it finished; `None` while the run works on it.
    pub next: Option<String>,
}

impl Alarm {
    pub fn of(run: &RunModel, now: Timestamp) -> Vec<Self> {
        let alarm = |one: Unfinished<'_>| Self {
            what: one.harm.as_str(),
            text: describe(one),
            next: next(run, one, run.state_at(now)).map(|it| run.hints.complete(&it)),
        };
        Unfinished::of(run).into_iter().map(alarm).collect()
    }

    /// The text, and the command at its end for copying.
    pub fn line(&self) -> String {
        match &self.next {
            Some(next) => format!("{} To finish it: {next}", self.text),
            None => self.text.clone(),
        }
    }
}

pub(super) fn describe(one: Unfinished<'_>) -> String {
    match one.harm {
        Harm::NetworkOutage => {
            "The outage is on: pods have no network until their nodes have rebooted.".to_owned()
        }
        Harm::HostedRestore => "The hosted cluster is down until its restore ends.".to_owned(),
        Harm::EtcdData => "The hosted cluster is down: its etcd data is moved aside.".to_owned(),
        Harm::HostedApi => "The hosted cluster's API server is stopped.".to_owned(),
        Harm::OvnQuorum => {
            "ovn-central is half changed: one more failure may stop its databases.".to_owned()
        }
        Harm::EtcdQuorum => {
            "A member of the hosted cluster's etcd is half replaced: one more failure may stop it."
                .to_owned()
        }
        Harm::VmOff => format!(
            "The VM of node {} may be off.",
            stopped_vm(one.key).unwrap_or_default()
        ),
    }
}

fn next(run: &RunModel, one: Unfinished<'_>, state: RunState) -> Option<String> {
    let verb = match state {
        RunState::Ended(_) => return Some(after_the_end(run, one)),
        // A runner starts a VM also for a run that is paused.
        _ if one.harm == Harm::VmOff && !run.is_driven => "resume",
        RunState::Paused(PauseCause::Restored { .. }) => "recover",
        RunState::Paused(_) => "unpause",
        RunState::Parked | RunState::Interrupted => "resume",
        RunState::Damaged | RunState::AtGate { is_working: false } => "explain",
        RunState::AtGate { is_working: true }
        | RunState::Blocked(_)
        | RunState::Watching(_)
        | RunState::Stuck
        | RunState::Overdue
        | RunState::ClusterFailed
        | RunState::Cancelling
        | RunState::Retrying
        | RunState::WaitingForWindow
        | RunState::Waiting
        | RunState::Working => return None,
    };
    Some(format!("windlass {verb} {:#}", run.view.state.run))
}

/// The command that finishes it once the run has ended.
pub(super) fn after_the_end(run: &RunModel, one: Unfinished<'_>) -> String {
    let change = run.view.state.held.get(one.key);
    let command = change.and_then(change::command);
    command.unwrap_or("windlass leftovers").to_owned()
}
