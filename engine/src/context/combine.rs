//! The only workflow combinators. Both poll in the order given, so that replay is deterministic.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use super::calls::PendingCommand;
use crate::replay::SharedReplayState;

/// One part of a combinator. Its output also says whether it has got the run's cancellation.
pub(super) struct Branch<F> {
    shared: Arc<SharedReplayState>,
    future: Pin<Box<F>>,
    /// `None` until its first poll, when it knows what its parent knows.
    knows_cancel: Option<bool>,
}

impl<F> Branch<F> {
    pub(super) fn new(shared: &Arc<SharedReplayState>, future: F) -> Self {
        Self { shared: shared.clone(), future: Box::pin(future), knows_cancel: None }
    }
}

impl<F: Future> Future for Branch<F> {
    type Output = (F::Output, bool);

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut shared = self.shared.lock();
        let parent_knows = shared.knows_cancel;
        shared.knows_cancel = self.knows_cancel.unwrap_or(parent_knows);
        drop(shared);
        let polled = self.future.as_mut().poll(cx);
        let knows = std::mem::replace(&mut self.shared.lock().knows_cancel, parent_knows);
        self.knows_cancel = Some(knows);
        polled.map(|output| (output, knows))
    }
}

/// Waits for all parts.
#[must_use = "futures run only when they are awaited"]
pub struct All<F: Future> {
    shared: Arc<SharedReplayState>,
    parts: Vec<JoinSlot<F>>,
    knows_cancel: bool,
}

enum JoinSlot<F: Future> {
    Waiting(Branch<F>),
    Done(Option<F::Output>),
}

impl<F: Future> All<F> {
    pub(super) fn new(
        shared: &Arc<SharedReplayState>,
        futures: impl IntoIterator<Item = F>,
    ) -> Self {
        Self {
            shared: shared.clone(),
            knows_cancel: false,
            parts: futures
                .into_iter()
                .map(|future| JoinSlot::Waiting(Branch::new(shared, future)))
                .collect(),
        }
    }
}

impl<F: Future> Unpin for All<F> {}

impl<F: Future> Future for All<F> {
    type Output = Vec<F::Output>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut waiting = false;
        let all = &mut *self;
        for part in &mut all.parts {
            if let JoinSlot::Waiting(future) = part {
                match Pin::new(future).poll(cx) {
                    Poll::Ready((output, knows)) => {
                        all.knows_cancel |= knows;
                        *part = JoinSlot::Done(Some(output));
                    }
                    Poll::Pending => waiting = true,
                }
            }
        }
        if waiting {
            return Poll::Pending;
        }
        if !self.parts.is_empty() {
            self.shared.lock().knows_cancel = self.knows_cancel;
        }
        let take = |part: &mut JoinSlot<F>| match part {
            JoinSlot::Done(output) => output.take(),
            JoinSlot::Waiting(_) => None,
        };
        Poll::Ready(self.parts.iter_mut().filter_map(take).collect())
    }
}

/// The winner of a race.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Either<A, B> {
    /// The first future won.
    First(A),
    /// The second future won.
    Second(B),
}

/// Waits for the first of two futures and cancels the other; see
/// [`WorkflowContext::race`](crate::WorkflowContext::race).
#[must_use = "futures run only when they are awaited"]
pub struct Race<A: Future, B: Future> {
    first: Cancellable<A>,
    second: Cancellable<B>,
    winner: Option<Either<A::Output, B::Output>>,
    winner_knows_cancel: bool,
}

impl<A: Future, B: Future> Race<A, B> {
    pub(super) fn new(shared: &Arc<SharedReplayState>, first: A, second: B) -> Self {
        Self {
            first: Cancellable::new(shared, first),
            second: Cancellable::new(shared, second),
            winner: None,
            winner_knows_cancel: false,
        }
    }
}

impl<A: Future, B: Future> Unpin for Race<A, B> {}

impl<A: Future, B: Future> Future for Race<A, B> {
    type Output = Either<A::Output, B::Output>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if self.winner.is_none() {
            self.winner = Some(match self.first.poll(cx) {
                Poll::Ready(output) => Either::First(output),
                Poll::Pending => Either::Second(ready!(self.second.poll(cx))),
            });
            let knows = self.first.shared.lock().knows_cancel;
            self.winner_knows_cancel = knows;
        }
        match (self.first.poll_cancel(), self.second.poll_cancel()) {
            (Poll::Ready(()), Poll::Ready(())) => {
                self.first.shared.lock().knows_cancel = self.winner_knows_cancel;
                self.winner.take().map_or(Poll::Pending, Poll::Ready)
            }
            (Poll::Pending, _) | (_, Poll::Pending) => Poll::Pending,
        }
    }
}

/// A future that a combinator may cancel.
pub(super) struct Cancellable<F> {
    shared: Arc<SharedReplayState>,
    future: Option<Branch<F>>,
    /// The steps that outlive it until their outcome is known.
    spared: Vec<PendingCommand>,
}

impl<F: Future> Cancellable<F> {
    pub(super) fn new(shared: &Arc<SharedReplayState>, future: F) -> Self {
        Self {
            shared: shared.clone(),
            future: Some(Branch::new(shared, future)),
            spared: Vec::new(),
        }
    }

    /// Never ready once it is cancelled.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<F::Output> {
        let future = self.future.as_mut();
        let (output, knows) = ready!(future.map_or(Poll::Pending, |it| Pin::new(it).poll(cx)));
        self.shared.lock().knows_cancel = knows;
        Poll::Ready(output)
    }

    /// Drops the future. Ready when none of its steps has an open outcome.
    pub(super) fn poll_cancel(&mut self) -> Poll<()> {
        if let Some(future) = self.future.take() {
            self.shared.lock().spared = Some(Vec::new());
            drop(future);
            self.spared = PendingCommand::take_spared(&self.shared);
        }
        self.spared.retain_mut(|step| step.poll_outcome().is_pending());
        if self.spared.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }
}
