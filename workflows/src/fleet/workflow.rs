//! The procedure: start what the strategy allows, wait for news, and decide again.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use windlass_activities::fleet::{
    AwaitChild, AwaitRecheck, CancelChild, CheckMember, ChooseMember, FleetPort, MemberHealth,
    PauseChild, RecheckCanary, StartChild, UnpauseChild, WithdrawChild,
};
use windlass_engine::{
    Gate, Registry, RetryPolicy, RunId, Timestamp, WorkflowContext, WorkflowError, WorkflowResult,
};

use super::canaries::{CHECKS_AT_ONCE, CanaryStep, CanaryWatch};
use super::decide::{FleetDecision, decide, is_wave_held, rivals};
use super::input::FleetInput;
use super::progress::{
    CLUSTER_SIGNAL, ClusterAction, ClusterOverride, FleetProgress, MemberEvent, MemberProgress,
    MemberState,
};
use super::report::{self, FleetReport};
use crate::patch::Patch;

pub const FLEET: &str = "fleet";

/// Grows with each change to the workflow's commands that no patch covers.
pub const REVISION: u32 = 1;

/// Registers the workflow, and its activities on `port`.
pub fn register(registry: Registry, port: Arc<dyn FleetPort>) -> Registry {
    let port = Arc::new(port);
    registry
        .activity::<StartChild>(&port)
        .activity::<AwaitChild>(&port)
        .activity::<CheckMember>(&port)
        .activity::<CancelChild>(&port)
        .activity::<WithdrawChild>(&port)
        .activity::<ChooseMember>(&port)
        .activity::<RecheckCanary>(&port)
        .activity::<AwaitRecheck>(&port)
        .activity::<PauseChild>(&port)
        .activity::<UnpauseChild>(&port)
        .workflow(FLEET, REVISION, fleet)
}

/// The id of a cluster's run on its `turn`, counted from 1.
pub fn child_id(fleet: RunId, cluster: &str, turn: u32) -> RunId {
    RunId::of_key(FLEET, &format!("{fleet}/{turn}/{cluster}"))
}

async fn fleet(ctx: WorkflowContext, input: FleetInput) -> WorkflowResult<FleetReport> {
    let mut fleet = FleetRun {
        progress: FleetProgress::new(input),
        steps: BTreeMap::new(),
        withdrawals: Vec::new(),
        withdrawing: BTreeSet::new(),
        gate: None,
        overrides: None,
        stops: 0,
        choice: None,
        canaries: CanaryWatch::default(),
        canary_steps: BTreeMap::new(),
        soaks: BTreeMap::new(),
        ctx,
    };
    let mut ending = fleet.roll_out().await;
    fleet.choice = None;
    fleet.canary_steps.clear();
    fleet.soaks.clear();
    if matches!(&ending, Err(error) if *error != WorkflowError::Cancelled) {
        ending = fleet.withdraw_children().await.and(ending);
    }
    fleet.steps.clear();
    fleet.gate = None;
    fleet.overrides = None;
    let Err(error) = ending else {
        return report::result(&fleet.progress).map_err(WorkflowError::Failed);
    };
    if error == WorkflowError::Cancelled {
        fleet.cancel_children().await?;
    }
    let outcome = report::outcome(&fleet.progress);
    Err(WorkflowError::Failed(format!("{error}; {outcome}")))
}

type Awaited<T> = Pin<Box<dyn Future<Output = WorkflowResult<T>> + Send>>;

struct FleetRun {
    ctx: WorkflowContext,
    progress: FleetProgress,
    /// The current step of each cluster that is under way, or whose run is open.
    steps: BTreeMap<usize, Awaited<MemberEvent>>,
    /// Runs that a start may have left behind when it was given up.
    withdrawals: Vec<CancelChild>,
    /// The clusters whose step is to cancel their runs.
    withdrawing: BTreeSet<usize>,
    gate: Option<(FleetDecision, Awaited<()>)>,
    overrides: Option<Awaited<ClusterOverride>>,
    /// How often it has stopped for failures.
    stops: u32,
    /// The step that chooses the next cluster by its windows.
    choice: Option<Awaited<Option<String>>>,
    canaries: CanaryWatch,
    canary_steps: BTreeMap<CanaryStep, Awaited<CanaryNews>>,
    /// The waits for the end of a wave's soak, with their checks, by cluster and time.
    soaks: BTreeMap<(usize, Timestamp), Awaited<MemberEvent>>,
}

