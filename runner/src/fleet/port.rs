//! The fleet's activities, carried out through the worker's handle.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use tokio::sync::Mutex;
use windlass_activities::fleet::{
    ChildEnd, ChildStart, FleetPort, MemberHealth, PortFuture, StartChild, Withdrawal,
};
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_activities::windows::Calendar;
use windlass_engine::control::{Action, Refusal, Request, text_digest};
use windlass_engine::{ActivityError, Clock, OpenRun, RunEnd, RunId, WorkerHandle};
use windlass_history::report::format::one_line;
use windlass_history::report::result::worse_summary;
use windlass_history::run::calendar::calendar_of;
use windlass_history::run::fleet_schedule::{WindowQueue, WorkProfile};
use windlass_history::run::labels;
use windlass_history::run::plan_signal::PlanApproval;
use windlass_history::run::recorded::{EndCause, outcome_there, requester};
use windlass_workflows::fleet::{FleetInput, FleetMember, member_gate};
use windlass_workflows::local_use_of;

use super::ahead::{PassedApproval, identity_requests};
use super::blocked::blocked_start;
use super::board::{BoardRuns, RunBoard, need};
use super::board_run::BoardRun;
use super::check::{CheckBasis, check};
use super::child::awaits_plan;
use super::consent::MemberConsent;
use super::open_fleets::OpenFleets;
use super::turn::{self, MemberPlan, MemberTurn};
use super::word::FleetWord;
use crate::begin::start::plan_signal;
use crate::connect::locate::{ReachedCluster, no_context};
use crate::drive::ownership;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::BUILD;
use crate::inspect::labels::RunLabels;
use crate::journal::StartLock;
use crate::plan::{BlockingRun, Planner, PreparedRun, WorkflowInput};
use crate::runner::Runner;
use crate::steer::reschedule::calendar_signal;

/// Leaves room for its origin in a request. The fleet's history has the whole reason.
const LONGEST_REASON: usize = 400;

pub(super) struct WorkerPort {
    pub(super) runner: Runner,
    pub(super) handle: WorkerHandle,
    pub(super) board: RunBoard,
    pub(super) fleets: OpenFleets,
    pub(super) fleet: RunId,
    pub(super) input: Arc<FleetInput>,
    pub(super) clock: Arc<dyn Clock>,
    /// Held while a request is on its way, so that a cancellation can't overtake a start.
    pub(super) sending: Arc<Mutex<()>>,
    /// Known once the fleet has been cancelled.
    pub(super) is_handed_over: OnceLock<bool>,
}

impl FleetPort for WorkerPort {
    fn choose<'a>(&'a self, among: &'a [usize]) -> PortFuture<'a, Option<String>> {
        Box::pin(async move { self.first_to_open(among).await.map_err(|e| transient(&e)) })
    }

    fn start<'a>(&'a self, child: &'a StartChild) -> PortFuture<'a, ChildStart> {
        Box::pin(async move {
            let outcome = match self.start_with_calendar(child).await {
                Ok(ChildStart::Started) => return Ok(ChildStart::Started),
                Ok(other) => other,
                Err(failure) if failure.kind == FailureClass::Unavailable => {
                    return Err(transient(&failure));
                }
                Err(failure) => ChildStart::Refused(failure.message),
            };
            // An earlier attempt may have recorded its start.
            self.cancel(child.run).await?;
            Ok(outcome)
        })
    }

