//! Keeps a run's temporary changes in force against other actors, and runs its watches.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{Either, OptionFuture};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::activity::{
    ActivityError, Attempt, FailureKind, OrFail as _, UNDONE_SIGNAL, Undone, UndoneRecord, Upkeep,
};
use crate::control::{Action, Request};
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::observation::Observer;
use crate::replay::Kept;
use crate::time::Timestamp;
use crate::worker::lookout::Lookout;
use crate::worker::{ActiveRun, Message, Progress, Worker, WorkerHandle};
use crate::workflow::{ActivityEntry, AttemptSetting, guarded};

/// The pause after a change was made again, so that two controllers don't race at full speed.
const AFTER_RESTORE: Duration = Duration::from_secs(1);

/// So many restores in a row, each within [`BACK_OFF`] of the pause before it, are a fight.
const FIGHT: u32 = 3;

/// The writes of a fight make those of the object's own controller conflict. This leaves it time.
const BACK_OFF: Duration = Duration::from_secs(60);

/// The pause after a check or a restore has failed.
const AFTER_ERROR: Duration = Duration::from_secs(15);

/// A reconciler may undo a change every few seconds. Only this many are recorded at once, and then
/// one in each [`RECORD_INTERVAL`].
const RECORDED_AT_ONCE: u32 = 2;
const RECORD_INTERVAL: Duration = Duration::from_secs(3600);

const NOT_RECORDED: &str = "not-recorded";

/// The code of a restore that was not made, because the run is overtaken.
const OVERTAKEN: &str = "run-overtaken";

/// One kept change, or one watch.
pub(super) struct Keeping {
    generation: u64,
    keeper: Arc<Keeper>,
    /// `None` while a step ends or lifts the change.
    watch: Option<WatchTask>,
}

struct WatchTask(AbortHandle);

impl Drop for WatchTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(super) struct Keeper {
    key: String,
    input: Json,
    upkeep: Upkeep,
    is_watch: bool,
    /// Whether the worker has to stay for its first look.
    owes_look: AtomicBool,
    /// Whether its last look has failed, and the next may succeed.
    is_unsure: AtomicBool,
    entry: ActivityEntry,
    setting: AttemptSetting,
    observer: Observer,
    worker: WorkerHandle,
    lookout: Option<Lookout>,
    by: String,
    /// Locked for a whole round, so that one undo is recorded once.
    tally: tokio::sync::Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    recorded: u32,
    recorded_at: Timestamp,
    /// The last undo has been seen, but the change is not in force yet.
    is_restoring: bool,
}

impl Worker {
    /// With [`Until::Ended`](crate::Until::Ended), stays for a paused or parked run as long as it
    /// [keeps](crate::WorkflowContext::keep) a change.
    #[must_use]
    pub fn keeping_watch(mut self) -> Self {
        self.keeps_watch = true;
        self
    }

    /// Starts and stops keepers, as the workflow last asked. A suspended run has not recorded the
    /// commands that end a change, so it loses no keeper, except on its way to rest.
    pub(super) fn sync_keepers(&mut self, run: RunId) {
        let is_suspended = self.is_suspended(run);
        let Some(driven) = self.runs.get_mut(&run).filter(|_| !self.stopping) else {
            return;
        };
        let Some(machine) = &driven.machine else {
            return;
        };
        if machine.state.is_overtaken() {
            driven.was_driven = false;
            return driven.keepers.clear();
        }
        driven.was_driven |= !is_suspended && !machine.state.cancelling;
        let was_driven = driven.was_driven;
        let is_at_rest = is_suspended && driven.attempts.is_empty();
        let held = &machine.state.held;
        let is_due = |key: &String, upkeep| match upkeep {
            Upkeep::OnceDriven => was_driven,
            Upkeep::Always => true,
            Upkeep::WhileSuspended => is_at_rest && held.contains_key(key),
        };
        let mut wanted = machine.shared.lock().still_kept();
        wanted.retain(|key, kept| is_due(key, kept.upkeep));
        if wanted.is_empty() && driven.keepers.is_empty() {
            return;
        }
        let open = machine.state.open.keys();
        let mut ending: Vec<u64> = open.filter_map(|id| machine.options(*id).ends).collect();
        ending.extend(driven.lifted());
        let mut keepers = std::mem::take(&mut driven.keepers);
        keepers.retain(|key, keeping| {
            let kept = wanted.get(key);
            let Keeper { upkeep, is_watch, .. } = *keeping.keeper;
            let stays = is_suspended && keeping.watch.is_some() && is_due(key, upkeep) && !is_watch;
            let stays = stays && !machine.has_released(key);
            kept.map_or(stays, |kept| kept.generation == keeping.generation)
        });
        for (key, kept) in wanted {
            if !keepers.contains_key(&key)
                && let Some(keeping) = self.keeping(run, &key, kept)
            {
                keepers.insert(key, keeping);
            }
        }
        for keeping in keepers.values_mut() {
            if ending.contains(&keeping.generation) {
                keeping.watch = None;
            } else if keeping.watch.is_none() {
                let task = self.steps.spawn(keeping.keeper.clone().watch());
                keeping.watch = Some(WatchTask(task));
            }
        }
        if let Some(driven) = self.runs.get_mut(&run) {
            driven.keepers = keepers;
        }
    }

