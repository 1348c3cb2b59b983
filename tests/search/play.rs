//! The world of one story, and the passing of its time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use chrono::{DateTime, NaiveDate, TimeDelta, Utc};
use serde_json::{Value, json};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use windlass_engine::{Event, OpenRun, Record, RunId, Timestamp};
use windlass_judge::{Fact, Start, Word};
use windlass_runner::{FailureClass, JournalView};
use windlass_sim::store::resources::CONFIGMAPS;
use windlass_sim::{Rng, Scenario, Sim, SimClock};

use super::cast::BASTION;
use super::cluster::{PlayedCluster, Reconciler};
use super::finding::Finding;
use super::machine::{Machine, create_private};
use super::process::{News, Process};
use super::setting::{BALANCER, Setting};
use super::story::{Deed, Story};
use super::tally::Tally;

/// In the warning that a stop has not reached the cluster.
const ONLY_LOCAL: &str = "the decision, until a runner reaches";

/// How long a command may take before the person turns away from it.
const COMMAND_LIMIT: TimeDelta = TimeDelta::hours(4);

/// A run with more events loops. If that loop has no wait, the story's clock stands still, and the
/// journal would fill the scratch directory.
const MOST_EVENTS: u64 = 100_000;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Play {
    pub(super) setting: Setting,
    pub(super) scratch: PathBuf,
    pub(super) clusters: Vec<PlayedCluster>,
    /// Two laptops, and the second person's bastion.
    pub(super) machines: [Arc<Machine>; 3],
    /// The machine at which the person sits.
    pub(super) desk: usize,
    /// The runs in its journal, oldest first.
    pub(super) runs: Vec<OpenRun>,
    pub(super) blackouts: Vec<NaiveDate>,
    pub(super) processes: Vec<Arc<Process>>,
    /// Whether the next command is typed twice.
    pub(super) is_doubled: bool,
    /// The number of writes of steps, of approvals, and of pools that were opened.
    pub(super) writes: u32,
    pub(super) approvals: u32,
    pub(super) openings: u32,
    /// When each machine wakes up.
    pub(super) alarms: [Option<DateTime<Utc>>; 3],
    pub(super) reconcilers: Vec<Reconciler>,
    /// When the last of the neighbours' troubles is over.
    pub(super) trouble_until: DateTime<Utc>,
    /// Whether a run went on from another journal than the one that it had written.
    pub(super) has_lost_history: bool,
    pub(super) has_lost_replica: bool,
    /// Whether the person knows of a decision that only one journal has.
    pub(super) has_unwitnessed_word: bool,
    /// Whether the person has learned that a decision may be lost, and has yet to repeat it.
    pub(super) must_repeat_words: bool,
    /// Whether the person has stopped the pipeline, for want of a run to repeat a lost stop to.
    pub(super) is_timer_off: bool,
    /// The openings of gates that the ledgers have.
    heard_gates: BTreeSet<(RunId, u64, Timestamp)>,
    /// The runs that have had a step.
    begun: BTreeSet<RunId>,
    /// The number of events when the person last started a worker, and how often that was in vain.
    pub(super) last_resume: (u64, usize),
    /// Since when the desk has had a worker that is awake and knows the time.
    pub(super) at_work_since: Option<DateTime<Utc>>,
    pub(super) next_inspection: DateTime<Utc>,
    pub(super) findings: Vec<Finding>,
    pub(super) tally: Tally,
    pub(super) script: Vec<String>,
    is_verbose: bool,
    pub(super) seen: BTreeMap<RunId, SeenRun>,
    rng: Rng,
    news: UnboundedReceiver<(usize, News)>,
    sender: UnboundedSender<(usize, News)>,
}

pub(super) struct SeenRun {
    /// The machine that has started or adopted it.
    home: usize,
    pub(super) has_ended: bool,
    /// As its journal last had it. A restored journal may lack it.
    pub(super) state: OpenRun,
}

pub(super) struct Reply {
    /// It ended without an error, or has become a worker.
    pub(super) is_accepted: bool,
    pub(super) stdout: String,
    pub(super) stderr: String,
    /// Empty without one.
    pub(super) error: String,
    pub(super) class: Option<FailureClass>,
    /// What the error advises.
    pub(super) next: String,
}

impl Reply {
    pub(super) fn asks_for_empty_journal(&self) -> bool {
        self.next.contains("adopt into an empty one")
    }

    pub(super) fn is_only_local(&self) -> bool {
        self.stderr.contains(ONLY_LOCAL)
    }