    fn ended(&self, run: RunId) -> PortFuture<'_, ChildEnd> {
        Box::pin(async move { self.end_of(run).await.map_err(|e| transient(&e)) })
    }

    fn next_need(&self, run: RunId, known: Option<String>) -> PortFuture<'_, Option<String>> {
        let changed = move |runs: &BoardRuns| Some(need(runs, run)).filter(|need| *need != known);
        Box::pin(async move { self.board.until(run, changed).await.map_err(|e| transient(&e)) })
    }

    fn check<'a>(&'a self, cluster: &'a str) -> PortFuture<'a, MemberHealth> {
        Box::pin(async move {
            let checked = async {
                let member = self.member(cluster)?;
                let input = WorkflowInput::read(&self.input.workflow, &member.input)?;
                let basis = self.check_basis(member).await?;
                Ok(check(&self.reach(member).await?, &input, basis, self.fleet).await)
            };
            checked.await.map_err(|failure| transient(&failure))?
        })
    }

    fn has_begun(&self, run: RunId) -> PortFuture<'_, bool> {
        let read = move |runner: &Runner| runner.has_changed_cluster(run);
        Box::pin(async move {
            let answer = self.runner.read_unblocked(read).await;
            answer.map_err(|failure| transient(&failure))
        })
    }

    fn pause<'a>(&'a self, run: RunId, reason: &'a str) -> PortFuture<'a, ()> {
        Box::pin(async move {
            let answer = self.send(run, Action::Pause, reason.to_owned()).await;
            match answer.map_err(|failure| transient(&failure))? {
                Ok(()) | Err(Refusal::AlreadyPaused { .. } | Refusal::RunEnded { .. }) => Ok(()),
                Err(refusal) => Err(transient(&refusal.into())),
            }
        })
    }

    fn unpause(&self, run: RunId) -> PortFuture<'_, ()> {
        Box::pin(async move {
            // From the journal, since the board may lag behind a person's pause.
            let state = self.runner.state_of(run).map_err(|e| transient(&e))?;
            if state.paused.is_none_or(|it| it.by != requester(self.fleet)) {
                return Ok(());
            }
            let reason = "the canaries no longer hold it back".to_owned();
            let answer = self.send(run, Action::Unpause, reason).await;
            match answer.map_err(|failure| transient(&failure))? {
                Ok(()) | Err(Refusal::NotPaused { .. } | Refusal::RunEnded { .. }) => Ok(()),
                Err(refusal) => Err(transient(&refusal.into())),
            }
        })
    }

    fn cancel(&self, run: RunId) -> PortFuture<'_, bool> {
        Box::pin(async move {
            let answer = self.send(run, Action::Cancel, self.reason()).await;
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
        Box::pin(async move {
            // A start that is on its way comes first.
            drop(self.sending.lock().await);
            let send = |request| deliver(&self.handle, request);
            let answer = self.runner.stop_child(self.fleet, run, send).await;
            answer.map_err(|failure| transient(&failure))
        })
    }

    fn hand_over(&self, run: RunId) -> PortFuture<'_, Withdrawal> {
        let runner = self.runner.clone();
        let handle = self.handle.clone();
        let fleet = self.fleet;
        let withdrawal = async move {
            let send = |request| deliver(&handle, request);
            runner.withdraw_child(fleet, run, send).await
        };
        Box::pin(async move {
            // A start that is on its way comes first.
            drop(self.sending.lock().await);
            // The task outlives an attempt that is given up, which would leave the child paused.
            let answer = tokio::spawn(withdrawal).await;
            let answer = answer.unwrap_or_else(|error| Err(try_again(&error.to_string())));
            answer.map_err(|failure| transient(&failure))
        })
    }

    fn is_handed_over(&self) -> PortFuture<'_, bool> {
        Box::pin(async move {
            if let Some(known) = self.is_handed_over.get() {
                return Ok(*known);
            }
            let found = self.runner.cancellation_hands_over(self.fleet);
            let found = found.map_err(|failure| transient(&failure))?;
            Ok(found.is_some_and(|found| *self.is_handed_over.get_or_init(|| found)))
        })
    }
}

impl WorkerPort {
    async fn first_to_open(&self, among: &[usize]) -> Result<Option<String>, Failure> {
        let members: Vec<&FleetMember> = self.input.members().map(|(_, one)| one).collect();
        let Some(any) = members.first() else {
            return Ok(None);
        };
        let fleet = self.fleet;
        let among = among.to_vec();
        let profiles = move |word: &FleetWord| {
            let history = (word.fleet == fleet).then_some(&word.history)?;
            let members = history.progress.input.members().enumerate();
            let wanted = members.filter(|(index, _)| among.contains(index));
            let profiles = wanted.map(|(at, (_, one))| (at, WorkProfile::of_member(history, one)));
            Some(profiles.collect::<Vec<_>>())
        };
        let profiles = self.fleets.find(fleet, &any.id, profiles).await?;
        let profiles = profiles.unwrap_or_default();
        let mut queue = WindowQueue::of(profiles.iter().map(|(at, profile)| (*at, profile)));
        let next = queue.pop(self.clock.now());
        Ok(next.map(|(index, _)| members[index].name.clone()))
    }