    fn keeping(&self, run: RunId, key: &str, kept: Kept) -> Option<Keeping> {
        let Some(entry) = self.registry.find_activity(kept.activity) else {
            tracing::error!(%run, key, "can't keep it: this build has no activity {}", kept.activity);
            return None;
        };
        let keeper = Arc::new(Keeper {
            key: key.to_owned(),
            input: kept.input,
            upkeep: kept.upkeep,
            is_watch: kept.is_watch,
            owes_look: AtomicBool::new(kept.upkeep != Upkeep::OnceDriven),
            is_unsure: AtomicBool::new(false),
            entry: entry.clone(),
            setting: AttemptSetting {
                attempt: Attempt { run, command: CommandId(u32::MAX), number: 1 },
                clock: self.clock.clone(),
                progress: Arc::new(|_, _| {}),
                start_check: None,
            },
            observer: self.observer(run, None),
            worker: self.handle(),
            lookout: self.lookout(run),
            by: self.registry.program.name().to_owned(),
            tally: tokio::sync::Mutex::default(),
        });
        Some(Keeping { generation: kept.generation, keeper, watch: None })
    }

    /// The attempts of a run that may go on, for [`Activity::renew`](crate::Activity::renew).
    pub(super) fn in_flight(&self, run: RunId) -> Vec<Progress> {
        let Some(driven) = self.runs.get(&run).filter(|_| !self.is_suspended(run)) else {
            return Vec::new();
        };
        let attempts = driven.attempts.iter().map(|(command, attempt)| {
            let reported = driven.progress.get(command);
            Progress {
                run,
                command: *command,
                text: reported.map_or_default(|it| it.text.clone()),
                at: reported.map_or(attempt.started_at, |it| it.since),
                details: reported.and_then(|it| it.details.clone()),
            }
        });
        attempts.collect()
    }

    /// Those of the changes that the run's steps rely on.
    pub(super) fn keepers(&self, run: RunId) -> Vec<Arc<Keeper>> {
        let keepers = self.runs.get(&run).map(|driven| driven.keepers.values());
        let keepers = keepers.into_iter().flatten().map(|it| &it.keeper);
        let relied_on = keepers.filter(|it| !it.is_watch && it.upkeep != Upkeep::WhileSuspended);
        relied_on.cloned().collect()
    }
}

impl ActiveRun {
    pub(super) fn owes_look(&self) -> bool {
        let mut running = self.keepers.values().filter(|it| it.watch.is_some());
        running.any(|it| it.keeper.owes_look.load(Ordering::Relaxed))
    }

    /// Whether an open step may have lifted a change that could not be restored yet.
    pub(super) fn owes_restore(&self) -> bool {
        let open = self.state().into_iter().flat_map(|state| state.open.keys());
        open.filter_map(|id| self.policy(*id).lifts).any(|lifted| {
            let mut running = self.keepers.values().filter(|it| it.watch.is_some());
            running.any(|it| it.generation == lifted && it.keeper.is_unsure.load(Ordering::Relaxed))
        })
    }

    /// The generations of the changes that attempts in flight have lifted.
    fn lifted(&self) -> Vec<u64> {
        let attempts = self.attempts.iter().filter(|(_, it)| !it.checking_outcome);
        let lifted = attempts.filter_map(|(command, _)| self.policy(*command).lifts);
        lifted.collect()
    }

