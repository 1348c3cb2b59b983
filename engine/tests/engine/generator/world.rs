//! The other side of the steps, with a ledger of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Attempt, CommandId, Effect, Event,
    OpenRun, OutcomeCheck, PendingWrite, Permission, Permit, Record, Registry, RunId, StepDef,
    Timestamp,
};

use super::case::Fate;

pub const CLASSES: [Effect; 5] =
    [Effect::Observe, Effect::Declare, Effect::Guarded, Effect::Once, Effect::Irreversible];

/// A write shows this late, which is within the default time to settle.
const LANDS_AFTER: Duration = Duration::from_secs(4);

#[derive(Clone, Serialize, Deserialize)]
pub struct Call {
    pub key: String,
    pub fate: Fate,
    pub role: Role,
    pub seen: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    Work,
    Make,
    Revert,
}

#[derive(Default)]
pub struct World {
    ledger: Mutex<Ledger>,
    /// Wakes keepers and watches.
    pub stirred: Notify,
}

impl World {
    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }
}

/// One pass of a node in one run.
type Key = (RunId, String);

#[derive(Default)]
pub struct Ledger {
    pub stops_at_cancel: bool,
    pub records: Vec<Record>,
    /// How many of them came before the upgrade, if there was one.
    pub upgraded_at: Option<u64>,
    pub commits: usize,
    pub states: BTreeMap<RunId, OpenRun>,
    /// The attempts that were on record at a cancel. In that instant, they may still begin.
    spawned: BTreeSet<(RunId, CommandId, u32, Timestamp)>,
    tries: BTreeMap<(Key, Role), u32>,
    checked: BTreeSet<Key>,
    /// Each write, and when it lands.
    pub effects: BTreeMap<Key, (Effect, CommandId, Timestamp)>,
    /// The temporary changes that are not reverted, and whether they are in force.
    pub changes: BTreeMap<Key, bool>,
    pub alarms: usize,
    /// How many of them each run's watch has reported.
    pub reported: BTreeMap<RunId, usize>,
    /// Each rule that was broken, and where first.
    pub broken: BTreeMap<&'static str, String>,
}

impl Ledger {
    pub fn check(&mut self, holds: bool, rule: &'static str, at: impl fmt::Debug) {
        if !holds {
            self.broken.entry(rule).or_insert_with(|| format!("{at:?}"));
        }
    }

    pub fn follow(&mut self, record: Record) {
        let run = record.run;
        if let Event::CancelRequested { .. } = record.event {
            let state = &self.states[&run];
            let attempt = |id: &_| Some((run, *id, state.activity(*id)?.attempt, record.at));
            self.spawned.extend(state.open.keys().filter_map(attempt));
        } else if let Event::SignalReceived { payload, .. } = &record.event
            && let Ok(Look { seen }) = payload.to()
        {
            let before = self.reported.insert(run, seen + 1).unwrap_or(0);
            self.check(before == seen, "a watch reports once", record.seq);
        }
        let state = self.states.entry(run).and_modify(|it| it.apply(&record));
        state.or_insert_with(|| OpenRun::begin(&record).unwrap());
        self.records.push(record);
    }

    fn check_write(&mut self, role: Role, attempt: Attempt, now: Timestamp) {
        let Attempt { run, command, number } = attempt;
        let state = &self.states[&run];
        let is_recorded = state.activity(command).map(|it| it.attempt) == Some(number);
        let is_paused = state.paused.is_some();
        let is_late = self.stops_at_cancel
            && state.cancelling
            && !self.spawned.contains(&(run, command, number, now));
        self.check(is_recorded, "no write without intent", attempt);
        if role != Role::Revert {
            self.check(!is_late, "no write after a cancel", attempt);
            self.check(!is_paused, "no write under a pause", attempt);
        }
    }

    /// Returns how many seconds the reply takes.
    fn serve(
        &mut self,
        class: Effect,
        call: &Call,
        attempt: Attempt,
        now: Timestamp,
    ) -> Result<u64, ActivityError> {
        if class != Effect::Observe {
            self.check_write(call.role, attempt, now);
        }
        let key = (attempt.run, call.key.clone());
        let tries = self.tries.entry((key.clone(), call.role)).or_default();
        *tries += 1;
        let lost = || Err(ActivityError::unknown("lost", "lost"));
        let reply = match (call.fate, *tries) {
            (Fate::FailsTimes(times), tries) if tries <= times => {
                return Err(ActivityError::transient("busy", "busy"));
            }
            (Fate::Refused, _) => return Err(ActivityError::permanent("no", "no")),
            (Fate::LosesRequest, 1) => return lost(),
            (Fate::LosesReply | Fate::Unclear, 1) => lost(),
            (Fate::Hangs, 1) => Ok(1000),
            (Fate::Takes(seconds), _) => Ok(seconds),
            _ => Ok(1),
        };
        match call.role {
            Role::Make => drop(self.changes.insert(key, true)),
            Role::Revert => drop(self.changes.remove(&key)),
            Role::Work if class == Effect::Observe => {}
            Role::Work => {
                let effect = (class, attempt.command, now.plus(LANDS_AFTER));
                let is_first = self.effects.insert(key, effect).is_none();
                self.check(is_first || !class.needs_outcome_check(), "never twice", attempt);
            }
        }
        reply
    }
}

