//! Starting a run: check that the cluster is free, plan, then record the approved plan.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;
use windlass_cluster::{Cluster, PlainHttp, Settings};
use windlass_engine::control::{Action, Request, text_digest};
use windlass_engine::journal::{private, refuse_newer};
use windlass_engine::{Clock, Json, RunId};
use windlass_history::report::change_page::RecordedOutline;
use windlass_history::report::identity::Identity;
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::plan_signal::{PLAN_SIGNAL, PlanApproval};
use windlass_history::run::recorded::starts_held;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_workflows::fleet::AppliedFile;
use windlass_workflows::{Plan, local_use_of};

use crate::approval::{RuledCluster, hold_request};
use crate::connect::access::ClusterAccess;
use crate::connect::cluster::COPIES;
use crate::connect::contexts::KnownContext;
use crate::drive::claim::ClusterClaim;
use crate::drive::ownership;
use crate::drive::session::Session;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::{BUILD, current_user};
use crate::inspect::labels::RunLabels;
use crate::journal::StartLock;
use crate::plan::{Planner, PreparedRun, WorkflowInput};
use crate::replica::{ClusterReplication, ReplicaOptions};
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::{Delivery, user_request};

/// A cluster that was found free for a new run. Nothing is locked while the user reads the plan.
pub struct Starter {
    runner: Runner,
    planner: Planner,
    mode: StartMode,
}

enum StartMode {
    Real(Box<ClusterAccess>),
    /// With the seed of the run's id.
    Rehearsal(u64),
}

#[must_use]
pub enum Started {
    Here(Box<Session>),
    /// The journal's worker drives it.
    HandedOver,
    /// The worker stopped during the hand-over. The run is recorded, and can be resumed.
    Recorded,
}

impl Started {
    /// For a caller that must drive the run itself. A rehearsal is never handed over.
    pub fn into_session(self) -> Result<Session, Failure> {
        match self {
            Self::Here(session) => Ok(*session),
            Self::HandedOver | Self::Recorded => Err(Failure::new(
                FailureClass::Busy,
                "the run was handed to the runner that holds the journal",
                "`windlass list` shows it",
            )),
        }
    }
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
    /// Who starts it, as a server has verified. By default it is the owner of the runner's token,
    /// or the user of this process.
    pub by: Option<String>,
    /// Recorded with the plan. A fleet has it in its input.
    pub file: Option<AppliedFile>,
    /// The digest that the user was shown, if it is not the plan's own. That of a file covers more.
    pub digest: Option<String>,
    /// The runs that the file had when it was planned. With them, a later one refuses the start.
    pub known_runs: Option<BTreeSet<RunId>>,
}

impl StartOptions {
    pub(crate) fn requester(&self) -> String {
        self.by.clone().unwrap_or_else(current_user)
    }
}

impl Runner {
    /// Fails if an open run excludes all others, or if another journal's worker holds the lease.
    pub fn starter<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, Starter> {
        Box::pin(async move {
            self.check_journal_dir()?;
            self.starter_with(self.planner(access).await?, access).await
        })
    }

    /// Fails if this build may not write to the journal's directory.
    pub fn check_journal_dir(&self) -> Result<(), Failure> {
        let dir = self.journal_dir()?;
        refuse_newer(dir)?;
        private::check(dir)?;
        Ok(())
    }

    pub(crate) fn starter_with<'a>(
        &'a self,
        planner: Planner,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Starter> {
        Box::pin(async move {
            if let Some(blocking) = planner.open.iter().find(|run| !run.allows_any()) {
                return Err(blocking.refusal());
            }
            self.refuse_own_etcd(&planner.cluster, access).await?;
            ownership::refuse_if_held(self, &planner.cluster).await?;
            Ok(Starter {
                runner: self.clone(),
                planner,
                mode: StartMode::Real(Box::new(access.clone())),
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
                    learns_from: None,
                    dump: None,
                    is_advisory: false,
                    name: None,
                },
                mode: StartMode::Rehearsal(seed),
            })
        })
    }
}

impl Starter {
    pub fn planner(&self) -> &Planner {
        &self.planner
    }

    /// The runs that other machines have left open on the cluster, if the login may read them.
    /// With another `replica` than the cluster's, no Secret is asked for.
    pub async fn runs_elsewhere(
        &self,
        replica: &ReplicaOptions,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        self.runner.runs_in_replicas(&self.planner.cluster, replica).await
    }

    /// Fails if an open run does not allow this one beside it.
    pub fn refuse_open_run(&self, input: &WorkflowInput) -> Result<(), Failure> {
        let blocking = self.planner.blocking_run(input);
        blocking.map_or(Ok(()), |run| Err(run.refusal()))
    }