enum FleetNews {
    Member(usize, MemberEvent),
    Override(ClusterOverride),
    Approved(FleetDecision),
    Chosen(Option<String>),
    Canary(CanaryNews),
}

/// The result of a [`CanaryStep`].
enum CanaryNews {
    Checked(usize, MemberEvent),
    Paused(usize, RunId, bool),
    Unpaused(RunId),
    /// With the runs that have begun.
    Waited(Vec<RunId>),
}

impl FleetRun {
    async fn roll_out(&mut self) -> WorkflowResult<()> {
        for index in self.progress.adopt_runs(self.ctx.now()) {
            self.take_next_step(index);
        }
        let mut chosen = None;
        loop {
            while let Some(withdrawal) = self.withdrawals.last() {
                self.ctx.run(withdrawal.clone()).await?;
                self.withdrawals.pop();
            }
            self.await_soaks();
            let decision = self.decide();
            self.gate.take_if(|(asked, _)| *asked != decision);
            let first = match decision {
                FleetDecision::Start(index) if self.has_room_to_start() => Some(index),
                FleetDecision::Finish => return Ok(()),
                FleetDecision::Start(_) | FleetDecision::Wait => None,
                FleetDecision::AskForWave(_) | FleetDecision::AskAboutFailures => {
                    self.ask(decision);
                    None
                }
            };
            let answer = chosen.take();
            // A choice begins only after the canaries have passed, and however long it takes.
            let is_choosing = answer.is_some() || self.choice.is_some();
            let are_canaries_well =
                self.watch_canaries(first.is_some() && !is_choosing) || is_choosing;
            match first {
                Some(first) if are_canaries_well => {
                    if let Some(index) = self.choose(first, answer) {
                        self.start(index);
                        continue;
                    }
                }
                Some(_) | None => self.choice = None,
            }
            match poll_fn(|cx| self.poll_news(cx)).await? {
                FleetNews::Member(index, event) => self.on_event(index, event),
                FleetNews::Override(wanted) => self.on_override(&wanted),
                FleetNews::Approved(FleetDecision::AskForWave(wave)) => {
                    self.progress.approved_waves.push(wave);
                }
                FleetNews::Approved(_) => self.progress.accept_failures(),
                FleetNews::Chosen(name) => chosen = Some(name.unwrap_or_default()),
                FleetNews::Canary(news) => self.on_canary_news(news),
            }
        }
    }

    /// Brings the steps for the soaks of waves up to date.
    fn await_soaks(&mut self) {
        let members = self.progress.members.iter().enumerate();
        let soaking = members.filter_map(|(index, one)| {
            let MemberState::WaveSoak { until } = one.state else {
                return None;
            };
            Some((index, until?))
        });
        let wanted: Vec<_> = soaking.take(CHECKS_AT_ONCE).collect();
        self.soaks.retain(|soak, _| wanted.contains(soak));
        for (index, until) in wanted {
            let (ctx, cluster) = (self.ctx.clone(), self.progress.members[index].name.clone());
            let step = self.soaks.entry((index, until));
            step.or_insert_with(|| Box::pin(soak_and_check(ctx, cluster, until)));
        }
    }

    /// The cluster that starts in the place of `first`, or `None` until a step has found it.
    /// `answer` is the name that this step has just returned.
    fn choose(&mut self, first: usize, answer: Option<String>) -> Option<usize> {
        let among = rivals(&self.progress, first);
        if among.len() == 1 || answer.is_some() {
            self.choice = None;
            let named = answer.and_then(|name| self.progress.position(&name));
            return named.filter(|it| among.contains(it)).or(Some(first));
        }
        if self.choice.is_none() {
            let wave = &self.progress.input.waves[self.progress.members[first].wave];
            let wave = wave.name.clone();
            let ctx = self.ctx.clone();
            let choice = async move {
                let choice = ctx.run(ChooseMember { wave, among });
                or_default(choice.retry(CLUSTER_RETRIES).fail_when_exhausted().await)
            };
            self.choice = Some(Box::pin(choice));
        }
        None
    }