impl fmt::Display for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for it in &self.records {
            let event = format!("{:?}", it.event);
            writeln!(f, "{:#} {:>3} {} {event:.120}", it.run, it.seq, it.at)?;
        }
        write!(f, "{:#?}", self.broken)
    }
}

pub fn step_of(class: Effect) -> StepDef<Call, u64> {
    StepDef::new(class.as_str(), class)
}

pub fn steps(world: &Arc<World>) -> Registry {
    let mut registry = Registry::new().activity::<Restore>(world).activity::<Look>(world);
    for class in CLASSES {
        let step = step_of(class);
        registry = registry.step(&step, world, move |cx, call| attempt(class, cx, call));
        if class.needs_outcome_check() {
            registry = registry.outcome_check(&step, world, check_outcome);
        }
    }
    registry
}

fn output(call: &Call) -> u64 {
    call.key.bytes().fold(0, |sum, it| sum * 7 + u64::from(it))
}

async fn attempt(
    class: Effect,
    cx: ActivityContext<World>,
    call: Call,
) -> Result<u64, ActivityError> {
    let reply = cx.world().ledger().serve(class, &call, cx.attempt(), cx.now());
    if reply != Ok(0) {
        cx.sleep(Duration::from_secs(reply.clone().unwrap_or(1))).await;
    }
    reply.map(|_| output(&call))
}

async fn check_outcome(
    cx: ActivityContext<World>,
    call: Call,
) -> Result<OutcomeCheck<u64>, ActivityError> {
    let key = (cx.attempt().run, call.key.clone());
    let lands_at = cx.world().ledger().effects.get(&key).map(|it| it.2);
    let has_landed = lands_at.is_some_and(|at| at <= cx.now());
    cx.sleep(Duration::from_secs(1)).await;
    let evidence = "looked".to_owned();
    if call.fate == Fate::Unclear && cx.world().ledger().checked.insert(key) {
        Ok(OutcomeCheck::CannotTell(evidence))
    } else if has_landed {
        let output = output(&call);
        Ok(OutcomeCheck::Happened { output, evidence })
    } else {
        Ok(OutcomeCheck::DidNotHappen(evidence))
    }
}

/// Keeps the change with this key. It can't tell a revert from an undo.
#[derive(Clone, Serialize, Deserialize)]
pub struct Restore(pub String);

impl Activity for Restore {
    const NAME: ActivityName = ActivityName::new("restore");
    const EFFECT: Effect = Effect::Declare;
    type World = World;
    type Output = ();

    fn summary(&self) -> String {
        format!("restore {}", self.0)
    }

    async fn run(self, cx: ActivityContext<World>) -> Result<(), ActivityError> {
        let key = (cx.attempt().run, self.0);
        cx.world().ledger().changes.insert(key, true);
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<World>,
    ) -> Result<Option<String>, ActivityError> {
        let key = (cx.attempt().run, self.0.clone());
        let ledger = cx.world().ledger();
        let is_in_force = ledger.changes.get(&key) == Some(&true);
        let was_made = ledger.tries.contains_key(&(key, Role::Make));
        Ok((was_made && !is_in_force).then(|| "undone".to_owned()))
    }

    async fn await_undone(&self, cx: ActivityContext<World>) {
        cx.world().stirred.notified().await;
    }
}

/// Watches for more alarms than it has `seen`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Look {
    pub seen: usize,
}

impl Activity for Look {
    const NAME: ActivityName = ActivityName::new("look");
    const EFFECT: Effect = Effect::Observe;
    type World = World;
    type Output = Option<Self>;

    fn summary(&self) -> String {
        "look for alarms".to_owned()
    }

    async fn run(self, cx: ActivityContext<World>) -> Result<Option<Self>, ActivityError> {
        Ok((cx.world().ledger().alarms > self.seen).then_some(self))
    }

    async fn await_undone(&self, cx: ActivityContext<World>) {
        cx.world().stirred.notified().await;
    }
}

pub struct SlowPermit;

impl Permit for SlowPermit {
    fn check<'a>(&'a self, _: &'a PendingWrite) -> BoxFuture<'a, Permission> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            Permission::Granted
        })
    }
}
