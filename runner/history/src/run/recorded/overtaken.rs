//! The reason with which an overtaken run is held: one clause for each finding.

use std::collections::BTreeSet;
use std::fmt;

use windlass_activities::meaning::Harm;
use windlass_engine::control::{Action, OVERTAKEN_CHECK, Request};
use windlass_engine::{OpenRun, RunId};

const SEPARATOR: &str = "; ";

/// What shows that someone else has finished or undone a run's work.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Overtaking(String);

impl Overtaking {
    pub(crate) fn new(mut clauses: Vec<String>) -> Self {
        let mut seen = BTreeSet::new();
        clauses.retain(|clause| seen.insert(clause.clone()));
        Self(clauses.join(SEPARATOR))
    }

    /// `None` for any other pause, whatever its words.
    pub(crate) fn in_pause(by: &str, reason: &str) -> Option<Self> {
        (by == OVERTAKEN_CHECK).then(|| Self(reason.to_owned()))
    }

    /// `None` unless the run is held for one.
    pub fn of_run(run: &OpenRun) -> Option<Self> {
        let pause = run.paused.as_ref().filter(|_| run.ended.is_none())?;
        Self::in_pause(&pause.by, &pause.reason)
    }

    /// The request that holds the run.
    pub fn hold(&self, run: RunId) -> Request {
        Request {
            run,
            by: OVERTAKEN_CHECK.to_owned(),
            reason: Some(self.0.clone()),
            what: Action::Pause,
        }
    }

    pub fn has(&self, clause: &str) -> bool {
        self.0.split(SEPARATOR).any(|own| own == clause)
    }
}

impl fmt::Display for Overtaking {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

pub(crate) fn changed_clause(field: &str, found: &str) -> String {
    format!("{field} is now {found}, which this run has not asked for")
}

pub const fn over_clause(harm: Harm) -> &'static str {
    match harm {
        Harm::NetworkOutage => "the network outage is over",
        Harm::HostedRestore | Harm::HostedMove => "the hosted cluster is in service again",
        Harm::HostedApi => "the hosted API server is no longer stopped",
        Harm::EtcdData | Harm::EtcdQuorum => "the hosted etcd is healthy",
        Harm::OvnQuorum => "ovn-central is whole again",
        Harm::VmOff => "the node is back",
        Harm::Workloads => "the workloads and nodes are back",
    }
}
