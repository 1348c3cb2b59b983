//! Blocks a new run whose login does not allow one of its safeguards.
//!
//! Only a plan is blocked, while a person is there to grant the right or to decline the safeguard.
//! An open run goes on without it and says so, since a stop would not bring the safeguard back.

use windlass_activities::network::infer::MigrationStep;
use windlass_activities::ovn_central::OvnNamespace;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_workflows::plan::{Draft, Safeguard};
use windlass_workflows::roles::{self, Purpose};

use super::planner::Planner;
use super::prepared::PreparedRun;
use crate::replica::{ReplicaOptions, SavedReplica, is_replica_chosen};
use crate::runner::Runner;

impl Runner {
    /// Lets its plans check the safeguards of a run that starts with this replica.
    #[must_use]
    pub fn planning_for(mut self, replica: ReplicaOptions) -> Self {
        self.planned_replica = Some(replica);
        self
    }

    /// The start reports a journal or saved settings that can't be read.
    fn plans_replica_in_cluster(&self, options: &ReplicaOptions) -> bool {
        let Ok(dir) = self.unchecked_dir() else {
            return false;
        };
        if self.is_shared() {
            return false;
        }
        match (&options.target, SavedReplica::current(dir)) {
            (Some(target), _) => target == IN_CLUSTER,
            (None, Ok(Some(saved))) => saved.target == IN_CLUSTER,
            (None, Ok(None)) => options.defaults_to_cluster && !is_replica_chosen(dir),
            (None, Err(_)) => false,
        }
    }
}

impl Planner {
    /// For a runbook, which is no run, and for the turn of a cluster in an open fleet.
    #[must_use]
    pub fn requiring_no_safeguards(mut self) -> Self {
        if let Some(runner) = &mut self.learns_from {
            runner.planned_replica = None;
        }
        self
    }

    pub(super) async fn require_safeguards(
        &self,
        prepared: &mut PreparedRun,
        draft: &Draft,
        kube_ovn: &OvnNamespace,
    ) {
        let runner = self.learns_from.as_ref();
        let Some((runner, replica)) = runner.zip(runner.and_then(|it| it.planned_replica.as_ref()))
        else {
            return;
        };
        // Nothing delays a run that finishes half-done work, or ends the outage of a migration.
        let adopted = draft.adoption.as_ref().and_then(|it| it.step);
        let is_urgent = prepared.is_finishing || adopted == Some(MigrationStep::Switched);
        if self.dump.is_some() || self.cluster.is_none() || is_urgent {
            return;
        }
        let is_in_cluster = runner.plans_replica_in_cluster(replica);
        let missing = match draft.missing_safeguards(&self.cluster, is_in_cluster).await {
            Ok(missing) => missing,
            Err(error) => {
                let warning = format!("safeguards: not checked: {error}");
                return prepared.plan.warnings.push(warning);
            }
        };
        if missing.is_empty() || self.only_looks().await {
            return;
        }
        for safeguard in missing {
            let blocker = blocker(safeguard, prepared, kube_ovn);
            prepared.plan.blockers.push(blocker);
        }
        prepared.plan.digest = prepared.plan.digest_of_content();
        prepared.run_would_ask = false;
    }
}

fn blocker(safeguard: Safeguard, prepared: &PreparedRun, kube_ovn: &OvnNamespace) -> String {
    let (loss, role, way_out) = match safeguard {
        Safeguard::Replica => (
            "replica: this login may not copy the journal to the cluster, so the run would be lost \
             with this machine",
            Purpose::Mirror,
            "--replica DIR or --replica none",
        ),
        Safeguard::Policies => (
            "policies: this login may not create the admission policies that enforce the pauses",
            Purpose::EnforcePause,
            "--no-enforce-pause",
        ),
        Safeguard::Alerts => (
            "alerts: this login may not read the alerts, so no critical one would hold the run",
            Purpose::Alerts,
            "--alerts off",
        ),
        Safeguard::Workloads => (
            "workloads: this login may not list all pods, their owners and nodes, so the run would \
             not see what it breaks",
            Purpose::Always,
            "--workloads off",
        ),
    };
    // The command prints the main role too, which must be no wider than this run needs.
    let scope = match &prepared.outline.hosted_cluster {
        Some(hosted) => format!(" --cluster {hosted}"),
        None if *kube_ovn == OvnNamespace::default() => String::new(),
        None => format!(" --kube-ovn-namespace {kube_ovn}"),
    };
    let workflow = &prepared.plan.workflow;
    let with = roles::option_for(workflow, role);
    format!(
        "{loss}; grant that with `windlass rbac {workflow}{scope}{with} --to-user USER | oc apply \
         -f -`, or pass {way_out}"
    )
}
