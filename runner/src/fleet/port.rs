//! The fleet's activities, carried out through the worker's handle.

use std::sync::Arc;

use tokio::sync::Mutex;
use windlass_activities::fleet::{
    ChildEnd, ChildStart, FleetPort, MemberHealth, PortFuture, Withdrawal,
};
use windlass_engine::control::{Action, Refusal, Request};
use windlass_engine::{ActivityError, OpenRun, RunEnd, RunId, WorkerHandle};
use windlass_workflows::fleet::{FleetInput, FleetMember};
use windlass_workflows::local::LocalUse;

use super::board::{BoardRuns, RunBoard, need};
use super::check::check;
use super::child::awaits_plan;
use crate::failure::{Failure, FailureClass};
use crate::identity::BUILD;
use crate::journal::StartLock;
use crate::labels::{self, RunLabels};
use crate::locate::{ReachedCluster, no_context};
use crate::ownership;
use crate::plan::{Planner, PreparedRun, WorkflowInput};
use crate::report::parent::requester;
use crate::runner::Runner;
use crate::start::plan_signal;

pub(super) struct WorkerPort {
    pub(super) runner: Runner,
    pub(super) handle: WorkerHandle,
    pub(super) board: RunBoard,
    pub(super) fleet: RunId,
    pub(super) input: FleetInput,
    /// Held while a request is on its way, so that a cancellation can't overtake a start.
    pub(super) sending: Arc<Mutex<()>>,
}

impl FleetPort for WorkerPort {
    fn start<'a>(&'a self, cluster: &'a str, run: RunId) -> PortFuture<'a, ChildStart> {
        Box::pin(async move {
            match self.start_child(cluster, run).await {
                Ok(()) => Ok(ChildStart::Started),
                Err(failure) if failure.kind == FailureClass::Unavailable => {
                    Err(transient(&failure))
                }
                Err(failure) => {
                    // An earlier attempt may have recorded its start.
                    self.cancel(run).await?;
                    Ok(ChildStart::Refused(failure.message))
                }
            }
        })
    }

    fn ended(&self, run: RunId) -> PortFuture<'_, ChildEnd> {
        let end = move |runs: &BoardRuns| {
            Some(match runs.get(&run)?.state.ended.as_ref()? {
                RunEnd::Completed(_) => ChildEnd::Completed,
                RunEnd::Failed(error) => ChildEnd::Failed(error.clone()),
                RunEnd::Cancelled(_) => ChildEnd::Cancelled,
            })
        };
        Box::pin(async move { self.board.until(end).await.map_err(|e| transient(&e)) })
    }

    fn next_need(&self, run: RunId, known: Option<String>) -> PortFuture<'_, Option<String>> {
        let changed = move |runs: &BoardRuns| Some(need(runs, run)).filter(|need| *need != known);
        Box::pin(async move { self.board.until(changed).await.map_err(|e| transient(&e)) })
    }

    fn check<'a>(&'a self, cluster: &'a str) -> PortFuture<'a, MemberHealth> {
        Box::pin(async move {
            let checked = async {
                let member = self.member(cluster)?;
                let input = WorkflowInput::read(&self.input.workflow, &member.input)?;
                Ok(check(&self.reach(member).await?, &input, self.fleet).await)
            };
            checked.await.map_err(|failure| transient(&failure))?
        })
    }

    fn cancel(&self, run: RunId) -> PortFuture<'_, bool> {
        Box::pin(async move {
            let answer = self.send(run, Action::Cancel).await;
            match answer.map_err(|failure| transient(&failure))? {
                Ok(()) | Err(Refusal::AlreadyCancelling { .. } | Refusal::RunEnded { .. }) => {
                    Ok(true)
                }
                Err(Refusal::NoSuchRun { .. }) => Ok(false),
                Err(refusal) => Err(transient(&refusal.into())),
            }
        })
    }

    fn withdraw(&self, run: RunId) -> PortFuture<'_, Withdrawal> {
        let runner = self.runner.clone();
        let handle = self.handle.clone();
        let fleet = self.fleet;
        let withdrawal = async move {
            let send = |request| async {
                let answer = handle.send(request).await;
                Ok(answer.map_err(|gone| try_again(&gone.to_string()))??)
            };
            runner.withdraw_child(fleet, run, send).await
        };
        Box::pin(async move {
            // The task outlives an attempt that is given up, which would leave the child paused.
            let answer = tokio::spawn(withdrawal).await;
            let answer = answer.unwrap_or_else(|error| Err(try_again(&error.to_string())));
            answer.map_err(|failure| transient(&failure))
        })
    }
}

