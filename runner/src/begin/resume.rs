//! Continuing open runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::windows::FindWindow;
use windlass_cluster::Cluster;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::JournalError;
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{Json, OpenCommand, OpenRun, RunId};
use windlass_workflows::NEWS;
use windlass_workflows::{FLEET, Override, WINDOW_SIGNAL};

use crate::begin::watch::is_watch;
use crate::connect::access::ClusterAccess;
use crate::connect::cluster::wrong_cluster;
use crate::connect::locate::{ReachedCluster, unlocated};
use crate::connect::reconnect::Reconnect;
use crate::drive::open_pool;
use crate::drive::session::Session;
use crate::drive::stopped_vm;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::journal::{JournalView, refuse_unfinished_import};
use crate::plan::Survey;
use crate::replica::{self, ReplicaOptions};
use crate::restore::recovery_needed;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::abandon::or_abandon;
use crate::steer::request::{Delivery, user_request};

#[derive(Clone, Debug, Default)]
pub struct ResumeOptions {
    /// An id, or a unique prefix or suffix of one; all open runs if absent. A parked run continues
    /// only if it is named.
    pub run: Option<String>,
    /// Approve the plan's undecided gates in advance.
    pub approve_all: bool,
    /// Start the waiting step outside its maintenance window.
    pub override_window: bool,
    pub reason: Option<String>,
    pub replica: ReplicaOptions,
}

#[must_use]
pub enum Resumed {
    Ready(Box<Session>),
    /// `unreverted` is the last run, if it ended with temporary changes in place.
    NothingOpen {
        unreverted: Option<RunId>,
    },
    /// A worker was already running, and was sent the window override.
    Forwarded {
        run: RunId,
        delivery: Delivery,
    },
    /// A worker was already running, and drives the run now.
    HandedOver(RunId),
    /// All of these runs are paused or parked.
    Suspended(Vec<OpenRun>),
    /// The runs that could continue now belong to other journals, or other workers drive them.
    AdoptedElsewhere,
}

impl Runner {
    /// Claims the journal for the open runs. If they are on one cluster, it also claims that,
    /// waiting out an API outage. Other clusters count unless `access` names a context.
    pub fn resume<'a>(
        &'a self,
        access: &'a ClusterAccess,
        options: &'a ResumeOptions,
    ) -> RunnerFuture<'a, Resumed> {
        Box::pin(async move {
            let journal = self.view()?;
            self.hold_restored().await?;
            let only = match &options.run {
                Some(run) => Some(self.selection(access).await?.resolve(run)?),
                // An override is for one step, and so for one run.
                None if options.override_window => Some(self.selection(access).await?.only_open()?),
                None => None,
            };
            let resumption = Resumption {
                runner: self,
                access,
                options,
                journal,
                only,
            };
            match resumption.run().await {
                Err(failure) if self.restore.borrow().is_some() => {
                    Err(self.held_for(failure).await)
                }
                outcome => outcome,
            }
        })
    }

    /// Closes the pool or starts the VM that a paused or parked run has left so. For a fleet, it
    /// does that for each such run of the journal. A cluster that fails is only reported.
    pub fn secure_suspended<'a>(
        &'a self,
        access: &'a ClusterAccess,
        run: &'a OpenRun,
    ) -> RunnerFuture<'a, ()> {
        Box::pin(async move {
            let resumption = Resumption {
                runner: self,
                access,
                options: &ResumeOptions::default(),
                journal: self.view()?,
                only: None,
            };
            let mut open = resumption.journal.open_runs().runs;
            open.retain(|it| it.run == run.run || run.workflow == FLEET);
            for one in open.chunks(1) {
                if let Err(failure) = resumption.close_open_pools(one).await {
                    self.report(RunnerEvent::RunSkipped(&failure));
                }
            }
            resumption.start_stopped_vms(&open).await
        })
    }
}

struct Resumption<'a> {
    runner: &'a Runner,
    access: &'a ClusterAccess,
    options: &'a ResumeOptions,
    journal: JournalView,
    only: Option<RunId>,
}