    /// Null if it printed none.
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }
}

impl Play {
    pub(super) fn new(story: &Story, scratch: PathBuf, is_verbose: bool) -> Self {
        let begins_at = story.setting.begins_at;
        let clock = SimClock::new(begins_at, 1.0);
        let start = |index| {
            let shape = story.setting.shape(story.seed.wrapping_add(index as u64 * 7919));
            let sim = Sim::start(shape, Scenario::default(), clock.clone()).unwrap();
            let metadata = json!({"namespace": "default", "name": BALANCER});
            let balancer = json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"member": "in"},
            });
            sim.store().create(&CONFIGMAPS, balancer).unwrap();
            Arc::new(sim)
        };
        let sims: Vec<_> = (0..story.setting.clusters()).map(start).collect();
        create_private(&scratch.join("share"));
        let (sender, news) = mpsc::unbounded_channel();
        Self {
            setting: story.setting.clone(),
            clusters: sims.iter().map(PlayedCluster::new).collect(),
            machines: ["laptop-1", "laptop-2", "bastion"]
                .map(|it| Machine::new(it, &scratch, sims.clone())),
            scratch,
            desk: 0,
            runs: Vec::new(),
            blackouts: Vec::new(),
            processes: Vec::new(),
            is_doubled: false,
            writes: 0,
            approvals: 0,
            openings: 0,
            alarms: [None; 3],
            reconcilers: Vec::new(),
            trouble_until: begins_at,
            has_lost_history: false,
            has_lost_replica: false,
            has_unwitnessed_word: false,
            must_repeat_words: false,
            is_timer_off: false,
            heard_gates: BTreeSet::new(),
            begun: BTreeSet::new(),
            last_resume: (0, 0),
            at_work_since: None,
            next_inspection: begins_at + TimeDelta::minutes(20),
            findings: Vec::new(),
            tally: Tally::default(),
            script: Vec::new(),
            is_verbose,
            seen: BTreeMap::new(),
            rng: Rng::new(story.seed).fork("processes"),
            news,
            sender,
        }
    }

    pub(super) async fn tell(&mut self, story: &Story) {
        if !self.begin().await {
            return;
        }
        for (cue, deed) in &story.events {
            self.await_cue(*cue).await;
            match *deed {
                Deed::Say(verb, cluster) => self.say(verb, cluster).await,
                Deed::SayTwice(verb, cluster) => {
                    self.is_doubled = true;
                    self.say(verb, cluster).await;
                    self.is_doubled = false;
                }
                Deed::Machine(mishap) => self.befall(mishap).await,
                Deed::Neighbour(meddling, cluster) => self.meddle(meddling, cluster).await,
                Deed::Colleague(objection, cluster) => self.object(objection, cluster).await,
                Deed::Follow(visit, cluster) => self.follow(visit, cluster).await,
            }
        }
        self.bring_to_an_end().await;
        self.end_revived_runs().await;
        self.check_the_end().await;
    }

    pub(super) fn now(&self) -> DateTime<Utc> {
        self.clusters[0].sim.clock().now()
    }

    /// Adds a line to the script.
    pub(super) fn write(&mut self, line: &str) {
        let line = line.replace(&format!("{}/", self.scratch.display()), "");
        self.script.push(format!("{}  {line}", self.now().format("%a %T")));
    }

    /// The open run of a cluster in the desk's journal.
    pub(super) fn open_run(&self, cluster: usize) -> Option<&OpenRun> {
        let id = self.clusters[cluster].sim.cluster_id();
        self.open_runs().rfind(|run| run.cluster.as_deref() == Some(id))
    }

    pub(super) fn open_runs(&self) -> impl DoubleEndedIterator<Item = &OpenRun> {
        self.runs.iter().filter(|run| run.ended.is_none())
    }

    pub(super) fn cluster_of(&self, run: &OpenRun) -> Option<usize> {
        let mut clusters = self.clusters.iter();
        clusters.position(|it| run.cluster.as_deref() == Some(it.sim.cluster_id()))
    }

    pub(super) fn processes_on(&self, machine: usize) -> impl Iterator<Item = &Arc<Process>> {
        let machine = &self.machines[machine];
        self.processes.iter().filter(|it| it.is_alive() && Arc::ptr_eq(&it.machine, machine))
    }

    pub(super) fn has_worker(&self, machine: usize) -> bool {
        self.processes_on(machine).any(|it| it.has_worker())
    }

    /// A command in the foreground may have taken the place of a server that was killed.
    pub(super) fn has_server(&self) -> bool {
        self.processes_on(self.desk).any(|it| it.is_server && it.has_worker())
    }

    /// Types a command at the desk.
    pub(super) async fn command(&mut self, words: &[&str]) -> Reply {
        self.command_on(self.desk, words, TimeDelta::zero()).await
    }

    /// Returns when the command has ended, or has had a worker for so long.
    pub(super) async fn command_on(
        &mut self,
        machine: usize,
        words: &[&str],
        working: TimeDelta,
    ) -> Reply {
        self.wake(machine);
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        let line = shlex::try_join(words.iter().map(String::as_str)).unwrap();
        let mut started = Vec::new();
        for _ in 0..=usize::from(std::mem::take(&mut self.is_doubled)) {
            self.write(&format!("{}$ windlass {line}", self.machines[machine].name));
            let news = (machine, self.sender.clone());
            let rng = Rng::new(self.rng.next_u64());
            started.push(Process::spawn(&self.machines[machine], news, &words, rng));
        }
        self.processes.retain(|process| process.is_alive());
        self.processes.extend(started.iter().cloned());
        self.await_commands(&started, working).await;
        let mut reply = Reply {
            is_accepted: false,
            stdout: String::new(),
            stderr: String::new(),
            error: String::new(),
            class: None,
            next: String::new(),
        };
        for process in started {
            let mut state = process.state();
            reply.is_accepted |= state.worker.is_some() || matches!(state.outcome, Some(Ok(_)));
            if let Some(Err(failure)) = &state.outcome {
                reply.error.push_str(&failure.message);
                reply.class = Some(failure.kind);
                reply.next.clone_from(&failure.next);
            }
            self.heed(machine, &state.stderr);
            reply.stderr.push_str(&state.stderr.join("\n"));
            reply.stdout = std::mem::take(&mut state.stdout);
        }
        reply
    }

    async fn await_commands(&mut self, started: &[Arc<Process>], working: TimeDelta) {
        let typed = self.now();
        let mut idle_at = typed;
        while started.iter().any(|it| it.is_alive()) && self.now() < typed + COMMAND_LIMIT {
            if started.iter().any(|it| it.is_alive() && !it.has_worker()) {
                idle_at = self.now();
            } else if self.now() >= idle_at + working {
                break;
            }
            // A paused clock jumps to the next timer even if a socket is ready. Near timers keep
            // those jumps short while a command talks to a worker.
            let tick = ((self.now() - typed) / 20)
                .clamp(TimeDelta::milliseconds(2), TimeDelta::milliseconds(200));
            self.step(self.now() + tick).await;
            if !started.iter().any(|it| it.is_alive() && !it.has_worker()) && working.is_zero() {
                break;
            }
        }
        self.step(self.now()).await;
    }

    /// Lets time pass while no one looks after the runs.
    pub(super) async fn pass(&mut self, time: TimeDelta) {
        let until = self.now() + time;
        while self.now() < until {
            self.step(until).await;
        }
    }

    /// Waits until something happens, at most until then.
    pub(super) async fn step(&mut self, until: DateTime<Utc>) {
        let timers = self.reconcilers.iter().map(|it| it.next_at);
        let timers = timers.chain(self.alarms.into_iter().flatten());
        let due = timers.fold(until.min(self.next_inspection), DateTime::min);
        let clock = self.clusters[0].sim.clock().clone();
        let mut next = tokio::select! {
            biased;
            news = self.news.recv() => news,
            () = clock.sleep_until(due) => None,
        };
        let is_eventful = next.is_some() || self.now() < until;
        let mut changed = BTreeSet::new();
        while let Some((machine, news)) = next {
            if self.hear(machine, news) {
                changed.insert(machine);
            }
            next = self.news.try_recv().ok();
        }
        for machine in changed {
            self.look_at(machine);
        }
        for machine in 0..self.machines.len() {
            if self.alarms[machine].is_some_and(|at| at <= self.now()) {
                self.wake(machine);
            }
        }
        self.reconcile();
        if is_eventful {
            self.watch_pools();
        }
        if self.next_inspection <= self.now() {
            self.next_inspection += TimeDelta::hours(1);
            self.check_window_hooks();
            self.check_rest();
        }
    }

    /// Returns whether the machine's journal may show something new to the person.
    fn hear(&mut self, machine: usize, news: News) -> bool {
        match news {
            News::Wrote => {
                self.writes += 1;
                false
            }
            News::Recorded(record) => self.read(machine, &record),
            News::WorkerStarted => {
                self.look_at(machine);
                if machine == self.desk {
                    self.note_new_worker();
                }
                false
            }
            News::Exited(process) => {
                let state = process.state();
                let mut lines = state.stderr.clone();
                self.heed(machine, &lines);
                lines.retain(|line| self.is_verbose || tells_of_repair(line));
                if let Some(Err(failure)) = &state.outcome {
                    lines.push(format!("error: {}; next: {}", failure.message, failure.next));
                }
                for line in lines.iter().flat_map(|lines| lines.lines()) {
                    self.write(&format!("  # {line}"));
                }
                true
            }
        }
    }

    /// The first person reads the warnings on her laptops.
    fn heed(&mut self, machine: usize, lines: &[String]) {
        if machine == BASTION {
            return;
        }
        let says = |words: &str| lines.iter().any(|it| it.contains(words));
        self.has_unwitnessed_word |= says(ONLY_LOCAL);
        self.must_repeat_words |= says("the replica lacks what the cluster's lease knows");
    }

    fn read(&mut self, machine: usize, record: &Record) -> bool {
        assert!(record.seq < MOST_EVENTS, "a run loops: {record:?}");
        if self.is_verbose {
            let text: String = format!("{:?}", record.event).chars().take(260).collect();
            self.write(&format!("    # {:#} {text}", record.run));
        }
        self.note_first_step(machine, record);
        self.note_gate(machine, record);
        self.note_held_pool(machine, record);
        let is_driven =
            matches!(record.event, Event::RunResumed { .. } | Event::ActivityScheduled { .. });
        let is_awaited = self.clusters.iter().any(|it| it.exposure.is_forgotten);
        if is_driven && is_awaited && machine == self.desk {
            self.look_at(machine);
            let mut clusters = self.clusters.iter_mut();
            if let Some(cluster) = clusters.find(|it| it.run == Some(record.run)) {
                cluster.note_driven();
            }
        }
        if let Event::SignalAwaited { signal, .. } = &record.event {
            return signal == windlass_workflows::WINDOW_SIGNAL;
        }
        record.event.ends_run()
            || matches!(
                record.event,
                Event::RunStarted { .. }
                    | Event::GateOpened { .. }
                    | Event::RunParked { .. }
                    | Event::RunPaused { .. }
            )
    }

    /// If two laptops each start a run, one waits for the other's lease. A ledger has one run at a
    /// time, so there it starts with its first step.
    fn note_first_step(&mut self, machine: usize, record: &Record) {
        let is_step = matches!(record.event, Event::ActivityScheduled { .. });
        if !is_step || !self.begun.insert(record.run) || self.clusters.len() > 1 {
            return;
        }
        let other = self.clusters[0].run.filter(|run| *run != record.run);
        if other.is_some_and(|run| self.seen[&run].has_ended)
            && self.seen.remove(&record.run).is_some()
        {
            self.look_at(machine);
        }
    }

    /// A worker that is killed may not have told of its last records, and an adopter's first ones
    /// come before the run is known to be its own.
    pub(super) fn note_unheard_gates(&mut self) {
        let Ok(journal) = JournalView::open(&self.machines[self.desk].journal()) else {
            return;
        };
        for run in journal.open_runs().runs {
            for record in journal.records_of(run.run) {
                self.note_gate(self.desk, &record.unwrap());
            }
        }
    }

    fn note_gate(&mut self, machine: usize, record: &Record) {
        let (run, Event::GateOpened { gate, text, .. }) = (record.run, &record.event) else {
            return;
        };
        match self.seen.get(&run) {
            None => self.look_at(machine),
            // A worker that wakes up after an adoption asks only its own journal.
            Some(seen) if seen.home != machine => return,
            Some(_) => {}
        }
        if !self.heard_gates.insert((run, record.seq, record.at)) {
            return;
        }
        let Some(cluster) = self.clusters.iter_mut().find(|it| it.run == Some(run)) else {
            return;
        };
        if cluster.approves_plan {
            let journal = JournalView::open(&self.machines[machine].journal()).unwrap();
            // A server gets the plan after the start, and its run may reach a first gate before.
            let plan = journal.plan_of(run);
            cluster.approves_plan = plan.is_none();
            for gate in plan.map_or_else(|| vec![gate.clone()], |plan| plan.gates()) {
                cluster.say(Word::Approve(gate));
            }
        }
        let gate = gate.to_owned();
        let text = text.to_owned();
        cluster.ledger.see(&*cluster.sim, Fact::Asked { gate, text });
    }

    /// Notes the runs that have ended or begun.
    pub(super) fn look_at(&mut self, machine: usize) {
        let Ok(journal) = JournalView::open(&self.machines[machine].journal()) else {
            return;
        };
        let mut runs = journal.runs().runs;
        runs.retain(|run| self.seen.get(&run.run).is_none_or(|it| it.home == machine));
        for run in &runs {
            let is_new = !self.seen.contains_key(&run.run);
            let seen = self.seen.entry(run.run).or_insert(SeenRun {
                home: machine,
                has_ended: false,
                state: run.clone(),
            });
            seen.state.clone_from(run);
            let ends = run.ended.is_some() && !std::mem::replace(&mut seen.has_ended, true);
            if is_new && machine != self.desk {
                self.move_desk(machine);
            }
            let start = self.setting.start(self.typed_blackouts());
            let Some(index) = self.cluster_of(run) else {
                continue;
            };
            let cluster = &mut self.clusters[index];
            let now = cluster.sim.clock().now();
            if ends && let Some(span) = cluster.exposure.spans.get_mut(&run.run) {
                let ahead = self.machines[machine].state().skew.max(TimeDelta::zero());
                span.end = now.min(run.last_at.to_datetime() - ahead);
            }
            if is_new {
                cluster.run = Some(run.run);
                cluster.approved_ahead.clear();
                cluster.has_colleagues_pause &= !cluster.is_requested;
                cluster.note_excused(now);
                let is_unattended = !std::mem::take(&mut cluster.is_requested);
                cluster.say(Word::Start(Start { is_unattended, ..start }));
                cluster.approves_plan = self.setting.approves_all;
            }
            if ends && cluster.run == Some(run.run) {
                let left: Vec<String> = run.held.keys().cloned().collect();
                cluster.ledger.see(&*cluster.sim, Fact::Ended { left });
            }
            if ends {
                let status = windlass_engine::view::RunStatus::of(run);
                self.write(&format!("# run {:#} is {status}", run.run));
            }
        }
        if machine == self.desk {
            self.runs = runs;
        }
    }

    /// A run that `recover` has ended stays open in its replica, and `adopt` brings it back paused.
    /// The story no longer follows it, but the last checks are about runs that have ended.
    async fn end_revived_runs(&mut self) {
        let desk = self.desk;
        let Ok(journal) = JournalView::open(&self.machines[desk].journal()) else {
            return;
        };
        let mut revived = journal.open_runs().runs;
        drop(journal);
        revived.retain(|run| {
            let seen = self.seen.get(&run.run);
            run.paused.is_some() && seen.is_some_and(|it| it.has_ended && it.home != desk)
        });
        for run in revived {
            let id = format!("{:#}", run.run);
            self.command(&["cancel", &id]).await;
            self.command(&["resume", &id]).await;
            self.pass(TimeDelta::minutes(30)).await;
        }
    }

    /// The open runs go on in the journal of this machine.
    pub(super) fn note_adoption(&mut self, machine: usize) {
        // A backup may have opened a run again that has ended.
        let open = self.seen.values_mut().filter(|it| it.state.ended.is_none());
        open.for_each(|it| it.home = machine);
        self.move_desk(machine);
        self.look_at(machine);
        self.note_unheard_gates();
        self.clusters.iter_mut().for_each(PlayedCluster::note_driven);
        self.note_new_worker();
    }

    pub(super) fn move_desk(&mut self, machine: usize) {
        self.desk = machine;
        self.note_lost_history();
        self.at_work_since = None;
    }

    /// An approval in advance also answers a gate that opens again because its opening was lost.
    pub(super) fn note_lost_history(&mut self) {
        self.has_lost_history = true;
        self.must_repeat_words |= self.has_unwitnessed_word;
        for cluster in self.clusters.iter_mut().filter(|it| it.run.is_some()) {
            cluster.approves_plan = self.setting.approves_all;
            for gate in cluster.approved_ahead.clone() {
                cluster.say(Word::Approve(gate));
            }
        }
    }

    /// The desk's journal is gone, or is back from a backup.
    pub(super) fn note_lost_journal(&mut self) {
        self.note_lost_history();
        for cluster in &mut self.clusters {
            cluster.exposure.is_forgotten = true;
        }
    }
}

/// A story sees only the records of a worker, so the script keeps what a command puts right first.
fn tells_of_repair(line: &str) -> bool {
    let signs = ["VM of node", "is paused again", "this journal lacks", "that run is lost"];
    signs.iter().any(|sign| line.contains(sign))
}
