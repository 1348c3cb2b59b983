//! The workflow that interprets a tree. All that it has seen goes into each step's input, so a
//! replay that differs in any answer, time or draw is a mismatch.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use windlass_engine::context::StepCall;
use windlass_engine::{
    ActivityError, Approval, Effect, Either, Gate, Registry, RetryPolicy, WorkflowContext,
    WorkflowDef, WorkflowError, WorkflowResult,
};

use super::case::{Case, Fate, Flag, Kind, Limit, NEWS, Node};
use super::world::{Call, Look, Restore, Role, SlowPermit, World, step_of, steps};

/// From the id of a node to its value, and a digest of all that the run has seen.
pub const MAIN: WorkflowDef<usize, (u64, u64)> = WorkflowDef::new("main", 1);

/// What the workflow believes after its last poll, for the judge.
#[derive(Clone, Default)]
pub struct Beliefs {
    /// The names of the gates and signals that it awaits.
    pub waits: Vec<String>,
    pub not_begun: Vec<String>,
    pub wrong_answers: Vec<String>,
}

/// One build of the program.
#[derive(Clone)]
pub struct Build {
    pub case: Arc<Case>,
    pub world: Arc<World>,
    pub is_new: bool,
    pub beliefs: Arc<Mutex<Beliefs>>,
}

impl Build {
    pub fn new(case: &Case, is_new: bool) -> Self {
        Self {
            case: Arc::new(case.clone()),
            world: Arc::default(),
            is_new,
            beliefs: Arc::default(),
        }
    }

    pub fn registry(&self) -> Registry {
        let build = self.clone();
        let registry = steps(&self.world).define(&MAIN, move |ctx, id| build.clone().run(ctx, id));
        if self.case.has(Flag::HasPermit) {
            return registry.permit(SlowPermit);
        }
        registry
    }

    async fn run(self, mut ctx: WorkflowContext, id: usize) -> WorkflowResult<(u64, u64)> {
        if self.case.has(Flag::HeedsPauses) {
            ctx.heed_pauses(|_| true);
        }
        if self.case.has(Flag::StopsAtCancel) {
            ctx = ctx.stopping_at_cancel();
        }
        let walk = Walk { ctx, is_new: self.is_new, state: Mutex::default() };
        let mut whole = Box::pin(walk.whole(self.case.tree.find(&|it| it.id == id).unwrap()));
        let mut watched = None;
        poll_fn(|cx| {
            if self.case.has(Flag::Watches) {
                let news = walk.ctx.unread(NEWS);
                let seen = news.iter().filter(|it| it.to::<Look>().is_ok()).count();
                if watched.replace(seen) != Some(seen) {
                    walk.ctx.watch(NEWS, &Look { seen });
                }
            }
            let polled = whole.as_mut().poll(cx);
            *self.beliefs.lock() = walk.state().beliefs.clone();
            polled
        })
        .await
    }
}

/// Names are few, so that they collide.
pub fn gate_name(id: usize) -> String {
    format!("gate-{}", id % 3)
}

struct Walk {
    ctx: WorkflowContext,
    is_new: bool,
    state: Mutex<WalkState>,
}

#[derive(Default)]
struct WalkState {
    seen: u64,
    passes: BTreeMap<usize, u32>,
    reverts: BTreeMap<String, Fate>,
    beliefs: Beliefs,
}

struct Waiting<'a>(&'a Walk, &'a str);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let waits = &mut self.0.state().beliefs.waits;
        waits.remove(waits.iter().position(|it| it == self.1).unwrap());
    }
}