impl Resumption<'_> {
    async fn run(&self) -> Result<Resumed, Failure> {
        refuse_unfinished_import(&self.journal.dir, self.only)?;
        let mut open = open_runs(&self.journal, self.only)?;
        // A fleet would go on to other clusters.
        open.retain(|run| run.workflow != FLEET || self.access.named_context().is_none());
        self.leave_watches(&mut open);
        let Some(first) = open.first() else {
            let last = self.journal.runs().runs.pop();
            let unreverted = last
                .filter(|last| !last.held.is_empty())
                .map(|last| last.run);
            return Ok(Resumed::NothingOpen { unreverted });
        };
        if self.only.is_some() && first.workflow == FLEET {
            self.runner.secure_suspended(self.access, first).await?;
        }
        self.close_open_pools(&open).await?;
        Box::pin(self.start_stopped_vms(&open)).await?;
        // A parked run that is not named stays parked.
        let continuing = open
            .iter()
            .filter(|run| self.only.is_some() || run.parked.is_none());
        let requests = continuing.flat_map(|run| self.unpark_and_approve(run));
        self.admit_all(requests.collect()).await?;
        if self.only.is_some()
            && let Some(failure) = paused(first)
        {
            return Err(failure);
        }
        let overridden = self.only.filter(|_| self.options.override_window);
        let request = overridden
            .map(|run| window_override(self.runner, &self.journal, run, self.options))
            .transpose()?;
        self.admit_all(Vec::from_iter(request.clone())).await?;
        // A live worker is sent these at once, and a dead one's claim only delays them.
        let is_for_worker = self.only.is_some() && (request.is_some() || first.parked.is_some());
        self.runner
            .outwait_dead_workers(&open, !is_for_worker)
            .await?;
        let Some(owner) = self.runner.rival_of(self.only.map(|_| first)).await else {
            let open = self.runner.leave_claimed(open).await;
            return self.claim(&open, request).await;
        };
        if self.only.is_none() || self.options.replica.changes_anything() {
            return Err(JournalError::Locked { owner }.into());
        }
        let is_driven = !self.runner.undriven().await.contains_key(&first.run);
        match request {
            Some(request) if is_driven => Ok(Resumed::Forwarded {
                run: first.run,
                delivery: self
                    .runner
                    .send(request, &self.access.settings.clock)
                    .await?,
            }),
            None if is_driven && first.parked.is_none() => {
                Err(JournalError::Locked { owner }.into())
            }
            request => self.hand_over(first, request).await,
        }
    }

    /// Beside other runs, a watch would keep the command from returning for weeks.
    fn leave_watches(&self, open: &mut Vec<OpenRun>) {
        if open.iter().all(is_watch) {
            return;
        }
        for OpenRun { run, .. } in open.extract_if(.., |run| is_watch(run)) {
            self.runner.report(RunnerEvent::RunSkipped(&Failure::usage(
                format!("run {run:#} skipped: it is a watch, and other runs are open"),
                "`windlass serve` continues them all",
            )));
        }
    }

    /// The watches that are meant. A named context becomes the login of its cluster's watch.
    async fn select_watches(&self, open: &[OpenRun]) -> Result<Vec<OpenRun>, Failure> {
        if self.access.named_context().is_none() || open.iter().all(|run| run.cancelling) {
            return Ok(open.to_vec());
        }
        let cluster = self.runner.connect(self.access).await?;
        let watches = self.runs_of(&cluster, open)?;
        self.runner.remember_watch(&cluster, self.access)?;
        Ok(watches)
    }

    async fn claim_watches(&self, open: &[OpenRun]) -> Result<Resumed, Failure> {
        let watches = self.select_watches(open).await?;
        let clusters = watches
            .iter()
            .filter_map(|run| run.cluster.as_deref())
            .collect();
        self.claim_journal(&watches, &clusters).await
    }

    /// Asks the rules before anything is claimed. Where more people must approve, each of this
    /// person's approvals is recorded.
    async fn admit_all(&self, requests: Vec<Request>) -> Result<(), Failure> {
        let mut outcome = Ok(());
        for request in requests {
            match self.runner.admit(request).await {
                Ok(_) => {}
                Err(failure) if failure.kind == FailureClass::NeedsPerson => outcome = Err(failure),
                Err(failure) => return Err(failure),
            }
        }
        outcome
    }

    /// No lease is taken for a run that is paused or parked.
    async fn close_open_pools(&self, open: &[OpenRun]) -> Result<(), Failure> {
        for run in open.iter().filter(|run| run.is_suspended()) {
            if let Some(pool) = open_pool::pool_in_doubt(run) {
                let ReachedCluster { cluster, access } = self.reach(run.cluster.as_deref()).await?;
                let is_its_cluster = run.cluster.as_deref() == Some(cluster.id().as_str());
                let clock = &access.settings.clock;
                if is_its_cluster && open_pool::close(&cluster, clock, &pool).await? {
                    self.runner.report(RunnerEvent::PoolClosed(pool.as_str()));
                }
            }
        }
        Ok(())
    }

    /// A run that goes on upgrades its machine first, and a live worker looks after its own.
    async fn start_stopped_vms(&self, open: &[OpenRun]) -> Result<(), Failure> {
        let stands_still =
            |run: &&OpenRun| run.paused.is_some() || run.parked.is_some() && self.only.is_none();
        for run in open.iter().filter(stands_still) {
            if let Some(power_on) = stopped_vm::power_on(&self.journal, run)?
                && self.runner.rival_of(Some(run)).await.is_none()
            {
                let node = power_on.0.boot.node.clone();
                let started = async {
                    let ReachedCluster { cluster, access } =
                        self.reach(run.cluster.as_deref()).await?;
                    let clock = &access.settings.clock;
                    Survey {
                        cluster: &cluster,
                        clock,
                    }
                    .read(power_on)
                    .await
                };
                match started.await {
                    Ok(true) => self.runner.report(RunnerEvent::VmStarted(node.as_str())),
                    Ok(false) => {}
                    Err(mut failure) => {
                        failure
                            .message
                            .insert_str(0, &format!("the VM of node {node} may be off: "));
                        self.runner.report(RunnerEvent::RunSkipped(&failure));
                    }
                }
            }
        }
        Ok(())
    }

    /// `resume RUN --context NAME` tells all machines how to reach the run's cluster.
    fn names_context(&self) -> bool {
        self.only.is_some() && self.access.named_context().is_some()
    }

    /// Tells the running worker how to reach the run's cluster, and to continue the run.
    async fn hand_over(
        &self,
        run: &OpenRun,
        window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        let mut clock = self.access.settings.clock.clone();
        if is_watch(run) {
            self.select_watches(std::slice::from_ref(run)).await?;
        } else if run.workflow != FLEET {
            let ReachedCluster { cluster, access } = self.reach(run.cluster.as_deref()).await?;
            self.runs_of(&cluster, std::slice::from_ref(run))?;
            self.runner
                .remember(&cluster, &access, self.names_context())?;
            clock = access.settings.clock;
        }
        for request in window_override
            .into_iter()
            .chain(self.unpark_and_approve(run))
        {
            self.runner.send(request, &clock).await?;
        }
        self.runner.offer(run).await?;
        Ok(Resumed::HandedOver(run.run))
    }

    /// The known ways to a cluster that the user's own choice of a kubeconfig or context leaves.
    fn candidates(&self, cluster: &str) -> Vec<ClusterAccess> {
        let own = self.access.connection().cloned().unwrap_or_default();
        let is_allowed = |access: &ClusterAccess| {
            let file = access
                .connection()
                .and_then(|other| other.kubeconfig.as_ref());
            let is_own_file = own.kubeconfig.as_ref().is_none_or(|own| Some(own) == file);
            own.context.is_none() && (is_own_file || cluster == Cluster::NONE)
        };
        let mut candidates = self.runner.candidates(cluster);
        candidates.retain(is_allowed);
        candidates
    }

    /// The user's own access comes first, because its login may be newer.
    async fn reach(&self, cluster: Option<&str>) -> Result<ReachedCluster, Failure> {
        let mut candidates = cluster.map(|id| self.candidates(id)).unwrap_or_default();
        let own = self.access.connection();
        candidates.retain(|other| own.is_none() || other.connection() != own);
        candidates.insert(0, self.access.clone());
        self.runner.reach(cluster, candidates).await
    }

    async fn claim(
        &self,
        open: &[OpenRun],
        window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        if open.is_empty() {
            return Ok(Resumed::AdoptedElsewhere);
        }
        if open.iter().all(is_watch) {
            return self.claim_watches(open).await;
        }
        let can_continue = |run: &&OpenRun| self.only.is_some() || !run.is_suspended();
        let bound = open
            .iter()
            .filter(can_continue)
            .filter_map(|run| run.cluster.as_deref());
        let mut clusters: BTreeSet<&str> = bound.collect();
        clusters.retain(|cluster| !self.candidates(cluster).is_empty());
        let is_known = |cluster: &&str| {
            *cluster == Cluster::NONE || self.runner.known_context(cluster).is_some()
        };
        // Without a known context, every candidate is the user's own.
        let is_own_only = self.access.connection().is_some() && !clusters.iter().any(is_known);
        let has_fleet = open
            .iter()
            .filter(can_continue)
            .any(|run| run.workflow == FLEET);
        if has_fleet || clusters.len() > 1 && !is_own_only {
            return self.claim_journal(open, &clusters).await;
        }
        let target = clusters.first().filter(|_| clusters.len() == 1);
        self.claim_cluster(open, target.copied(), window_override)
            .await
    }

    /// The worker claims each cluster by itself, so that none waits for another.
    async fn claim_journal(
        &self,
        open: &[OpenRun],
        clusters: &BTreeSet<&str>,
    ) -> Result<Resumed, Failure> {
        let clock = self.runner.clock_of(clusters.first().copied());
        let mut session = Session::open(self.runner, &clock, self.only, &self.options.replica)?;
        session.replicas.attach_directory(&clock).await?;
        session.runs.clear();
        for run in open {
            let cluster = run.cluster.as_deref().unwrap_or("none");
            if !self.is_runnable(run) {
                session.runs.push(run.run);
            } else if clusters.contains(cluster) || run.workflow == FLEET {
                session.runs.push(run.run);
                for request in self.unpark_and_approve(run) {
                    session.record(&request)?;
                }
            } else {
                self.runner
                    .report(RunnerEvent::RunSkipped(&unlocated(run.run, cluster)));
            }
        }
        Ok(Resumed::Ready(Box::new(session)))
    }

    async fn claim_cluster(
        &self,
        open: &[OpenRun],
        target: Option<&str>,
        mut window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        let runner = self.runner;
        let reconnect = Reconnect {
            runner,
            open,
            settings: &self.access.settings,
        };
        let reached = reconnect.retry(|| Box::pin(self.reach(target))).await;
        let ReachedCluster { cluster, access } =
            reached.map_err(|failure| or_abandon(failure, open))?;
        let runs = self.runs_of(&cluster, open);
        let runs = runs.map_err(|failure| or_abandon(failure, open))?;
        let clock = &access.settings.clock;
        let mut session = Session::open(runner, clock, self.only, &self.options.replica)?;
        runner.remember(&cluster, &access, self.names_context())?;
        let mut runnable: Vec<&OpenRun> = runs.iter().filter(|run| self.is_runnable(run)).collect();
        if runnable.is_empty() {
            self.update_replica(session, &cluster).await?;
            return Ok(Resumed::Suspended(runs));
        }
        runner.refuse_own_etcd(&cluster, &access).await?;
        session.claim_in_outage(&cluster, &reconnect).await?;
        let ours = runs.iter().map(|run| run.run);
        session.runs = ours
            .filter(|run| session.refusal_to_drive(*run).is_none())
            .collect();
        runnable.retain(|run| session.runs.contains(&run.run));
        let checked = self.check_adopted_elsewhere(&session, &runs);
        if runnable.is_empty() {
            session.close().await?;
            return checked.map(|()| Resumed::AdoptedElsewhere);
        }
        for run in runnable {
            for request in window_override
                .take()
                .into_iter()
                .chain(self.unpark_and_approve(run))
            {
                session.record(&request)?;
            }
        }
        Ok(Resumed::Ready(Box::new(session)))
    }

    fn runs_of(&self, cluster: &Cluster, open: &[OpenRun]) -> Result<Vec<OpenRun>, Failure> {
        let mut runs = Vec::new();
        for run in open {
            if self.runner.belongs_to(
                cluster,
                run.run,
                run.cluster.as_deref(),
                self.only.is_some(),
            )? {
                runs.push(run.clone());
            }
        }
        if runs.is_empty() {
            return Err(wrong_cluster(format!(
                "no open run belongs to cluster {}",
                cluster.id()
            )));
        }
        Ok(runs)
    }

    /// Reports the reason if the run is not runnable.
    fn is_runnable(&self, run: &OpenRun) -> bool {
        if let Some(failure) = paused(run) {
            self.runner.report(RunnerEvent::RunSkipped(&failure));
            return false;
        }
        if run.parked.is_some() && self.only.is_none() {
            self.runner.report(RunnerEvent::RunStaysParked(run.run));
            return false;
        }
        true
    }

    /// Such a run is an error if the user named it, and is reported otherwise.
    fn check_adopted_elsewhere(&self, session: &Session, runs: &[OpenRun]) -> Result<(), Failure> {
        for failure in runs
            .iter()
            .filter_map(|run| session.refusal_to_drive(run.run))
        {
            if self.only.is_some() {
                return Err(failure);
            }
            self.runner.report(RunnerEvent::RunSkipped(&failure));
        }
        Ok(())
    }

    /// Updates or replaces the replica although nothing is driven. An unchanged one in a cluster is
    /// left to the next worker.
    async fn update_replica(
        &self,
        mut session: Session,
        cluster: &Arc<Cluster>,
    ) -> Result<(), Failure> {
        let options = &self.options.replica;
        if !replica::needs_lease(&self.journal.dir, options)? {
            session.attach_replica(cluster, None).await?;
        } else if options.changes_anything() {
            session.claim(cluster).await?;
        }
        session.close().await
    }

    fn unpark_and_approve(&self, run: &OpenRun) -> Vec<Request> {
        let mut actions = Vec::new();
        if run.parked.is_some() {
            actions.push(Action::Unpark);
        }
        if self.options.approve_all {
            let plan = self.journal.approved_digest(run.run);
            let approve = |gate| Action::Approve {
                gate,
                in_advance: true,
                seen: None,
                plan: plan.clone(),
            };
            actions.extend(
                undecided_gates(&self.journal, run.run)
                    .into_iter()
                    .map(approve),
            );
        }
        let request = |action| user_request(run.run, self.options.reason.clone(), action);
        actions.into_iter().map(request).collect()
    }
}

