//! Plays a procedure on the real worker, with scripted results and a virtual clock, and tells what
//! happened in one line.
//!
//! The run starts on Monday at 20:00, when the window of [`evenings`] opens. Steps take a moment,
//! a chosen node is away for 40 minutes, and a person approves each gate after an hour. A *cue*
//! changes that: `("check 2", Pause(30))` pauses the run for 30 minutes during its second check.
//!
//! The line has a word of [`WORDS`] for each attempt that the worker has let begin, `ask:NAME` for
//! each gate, `expired` for each step that the worker has refused or ended, the time whenever it has
//! moved, and how the run has ended. A cue names a gate as `ask`.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use windlass_activities::card::minutes;
use windlass_activities::condition::health::NextStep;
use windlass_activities::openshift::machine_health::HealthCheckResumed;
use windlass_activities::openshift::return_pool::PoolReturned;
use windlass_activities::openshift::round::{AwaitRound, PoolProgress};
use windlass_activities::windows::{Calendar, FindWindow};
use windlass_cluster::NodeName;
use windlass_cluster::lease::Stop;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{
    ActivityContext, ActivityError, Clock, CommandId, Effect, Event, Json, Registry, RunId,
    StepDef, Timestamp, TokioClock, UNDONE_SIGNAL, Update, Worker, WorkerHandle, WorkerOptions,
    WorkflowResult,
};

use crate::calendar::CALENDAR_SIGNAL;
use crate::login::LOGIN_SIGNAL;
use crate::run::{Extras, Run};
use crate::stops::STOPS_SIGNAL;

/// The activities that the line shows. The others only read.
const WORDS: [(&str, &str); 11] = [
    ("check-health", "health"),
    ("probe-health", "probe"),
    ("find-end-obstacles", "check"),
    ("find-update-obstacles", "check"),
    ("pause-health-check", "pause"),
    ("resume-health-check", "resume"),
    ("cordon-node", "cordon"),
    ("uncordon-node", "uncordon"),
    ("drain-node", "drain"),
    ("open-round", "round"),
    ("return-pool", "unpause-pool"),
];

/// Monday, 2 March 2026, 20:00 UTC.
const START: Timestamp = Timestamp::from_micros(1_772_481_600_000_000);

/// A run that loops is stuck after this many attempts.
const MAX_ATTEMPTS: u32 = 300;

/// The gate that is approved in advance, once.
const APPROVED: &str = "release-pool-worker";

/// What happens during a step. Numbers are minutes from then on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Happening {
    /// The step takes this long.
    Takes(u64),
    /// The attempt fails without an effect, and the next is due this much later.
    Outage(u64),
    /// The step fails for good, with this code.
    Fails(&'static str),
    /// The checks find an obstacle, which heals after this time.
    Finding(u64),
    Pause(u64),
    Freeze(u64),
    Cancel,
    /// A person takes Monday out of the calendar.
    Reschedule,
    /// Another actor undoes a change that the run keeps.
    Undo,
    /// Nodes drain and reboot for this long.
    NodesAway(u64),
    /// The pool gets another configuration.
    NewTarget,
    /// The next wait for a round finds the cluster unhealthy.
    Unhealthy,
    /// A node is lost for this long.
    NodeLost(u64),
    /// The runner's login ends after this time, and is renewed half an hour later.
    LoginEnds(u64),
    /// The runner's clock is set back by this much.
    ClockBack(u64),
}