    async fn end_of(&self, run: RunId) -> Result<ChildEnd, Failure> {
        let end_in = |runs: &BoardRuns| {
            let end = runs.get(&run)?.ended.as_ref()?;
            Some(match (end, outcome_there(end)) {
                (RunEnd::Completed(output), _) => match LeftOutage::of_end(end) {
                    Some(outage) => ChildEnd::Outage(outage.to_string()),
                    None => worse_summary(output).map_or(ChildEnd::Completed, ChildEnd::Worse),
                },
                (_, Some(EndCause::Completed)) => ChildEnd::Completed,
                (RunEnd::Failed(error), _) | (RunEnd::Cancelled(error), Some(EndCause::Failed)) => {
                    ChildEnd::Failed(error.clone())
                }
                (RunEnd::Cancelled(_), _) => ChildEnd::Cancelled,
            })
        };
        self.board.until(run, end_in).await
    }

    /// A person may change the cluster's calendar while its run is planned, or before it is adopted.
    async fn start_with_calendar(&self, child: &StartChild) -> Result<ChildStart, Failure> {
        let outcome = self.start_child(child).await?;
        let run = match &outcome {
            ChildStart::Started => child.run,
            ChildStart::Adopted(adoption) => adoption.run,
            ChildStart::Refused(_)
            | ChildStart::AtTarget(_)
            | ChildStart::Changed(_)
            | ChildStart::Blocked(_) => {
                return Ok(outcome);
            }
        };
        let mut calendars = self.changed_calendars(self.member(&child.cluster)?).await?;
        let Some(calendar) = calendars.pop() else {
            return Ok(outcome);
        };
        let state = self.board.state(run).map_err(unavailable)?;
        if state.as_ref().and_then(calendar_of).as_ref() != Some(&calendar) {
            let signal = calendar_signal(&calendar, None)?;
            let reason = "the fleet has a newer calendar for its cluster".to_owned();
            match self.send(run, signal, reason).await? {
                Ok(()) | Err(Refusal::RunEnded { .. }) => {}
                Err(refusal) => return Err(unavailable(refusal.into())),
            }
        }
        Ok(outcome)
    }

    async fn check_basis(&self, member: &FleetMember) -> Result<CheckBasis, Failure> {
        let fleet = self.fleet;
        let name = member.name.clone();
        let run_of = move |word: &FleetWord| {
            let progress = &word.history.progress;
            let run = progress.members[progress.position(&name)?].run;
            run.filter(|_| word.fleet == fleet)
        };
        let mut basis = CheckBasis::default();
        if let Some(run) = self.fleets.find(fleet, &member.id, run_of).await? {
            let history = self.runner.read_unblocked(move |it| it.history(run)).await?;
            basis = CheckBasis::of(&history, self.is_canary(member));
        }
        let mut members = self.input.members();
        basis.is_unasked =
            !members.any(|(wave, one)| one.name == member.name && self.input.soaks(wave));
        Ok(basis)
    }

    fn is_canary(&self, member: &FleetMember) -> bool {
        let mut members = self.input.members();
        members.any(|(wave, one)| wave.canary && one.name == member.name)
    }

    /// The newest is last. From the journal, since the board may lag behind it.
    async fn changed_calendars(&self, member: &FleetMember) -> Result<Vec<Calendar>, Failure> {
        let fleet = self.fleet;
        let name = member.name.clone();
        let calendars = move |word: &FleetWord| {
            (word.fleet == fleet).then(|| word.history.calendars_of(&name).to_vec())
        };
        let found = self.fleets.find(fleet, &member.id, calendars).await;
        Ok(found.map_err(unavailable)?.unwrap_or_default())
    }

