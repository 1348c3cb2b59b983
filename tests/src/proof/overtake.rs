//! The runner dies in a wait, people carry on by hand or go back, and someone resumes the run.
//!
//! The run's own future plays the people: it is driven on, and its journal is then cut back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};
use windlass_engine::control::Action;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{CommandId, Effect, Event, Record};
use windlass_judge::Evidence;
use windlass_sim::disruption::Kind;
use windlass_sim::{AuditRecord, Sim};

use super::{Baseline, HOUR, Proof, reject_open_gates};
use crate::fixture::{RunOutcome, TestCluster};
use crate::sample::prove_fewer_cases;

/// A step that takes this long is a wait. In a shorter run, every step is.
const SHORTEST_WAIT: Duration = Duration::from_secs(5);

/// What people do while the runner is dead.
#[derive(Clone, Copy, PartialEq)]
enum People {
    /// They do what the run would have done up to this append.
    GoOn(u64),
    Finish,
    /// They revert what a cancel at this append reverts.
    Revert(u64),
    /// They finish, and then run the opposite workflow.
    GoBack,
}

/// A gate, or a step that takes time.
#[derive(Clone)]
pub(super) struct Wait {
    /// The name of the gate or activity.
    name: String,
    /// How many earlier gates or steps have that name.
    nth: usize,
    /// The journal's appends at the start of the step. A gate has none, as it is approved in advance.
    appends: Option<u64>,
    /// How many steps that write have begun by then.
    writes: usize,
}

/// People overtake the run in each kind of wait, and it is resumed an hour later. It completes, or
/// it is held and a cancel ends it. Nothing is disrupted more often than in the baseline.
pub fn overtake_every_wait(proof: &Proof) {
    let baseline = proof.baseline();
    assert!(!baseline.waits.is_empty(), "the run has no wait");
    prove_fewer_cases(cases(proof, &baseline.waits), async |what, (wait, people)| {
        let (mut cluster, _) = proof.set_up().await;
        let history = people.work(proof, &mut cluster).await;
        let kept = wait.records_until(&history);
        cluster.journal = MemoryJournal::truncated(&history, kept);
        let clock = cluster.sim.clock();
        clock.sleep(HOUR).await;

        let mut done = disruptions(&cluster.sim);
        let resumed = clock.now();
        if matches!(people, People::Revert(_) | People::GoBack) {
            // What people have undone is still the run's to do, but not what it had done itself.
            done.retain(|(at, _)| *at <= history[kept - 1].at.to_datetime());
        }
        let limit = baseline.duration + 12 * HOUR;
        let driven = tokio::time::timeout(limit, proof.go_on_with_approvals(&cluster)).await;
        let outcome = cluster.ending();
        let mut said = format!("{outcome:?}: {}", cluster.last_failure());
        if let RunOutcome::AtGates(gates) = &outcome {
            said += &cluster.gate_text(&gates[0]);
        }
        assert!(driven.is_ok(), "{what}: it waits on: {said}");
        if !has_ended(&cluster) {
            cancel(&cluster).await;
        }
        clock.sleep(HOUR / 4).await;

        let mut new = disruptions(&cluster.sim);
        new.retain(|(at, _)| *at >= resumed);
        let extra = beyond(&baseline, &done, &new);
        assert!(extra.is_empty(), "{what}: again {extra:?}: {outcome:?}");
        let is_sound = matches!(outcome, RunOutcome::Completed | RunOutcome::Held(_));
        assert!(is_sound, "{what}: {said}");
        assert!(
            has_ended(&cluster),
            "{what}: {outcome:?}, and after a cancel {:?}",
            cluster.ending()
        );
    });
}

fn has_ended(cluster: &TestCluster) -> bool {
    cluster.state().is_some_and(|run| run.ended.is_some())
}

async fn cancel(cluster: &TestCluster) {
    let sent = cluster.send(Action::Cancel).expect("the journal works");
    sent.expect("the run is open");
    cluster.resume(None).await.expect("the worker runs");
    reject_open_gates(cluster).await;
}

