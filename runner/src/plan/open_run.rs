//! A cluster's open run takes precedence: no other run can start, and a new plan's checks would
//! only flag its changes. For the exceptions, see `BlockingRun::allows`.

use std::sync::Arc;

use windlass_activities::preflight::{Check, CheckVerdict, PreflightReport};
use windlass_cluster::{Cluster, HostedName};
use windlass_engine::journal::LockOwner;
use windlass_engine::{OpenRun, RunId};
use windlass_history::local_time;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::list::to_release;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::report::unreplayable;
use windlass_history::run::kind::is_watch;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, HOSTED_BACKUP, HOSTED_CONFIG, HOSTED_ETCD_REPLACE,
    HOSTED_ETCD_RESTORE, HOSTED_POOL_REPLACE, HOSTED_RESTART, HOSTED_UPDATE, RELEASE_MIRROR,
};

use super::input::WorkflowInput;
use crate::connect::access::ClusterAccess;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::journal::left_paused;
use crate::runner::Runner;

/// A run of this journal that is open on the cluster at hand.
#[derive(Clone, Debug)]
pub struct BlockingRun {
    run: RunId,
    /// Which run, and whether it is running.
    pub summary: String,
    /// The command that continues it, or shows it if it is running.
    pub next: String,
    kind: FailureClass,
    workflow: String,
    hosted: Option<HostedName>,
    is_paused: bool,
}

/// The workflows that may run while one of [`REPAIRABLE`] is paused.
const REPAIRS: [&str; 3] = [HOSTED_BACKUP, HOSTED_ETCD_REPLACE, HOSTED_ETCD_RESTORE];

/// The workflows that can't go on with a broken hosted etcd, and that change no etcd themselves.
const REPAIRABLE: [&str; 6] =
    [CLUSTER_UPDATE, EUS_UPDATE, HOSTED_CONFIG, HOSTED_POOL_REPLACE, HOSTED_RESTART, HOSTED_UPDATE];

/// The checks that fail because a run is in progress.
const CHECKS_AFFECTED_BY_RUN: [&str; 13] = [
    "acknowledgements",
    "cordons",
    "health-checks",
    "hosted-health",
    "hosted-leftovers",
    "hosted-remediation",
    "leftovers",
    "nodes",
    "operators",
    "pools",
    "pools-steady",
    "upgradeable",
    "version",
];

impl Runner {
    /// If the cluster can't be reached, reports the journal's open runs before it fails.
    pub(super) async fn connect_and_find_open_run(
        &self,
        access: &ClusterAccess,
    ) -> Result<(Arc<Cluster>, Vec<BlockingRun>), Failure> {
        if self.is_shared() {
            // An etcd that does not answer must not pass for a journal without open runs.
            self.view_if_present()?;
        }
        let cluster = self.connect(access).await.inspect_err(|_| {
            let mut open = open_runs(self);
            self.add_names(&mut open);
            for run in &open {
                self.report(RunnerEvent::OpenRunUnreachable { run, title: &title(run) });
            }
        })?;
        // No journal means no leftovers. Damage is reported when it is opened for writing.
        if let Ok(journal) = self.view() {
            cluster.remember_left_paused(left_paused(&journal, cluster.id()));
        }
        let blocking = self.blocking_runs(&cluster).await?;
        Ok((cluster, blocking))
    }

    /// The journal's open runs on a cluster, newest first.
    pub(crate) async fn blocking_runs(
        &self,
        cluster: &Cluster,
    ) -> Result<Vec<BlockingRun>, Failure> {
        let mut open = if self.is_shared() {
            open_in_etcd(self, cluster.id().as_str())?
        } else {
            open_runs(self)
        };
        open.retain(|run| run.cluster.as_deref() == Some(cluster.id().as_str()));
        if open.is_empty() {
            return Ok(Vec::new());
        }
        // If the lease is unreadable, trust the journal.
        let lease = self.read_lease(cluster).await.unwrap_or_default();
        open.retain(|run| lease.is_ours(run.run));
        let workers = self.view()?.workers().await?;
        let undriven = self.undriven().await;
        let driver = |run: &OpenRun| workers.of(run).filter(|_| !undriven.contains_key(&run.run));
        let newest_first = open.iter().rev();
        let blocking = newest_first.map(|run| {
            let mut blocking = BlockingRun::of(run, driver(run));
            if let Some(Failure { message, next, .. }) = self.damage_of(run.run)? {
                blocking.summary = format!("{} is open on this cluster: {message}", title(run));
                blocking.next = next;
            }
            Ok(blocking)
        });
        blocking.collect()
    }
}