/// The word of a step, with a number for a later one than the first, and what happens during it.
pub(crate) type Cue = (&'static str, Happening);

/// The rule that a row shows, its cues, and the expected line.
pub(crate) type Row = (&'static str, &'static [Cue], &'static str);

/// A window from 20:00 until 22:00 on Monday and Tuesday.
pub(crate) fn evenings() -> Calendar {
    evenings_of("mon, tue")
}

fn evenings_of(days: &str) -> Calendar {
    let text = format!("{{zone: UTC, slots: [{{days: [{days}], from: '20:00', until: '22:00'}}]}}");
    Calendar::parse(&text).unwrap()
}

/// A read that may take long. Its word is `health`.
pub(crate) async fn await_health(run: &Run) -> WorkflowResult<()> {
    let health = run.health_before(NextStep::Other);
    run.step(health).await.map(drop)
}

/// Plays the procedure once for each row, and fails with all rows whose line differs.
pub(crate) fn check<F>(procedure: fn(Run) -> F, rows: &[Row])
where
    F: Future<Output = WorkflowResult<()>> + Send + 'static,
{
    let mut wrong = Vec::new();
    for (rule, cues, expected) in rows {
        let registry = Registry::new().workflow("table", 1, move |ctx, (): ()| async move {
            let run = Run::new(ctx, Extras::default(), Some(evenings()));
            let procedure = Box::pin(procedure(run.clone()));
            run.conduct("table", None, procedure).await
        });
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let line = runtime.block_on(play(registry, cues));
        if line != *expected {
            wrong.push(format!("{rule}\n  expected: {expected}\n  happened: {line}"));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

async fn play(mut registry: Registry, cues: &'static [Cue]) -> String {
    let scene = Arc::new(Scene {
        cues,
        clock: SceneClock(Arc::new(Mutex::new(TokioClock::starting_at(START)))),
        worker: OnceLock::new(),
        state: Mutex::default(),
    });
    let cards = crate::CATALOGUE.iter().flat_map(|it| it.cards());
    for card in cards {
        let name = card.name();
        if !registry.has_activity(name) {
            let step = StepDef::<Value, Value>::new(name, card.effect());
            let shared = scene.clone();
            registry = registry.step(&step, &scene, move |cx, input| {
                shared.clone().attempt(cx, name, card.effect(), input)
            });
        }
    }
    let journal = Box::new(MemoryJournal::new());
    let clock = Arc::new(scene.clock.clone());
    let worker = Worker::new(journal, registry, clock, WorkerOptions::service());
    let mut updates = scene.worker.get_or_init(|| worker.handle()).watch();
    tokio::spawn(worker.run());
    let start = Action::Start {
        workflow: "table".to_owned(),
        revision: 1,
        build: String::new(),
        input: Json::of(&()).unwrap(),
        cluster: None,
        approvals: vec![APPROVED.to_owned()],
        plan: None,
    };
    scene.send(start).await;
    let follow = async {
        loop {
            if let Update::Recorded(record) = updates.recv().await.unwrap()
                && let Some(end) = scene.follow(&record.event)
            {
                return end;
            }
        }
    };
    let end = tokio::time::timeout(minutes(3 * 24 * 60), follow).await;
    scene.say(end.unwrap_or("stuck"));
    for (step, _) in cues {
        if !scene.state().steps.iter().any(|it| it == step) {
            scene.say(&format!("(no step for the cue {step})"));
        }
    }
    scene.state().line.join(" ")
}

/// A clock that a cue can set.
#[derive(Clone)]
struct SceneClock(Arc<Mutex<TokioClock>>);

impl SceneClock {
    fn set_back(&self, by: Duration) {
        let earlier = self.now().to_datetime() - by;
        *self.0.lock() = TokioClock::starting_at(earlier.into());
    }
}

impl Clock for SceneClock {
    fn now(&self) -> Timestamp {
        self.0.lock().now()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let clock = self.0.lock().clone();
        Box::pin(async move { clock.sleep_until(at).await })
    }
}

/// The cluster and the people of one row.
struct Scene {
    cues: &'static [Cue],
    clock: SceneClock,
    worker: OnceLock<WorkerHandle>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    line: Vec<String>,
    /// The time that the line has reached.
    said_at: Option<Timestamp>,
    /// The steps so far, as cues name them.
    steps: Vec<String>,
    /// The gate that no one has closed or answered.
    gate: Option<CommandId>,
    nodes_back_at: Timestamp,
    finding_heals_at: Timestamp,
    node_lost_until: Timestamp,
    has_new_target: bool,
    is_unhealthy: bool,
    has_used_approval: bool,
    attempts: u32,
    paused_by: Option<String>,
}

impl Scene {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn in_minutes(&self, count: u64) -> Timestamp {
        self.clock.now().plus(minutes(count))
    }

    fn say(&self, word: &str) {
        let state = &mut *self.state();
        let now = self.clock.now();
        let before = state.said_at.replace(now).unwrap_or(START);
        let show = |at: Timestamp, form| at.to_datetime().format(form).to_string();
        if show(now, "%a") != show(before, "%a") {
            state.line.push(show(now, "[%a %H:%M]"));
        } else if show(now, "%H:%M") != show(before, "%H:%M") {
            state.line.push(show(now, "[%H:%M]"));
        }
        state.line.push(word.to_owned());
    }

    /// Plays the person at the gates. Returns how the run has ended, once it has.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others need no one")]
    fn follow(self: &Arc<Self>, event: &Event) -> Option<&'static str> {
        match event {
            Event::ActivityFailed { error, .. } if error.code == ActivityError::EXPIRED => {
                self.say("expired");
            }
            Event::GateOpened { gate, .. }
                if gate == APPROVED && !self.state().has_used_approval =>
            {
                self.state().has_used_approval = true;
            }
            Event::GateOpened { gate, command, .. } => {
                self.state().gate = Some(*command);
                tokio::spawn(self.clone().approve(gate.clone(), *command));
            }
            Event::GateApproved { .. } => self.state().gate = None,
            Event::CommandCancelled { target, .. } => {
                self.state().gate.take_if(|it| it == target);
            }
            Event::RunCompleted { .. } => return Some("done"),
            Event::RunFailed { .. } => return Some("failed"),
            Event::RunCancelled { .. } => return Some("cancelled"),
            Event::RunParked { .. } => return Some("parked"),
            _ => {}
        }
        None
    }

    async fn approve(self: Arc<Self>, gate: String, command: CommandId) {
        self.say(&format!("ask:{gate}"));
        self.play_cues("ask").await.unwrap();
        self.clock.sleep(minutes(60)).await;
        if self.state().gate == Some(command) {
            let approve = Action::Approve { gate, in_advance: false, seen: None, plan: None };
            self.send(approve).await;
        }
    }

    async fn send(&self, what: Action) {
        let request = Request {
            run: RunId::from_bytes([1; 16]),
            by: "ana".to_owned(),
            reason: Some("a test".to_owned()),
            what,
        };
        let answer = self.worker.get().unwrap().send(request).await;
        answer.unwrap().unwrap();
    }

    fn send_after(self: &Arc<Self>, count: u64, what: Action) {
        let scene = self.clone();
        tokio::spawn(async move {
            scene.clock.sleep(minutes(count)).await;
            scene.send(what).await;
        });
    }

    async fn attempt(
        self: Arc<Self>,
        cx: ActivityContext<Self>,
        activity: &str,
        effect: Effect,
        input: Value,
    ) -> Result<Value, ActivityError> {
        // A watch has no command of its own, and finds no news.
        if cx.attempt().command == CommandId(u32::MAX) {
            return Ok(Value::Null);
        }
        self.state().attempts += 1;
        if self.state().attempts > MAX_ATTEMPTS {
            return std::future::pending().await;
        }
        // Checks that passed at this very instant would count as new ones.
        self.clock.sleep(Duration::from_millis(1)).await;
        let Some((_, word)) = WORDS.iter().find(|(name, _)| *name == activity) else {
            assert_eq!(effect, Effect::Observe, "{activity} needs a word");
            return self.result(activity, &input).await;
        };
        if input["timing"].is_object() {
            // This is the wait for a finding to heal.
            let healed = self.state().finding_heals_at;
            self.clock.sleep_until(healed).await;
        }
        self.say(word);
        self.play_cues(word).await?;
        self.result(activity, &input).await
    }

    async fn play_cues(self: &Arc<Self>, word: &str) -> Result<(), ActivityError> {
        let step = self.count(word);
        for (_, happening) in self.cues.iter().filter(|(cued, _)| *cued == step) {
            self.happen(*happening).await?;
        }
        Ok(())
    }

    /// Returns the step's name in a cue.
    fn count(&self, word: &str) -> String {
        let steps = &mut self.state().steps;
        let earlier = steps.iter().filter(|it| it.split(' ').next() == Some(word));
        let step = match earlier.count() {
            0 => word.to_owned(),
            earlier => format!("{word} {}", earlier + 1),
        };
        steps.push(step.clone());
        step
    }

    async fn happen(self: &Arc<Self>, happening: Happening) -> Result<(), ActivityError> {
        match happening {
            Happening::Takes(count) => self.clock.sleep(minutes(count)).await,
            Happening::Outage(count) => {
                let error = ActivityError::transient("api-lost", "no answer");
                return Err(error.retry_after(minutes(count)));
            }
            Happening::Fails(code) => return Err(ActivityError::permanent(code, "it has failed")),
            Happening::Finding(count) => self.state().finding_heals_at = self.in_minutes(count),
            Happening::Pause(count) => {
                self.send_after(count, Action::Unpause);
                self.send(Action::Pause).await;
            }
            Happening::Freeze(count) => {
                let freeze =
                    Stop { until: Some(self.in_minutes(count).to_datetime()), ..Stop::default() };
                let freezes = json!({"lease": "", "freezes": [freeze]});
                self.send(signal(STOPS_SIGNAL, &freezes)).await;
            }
            Happening::Cancel => self.send(Action::Cancel).await,
            Happening::Reschedule => {
                let change = json!({"windows": evenings_of("tue")});
                self.send(signal(CALENDAR_SIGNAL, &change)).await;
            }
            Happening::Undo => {
                let undone = json!({"key": "health-check", "what": "someone has resumed it"});
                self.send(signal(UNDONE_SIGNAL, &undone)).await;
            }
            Happening::NodesAway(count) => self.state().nodes_back_at = self.in_minutes(count),
            Happening::NewTarget => self.state().has_new_target = true,
            Happening::Unhealthy => self.state().is_unhealthy = true,
            Happening::NodeLost(count) => self.state().node_lost_until = self.in_minutes(count),
            Happening::ClockBack(count) => self.clock.set_back(minutes(count)),
            Happening::LoginEnds(count) => {
                self.send_after(count + 30, signal(LOGIN_SIGNAL, &json!({"ends": null})));
                let end = json!({"ends": self.in_minutes(count)});
                self.send(signal(LOGIN_SIGNAL, &end)).await;
            }
        }
        Ok(())
    }

    /// What a cluster with one health check and a pool of two nodes answers.
    async fn result(&self, activity: &str, input: &Value) -> Result<Value, ActivityError> {
        let now = self.clock.now();
        let are_nodes_back = now >= self.state().nodes_back_at;
        Ok(match activity {
            "find-window" => json!(read::<FindWindow>(input).place(now)?),
            "check-health" => json!({"evidence": "", "samples": 1}),
            "probe-health" => json!({"evidence": []}),
            "find-end-obstacles" | "find-update-obstacles" => self.recheck(),
            "list-health-checks" => json!([{"name": "workers", "paused": self.state().paused_by}]),
            "list-node-health-checks" | "find-pools" => json!([]),
            "pause-health-check" => {
                let by = format!("windlass/{}", RunId::from_bytes([1; 16]));
                self.state().paused_by = Some(by.clone());
                json!({"name": "workers", "ours": true, "paused_by": by})
            }
            "resume-health-check" => {
                self.state().paused_by = None;
                json!(HealthCheckResumed::Resumed)
            }
            "find-nodes-at-rest" => json!(are_nodes_back),
            "await-nodes-at-rest" => {
                let back = self.state().nodes_back_at;
                self.clock.sleep_until(back).await;
                Value::Null
            }
            "find-pending-reboots" => json!((!are_nodes_back).then_some("nodes reboot")),
            "cordon-node" => json!({"node": "a", "ours": true}),
            "uncordon-node" => json!("uncordoned"),
            "drain-node" => json!({"node": "a", "evicted": 1}),
            "check-drains" | "find-blocked-drains" => json!({"blocked": []}),
            "find-config-change" => json!({"what": [], "spared": 0, "again": 0}),
            "find-rollout" => json!({"pool": "worker", "target": "new", "nodes": 2, "waiting": 2}),
            "open-round" => json!(self.open_round(read(input))),
            "await-round" => json!(self.await_round(read(input)).await),
            "return-pool" => json!(PoolReturned::Returned),
            // The remaining reads have nothing to report.
            _ => Value::Null,
        })
    }

    fn recheck(&self) -> Value {
        let now = self.clock.now();
        let mut obstacles = Vec::new();
        if now < self.state().finding_heals_at {
            obstacles.push(json!({"step": "final-verification", "check": "budgets",
                "object": "shop", "symptom": "blocks", "text": "a PDB blocks"}));
        }
        json!({"at": now, "steps": [], "found": {"obstacles": obstacles}, "activity": "", "input": {}})
    }

    fn open_round(&self, mut seen: PoolProgress) -> PoolProgress {
        let back = self.state().nodes_back_at.max(self.in_minutes(40));
        self.state().nodes_back_at = back;
        seen.waiting -= 1;
        let node = NodeName::new(format!("node-{}", seen.waiting));
        seen.under_way.insert(node, self.clock.now());
        seen
    }

    async fn await_round(&self, wait: AwaitRound) -> PoolProgress {
        let mut seen = wait.seen;
        let back = self.state().nodes_back_at;
        let until = wait.until.map_or(back, |until| until.min(back));
        self.clock.sleep_until(until).await;
        if self.clock.now() >= back {
            seen.under_way.clear();
        }
        seen.is_held = std::mem::take(&mut self.state().is_unhealthy);
        let is_lost = self.clock.now() < self.state().node_lost_until;
        seen.lost = Vec::from_iter(is_lost.then(|| "node-0".into()));
        if self.state().has_new_target {
            seen.target = "newer".into();
        }
        seen
    }
}

fn signal(name: &str, payload: &Value) -> Action {
    Action::Signal { signal: name.to_owned(), payload: Json::of(payload).unwrap() }
}

fn read<T: DeserializeOwned>(input: &Value) -> T {
    serde_json::from_str(&input.to_string()).unwrap()
}