    /// A disallowed probe would park the run mid-window.
    pub fn refuse_plain_http(&self, prepared: &PreparedRun) -> Result<(), Failure> {
        local_use_of(&prepared.plan.workflow, &prepared.input)
            .check_transport(self.planner.cluster.plain_http())
            .map_err(|cause| {
                Failure::with_advice(FailureClass::Usage, &cause, "fix this, then retry")
            })
    }

    /// Records the run, and hands it to the journal's worker if there is one. Otherwise it claims
    /// the journal and the cluster. Refuses a plan with blockers.
    pub fn start(
        mut self,
        prepared: &PreparedRun,
        mut options: StartOptions,
    ) -> RunnerFuture<'_, (RunId, Started)> {
        Box::pin(async move {
            prepared.refuse_blocked()?;
            let input = WorkflowInput::read(&prepared.plan.workflow, &prepared.input)?;
            let access = match &self.mode {
                StartMode::Real(access) => access,
                StartMode::Rehearsal(seed) => return self.rehearse(*seed, prepared, &options),
            };
            self.refuse_plain_http(prepared)?;
            let Planner { cluster, clock, .. } = &self.planner;
            let run = self.runner.new_run_id(clock.now());
            let name = prepared.outline.cluster_name.clone();
            let id = cluster.id().as_str();
            let name = name.unwrap_or_else(|| id.to_owned());
            let mut ruled = RuledCluster::new(id, name, input.workflow(), &prepared.input);
            ruled.context = KnownContext::of(id, &access.endpoint);
            let in_advance = !options.approvals.is_empty();
            let by = options.by.as_deref();
            let (run, by) = self.runner.admit_start(run, &[ruled], in_advance, by)?;
            options.by = Some(by);
            let mut requests = Vec::from(self.requests(run, prepared, &options)?);
            requests.splice(1..1, hold_request(run));
            let username = self.runner.username_on(id).await;
            let (by, events) = (options.requester(), Identity::ALL_EVENTS);
            requests.extend(self.runner.identity_request(run, &by, username, events));
            let dir = self.runner.journal_dir()?;
            let replica = &options.replica;
            if cluster.is_none() && replica.required && replica.named(dir) == Some(IN_CLUSTER) {
                return Err(Failure::usage(
                    "this run has no cluster that could keep the required replica of its journal",
                    "add --replica DIR, or leave out --replica-required",
                ));
            }
            self.runner.close_old_copies(cluster).await?;
            let session = match self.runner.worker().await {
                None => {
                    let session = Session::open(&self.runner, clock, Some(run), &options.replica)?;
                    session.reserving(cluster.id().as_str()).await?.ok()
                }
                Some(_) if options.replica.changes_anything() => return Err(mirror_is_taken()),
                Some(_) => None,
            };
            // Another run may have started while the user read the plan.
            let _turn = StartLock::take(dir).await?;
            self.planner.open = self.runner.blocking_runs(cluster).await?;
            self.refuse_open_run(&input)?;
            self.runner.refuse_overtaken(&options, &[self.planner.cluster.id().as_str()].into())?;
            self.runner.remember(&self.planner.cluster, access, false)?;
            let uses = local_use_of(&prepared.plan.workflow, &prepared.input);
            self.runner.remember_allowed(&uses.lines())?;
            let Some(mut session) = session else {
                if uses.check_transport(&PlainHttp::default()).is_err() {
                    self.runner.report(RunnerEvent::WorkerNeedsPlainHttp);
                }
                let started = self.hand_over(requests).await;
                return Ok((run, self.naming_rival(started, run, &input).await?));
            };
            // Before the run is created, so a refusal leaves nothing behind.
            session.claim(&self.planner.cluster).await?;
            requests.iter().try_for_each(|request| session.record(request))?;
            Ok((run, Started::Here(Box::new(session))))
        })
    }

    async fn hand_over(&self, requests: Vec<Request>) -> Result<Started, Failure> {
        let mut started = Started::HandedOver;
        for request in requests {
            // Workers leave a held run alone until it is approved.
            let is_held = starts_held(request.run);
            let delivery = self.runner.send(request, &self.planner.clock).await?;
            if delivery == Delivery::Offline && !is_held {
                started = Started::Recorded;
            }
        }
        Ok(started)
    }

    /// In a shared journal, the holder of the cluster's claim refuses the second of two runs that
    /// start at once.
    async fn naming_rival(
        &self,
        started: Result<Started, Failure>,
        run: RunId,
        input: &WorkflowInput,
    ) -> Result<Started, Failure> {
        if started.is_err() && self.runner.is_shared() {
            let open = self.runner.blocking_runs(&self.planner.cluster).await?;
            let mut others = open.iter().filter(|other| other.id() != run);
            if let Some(rival) = others.find(|other| !other.allows(input)) {
                return Err(rival.refusal());
            }
        }
        started
    }

    fn rehearse(
        &self,
        seed: u64,
        prepared: &PreparedRun,
        options: &StartOptions,
    ) -> Result<(RunId, Started), Failure> {
        let Planner { cluster, clock, .. } = &self.planner;
        let run = rehearsal_id(clock, seed);
        let mut session = Session::open(&self.runner, clock, Some(run), &options.replica)?;
        session.claim = Some(ClusterClaim {
            cluster: cluster.clone(),
            clock: clock.clone(),
            unit: None,
            ownership: None,
            keeper: None,
            replication: ClusterReplication::default(),
        });
        for request in &self.requests(run, prepared, options)? {
            session.record(request)?;
        }
        Ok((run, Started::Here(Box::new(session))))
    }

    fn requests(
        &self,
        run: RunId,
        prepared: &PreparedRun,
        options: &StartOptions,
    ) -> Result<[Request; 2], Failure> {
        let digest = options.digest.as_ref().unwrap_or(&prepared.plan.digest);
        let start = Action::Start {
            workflow: prepared.plan.workflow.clone(),
            revision: prepared.revision,
            build: BUILD.to_owned(),
            input: prepared.input.clone(),
            cluster: Some(self.planner.cluster.id().to_string()),
            approvals: options.approvals.clone(),
            plan: Some(digest.clone()),
        };
        let labels = match &self.mode {
            StartMode::Real(access) => RunLabels::of(prepared, options.reason.as_deref())
                .for_file(options.file.as_ref().map(|file| file.name.as_str()))
                .reached_by(KnownContext::of(&prepared.plan.cluster, &access.endpoint).as_ref()),
            StartMode::Rehearsal(_) => RunLabels::default(),
        };
        let approved = PlanApproval {
            by: options.requester(),
            reason: options.reason.clone(),
            digest: digest.clone(),
            seen: text_digest(&options.shown),
            in_fleet: false,
            overrules: prepared.overruled_ids(),
            despite_freezes: prepared.despite_freezes.clone(),
        };
        let plan = plan_signal(prepared, approved, &labels, options.file.as_ref())?;
        Ok(match self.mode {
            StartMode::Rehearsal(_) => [start, plan].map(|what| Request {
                run,
                by: "rehearsal".to_owned(),
                reason: None,
                what,
            }),
            StartMode::Real(_) => {
                [user_request(run, options.reason.clone(), start), user_request(run, None, plan)]
                    .map(|request| Request { by: options.requester(), ..request })
            }
        })
    }
}