/// The open runs, oldest first. An unreadable journal is left for the commands that need it to
/// report.
fn open_runs(runner: &Runner) -> Vec<OpenRun> {
    let runs = runner.view().map(|journal| journal.open_runs().runs);
    let mut runs = runs.unwrap_or_default();
    // A watch changes nothing, so it is in the way of no run.
    runs.retain(|run| !is_watch(run));
    runs
}

/// An etcd that does not answer is no proof that the cluster is free.
fn open_in_etcd(runner: &Runner, cluster: &str) -> Result<Vec<OpenRun>, Failure> {
    let Some(journal) = runner.view_if_present()? else {
        return Ok(Vec::new());
    };
    let mut read = journal.runs_on(cluster);
    read.runs.retain(|run| run.ended.is_none());
    read.damage.map_or(Ok(read.runs), |error| Err(error.into()))
}

/// `run 8a91c0de (eus-update to 4.18)`
fn title(run: &OpenRun) -> String {
    let target = to_release(run);
    let hosted = hosted_cluster(&run.input).map_or_else(String::new, |name| format!(" of {name}"));
    format!("run {:#} ({}{hosted}{target})", run.run, run.workflow)
}

impl BlockingRun {
    pub(crate) fn of(run: &OpenRun, worker: Option<&LockOwner>) -> Self {
        let id = run.run;
        let title = title(run);
        let go_on = Adviser::of_own(run).next(Suggestion::Resume);
        let last_active = local_time::moment(run.last_at);
        let (kind, summary, next) = match (worker, &run.paused) {
            (Some(owner), None) if run.parked.is_none() => {
                let since = local_time::moment(owner.since);
                let summary = format!(
                    "{title} is running on this cluster: pid {} on {}, since {since}",
                    owner.pid, owner.host
                );
                (FailureClass::Busy, summary, format!("windlass status {id:#} --watch"))
            }
            _ if run.awaits_recovery() => (
                FailureClass::NeedsPerson,
                format!("{title} is open on this cluster, and held after a restore of the journal"),
                go_on,
            ),
            _ if unreplayable::is_parked(run) => (
                FailureClass::NeedsPerson,
                format!("{title} is open on this cluster, and its last runner could not replay it"),
                format!("windlass explain {id:#}"),
            ),
            (_, Some(pause)) => {
                let summary = format!(
                    "{title} is open on this cluster, paused by {}: {}",
                    pause.by, pause.reason
                );
                (FailureClass::NeedsPerson, summary, go_on)
            }
            (Some(_), None) => (
                FailureClass::NeedsPerson,
                format!("{title} is parked on this cluster"),
                format!("windlass explain {id:#}"),
            ),
            (None, None) => (
                FailureClass::NeedsPerson,
                format!(
                    "{title} is open on this cluster and not running, last active {last_active}"
                ),
                go_on,
            ),
        };
        Self {
            run: id,
            summary,
            next,
            kind,
            workflow: run.workflow.clone(),
            hosted: hosted_cluster(&run.input),
            is_paused: run.paused.is_some(),
        }
    }

    /// Whether a run with this input may start although this one is open: on another hosted
    /// cluster, or to repair a hosted etcd or a mirror while an update is paused for that.
    pub(crate) fn allows(&self, input: &WorkflowInput) -> bool {
        if input.workflow() == RELEASE_MIRROR {
            return self.awaits_repair();
        }
        let WorkflowInput::Hosted(workflow, input) = input else {
            return false;
        };
        let wanted = &input.settings.cluster;
        let is_other = |ours: &HostedName| {
            let differs = |wanted: &str, ours: &str| !wanted.is_empty() && wanted != ours;
            differs(&wanted.name, &ours.name) || differs(&wanted.namespace, &ours.namespace)
        };
        self.hosted.as_ref().is_some_and(is_other)
            || self.awaits_repair() && REPAIRS.contains(workflow)
    }

