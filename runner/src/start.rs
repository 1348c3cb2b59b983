//! Starting a run: check that the cluster is free, plan, then record the approved plan.

use std::sync::Arc;

use serde::Serialize;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::{JournalError, private, refuse_newer};
use windlass_engine::{Clock, Json, RunId};
use windlass_workflows::Plan;
use windlass_workflows::local::LocalUse;

use crate::connect::{COPIES, ClusterAccess};
use crate::failure::{Failure, FailureClass};
use crate::identity::{BUILD, current_user};
use crate::journal::{PLAN_SIGNAL, find_worker};
use crate::ownership;
use crate::plan::{Planner, PreparedRun, WorkflowInput};
use crate::replica::ReplicaOptions;
use crate::request::user_request;
use crate::runner::{Runner, RunnerFuture};
use crate::session::Session;

/// A cluster that was found free for a new run. Nothing is locked while the user reads the plan.
pub struct Starter {
    runner: Runner,
    planner: Planner,
    rehearsal_seed: Option<u64>,
}

/// What the user approved, and where the records are replicated.
#[derive(Clone, Debug, Default)]
pub struct StartOptions {
    /// The plan as the user saw it; its digest is recorded.
    pub shown: String,
    /// Gates that are approved in advance; see [`PreparedRun::approvals`].
    pub approvals: Vec<String>,
    pub reason: Option<String>,
    pub replica: ReplicaOptions,
}

impl Runner {
    /// Fails if an open run excludes all others, or if another worker holds the journal or the
    /// lease.
    pub fn starter<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, Starter> {
        Box::pin(async move {
            let dir = self.journal_dir()?;
            refuse_newer(dir)?;
            private::check(dir)?;
            let planner = self.planner(access).await?;
            if let Some(blocking) = planner.open.iter().find(|run| !run.allows_any()) {
                return Err(blocking.refusal());
            }
            if let Some(owner) = find_worker(dir).await {
                return Err(JournalError::Locked { owner }.into());
            }
            ownership::refuse_if_held(self, &planner.cluster, dir).await?;
            Ok(Starter {
                runner: self.clone(),
                planner,
                rehearsal_seed: None,
            })
        })
    }

    /// For a throwaway cluster: no lease, no replica, and the run's id follows from the seed.
    pub fn rehearsal_starter(
        &self,
        client: kube::Client,
        settings: Settings,
        seed: u64,
    ) -> RunnerFuture<'_, Starter> {
        Box::pin(async move {
            let clock = settings.clock.clone();
            let cluster = Arc::new(Cluster::from_client(client, settings).await?);
            cluster.keep_files_in(self.unchecked_dir()?.join(COPIES));
            Ok(Starter {
                runner: self.clone(),
                planner: Planner {
                    cluster,
                    clock,
                    open: Vec::new(),
                },
                rehearsal_seed: Some(seed),
            })
        })
    }
}

impl Starter {
    pub fn planner(&self) -> &Planner {
        &self.planner
    }

    /// Fails if an open run does not allow this one beside it.
    pub fn refuse_open_run(&self, input: &WorkflowInput) -> Result<(), Failure> {
        let blocking = self.planner.blocking_run(input);
        blocking.map_or(Ok(()), |run| Err(run.refusal()))
    }

    /// A disallowed probe would park the run mid-window.
    pub fn refuse_plain_http(&self, prepared: &PreparedRun) -> Result<(), Failure> {
        LocalUse::of(&prepared.plan.workflow, &prepared.input)
            .check_transport(self.planner.cluster.plain_http())
            .map_err(|cause| {
                Failure::with_advice(
                    FailureClass::Usage,
                    &format!("probes: {cause}"),
                    "fix this, then retry",
                )
            })
    }

    /// Claims the journal and the cluster, and records the run. Refuses a plan with blockers.
    pub fn start(
        self,
        prepared: &PreparedRun,
        options: StartOptions,
    ) -> RunnerFuture<'_, (RunId, Session)> {
        Box::pin(async move {
            prepared.refuse_blocked()?;
            self.refuse_open_run(&WorkflowInput::read(
                &prepared.plan.workflow,
                &prepared.input,
            )?)?;
            let Planner { cluster, clock, .. } = &self.planner;
            let run = match self.rehearsal_seed {
                Some(seed) => rehearsal_id(clock, seed),
                None => RunId::generate(clock.now()),
            };
            let requests = self.requests(run, prepared, &options)?;
            let mut session = Session::open(&self.runner, cluster.clone(), clock, Some(run))?;
            // Before the run is created, so a refusal leaves nothing behind.
            if self.rehearsal_seed.is_none() {
                self.refuse_plain_http(prepared)?;
                session.claim(&options.replica).await?;
            }
            for request in &requests {
                session.record(request)?;
            }
            Ok((run, session))
        })
    }

    fn requests(
        &self,
        run: RunId,
        prepared: &PreparedRun,
        options: &StartOptions,
    ) -> Result<[Request; 2], Failure> {
        let start = Action::Start {
            workflow: prepared.plan.workflow.clone(),
            revision: prepared.revision,
            build: BUILD.to_owned(),
            input: prepared.input.clone(),
            cluster: Some(self.planner.cluster.id().to_string()),
            approvals: options.approvals.clone(),
            plan: Some(prepared.plan.digest.clone()),
        };
        let plan = plan_signal(&prepared.plan, &options.shown, options.reason.clone())?;
        Ok(match self.rehearsal_seed {
            Some(_) => [start, plan].map(|what| Request {
                run,
                by: "rehearsal".to_owned(),
                reason: None,
                what,
            }),
            None => [
                user_request(run, options.reason.clone(), start),
                user_request(run, None, plan),
            ],
        })
    }
}

/// The plan sent to a run, with its approval.
#[derive(Serialize)]
struct ApprovedPlan<'a> {
    #[serde(flatten)]
    plan: &'a Plan,
    approved: PlanApproval,
}

/// Who agreed to a plan, why, and what they saw.
#[derive(Serialize)]
struct PlanApproval {
    by: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    digest: String,
    /// The digest of the text that was shown.
    seen: String,
}

/// The signal that records the approved plan in the run's history.
fn plan_signal(plan: &Plan, shown: &str, reason: Option<String>) -> Result<Action, Failure> {
    let seen = blake3::hash(shown.as_bytes()).to_hex()[..16].to_owned();
    let approved = PlanApproval {
        by: current_user(),
        reason,
        digest: plan.digest.clone(),
        seen,
    };
    let payload = Json::of(&ApprovedPlan { plan, approved }).map_err(|e| {
        Failure::new(
            FailureClass::Failed,
            format!("the plan can't be written as JSON: {e}"),
            "plan again",
        )
    })?;
    Ok(Action::Signal {
        signal: PLAN_SIGNAL.to_owned(),
        payload,
    })
}

/// The same seed yields the same run, including its id.
fn rehearsal_id(clock: &Arc<dyn Clock>, seed: u64) -> RunId {
    let mut entropy = [0; 10];
    entropy[2..].copy_from_slice(&seed.to_be_bytes());
    RunId::new(clock.now(), entropy)
}