pub(crate) fn mirror_is_taken() -> Failure {
    Failure::new(
        FailureClass::Busy,
        "the replica can't be changed while a runner is using this journal",
        "leave out the replica options, or stop that runner (`windlass list` names it) and retry",
    )
}

/// The plan sent to a run, with its approval.
#[derive(Serialize)]
struct ApprovedPlan<'a> {
    #[serde(flatten)]
    plan: &'a Plan,
    outline: RecordedOutline,
    approved: PlanApproval,
    #[serde(flatten)]
    labels: &'a RunLabels,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<&'a AppliedFile>,
}

/// The signal that records the approved plan in the run's history.
pub(crate) fn plan_signal(
    prepared: &PreparedRun,
    approved: PlanApproval,
    labels: &RunLabels,
    file: Option<&AppliedFile>,
) -> Result<Action, Failure> {
    // A fleet has its own names for its clusters.
    let mut outline = prepared.outline.clone();
    outline.cluster_name = labels.cluster().cloned().or(outline.cluster_name);
    let payload = Json::of(&ApprovedPlan {
        plan: &prepared.plan,
        outline: RecordedOutline::of(&prepared.plan, &outline),
        approved,
        labels,
        file,
    })
    .map_err(|e| {
        Failure::new(
            FailureClass::Failed,
            format!("the plan can't be written as JSON: {e}"),
            "plan again",
        )
    })?;
    Ok(Action::Signal { signal: PLAN_SIGNAL.to_owned(), payload })
}

/// The same seed yields the same run, including its id.
fn rehearsal_id(clock: &Arc<dyn Clock>, seed: u64) -> RunId {
    let mut entropy = [0; 10];
    entropy[2..].copy_from_slice(&seed.to_be_bytes());
    RunId::new(clock.now(), entropy)
}
