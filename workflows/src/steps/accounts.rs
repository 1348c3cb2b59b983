//! Every drain and reboot of an update is accounted for. A watch reports the others as they happen,
//! and a step settles the accounts before and after each disruption, and at every ending.

use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::accounts::{
    NodeLedger, Opened, ReadNodes, ReportUnasked, Unasked, WatchNodes,
};
use windlass_activities::openshift::round::PoolProgress;
use windlass_engine::{Event, Json, UNDONE_SIGNAL, Undone, WorkflowResult};

use super::pools::paused_pool;
use crate::patch::Patch;
use crate::run::{Rank, Reverted, Run};

/// Says that a person has lifted the guard of an update.
pub(crate) const LIFTED_SIGNAL: &str = "guard-lifted";

/// The signal of [`WatchNodes`].
pub const UNASKED_SIGNAL: &str = "nodes-unasked";

/// What the watches of an update have found, if the event records that.
pub fn news_in(event: &Event) -> Option<Undone> {
    let news = |key: &str, what| Undone { key: key.to_owned(), what };
    let unasked = |json: &Json| Some(news(UNASKED_SIGNAL, json.to::<Unasked>().ok()?.what));
    if let Event::ActivityScheduled { activity, input, .. } = event
        && activity == ReportUnasked::NAME.as_str()
    {
        return unasked(input);
    }
    let Event::SignalReceived { signal, payload, .. } = event else {
        return None;
    };
    match signal.as_str() {
        UNASKED_SIGNAL => unasked(payload),
        LIFTED_SIGNAL => Some(news(LIFTED_SIGNAL, payload.to().ok()?)),
        _ => None,
    }
}

/// Does nothing until it [begins](Self::begin), as in a run of an earlier release.
#[derive(Clone)]
pub(crate) struct Accounts {
    run: Run,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    has_begun: bool,
    /// No later look follows.
    is_ending: bool,
    ledger: NodeLedger,
    /// How many signals of each kind are in the ledger.
    unasked_seen: usize,
    undone_seen: usize,
}

impl Accounts {
    pub(crate) fn new(run: &Run) -> Self {
        Self { run: run.clone(), state: Arc::default() }
    }

    pub(crate) async fn begin(&self, opened: Opened) -> WorkflowResult<()> {
        let had_begun = std::mem::replace(&mut self.state().has_begun, true);
        self.settle_and_open(opened).await?;
        if had_begun {
            return Ok(());
        }
        // The run owns this closure, which must not own the run.
        let state = self.state.clone();
        self.run.on_end(UNASKED_SIGNAL, Rank::Accounts, |run| async move {
            let accounts = Self { run, state };
            accounts.state().is_ending = true;
            accounts.settle().await?;
            accounts.run.stop_keeping(UNASKED_SIGNAL);
            Ok(Reverted::Done)
        });
        Ok(())
    }

    /// Reports what the watch has not found yet, and takes the nodes as they are.
    pub(crate) async fn settle(&self) -> WorkflowResult<()> {
        let opened = self.state().ledger.opened.clone();
        self.settle_and_open(opened).await
    }

    pub(crate) async fn settle_and_open(&self, opened: Opened) -> WorkflowResult<()> {
        let run = &self.run;
        if !self.state().has_begun {
            return Ok(());
        }
        let mut survey = run.step(ReadNodes {}).await?;
        let is_ending = self.state().is_ending;
        let unasked = self.change(|ledger| {
            if !is_ending {
                ledger.defer_undecided(&mut survey);
            }
            let mut unasked = ledger.unasked(&survey);
            let released = ledger.unasked_with_replacements(&survey);
            if unasked != released && !run.patched_onward(Patch::ReplacementsAreRoutine) {
                unasked = released;
            }
            if let Some(unasked) = &unasked {
                ledger.note_reported(unasked.clone());
            }
            ledger.start_from(survey);
            ledger.opened = opened;
            unasked
        });
        let Some(unasked) = unasked else {
            return Ok(());
        };
        run.add_interference(unasked.what.clone());
        run.step(ReportUnasked(unasked)).await
    }

    pub(crate) fn open(&self, opened: Opened) {
        self.change(|ledger| ledger.opened = opened);
    }

    /// A node may come back just before the round, so all of the pool's slots count as free.
    pub(crate) fn open_round(&self, seen: &PoolProgress) {
        self.note_round(seen, 0);
    }

    /// The slots that the round has not filled stay open, since the last look may lack a choice.
    pub(crate) async fn close_round(
        &self,
        before: &PoolProgress,
        after: &PoolProgress,
    ) -> WorkflowResult<()> {
        let chosen = after.under_way.keys().filter(|it| !before.under_way.contains_key(it));
        let has_seen_all = after.waiting as usize + chosen.count() == before.waiting as usize;
        if has_seen_all && after.target == before.target {
            self.note_round(after, after.under_way.len());
            return Ok(());
        }
        self.settle_and_open(Opened::Nothing).await
    }

    fn note_round(&self, seen: &PoolProgress, taken: usize) {
        self.change(|ledger| {
            for node in seen.under_way.keys() {
                ledger.note_sent(node, &seen.target);
            }
            ledger.opened =
                Opened::Round { pool: seen.pool.clone(), target: seen.target.clone(), taken };
        });
    }

    /// Answers each signal with a new watch. Use it only beside other work.
    pub(crate) async fn follow(&self) -> Infallible {
        let run = &self.run;
        loop {
            let unasked = run.more_unread(UNASKED_SIGNAL, self.state().unasked_seen);
            let undone = run.more_unread(UNDONE_SIGNAL, self.state().undone_seen);
            run.race(unasked, undone).await;
            self.change(|_| {});
        }
    }

    /// Takes in the signals, changes the ledger, and gives it to the watch.
    fn change<T>(&self, change: impl FnOnce(&mut NodeLedger) -> T) -> T {
        let run = &self.run;
        let state = &mut *self.state();
        for signal in run.unread(UNASKED_SIGNAL).split_off(state.unasked_seen) {
            state.unasked_seen += 1;
            if let Ok(unasked) = signal.to::<Unasked>() {
                run.add_interference(unasked.what.clone());
                state.ledger.note_reported(unasked);
            }
        }
        for signal in run.unread(UNDONE_SIGNAL).split_off(state.undone_seen) {
            state.undone_seen += 1;
            if let Ok(Undone { key, what }) = signal.to()
                && let Some(pool) = paused_pool(&key)
            {
                state.ledger.suspects.insert(pool.into(), what);
            }
        }
        let result = change(&mut state.ledger);
        if state.has_begun {
            let watch = WatchNodes(std::mem::take(&mut state.ledger));
            run.watch(UNASKED_SIGNAL, &watch);
            state.ledger = watch.0;
        }
        result
    }

    /// Never held across an await.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