    /// Brings the steps for the canaries up to date. Returns whether they let a cluster start now.
    fn watch_canaries(&mut self, wants_start: bool) -> bool {
        if !CanaryWatch::applies(&self.progress)
            || !self.ctx.patched_onward(Patch::CanariesRechecked.id())
        {
            return true;
        }
        let now = self.ctx.now();
        let wanted = self.canaries.steps(&self.progress, wants_start, now);
        self.canary_steps.retain(|step, _| wanted.contains(step));
        for step in wanted {
            if !self.canary_steps.contains_key(&step) {
                let awaited = self.canary_step(step);
                self.canary_steps.insert(step, awaited);
            }
        }
        self.canaries.is_fresh(&self.progress, now)
    }

    fn canary_step(&self, step: CanaryStep) -> Awaited<CanaryNews> {
        let ctx = self.ctx.clone();
        let name = |index: usize| self.progress.members[index].name.clone();
        match step {
            CanaryStep::Check(index) => Box::pin(recheck_canary(ctx, index, name(index))),
            CanaryStep::Pause(index, run) => {
                let pause = PauseChild {
                    cluster: name(index),
                    run,
                    reason: report::reason_to_pause(&self.progress, ctx.run_id()),
                };
                Box::pin(async move { Ok(CanaryNews::Paused(index, run, ctx.run(pause).await?)) })
            }
            CanaryStep::Unpause(index, run) => {
                let cluster = name(index);
                Box::pin(async move {
                    ctx.run(UnpauseChild { cluster, run }).await?;
                    Ok(CanaryNews::Unpaused(run))
                })
            }
            CanaryStep::Wait(at) => {
                let runs = self.canaries.waiting_runs(&self.progress);
                Box::pin(async move {
                    let wait = ctx.run(AwaitRecheck { at, runs }).timeout(RUN_LIMIT);
                    let wait = wait.retry(CLUSTER_RETRIES).fail_when_exhausted();
                    or_default(wait.await).map(CanaryNews::Waited)
                })
            }
        }
    }

    fn on_canary_news(&mut self, news: CanaryNews) {
        match news {
            CanaryNews::Checked(index, event) => {
                let has_passed = matches!(event, MemberEvent::Recheck(MemberHealth::Healthy(_)));
                self.canaries.on_checked(index, has_passed, self.ctx.now());
                self.on_event(index, event);
            }
            CanaryNews::Paused(index, run, is_paused) => {
                self.canaries.on_paused(index, run, is_paused);
            }
            CanaryNews::Unpaused(run) => self.canaries.on_unpaused(run),
            CanaryNews::Waited(begun) => self.canaries.on_waited(begun),
        }
    }

    /// The strategy's decision, unless a run of an overdue or skipped cluster holds it up.
    fn decide(&self) -> FleetDecision {
        let mut decision = decide(&self.progress);
        if self.progress.is_stopped() && self.canaries.holds_all(&self.progress) {
            decision = FleetDecision::AskAboutFailures;
        }
        let must_wait = !self.withdrawing.is_empty()
            || decision == FleetDecision::Finish
                && !self.steps.is_empty()
                && self.ctx.patched(Patch::OutlastChildren.id());
        let goes_on = matches!(decision, FleetDecision::Start(_) | FleetDecision::AskForWave(_));
        let is_held = !must_wait
            && goes_on
            && is_wave_held(&self.progress)
            && self.ctx.patched_onward(Patch::OverdueHoldsWave.id());
        if must_wait || is_held && self.progress.members.iter().any(MemberProgress::is_under_way) {
            FleetDecision::Wait
        } else if is_held {
            FleetDecision::AskAboutFailures
        } else {
            decision
        }
    }

    /// A cluster that has to wait stays pending, so a stop of the fleet still keeps it from starting.
    fn has_room_to_start(&self) -> bool {
        let members = self.progress.members.iter();
        let starting = members.filter(|one| one.state == MemberState::Starting);
        starting.count() < STARTS_AT_ONCE || !self.ctx.patched_onward(Patch::StartsInTurns.id())
    }

    /// After a rejection: cancels the open runs, and waits until all have ended.
    async fn withdraw_children(&mut self) -> WorkflowResult<()> {
        let members = &self.progress.members;
        let open: Vec<usize> =
            (0..members.len()).filter(|index| members[*index].open_run().is_some()).collect();
        if open.is_empty() || !self.ctx.patched(Patch::WithdrawChildren.id()) {
            return Ok(());
        }
        for index in open {
            self.withdraw(index);
        }
        while !self.steps.is_empty() {
            match poll_fn(|cx| self.poll_news(cx)).await? {
                FleetNews::Member(index, event @ MemberEvent::Withdrawal(_)) => {
                    self.on_event(index, event);
                }
                FleetNews::Member(index, event) => {
                    self.progress.apply(index, event, self.ctx.now());
                    self.steps.remove(&index);
                }
                // It changes the cluster's state, but nothing starts any more.
                FleetNews::Override(wanted) => {
                    drop(self.progress.apply_override(&wanted, self.ctx.now()));
                }
                FleetNews::Approved(_) | FleetNews::Chosen(_) | FleetNews::Canary(_) => {}
            }
        }
        Ok(())
    }

