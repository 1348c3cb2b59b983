//! The check of a cluster after its soak time, and each later check of a canary. It only reads, and
//! needs no lease.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::check::AcceptedFindings;
use windlass_activities::condition::health::NextStep;
use windlass_activities::fleet::MemberHealth;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::openshift::health::ProbeHealth;
use windlass_activities::openshift::verify::CheckHealth;
use windlass_activities::openshift::workloads::FindWorkloads;
use windlass_cluster::Cluster;
use windlass_engine::{
    ActivityContext, ActivityError, Attempt, CommandId, FailureKind, OpenRun, OrFail as _, Record,
    RunEnd, RunId,
};
use windlass_history::run::recheck::RecheckLog;
use windlass_workflows::update::UpdateReport;

use crate::connect::locate::ReachedCluster;
use crate::plan::WorkflowInput;

/// A cluster that has soaked is steady, so a short flap is all that it may need to outlast.
const HEALTHY_WITHIN: Duration = Duration::from_mins(10);

/// The code of an error that says that the login lacks a right.
const FORBIDDEN: &str = "forbidden";

/// What a check takes from the cluster's latest run.
#[derive(Default)]
pub(super) struct CheckBasis {
    /// What that run went on despite.
    accepted: AcceptedFindings,
    /// For a canary, that run's last comparison of workloads and nodes.
    workloads: Option<FindWorkloads>,
    /// Whether the fleet's file asks for no soak time, and so its logins may lack the rights to check.
    pub(super) is_unasked: bool,
}

impl CheckBasis {
    pub(super) fn of(history: &[Record], is_canary: bool) -> Self {
        let end = OpenRun::fold(history).and_then(|run| run.ended);
        let accepted = if let Some(RunEnd::Completed(result)) = end
            && let Ok(report) = result.to::<UpdateReport>()
        {
            report.accepted
        } else {
            // Only an update has them in its result.
            let mut rechecks = RecheckLog::default();
            for record in history {
                rechecks.apply(record);
            }
            rechecks.acceptances.into_iter().map(|it| it.key).collect()
        };
        Self {
            accepted,
            workloads: is_canary.then(|| FindWorkloads::last_in(history)).flatten(),
            is_unasked: false,
        }
    }
}

pub(super) async fn check(
    reached: &ReachedCluster,
    input: &WorkflowInput,
    basis: CheckBasis,
    fleet: RunId,
) -> Result<MemberHealth, ActivityError> {
    let is_unasked = basis.is_unasked;
    let last_seen = Arc::new(Mutex::new("the cluster does not answer".to_owned()));
    let seen = last_seen.clone();
    let report = move |text| *seen.lock() = text;
    let attempt = Attempt { run: fleet, command: CommandId(0), number: 1 };
    let clock = reached.access.settings.clock.clone();
    let cx = ActivityContext::new(reached.cluster.clone(), attempt, clock, Arc::new(report));
    // In a task of its own, or what it sees of the cluster would go into the fleet's history.
    let mut task = tokio::task::JoinSet::new();
    let own = (cx.clone(), input.clone());
    task.spawn(async move { Box::pin(evidence(&own.0, &own.1, basis)).await });
    let outcome = tokio::select! {
        biased;
        Some(outcome) = task.join_next() => outcome.permanent("panicked")?,
        () = cx.sleep(HEALTHY_WITHIN) => {
            let why = last_seen.lock();
            return Ok(MemberHealth::Unhealthy(why.clone()));
        }
    };
    match outcome {
        Ok(evidence) => Ok(MemberHealth::Healthy(evidence.join("; "))),
        Err(error) if is_unasked && error.code == FORBIDDEN => {
            Ok(MemberHealth::Healthy(format!("warning: not checked: {}", error.message)))
        }
        Err(error) if error.kind == FailureKind::Permanent => {
            Ok(MemberHealth::Unhealthy(error.message))
        }
        Err(error) => Err(error),
    }
}

async fn evidence(
    cx: &ActivityContext<Cluster>,
    input: &WorkflowInput,
    CheckBasis { accepted, workloads, .. }: CheckBasis,
) -> Result<Vec<String>, ActivityError> {
    let mut evidence = vec!["the API server answers".to_owned()];
    let mut settings = input.settings().cloned().unwrap_or_default();
    if let WorkflowInput::Hosted(_, input) = input {
        if let Some(probes) = input.options.get("probes") {
            settings.probes = serde_json::from_value(probes.clone()).permanent("unreadable")?;
        }
        let health = AwaitHostedHealthy {
            accepted,
            ..AwaitHostedHealthy::of(input.settings.target(), false)
        };
        evidence.push(health.run(cx.clone()).await?);
    } else if cx.world().check_openshift().is_ok() {
        let mut checks = settings.accepted_checks.iter();
        let health = CheckHealth {
            before_hop: false,
            ends_when_held: false,
            ignore_hosted: checks.any(|one| one.check == "hosted-clusters"),
            next: Some(NextStep::Other),
            accepted,
        };
        evidence.push(health.run(cx.clone()).await?.evidence);
    }
    if !settings.probes.is_empty() {
        let probes =
            ProbeHealth { probes: settings.probes, label: "the end of the soak time".to_owned() };
        evidence.extend(probes.run(cx.clone()).await?.evidence);
    }
    if let Some(workloads) = workloads {
        let faults = workloads.find_canary_faults(cx).await?;
        if !faults.is_empty() {
            let message = format!("worse than before its run: {}", faults.join("; "));
            return Err(ActivityError::permanent("worse-than-before", message));
        }
    }
    Ok(evidence)
}