impl Walk {
    fn state(&self) -> MutexGuard<'_, WalkState> {
        self.state.lock()
    }

    async fn whole(&self, root: &Node) -> WorkflowResult<(u64, u64)> {
        let mut end = self.node(root).await;
        let next_revert = || self.state().reverts.clone().pop_last();
        while let Some((key, fate)) = next_revert() {
            end = combine(&[end, self.revert(&key, fate).await]);
        }
        end.map(|value| (value, self.state().seen))
    }

    fn node<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, WorkflowResult<u64>> {
        Box::pin(async move {
            *self.state().passes.entry(node.id).or_default() += 1;
            let key = format!("{}.{}", node.id, self.state().passes[&node.id]);
            let end = self.pass(node, &key).await;
            let ctx = &self.ctx;
            let moment = mix((ctx.now().as_micros(), ctx.pauses(), ctx.undone().len()));
            let mut state = self.state();
            state.seen = mix((state.seen, key, end.as_ref().ok(), moment, ctx.uuid()));
            end
        })
    }

    async fn pass(&self, node: &Node, key: &str) -> WorkflowResult<u64> {
        let ctx = &self.ctx;
        let part = |index: usize| self.node(&node.parts[index]);
        let side = |is_new: bool| part(usize::from(is_new));
        let patch = |kind| format!("{kind}-{}", node.id % 3);
        match node.kind {
            Kind::Nothing => Ok(0),
            Kind::Step(class, fate, limit) => self.step(node.id, key, class, fate, limit).await,
            Kind::Sleep(seconds) => ctx.sleep(Duration::from_secs(seconds)).await.map(|()| 1),
            Kind::Ask => self.ask(node.id, key).await.map(|_| 2),
            Kind::Await(signal) => self.wait(signal, ctx.signal(signal)).await,
            Kind::Sequence => {
                let mut value = 0;
                for part in &node.parts {
                    value = mix((value, self.node(part).await?));
                }
                Ok(value)
            }
            Kind::All => combine(&ctx.all((0..node.parts.len()).map(part)).await),
            Kind::Join => combine(&<[_; 2]>::from(ctx.join(part(0), part(1)).await)),
            Kind::Race => match ctx.race(part(0), part(1)).await {
                Either::First(end) | Either::Second(end) => end,
            },
            Kind::Beside => {
                let mut work = part(0);
                match ctx.race(&mut work, part(1)).await {
                    Either::First(end) => end,
                    Either::Second(end) => combine(&[end, work.await]),
                }
            }
            Kind::Timeout(seconds) => {
                let limit = Duration::from_secs(seconds);
                ctx.timeout(limit, part(0)).await.map(mix)
            }
            Kind::Twice => Ok(mix((part(0).await?, part(0).await?))),
            Kind::Catch => match part(0).await {
                Err(error) if error != WorkflowError::Cancelled => Ok(3),
                end => end,
            },
            Kind::Cleanup => match part(0).await {
                end @ Err(WorkflowError::Cancelled) => combine(&[end, part(1).await]),
                end => end,
            },
            Kind::Held(fate) => {
                ctx.hold(key, "a change", &ctx.random())?;
                ctx.keep(key, &Restore(key.to_owned()));
                self.state().reverts.insert(key.to_owned(), fate);
                self.call(Effect::Declare, key, Fate::Takes(1), Role::Make).await?;
                let value = part(0).await?;
                self.revert(key, fate).await.map(|_| value)
            }
            Kind::Patched => side(self.is_new && ctx.patched(&patch("once"))).await,
            Kind::PatchedOnward => side(self.is_new && ctx.patched_onward(&patch("onward"))).await,
            Kind::DespitePause => ctx.despite_pause(part(0)).await,
            Kind::UntilNews => {
                let news = ctx.more_unread(NEWS, ctx.unread(NEWS).len());
                match ctx.race(part(0), news).await {
                    Either::First(end) => end,
                    Either::Second(()) => Ok(4),
                }
            }
            Kind::OnPause => {
                let mut work = part(0);
                match ctx.race(&mut work, poll_fn(|_| self.poll_pause())).await {
                    Either::First(end) => end,
                    Either::Second(()) => combine(&[ctx.despite_pause(part(1)).await, work.await]),
                }
            }
            Kind::Child => {
                let key = format!("{}/{key}", ctx.run_id());
                Ok(ctx.child(&MAIN, &key, node.parts[0].id).await?.0)
            }
        }
    }

    fn poll_pause(&self) -> Poll<()> {
        if self.is_new && self.ctx.is_paused_after(0) && self.ctx.patched_onward("rest") {
            return Poll::Ready(());
        }
        Poll::Pending
    }

    async fn step(
        &self,
        id: usize,
        key: &str,
        class: Effect,
        fate: Fate,
        limit: Limit,
    ) -> WorkflowResult<u64> {
        let ctx = &self.ctx;
        let mut call = self.call(class, key, fate, Role::Work);
        if class == Effect::Irreversible {
            call = call.approved(&self.ask(id, key).await?);
        }
        call = match limit {
            Limit::Never => call,
            Limit::Exhausted => call.fail_when_exhausted(),
            Limit::Interrupted => call.interruptible().unless_paused(ctx.pauses()),
            Limit::Paused => call.unless_paused(ctx.pauses()),
            Limit::News => call.unless_signalled(NEWS, ctx.unread(NEWS).len()),
            Limit::Late => call.start_by(ctx.now().plus(Duration::from_secs(4))),
        };
        let end = (&mut call).await;
        let has_expired = matches!(&end, Err(WorkflowError::Activity { error, .. })
            if error.code == ActivityError::EXPIRED);
        if call.has_not_begun() || (has_expired && class.needs_outcome_check()) {
            self.state().beliefs.not_begun.push(key.to_owned());
        }
        end
    }

    fn call(&self, class: Effect, key: &str, fate: Fate, role: Role) -> StepCall<u64> {
        let input = Call { key: key.to_owned(), fate, role, seen: self.state().seen };
        let retry = RetryPolicy { attempts: 2, ..RetryPolicy::default() };
        let call = self.ctx.call(&step_of(class), input);
        call.retry(retry).timeout(Duration::from_secs(20))
    }

    async fn revert(&self, key: &str, fate: Fate) -> WorkflowResult<u64> {
        let call = self.call(Effect::Declare, key, fate, Role::Revert);
        call.reverts().ends(key).await?;
        self.state().reverts.remove(key);
        self.ctx.mark_reverted(key);
        Ok(0)
    }

    async fn wait<T>(&self, name: &str, call: impl Future<Output = T>) -> T {
        self.state().beliefs.waits.push(name.to_owned());
        let _waiting = Waiting(self, name);
        call.await
    }

    async fn ask(&self, id: usize, question: &str) -> WorkflowResult<Approval> {
        let name = gate_name(id);
        let gate = self.ctx.gate(Gate::new(&name, question));
        let answer = self.wait(&name, gate).await;
        // The operator's reason is the question that was shown.
        if let Ok(Approval { reason, .. }) | Err(WorkflowError::Rejected { reason, .. }) = &answer
            && let Some(shown) = reason.as_ref().filter(|it| *it != question)
        {
            let wrong = format!("the answer to {shown} decided {question}");
            self.state().beliefs.wrong_answers.push(wrong);
        }
        answer
    }
}

fn mix(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() % 1_000_000
}

/// A cancellation wins over other errors, so that no program swallows one.
fn combine(ends: &[WorkflowResult<u64>]) -> WorkflowResult<u64> {
    if ends.contains(&Err(WorkflowError::Cancelled)) {
        return Err(WorkflowError::Cancelled);
    }
    ends.iter().try_fold(0, |value, end| Ok(mix((value, end.clone()?))))
}