    /// Asks each open run to revert its temporary changes, and waits until all have ended. It does
    /// not wait for a skipped cluster, which may be gone.
    async fn cancel_children(&mut self) -> WorkflowResult<()> {
        for (index, member) in self.progress.members.iter().enumerate() {
            let Some(run) = member.open_run() else {
                continue;
            };
            let cluster = member.name.clone();
            if member.is_skipped() {
                self.withdrawals.push(CancelChild { cluster, run });
            } else {
                let step = cancel_child(self.ctx.clone(), cluster, run);
                self.steps.insert(index, Box::pin(step));
            }
        }
        for withdrawal in self.withdrawals.drain(..) {
            self.ctx.run(withdrawal).await?;
        }
        while !self.steps.is_empty() {
            match poll_fn(|cx| self.poll_news(cx)).await? {
                FleetNews::Member(index, event) => {
                    self.progress.apply(index, event, self.ctx.now());
                    self.steps.remove(&index);
                }
                FleetNews::Override(wanted) => {
                    let applied = self.progress.apply_override(&wanted, self.ctx.now());
                    if let (Ok(index), ClusterAction::Skip) = (applied, wanted.action) {
                        self.steps.remove(&index);
                    }
                }
                FleetNews::Approved(_) | FleetNews::Chosen(_) | FleetNews::Canary(_) => {}
            }
        }
        self.overrides = None;
        Ok(())
    }

    fn start(&mut self, index: usize) {
        let member = &self.progress.members[index];
        let run = child_id(self.ctx.run_id(), &member.name, member.turns + 1);
        self.on_event(index, MemberEvent::Turn(run));
    }

    fn on_event(&mut self, index: usize, event: MemberEvent) {
        self.withdrawing.remove(&index);
        if event == MemberEvent::CheckDue {
            self.start(index);
        } else if matches!(event, MemberEvent::NoAnswer(_)) {
            self.withdrawals.extend(self.unfinished_start(index));
            self.progress.apply(index, event, self.ctx.now());
            self.steps.remove(&index);
        } else {
            self.progress.apply(index, event, self.ctx.now());
            self.take_next_step(index);
        }
        // A failure sends the blocked clusters back to the queue.
        let members = &self.progress.members;
        self.steps.retain(|index, _| members[*index].state != MemberState::Pending);
    }

    /// The sender has checked it. One that has become pointless since then changes nothing.
    fn on_override(&mut self, wanted: &ClusterOverride) {
        let position = self.progress.position(&wanted.cluster);
        let unfinished = position.and_then(|index| self.unfinished_start(index));
        if let Ok(index) = self.progress.apply_override(wanted, self.ctx.now()) {
            self.withdrawals.extend(unfinished);
            self.withdrawing.remove(&index);
            // A patch for each run, so that a fleet with an earlier build's skip gets it too.
            if wanted.action == ClusterAction::Skip
                && let Some(run) = self.progress.members[index].open_run()
                && self.ctx.patched(&format!("{}-{run:#}", Patch::WithdrawSkippedRun.id()))
            {
                self.withdraw(index);
            } else {
                self.take_next_step(index);
            }
            // Its text lists the failures as they were.
            self.gate.take_if(|(asked, _)| *asked == FleetDecision::AskAboutFailures);
        }
    }

    fn withdraw(&mut self, index: usize) {
        let member = &self.progress.members[index];
        let (Some(run), None) = (member.open_run(), member.withdrawal) else {
            return;
        };
        let step = withdraw_child(self.ctx.clone(), member.name.clone(), run);
        self.steps.insert(index, Box::pin(step));
        self.withdrawing.insert(index);
    }

    fn unfinished_start(&self, index: usize) -> Option<CancelChild> {
        let member = &self.progress.members[index];
        let run = member.run?;
        (member.state == MemberState::Starting)
            .then(|| CancelChild { cluster: member.name.clone(), run })
    }