    /// Ends all watches. Returns the keepers whose changes an open step may have lifted.
    pub(super) fn dismiss_keepers(&mut self) -> Vec<Arc<Keeper>> {
        let open = self.state().into_iter().flat_map(|state| state.open.keys());
        let lifted: Vec<u64> = open.filter_map(|id| self.policy(*id).lifts).collect();
        let all = std::mem::take(&mut self.keepers).into_values();
        let all = all.filter(|keeping| lifted.contains(&keeping.generation));
        all.map(|keeping| keeping.keeper).collect()
    }
}

/// Fails as expired if one of the changes was not in force. The step itself has written nothing.
pub(super) async fn require_kept(keepers: &[Arc<Keeper>]) -> Result<(), ActivityError> {
    for keeper in keepers {
        let undone = keeper.gap().await.map_err(|error| match error.kind {
            FailureKind::Unknown => ActivityError::transient(&error.code, error.message),
            FailureKind::Transient | FailureKind::Permanent => error,
        })?;
        if let Some(what) = undone {
            return Err(ActivityError::permanent(ActivityError::EXPIRED, what));
        }
    }
    Ok(())
}

impl Keeper {
    /// For a worker that stops, and can record nothing.
    pub(super) async fn restore_within(&self, limit: Duration) {
        let clock = &self.setting.clock;
        let failure = tokio::select! {
            biased;
            restored = guarded(|| (self.entry.run)(&self.input, self.setting.clone())) => {
                restored.err().map(|error| error.message)
            }
            () = clock.sleep(limit) => Some("timed out".to_owned()),
        };
        if let Some(why) = failure {
            let run = self.setting.attempt.run;
            let key = &self.key;
            tracing::error!(%run, "{key} may not be in force ({why}); resume the run at once");
        }
    }

    /// For a worker that stops. What does not end within the limit lapses later.
    pub(super) async fn let_lapse(&self, limit: Duration) {
        let clock = &self.setting.clock;
        tokio::select! {
            biased;
            () = self.renew(Vec::new()) => {}
            () = clock.sleep(limit) => {}
        }
    }

    async fn watch(self: Arc<Self>) {
        futures::future::join(self.keep_restoring(), self.keep_renewing()).await;
    }

    async fn keep_renewing(&self) {
        let Some((every, _)) = self.entry.renew else {
            return;
        };
        let clock = &self.setting.clock;
        loop {
            clock.sleep(every).await;
            let (reply, answer) = oneshot::channel();
            let run = self.setting.attempt.run;
            // If the worker is gone, there is no answer.
            let _ = self.worker.mailbox.send(Message::AskInFlight { run, reply });
            let Ok(in_flight) = answer.await else { return };
            self.renew(in_flight).await;
        }
    }

    async fn renew(&self, in_flight: Vec<Progress>) {
        let Some((_, renew)) = &self.entry.renew else {
            return;
        };
        let renewed = guarded(|| renew(&self.input, self.setting.clone(), in_flight));
        if let Err(error) = self.observer.clone().scope(renewed).await {
            let run = self.setting.attempt.run;
            tracing::error!(%run, key = self.key, "can't renew it: {error}");
        }
    }

    async fn keep_restoring(&self) {
        let clock = &self.setting.clock;
        let mut in_a_row = 0;
        loop {
            let began = clock.now();
            let pause = match self.watch_once().await {
                Ok(()) if self.is_watch || self.upkeep == Upkeep::WhileSuspended => return,
                Ok(()) => {
                    if clock.now().since(began) > BACK_OFF {
                        in_a_row = 0;
                    }
                    in_a_row += 1;
                    if in_a_row >= FIGHT {
                        self.back_off().await;
                    }
                    AFTER_RESTORE
                }
                Err(error) => {
                    let run = self.setting.attempt.run;
                    tracing::debug!(%run, key = self.key, "can't check or restore it: {error}");
                    AFTER_ERROR.max(Duration::from_secs(error.retry_after_seconds.unwrap_or(0)))
                }
            };
            clock.sleep(pause).await;
        }
    }

    /// Ends as soon as the change is needed again, or that is in doubt.
    async fn back_off(&self) {
        for _ in 0..BACK_OFF.as_secs() / AFTER_RESTORE.as_secs() {
            let answer = guarded(|| (self.entry.may_back_off)(&self.input, self.setting.clone()));
            if !matches!(answer.await, Ok(true)) {
                return;
            }
            self.setting.clock.sleep(AFTER_RESTORE).await;
        }
    }