    /// Whether some run could start beside this one.
    pub(crate) fn allows_any(&self) -> bool {
        self.hosted.is_some() || self.awaits_repair()
    }

    fn awaits_repair(&self) -> bool {
        self.is_paused && REPAIRABLE.contains(&self.workflow.as_str())
    }

    /// The error for starting a second run.
    pub(crate) fn refusal(&self) -> Failure {
        Failure::new(self.kind, self.summary.clone(), self.next.clone())
    }

    pub fn id(&self) -> RunId {
        self.run
    }

    /// The open run causes most failures, so its next command replaces the check's advice.
    pub fn with_next_step(&self, failure: Failure) -> Failure {
        Failure { next: self.next.clone(), ..failure }
    }

    /// Why a plan that was just shown can't be carried out now.
    pub fn blocks(&self, workflow: &str) -> Failure {
        Failure::new(
            FailureClass::Failed,
            format!("{workflow} can't start while run {:#} is open", self.run),
            self.next.clone(),
        )
    }

    /// The same for the checks of a preflight: a pool that the run has paused must not be unpaused
    /// by hand.
    pub fn annotate_checks(&self, report: &mut PreflightReport) {
        let is_of_run = |check: &&mut Check| {
            check.verdict == CheckVerdict::Block
                && CHECKS_AFFECTED_BY_RUN.contains(&check.id.as_str())
        };
        for check in report.checks.iter_mut().filter(is_of_run) {
            check.remedy =
                Some(format!("run {:#} is open, and may be the cause: {}", self.run, self.next));
        }
    }
}

#[cfg(test)]
mod tests {
    use windlass_engine::view::RunView;
    use windlass_engine::{Event, Json, Record, Timestamp};

    use super::*;

    fn run(workflow: &str, input: &serde_json::Value) -> OpenRun {
        let event = Event::RunStarted {
            workflow: workflow.to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::of(input).expect("it is JSON"),
            cluster: Some("c1".to_owned()),
            by: "ana@bastion".to_owned(),
        };
        let record = Record {
            global: 1,
            run: RunId::from_bytes([0x8a; 16]),
            seq: 1,
            at: Timestamp::from_micros(0),
            event,
        };
        RunView::begin(&record).expect("a run begins so").state
    }

    #[test]
    fn run_title_includes_the_target() {
        let check = |workflow: &str, input: &str, expect: &str| {
            let input = serde_json::from_str(input).expect("it is JSON");
            assert_eq!(title(&run(workflow, &input)), format!("run 8a8a8a8a ({expect})"));
        };
        check("eus-update", r#"{"target": "4.18"}"#, "eus-update to 4.18");
        check(
            "cluster-update",
            r#"{"wanted": {"version": "4.16.30"}}"#,
            "cluster-update to 4.16.30",
        );
        check(
            "cluster-update",
            r#"{"wanted": "newest", "planned": {"release": {"version": "4.16.31"}}}"#,
            "cluster-update to 4.16.31",
        );
        check("sdn-to-ovn", "{}", "sdn-to-ovn");
    }

    #[test]
    fn suggests_one_command_to_continue() {
        let owner =
            LockOwner { pid: 4242, host: "bastion".to_owned(), since: Timestamp::from_micros(0) };
        let run = run("eus-update", &serde_json::json!({"target": "4.18"}));
        let idle = BlockingRun::of(&run, None).refusal();
        assert_eq!(
            (idle.kind, idle.next.as_str()),
            (FailureClass::NeedsPerson, "windlass resume 8a8a8a8a")
        );
        assert!(idle.message.starts_with(
            "run 8a8a8a8a (eus-update to 4.18) is open on this cluster and not running"
        ));
        let driven = BlockingRun::of(&run, Some(&owner)).refusal();
        assert_eq!(
            (driven.kind, driven.next.as_str()),
            (FailureClass::Busy, "windlass status 8a8a8a8a --watch")
        );
        assert!(driven.message.contains("pid 4242 on bastion"), "{}", driven.message);
    }
}