/// Overrides the window for the currently waiting step only.
fn window_override(
    runner: &Runner,
    journal: &JournalView,
    run: RunId,
    options: &ResumeOptions,
) -> Result<Request, Failure> {
    let view = journal.run(run)?.view;
    let waits = view
        .state
        .open
        .values()
        .any(|open| matches!(open, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL));
    let searched = view.steps.iter().rev().find_map(|step| match &step.kind {
        StepKind::Activity { name, input, .. } if name == FindWindow::NAME.as_str() => {
            input.to::<FindWindow>().ok()
        }
        StepKind::Activity { .. }
        | StepKind::Timer { .. }
        | StepKind::Signal { .. }
        | StepKind::Gate { .. } => None,
    });
    let (true, Some(searched)) = (waits, searched) else {
        let message = format!("run {run:#} is not waiting for a maintenance window");
        return Err(Failure::usage(message, format!("windlass explain {run:#}")));
    };
    let history: Vec<_> = journal.records_of(run).collect::<Result<_, _>>()?;
    let signal = Override {
        given_at: Some(runner.clock_of_run(&view.state).now()),
        calendar_changes: windlass_workflows::calendar::changes(&history).count(),
        step: searched.step,
        reason: options.reason.clone().unwrap_or_default(),
    };
    let payload = Json::of(&signal).map_err(|e| {
        Failure::new(
            FailureClass::Failed,
            format!("the override can't be recorded: {e}"),
            "retry",
        )
    })?;
    Ok(user_request(
        run,
        options.reason.clone(),
        Action::Signal {
            signal: WINDOW_SIGNAL.to_owned(),
            payload,
        },
    ))
}