    /// Returns once the change has been undone and restored, or the watch has sent its signal.
    async fn watch_once(&self) -> Result<(), ActivityError> {
        while !self.look().await? {
            guarded(|| (self.entry.await_undone)(&self.input, self.setting.clone())).await?;
        }
        Ok(())
    }

    /// Returns whether it has found something.
    async fn look(&self) -> Result<bool, ActivityError> {
        let has_found = if self.is_watch {
            self.report().await
        } else {
            self.round().await.map(|undone| undone.is_some())
        };
        let is_unsure = has_found.as_ref().is_err_and(|it| it.kind != FailureKind::Permanent);
        let has_recovered = self.is_unsure.swap(is_unsure, Ordering::Relaxed) && !is_unsure;
        if self.owes_look.swap(false, Ordering::Relaxed) || has_recovered {
            // If the worker is gone, it waits for nothing.
            let _ = self.worker.mailbox.send(Message::Looked);
        }
        has_found
    }

    async fn report(&self) -> Result<bool, ActivityError> {
        let look = guarded(|| (self.entry.run)(&self.input, self.setting.clone()));
        let found = self.observer.clone().scope(look).await?;
        if found.to_value().is_null() {
            return Ok(false);
        }
        self.signal(&self.key, found).await.map(|()| true)
    }

    /// A [`round`](Self::round) that overlooks what something else has covered.
    async fn gap(&self) -> Result<Option<String>, ActivityError> {
        match self.round().await {
            Ok(Some(what)) => Ok((!self.is_covered().await).then_some(what)),
            // The run is paused or cancelled now, and the worker goes by that.
            Err(error) if error.code == OVERTAKEN => Ok(None),
            other => other,
        }
    }

    /// In doubt it is not.
    async fn is_covered(&self) -> bool {
        let answer = guarded(|| (self.entry.is_covered)(&self.input, self.setting.clone()));
        answer.await.unwrap_or_else(|error| {
            let run = self.setting.attempt.run;
            tracing::debug!(%run, key = self.key, "can't tell whether it is covered: {error}");
            false
        })
    }

    /// Checks the change. If it was undone, records that, restores it, and returns what happened.
    async fn round(&self) -> Result<Option<String>, ActivityError> {
        let mut tally = self.tally.lock().await;
        let check = || (self.entry.check_undone)(&self.input, self.setting.clone());
        let Some(what) = guarded(check).await? else {
            tally.is_restoring = false;
            return Ok(None);
        };
        if let Some(is_overtaken) = self.lookout.as_ref().and_then(Lookout::check)
            && is_overtaken.await
        {
            return Err(ActivityError::permanent(OVERTAKEN, "the run is overtaken"));
        }
        let now = self.setting.clock.now();
        let is_due =
            tally.recorded < RECORDED_AT_ONCE || now.since(tally.recorded_at) >= RECORD_INTERVAL;
        let is_news = !std::mem::replace(&mut tally.is_restoring, true) && is_due;
        if is_news {
            tally.recorded += 1;
            tally.recorded_at = now;
        }
        // The intent has long been on record, and seconds count: a slow journal must not delay it.
        let restore = guarded(|| (self.entry.run)(&self.input, self.setting.clone()));
        let restore = if is_news {
            Either::Left(self.observer.clone().scope(restore))
        } else {
            Either::Right(restore)
        };
        let record = OptionFuture::from(is_news.then(|| self.record(&what)));
        let (restored, recorded) = futures::future::join(restore, record).await;
        tally.is_restoring = restored.is_err();
        restored.and(recorded.transpose())?;
        Ok(Some(what))
    }

    /// Returns once the finding is on disk.
    async fn record(&self, what: &str) -> Result<(), ActivityError> {
        let undone = UndoneRecord {
            undone: Undone { key: self.key.clone(), what: what.to_owned() },
            is_covered: self.is_covered().await,
        };
        let payload = Json::of(&undone).transient(NOT_RECORDED)?;
        self.signal(UNDONE_SIGNAL, payload).await
    }

    async fn signal(&self, name: &str, payload: Json) -> Result<(), ActivityError> {
        let request = Request {
            run: self.setting.attempt.run,
            by: self.by.clone(),
            reason: None,
            what: Action::Signal { signal: name.to_owned(), payload },
        };
        let answer = self.worker.send(request).await;
        answer.transient(NOT_RECORDED)?.transient(NOT_RECORDED)
    }
}