fn cases<'a>(proof: &Proof, waits: &'a [Wait]) -> Vec<(String, (&'a Wait, People))> {
    let mut cases = Vec::new();
    let mut kinds = BTreeSet::new();
    for wait in waits.iter().filter(|wait| kinds.insert(&wait.name)) {
        let mut add = |deed: &str, people| {
            cases.push((format!("at {}, people {deed}", wait.name), (wait, people)));
        };
        let mut later = waits.iter().filter(|next| next.writes > wait.writes);
        if let Some((next, appends)) = later.find_map(|it| Some((&it.name, it.appends?))) {
            add(&format!("go on to {next}"), People::GoOn(appends));
        }
        add("finish", People::Finish);
        if let Some(appends) = wait.appends
            && wait.writes > 0
        {
            add("revert", People::Revert(appends));
            if proof.hooks.opposite.is_some() {
                add("go back", People::GoBack);
            }
        }
    }
    cases
}

impl People {
    /// Returns the run's history, as far as they have followed it.
    async fn work(self, proof: &Proof, cluster: &mut TestCluster) -> Vec<Record> {
        let crash_after = match self {
            Self::GoOn(appends) | Self::Revert(appends) => Some(appends),
            Self::Finish | Self::GoBack => None,
        };
        proof.start(cluster, crash_after, None).await;
        let history = cluster.history();
        match self {
            Self::GoOn(_) => {}
            Self::Finish => cluster.assert_completed(),
            Self::Revert(_) => cancel(cluster).await,
            Self::GoBack => {
                let back = proof.hooks.opposite.expect("the case has one")();
                let run = cluster.complete_another(back.workflow, &back.input, &back.approvals);
                run.await;
            }
        }
        history
    }
}

impl Wait {
    /// The waits of an undisturbed run. `appends` has the journal's appends at the start of each step.
    pub(super) fn all(history: &[Record], appends: &BTreeMap<CommandId, u64>) -> Vec<Self> {
        let mut waits = Vec::new();
        let mut writes = 0;
        let length = history[history.len() - 1].at.since(history[0].at);
        for (index, record) in history.iter().enumerate() {
            let Some(name) = name_of(record) else {
                continue;
            };
            let mut began = None;
            if let Event::ActivityScheduled { command, class, .. } = &record.event {
                writes += usize::from(*class != Effect::Observe);
                let end = history[index..].iter().find(|it| {
                    matches!(&it.event, Event::ActivityCompleted { command: done, .. } if done == command)
                });
                let took = end.map(|end| end.at.since(record.at));
                if took < Some(SHORTEST_WAIT) && length >= SHORTEST_WAIT {
                    continue;
                }
                began = appends.get(command).copied();
            }
            let earlier = history[..index].iter().filter_map(name_of);
            waits.push(Self {
                name: name.to_owned(),
                nth: earlier.filter(|it| *it == name).count(),
                appends: began,
                writes,
            });
        }
        waits
    }

    /// How many records a runner that died in this wait has left.
    fn records_until(&self, history: &[Record]) -> usize {
        let mut named = (0..history.len()).filter(|at| name_of(&history[*at]) == Some(&self.name));
        named.nth(self.nth).expect("the run has reached the wait") + 1
    }
}

fn name_of(record: &Record) -> Option<&str> {
    if let Event::ActivityScheduled { activity: name, .. } | Event::GateOpened { gate: name, .. } =
        &record.event
    {
        return Some(name);
    }
    None
}

/// When something was disrupted, and a name for that which is the same in every run.
pub(super) type Disrupted = (DateTime<Utc>, String);

/// The `new` disruptions that, with those `done` before, are more frequent than in the baseline.
fn beyond<'a>(baseline: &Baseline, done: &[Disrupted], new: &'a [Disrupted]) -> BTreeSet<&'a str> {
    let count = |all: &[Disrupted], name: &str| all.iter().filter(|it| it.1 == name).count();
    new.iter()
        .map(|(_, name)| name.as_str())
        .filter(|name| count(done, name) + count(new, name) > count(&baseline.disruptions, name))
        .collect()
}

/// All that has taken a node, a control plane or a database member out of service, or moved data.
pub(super) fn disruptions(sim: &Sim) -> Vec<Disrupted> {
    let evidence = Evidence::of(sim);
    let mut all = Vec::new();
    for one in evidence.disruptions {
        // A hosted cluster's new nodes have random names.
        let subject = one.hosted.map_or(one.node, |_| one.pool);
        if let Kind::OperatorUpdate(csvs) = &one.kind {
            all.extend(csvs.split(", ").map(|csv| (one.at, csv.to_owned())));
        } else if let Kind::PowerOff(_) = one.kind {
            all.push((one.at, format!("PowerOff {subject}")));
        } else {
            all.push((one.at, format!("{:?} {subject}", one.kind)));
        }
    }
    for (at, _) in evidence.kicks {
        all.push((at, "kick".to_owned()));
    }
    for write in evidence.audit.iter().filter(|write| write.code < 300) {
        all.extend(disruption_by(write).map(|name| (write.at, name)));
    }
    all
}

/// For the disruptions that the simulator does not list.
fn disruption_by(write: &AuditRecord) -> Option<String> {
    const VITAL: [&str; 4] = ["/pods", "/persistentvolumeclaims", "/hostedclusters", "/nodepools"];
    let (path, query) = write.path.split_once('?').unwrap_or((&write.path, ""));
    let (collection, name) = path.rsplit_once('/')?;
    let sets = |field: &str| match write.body.as_array() {
        Some(operations) => operations
            .iter()
            .find(|it| it["op"] != "test" && it["path"] == field)
            .map(|it| &it["value"]),
        None => write.body.pointer(field),
    };
    if write.verb == "delete" {
        let is_vital = VITAL.iter().any(|it| collection.ends_with(it));
        (is_vital && !path.contains("windlass")).then(|| format!("delete in {collection}"))
    } else if sets("/spec/replicas").is_some_and(|replicas| replicas == 0) {
        Some(format!("stop {path}"))
    } else if sets("/metadata/annotations/hypershift.openshift.io~1restart-date").is_some() {
        Some(format!("restart {name}"))
    } else {
        query.contains("command=mv&").then(|| "move data".to_owned())
    }
}