/// A manual pause is never lifted implicitly.
fn paused(run: &OpenRun) -> Option<Failure> {
    let pause = run.paused.as_ref()?;
    if let Some(held) = recovery_needed(run) {
        return Some(held);
    }
    let message = format!(
        "run {:#} was paused by {}: {}",
        run.run, pause.by, pause.reason
    );
    Some(Failure::new(
        FailureClass::NeedsPerson,
        message,
        format!(
            "`windlass unpause {:#}`, then `windlass resume {:#}`",
            run.run, run.run
        ),
    ))
}

/// The journal's runs that could be driven.
fn open_runs(journal: &JournalView, only: Option<RunId>) -> Result<Vec<OpenRun>, Failure> {
    let Some(run) = only else {
        let read = journal.open_runs();
        return match read.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(read.runs),
        };
    };
    let read = journal.run(run)?;
    if let Some(damage) = read.damage {
        return Err(damage.into());
    }
    if read.view.status().is_end() {
        let next = format!("windlass history {run:#}");
        return Err(Failure::new(
            FailureClass::Usage,
            format!("run {run:#} has already ended: {}", read.view.status()),
            next,
        ));
    }
    Ok(vec![read.view.state])
}

/// The gates of the run's plan that are not decided yet. One that is open with news, or has opened
/// again after an approval, needs a person.
fn undecided_gates(journal: &JournalView, run: RunId) -> Vec<String> {
    let records: Vec<_> = journal.records_of(run).map_while(Result::ok).collect();
    let planned = journal
        .plan_of(run)
        .map(|plan| plan.gates())
        .unwrap_or_default();
    let view = RunView::fold(&records);
    let decided = |name: &String| {
        view.as_ref().is_some_and(|v| {
            v.state.approved.contains(name)
                || v.gates
                    .iter()
                    .any(|g| g.name == *name && (g.decision.is_some() || g.text.contains(NEWS)))
        })
    };
    planned.into_iter().filter(|gate| !decided(gate)).collect()
}