    fn take_next_step(&mut self, index: usize) {
        self.steps.remove(&index);
        let member = &self.progress.members[index];
        let ctx = self.ctx.clone();
        let cluster = member.name.clone();
        let step: Awaited<MemberEvent> = match (&member.state, member.run) {
            (MemberState::Starting, Some(run)) => {
                let mut follows = member.earlier_runs.last().copied();
                if follows.is_some() && !ctx.patched_onward(Patch::ContinueRuns.id()) {
                    follows = None;
                }
                let start = StartChild {
                    cluster,
                    run,
                    follows,
                    plan: member.plan.clone(),
                    blocked_since: member.blockage.as_ref().map(|it| it.since),
                };
                Box::pin(start_child(ctx, start))
            }
            (MemberState::Changed(change), _) => {
                let gate = report::ask_about_change(&cluster, change, ctx.run_id());
                Box::pin(ask_about_change(ctx, gate))
            }
            (MemberState::Blocked, _) => {
                let at = member.blockage.as_ref().map(|it| it.check_at);
                Box::pin(await_next_check(ctx, cluster, at.unwrap_or_default()))
            }
            (MemberState::Running { deadline }, Some(run)) => {
                Box::pin(await_child(ctx, cluster, run, *deadline))
            }
            (MemberState::Soaking { until }, _) => Box::pin(soak_and_check(ctx, cluster, *until)),
            (MemberState::Failed { .. }, Some(run)) if member.open_run().is_some() => {
                Box::pin(await_child(ctx, cluster, run, None))
            }
            (MemberState::Skipped { .. }, Some(run))
                if member.open_run().is_some() && member.withdrawal.is_some() =>
            {
                Box::pin(await_child(ctx, cluster, run, None))
            }
            _ => return,
        };
        self.steps.insert(index, step);
    }

    fn ask(&mut self, decision: FleetDecision) {
        if self.gate.is_some() {
            return;
        }
        let gate = if let FleetDecision::AskForWave(wave) = decision {
            report::ask_for_wave(&self.progress, wave)
        } else {
            self.stops += 1;
            report::ask_about_failures(&self.progress, self.ctx.run_id(), self.stops)
        };
        let call = self.ctx.gate(gate);
        self.gate = Some((decision, Box::pin(async { call.await.map(drop) })));
    }

    /// Polls in a fixed order, as `ctx.race` does.
    fn poll_news(&mut self, cx: &mut Context<'_>) -> Poll<WorkflowResult<FleetNews>> {
        let ctx = &self.ctx;
        let overrides = self.overrides.get_or_insert_with(|| Box::pin(next_override(ctx.clone())));
        if let Poll::Ready(wanted) = overrides.as_mut().poll(cx) {
            self.overrides = None;
            return Poll::Ready(wanted.map(FleetNews::Override));
        }
        let soaks = self.soaks.iter_mut().map(|((index, _), step)| (index, step));
        for (index, step) in self.steps.iter_mut().chain(soaks) {
            let event = match step.as_mut().poll(cx) {
                Poll::Pending => continue,
                Poll::Ready(Err(WorkflowError::Activity { error, .. })) => {
                    Ok(MemberEvent::NoAnswer(error.message))
                }
                Poll::Ready(event) => event,
            };
            return Poll::Ready(event.map(|event| FleetNews::Member(*index, event)));
        }
        let mut canary_steps = self.canary_steps.iter_mut();
        let ended = canary_steps.find_map(|(step, awaited)| match awaited.as_mut().poll(cx) {
            Poll::Ready(news) => Some((*step, news)),
            Poll::Pending => None,
        });
        if let Some((step, news)) = ended {
            self.canary_steps.remove(&step);
            return Poll::Ready(news.map(FleetNews::Canary));
        }
        if let Some(choice) = &mut self.choice
            && let Poll::Ready(name) = choice.as_mut().poll(cx)
        {
            self.choice = None;
            return Poll::Ready(name.map(FleetNews::Chosen));
        }
        if let Some((decision, gate)) = &mut self.gate
            && let Poll::Ready(answer) = gate.as_mut().poll(cx)
        {
            let approved = FleetNews::Approved(*decision);
            self.gate = None;
            return Poll::Ready(answer.map(|()| approved));
        }
        Poll::Pending
    }
}

/// For a step that only saves time. If it fails, the history has its error, and the fleet goes on:
/// with the first cluster of the list, or with a check that may have been needless.
fn or_default<T: Default>(result: WorkflowResult<T>) -> WorkflowResult<T> {
    match result {
        Err(WorkflowError::Activity { .. }) => Ok(T::default()),
        result => result,
    }
}