impl WorkerPort {
    /// Any failure but `Unavailable` refuses the cluster.
    async fn start_child(&self, cluster: &str, run: RunId) -> Result<(), Failure> {
        let recorded = self.board.state(run).map_err(unavailable)?;
        if recorded.as_ref().is_some_and(|child| !awaits_plan(child)) {
            return Ok(());
        }
        let member = self.member(cluster)?;
        let input = WorkflowInput::read(&self.input.workflow, &member.input)?;
        let reached = self.reach(member).await?;
        (self.runner)
            .refuse_lost_child(&reached.cluster, self.fleet, run)
            .await?;
        let dir = self.runner.journal_dir()?;
        let planner = self.planner(&reached, member, run, &input).await?;
        self.runner
            .refuse_own_etcd(&planner.cluster, &reached.access)
            .await?;
        ownership::refuse_if_held(&self.runner, &planner.cluster).await?;
        let prepared = planner.replan(input.clone()).await?;
        prepared.refuse_blocked()?;
        refuse_drift(member, &prepared)?;
        LocalUse::of(&self.input.workflow, &prepared.input)
            .check_transport(planner.cluster.plain_http())
            .map_err(|cause| Failure::usage(cause, "allow it"))?;
        // Another run may have started while this one was planned.
        let _turn = StartLock::take(dir).await?;
        self.planner(&reached, member, run, &input).await?;
        self.refuse_if_halted()?;
        for action in self.missing(member, &prepared, recorded.as_ref())? {
            match self.send(run, action).await? {
                Ok(()) => {}
                Err(Refusal::RunExists { run: other }) if other == run => {
                    return Err(try_again("its run was recorded a moment ago"));
                }
                Err(Refusal::RunExists { run: other }) => {
                    let message = format!("run {other:#} is open on this cluster");
                    return Err(Failure::new(FailureClass::Busy, message, "retry"));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
        Ok(())
    }

    fn member(&self, cluster: &str) -> Result<&FleetMember, Failure> {
        let mut members = self.input.members().map(|(_, member)| member);
        members.find(|one| one.name == cluster).ok_or_else(|| {
            Failure::usage(format!("the fleet has no cluster {cluster}"), "plan again")
        })
    }

    async fn reach(&self, member: &FleetMember) -> Result<ReachedCluster, Failure> {
        let id = member.id.as_str();
        let candidates = self.runner.candidates(id);
        let reached = self.runner.reach(Some(id), candidates).await?;
        let identity = reached.cluster.check_identity(id);
        identity.map(|()| reached).map_err(|_| no_context(id))
    }

    /// Fails if another run is in the way. Reads the journal only if a run on this cluster is open
    /// or has left changes.
    async fn planner(
        &self,
        reached: &ReachedCluster,
        member: &FleetMember,
        child: RunId,
        input: &WorkflowInput,
    ) -> Result<Planner, Failure> {
        let matters = |run: &OpenRun| {
            run.run != child
                && run.cluster.as_ref() == Some(&member.id)
                && (run.ended.is_none() || !run.held.is_empty())
        };
        let any_matters = |runs: &BoardRuns| runs.values().any(|one| matters(&one.state));
        if !self.board.with(any_matters).map_err(unavailable)? {
            return Ok(Planner {
                cluster: reached.cluster.clone(),
                clock: reached.access.settings.clock.clone(),
                open: Vec::new(),
                learns_from: None,
                name: None,
            });
        }
        let mut planner = self.runner.planner(&reached.access).await?;
        planner.open.retain(|run| run.id() != child);
        match planner.blocking_run(input) {
            Some(blocking) => Err(blocking.refusal()),
            None => Ok(planner),
        }
    }

    /// A person may have paused or cancelled the fleet since this step was scheduled.
    fn refuse_if_halted(&self) -> Result<(), Failure> {
        match self.board.state(self.fleet).map_err(unavailable)? {
            Some(fleet) if fleet.cancelling => Err(Failure::new(
                FailureClass::Failed,
                "the fleet was cancelled",
                "start it again",
            )),
            Some(fleet) if fleet.paused.is_some() => Err(try_again("the fleet is paused")),
            Some(_) | None => Ok(()),
        }
    }

    /// What the child's history still lacks. The plan is last, because it lets workers drive.
    fn missing(
        &self,
        member: &FleetMember,
        prepared: &PreparedRun,
        recorded: Option<&OpenRun>,
    ) -> Result<Vec<Action>, Failure> {
        let mut approvals = member.approvals.clone();
        approvals.sort();
        approvals.dedup();
        let mut actions = Vec::new();
        if let Some(child) = recorded {
            approvals.retain(|gate| !child.approved.contains(gate));
            actions.extend(approvals.into_iter().map(|gate| Action::Approve {
                gate,
                in_advance: true,
                seen: None,
                plan: Some(member.plan.clone()),
            }));
        } else {
            actions.push(Action::Start {
                workflow: self.input.workflow.clone(),
                revision: prepared.revision,
                build: BUILD.to_owned(),
                input: prepared.input.clone(),
                cluster: Some(member.id.clone()),
                approvals,
                plan: Some(member.plan.clone()),
            });
        }
        let reason = format!("approved with the plan of fleet {:#}", self.fleet);
        let fleet = self.board.state(self.fleet).map_err(unavailable)?;
        let known = self.runner.known_context(&member.id);
        let labels = RunLabels::of(prepared, fleet.as_ref().and_then(labels::reason))
            .in_fleet(&member.name, known.as_ref());
        actions.push(plan_signal(
            &prepared.plan,
            &member.plan,
            Some(reason),
            &labels,
        )?);
        Ok(actions)
    }

    async fn send(&self, run: RunId, what: Action) -> Result<Result<(), Refusal>, Failure> {
        let request = Request {
            run,
            by: requester(self.fleet),
            reason: Some(format!("part of fleet {}", self.input.name)),
            what,
        };
        let turn = self.sending.clone().lock_owned().await;
        let handle = self.handle.clone();
        // The task outlives an attempt that is given up.
        let sent = tokio::spawn(async move { (handle.send(request).await, turn).0 });
        let answer = sent.await.map_err(|error| try_again(&error.to_string()))?;
        answer.map_err(|gone| try_again(&gone.to_string()))
    }
}

fn refuse_drift(member: &FleetMember, prepared: &PreparedRun) -> Result<(), Failure> {
    let digest = &prepared.plan.digest;
    if *digest == member.plan {
        return Ok(());
    }
    let message = format!(
        "the cluster has changed since its plan was approved (plan {}, now {digest})",
        member.plan
    );
    Err(Failure::new(FailureClass::Failed, message, "plan again"))
}

fn try_again(message: &str) -> Failure {
    Failure::new(FailureClass::Unavailable, message, "retry")
}

fn unavailable(failure: Failure) -> Failure {
    Failure {
        kind: FailureClass::Unavailable,
        ..failure
    }
}

fn transient(failure: &Failure) -> ActivityError {
    ActivityError::transient("unavailable", failure.message.clone())
}