    /// Any failure but `Unavailable` refuses the cluster.
    async fn start_child(&self, child: &StartChild) -> Result<ChildStart, Failure> {
        let run = child.run;
        let recorded = self.board.state(run).map_err(unavailable)?;
        if recorded.as_ref().is_some_and(|child| !awaits_plan(child)) {
            return Ok(ChildStart::Started);
        }
        let member = self.member(&child.cluster)?;
        let approved = MemberPlan::of(&self.input, member, child)?;
        let mut input = WorkflowInput::read(&self.input.workflow, &approved.input)?;
        let calendars = self.changed_calendars(member).await?;
        if let Some(newest) = calendars.last() {
            *input.calendar_mut() = Some(newest.clone());
        }
        // A plan that is known only by its digest must keep its input to the letter.
        input.extras_mut().is_canary_cluster = self.is_canary(member) && member.approved.is_some();
        let calendar = input.calendar_mut().clone();
        let blocked = |failure: Failure| {
            let now = self.clock.now();
            let since = child.blocked_since.unwrap_or(now);
            blocked_start(member, calendar.clone(), failure.message, since, now)
        };
        let reached = match self.reach(member).await {
            // One of its many checks is bound to fall into an outage of the network.
            Err(failure) if child.blocked_since.is_some() => return Ok(blocked(failure)),
            reached => reached?,
        };
        self.runner.refuse_lost_child(&reached.cluster, self.fleet, run).await?;
        let dir = self.runner.journal_dir()?;
        let planner = self.planner(&reached, member, child).await?;
        let planner = planner.requiring_no_safeguards();
        if let Some(open) = planner.blocking_run(&input) {
            return self.adopt(open, &approved).await;
        }
        self.runner.refuse_own_etcd(&planner.cluster, &reached.access).await?;
        ownership::refuse_if_held(&self.runner, &planner.cluster).await?;
        self.runner.refuse_run_elsewhere(&planner, &input).await?;
        let prepared = match approved.turn(&planner, input.clone(), &calendars).await? {
            MemberTurn::Start(prepared) => prepared,
            MemberTurn::Blocked(failure) => return Ok(blocked(failure)),
            MemberTurn::Other(outcome) => return Ok(outcome),
        };
        local_use_of(&self.input.workflow, &prepared.input)
            .check_transport(planner.cluster.plain_http())
            .map_err(|cause| Failure::usage(cause, "allow it"))?;
        let refused = self.refused_gates(child.follows)?;
        let approvals = turn::approvals(&self.input, member, &prepared, &refused);
        let consent = self.runner.member_consent(self.fleet, child, &approved);
        let consent = consent.map_err(unavailable)?;
        let reason = format!("{}, approved by {}", self.reason(), consent.fleet_by);
        let mut kept = self.kept_approvals(child, &prepared, &consent.digest)?;
        kept.retain(|gate, _| {
            !approvals.contains(gate) && recorded.iter().all(|it| !it.approved.contains(gate))
        });
        // Another run may have started while this one was planned.
        let _turn = StartLock::take(dir).await?;
        let planner = self.planner(&reached, member, child).await?;
        if let Some(open) = planner.blocking_run(&input) {
            return Err(try_again(&open.summary));
        }
        self.refuse_if_halted()?;
        if self.changed_calendars(member).await? != calendars {
            return Err(try_again("its calendar has just changed"));
        }
        let actions = self.missing(child, &prepared, approvals, consent, recorded.as_ref())?;
        let own = |action| self.request(run, action, reason.clone());
        let mut requests: Vec<Request> = actions.into_iter().map(own).collect();
        let plan = requests.pop();
        let kept: Vec<PassedApproval> = kept.into_values().collect();
        requests.extend(kept.iter().map(|(approval, _)| approval.clone()));
        // Only approvals may come before the plan; see `awaits_plan`.
        requests.extend(plan.into_iter().chain(identity_requests(&kept)));
        for request in requests {
            match self.deliver(request).await? {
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
        Ok(ChildStart::Started)
    }

    async fn adopt(&self, open: &BlockingRun, ours: &MemberPlan) -> Result<ChildStart, Failure> {
        let FleetInput { name, workflow, .. } = &*self.input;
        let run = open.id();
        let found = self.runner.adoptable(name, workflow, &ours.input, run);
        let found = found.map_err(unavailable)?.ok_or_else(|| open.refusal())?;
        // This worker may neither drive nor watch it yet. In a shared journal the first offer is
        // for the one, and the second for the other.
        self.handle.offer(run);
        self.handle.offer(run);
        let state = self.runner.state_of(run).map_err(unavailable)?;
        match (state.ended, state.cancelling) {
            (None, false) => return Ok(ChildStart::Adopted(found.adoption)),
            (None, true) => drop(self.end_of(run).await.map_err(unavailable)?),
            (Some(_), _) => {}
        }
        Err(try_again(&format!("run {run:#} has just ended")))
    }

    /// What a person has refused once is asked again, also if it was approved in advance.
    fn refused_gates(&self, earlier: Option<RunId>) -> Result<Vec<String>, Failure> {
        let Some(earlier) = earlier else {
            return Ok(Vec::new());
        };
        let refused = self.runner.refused_gates(earlier).map_err(unavailable)?;
        Ok(refused.into_iter().map(|(gate, _)| gate).collect())
    }

    /// The requests that pass on what people approved while the cluster was pending, by gate. They
    /// approved the fleet's plan, so a changed plan gets none.
    fn kept_approvals(
        &self,
        child: &StartChild,
        prepared: &PreparedRun,
        digest: &str,
    ) -> Result<BTreeMap<String, PassedApproval>, Failure> {
        let gates = turn::planned_gates(&self.input, self.member(&child.cluster)?, prepared);
        let fleet = self.board.state(self.fleet).map_err(unavailable)?;
        let is_approved = |then: &String| {
            let name = member_gate(then, &child.cluster);
            fleet.iter().any(|it| it.approved.contains(&name))
        };
        // Only then is it worth reading the fleet's whole history.
        if child.plan.is_some() || !gates.values().any(is_approved) {
            return Ok(BTreeMap::new());
        }
        let kept = self.runner.kept_approvals(self.fleet, &child.cluster);
        let kept = kept.map_err(unavailable)?;
        let pass_on = |(gate, then): (String, String)| {
            let approval = kept.get(&then)?;
            let origin = format!("given in fleet {:#} at {}", self.fleet, approval.at);
            let request = Request {
                run: child.run,
                by: approval.by.clone(),
                reason: Some(match &approval.reason {
                    Some(reason) => format!("{} ({origin})", one_line(reason, LONGEST_REASON)),
                    None => origin,
                }),
                what: Action::approve_ahead(&gate, Some(digest.to_owned())),
            };
            Some((gate, (request, approval.identity.clone())))
        };
        Ok(gates.into_iter().filter_map(pass_on).collect())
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

    /// Connects again only if a run on this cluster is open, or may have left changes.
    async fn planner(
        &self,
        reached: &ReachedCluster,
        member: &FleetMember,
        child: &StartChild,
    ) -> Result<Planner, Failure> {
        let is_other =
            |run: RunId, cluster: Option<&String>| run != child.run && cluster == Some(&member.id);
        let any_matters = if self.runner.is_shared() {
            // Its board lacks the ended runs.
            let read = self.runner.view().map_err(unavailable)?.runs_on(&member.id);
            let matters = |run: &OpenRun| {
                is_other(run.run, run.cluster.as_ref())
                    && (run.ended.is_none() || !run.held.is_empty())
            };
            read.damage.is_some() || read.runs.iter().any(matters)
        } else {
            let matters = |(run, one): (&RunId, &BoardRun)| {
                is_other(*run, one.cluster.as_ref()) && (one.ended.is_none() || one.holds_changes)
            };
            let any = |runs: &BoardRuns| runs.iter().any(matters);
            self.board.with(any).map_err(unavailable)?
        };
        if child.follows.is_none() && !any_matters {
            return Ok(Planner {
                is_advisory: false,
                cluster: reached.cluster.clone(),
                clock: reached.access.settings.clock.clone(),
                open: Vec::new(),
                learns_from: Some(self.runner.clone()),
                dump: None,
                name: None,
            });
        }
        let mut planner = self.runner.planner(&reached.access).await?;
        planner.open.retain(|run| run.id() != child.run);
        Ok(planner)
    }

    /// A person may have paused or cancelled the fleet since this step was scheduled.
    fn refuse_if_halted(&self) -> Result<(), Failure> {
        match self.board.state(self.fleet).map_err(unavailable)? {
            Some(fleet) if fleet.cancelling => {
                Err(Failure::new(FailureClass::Failed, "the fleet was cancelled", "start it again"))
            }
            Some(fleet) if fleet.paused.is_some() => Err(try_again("the fleet is paused")),
            Some(_) | None => Ok(()),
        }
    }

    /// What the child's history still lacks. The plan is last, because it lets workers drive.
    fn missing(
        &self,
        start: &StartChild,
        prepared: &PreparedRun,
        mut approvals: Vec<String>,
        consent: MemberConsent,
        recorded: Option<&OpenRun>,
    ) -> Result<Vec<Action>, Failure> {
        let member = self.member(&start.cluster)?;
        let mut actions = Vec::new();
        if let Some(child) = recorded {
            approvals.retain(|gate| !child.approved.contains(gate));
            actions.extend(approvals.into_iter().map(|gate| Action::Approve {
                gate,
                in_advance: true,
                seen: None,
                plan: Some(consent.digest.clone()),
            }));
        } else {
            actions.push(Action::Start {
                workflow: self.input.workflow.clone(),
                revision: prepared.revision,
                build: BUILD.to_owned(),
                input: prepared.input.clone(),
                cluster: Some(member.id.clone()),
                approvals,
                plan: Some(consent.digest.clone()),
            });
        }
        let fleet = self.board.state(self.fleet).map_err(unavailable)?;
        let known = self.runner.known_context(&member.id);
        let labels = RunLabels::of(prepared, fleet.as_ref().and_then(labels::reason))
            .in_fleet(&member.name, known.as_ref());
        let approved = PlanApproval {
            by: consent.by,
            reason: Some(consent.reason),
            digest: consent.digest,
            seen: text_digest(&member.plan),
            in_fleet: true,
            overrules: self.overruled(member, start, prepared),
            despite_freezes: Vec::new(),
        };
        actions.push(plan_signal(prepared, approved, &labels, None)?);
        Ok(actions)
    }

    /// The stops that the fleet's plan has shown, and those of the runs that a person has it try
    /// again. Any other pauses the cluster's run.
    fn overruled(
        &self,
        member: &FleetMember,
        start: &StartChild,
        prepared: &PreparedRun,
    ) -> Vec<String> {
        let is_ours = |run| self.runner.started_by(run).is_ok_and(|by| by == requester(self.fleet));
        let is_retried = |run| Some(run) == start.follows || is_ours(run);
        let stops = prepared.overrules.iter();
        let seen =
            stops.filter(|it| member.overrules.contains(&it.id) || it.run.is_some_and(is_retried));
        seen.map(|stop| stop.id.clone()).collect()
    }

    fn reason(&self) -> String {
        format!("part of fleet {}", self.input.name)
    }

    async fn send(
        &self,
        run: RunId,
        what: Action,
        reason: String,
    ) -> Result<Result<(), Refusal>, Failure> {
        self.deliver(self.request(run, what, reason)).await
    }

    fn request(&self, run: RunId, what: Action, reason: String) -> Request {
        Request { run, by: requester(self.fleet), reason: Some(reason), what }
    }

    async fn deliver(&self, request: Request) -> Result<Result<(), Refusal>, Failure> {
        let turn = self.sending.clone().lock_owned().await;
        let handle = self.handle.clone();
        // The task outlives an attempt that is given up.
        let sent = tokio::spawn(async move { (handle.send(request).await, turn).0 });
        let answer = sent.await.map_err(|error| try_again(&error.to_string()))?;
        answer.map_err(|gone| try_again(&gone.to_string()))
    }
}

async fn deliver(handle: &WorkerHandle, request: Request) -> Result<(), Failure> {
    let answer = handle.send(request).await;
    Ok(answer.map_err(|gone| try_again(&gone.to_string()))??)
}

fn try_again(message: &str) -> Failure {
    Failure::new(FailureClass::Unavailable, message, "retry")
}

fn unavailable(failure: Failure) -> Failure {
    Failure { kind: FailureClass::Unavailable, ..failure }
}

fn transient(failure: &Failure) -> ActivityError {
    ActivityError::transient("unavailable", failure.message.clone())
}