async fn start_child(ctx: WorkflowContext, start: StartChild) -> WorkflowResult<MemberEvent> {
    let start = ctx.run(start).timeout(CLUSTER_LIMIT);
    let start = start.retry(CLUSTER_RETRIES).fail_when_exhausted();
    start.await.map(MemberEvent::Start)
}

async fn ask_about_change(ctx: WorkflowContext, gate: Gate) -> WorkflowResult<MemberEvent> {
    match ctx.gate(gate).await {
        Err(WorkflowError::Rejected { by, reason, .. }) => {
            Ok(MemberEvent::rejected(&by, reason.as_deref()))
        }
        answer => answer.map(|_| MemberEvent::Approved),
    }
}

async fn await_next_check(
    ctx: WorkflowContext,
    cluster: String,
    at: Timestamp,
) -> WorkflowResult<MemberEvent> {
    let why = format!("the next check of {cluster}, which is blocked");
    ctx.sleep_until(at).because(why).await?;
    Ok(MemberEvent::CheckDue)
}

async fn await_child(
    ctx: WorkflowContext,
    cluster: String,
    run: RunId,
    deadline: Option<Timestamp>,
) -> WorkflowResult<MemberEvent> {
    let wait = AwaitChild { cluster, run, deadline };
    ctx.run(wait).timeout(RUN_LIMIT).await.map(MemberEvent::End)
}

async fn soak_and_check(
    ctx: WorkflowContext,
    cluster: String,
    until: Timestamp,
) -> WorkflowResult<MemberEvent> {
    let why = format!("the soak time of {cluster}");
    ctx.sleep_until(until).because(why).await?;
    let check = ctx.run(CheckMember { cluster }).timeout(CLUSTER_LIMIT);
    let check = check.retry(CLUSTER_RETRIES).fail_when_exhausted();
    check.await.map(MemberEvent::Check)
}

async fn recheck_canary(
    ctx: WorkflowContext,
    index: usize,
    cluster: String,
) -> WorkflowResult<CanaryNews> {
    let check = ctx.run(RecheckCanary { cluster }).timeout(CLUSTER_LIMIT);
    let event = match check.retry(CANARY_RETRIES).fail_when_exhausted().await {
        Err(WorkflowError::Activity { error, .. }) => {
            MemberEvent::unanswered_recheck(&error.message)
        }
        health => MemberEvent::Recheck(health?),
    };
    Ok(CanaryNews::Checked(index, event))
}

async fn cancel_child(
    ctx: WorkflowContext,
    cluster: String,
    run: RunId,
) -> WorkflowResult<MemberEvent> {
    let cancel = CancelChild { cluster: cluster.clone(), run };
    match MemberEvent::cancelled(ctx.run(cancel).await?) {
        Some(event) => Ok(event),
        None => await_child(ctx, cluster, run, None).await,
    }
}

async fn withdraw_child(
    ctx: WorkflowContext,
    cluster: String,
    run: RunId,
) -> WorkflowResult<MemberEvent> {
    let withdrawal = ctx.run(WithdrawChild { cluster, run });
    withdrawal.await.map(MemberEvent::Withdrawal)
}

async fn next_override(ctx: WorkflowContext) -> WorkflowResult<ClusterOverride> {
    loop {
        match ctx.signal(CLUSTER_SIGNAL).await {
            // An unreadable signal must not end the fleet.
            Err(WorkflowError::Failed(_)) => {}
            other => return other,
        }
    }
}

/// A start plans its cluster, and holds that cluster's nodes and pods in memory while it does.
const STARTS_AT_ONCE: usize = 8;

/// One attempt to plan or check a cluster. The check itself gives up after ten minutes.
const CLUSTER_LIMIT: Duration = Duration::from_mins(30);

/// Outlasts the restart of an API server. The cluster keeps its place that long, so no longer.
const CLUSTER_RETRIES: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(10),
    factor: 2.0,
    longest: Duration::from_secs(60),
    attempts: 4,
};

/// Outlasts half an hour without a network, which would otherwise pause every waiting run. No
/// cluster starts in that time.
const CANARY_RETRIES: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(30),
    factor: 2.0,
    longest: Duration::from_mins(5),
    attempts: 10,
};

/// A run may wait for months for its windows.
const RUN_LIMIT: Duration = Duration::from_hours(8760);
