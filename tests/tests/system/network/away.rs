//! The worker loses its network path to the API for any period between the first reboot request and
//! the end of the reboot wait. Every node reboots into the new plugin once, whichever responses
//! arrive and when.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use windlass_engine::journal::{
    Journal, JournalError, MemoryJournal, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{Event, NewEvent, Record, RunId};
use windlass_sim::Scenario;
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_tests::migration::{assert_each_rebooted, assert_migrated, to_ovn};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

/// API outage lengths, in minutes.
const STRETCHES: [u64; 3] = [2, 20, 50];

/// A worker that can't connect exits immediately and is restarted.
const BETWEEN_STARTS: Duration = Duration::from_secs(60);

/// Enough for an hour and a half.
const MAX_STARTS: usize = 90;

/// A callback for each append and its number.
type Listener = Arc<dyn Fn(u64, &[NewEvent]) + Send + Sync>;

/// An in-memory journal that reports its appends.
struct ObservedJournal {
    journal: MemoryJournal,
    listener: Listener,
}

impl Journal for ObservedJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        self.journal.append(events)?;
        (self.listener)(self.journal.appends(), events);
        Ok(())
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.journal.runs()
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        self.journal.replay(run, each)
    }

    fn note(&mut self, note: OperationalNote) {
        self.journal.note(note);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.journal.notes(run)
    }

    fn incarnation(&self) -> u64 {
        self.journal.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        self.journal.recovery()
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Box::new(self.journal).close()
    }
}

async fn begin(cluster: &TestCluster, listener: Listener) -> anyhow::Result<()> {
    let proof = to_ovn();
    let journal = ObservedJournal { journal: cluster.journal.reopen(), listener };
    cluster
        .drive(
            Box::new(journal),
            Some(cluster.creation(&proof.input, &proof.approvals).await?),
            None,
        )
        .await
}

/// Reboot requests run concurrently, each a second slower than the last, so the outage can start
/// between any two.
fn test_cluster() -> TestCluster {
    let proof = to_ovn();
    let nodes = ["worker-0", "worker-1", "master-0", "master-1", "master-2"];
    let slow = nodes.into_iter().zip(1_u8..).map(|(node, seconds)| ApiFault {
        on: Match {
            verbs: vec![Verb::Get],
            resource: Some("nodes".to_owned()),
            name: Some(node.to_owned()),
            ..Match::default()
        },
        when: FaultTrigger::default(),
        effect: FaultEffect::Delay { seconds: f64::from(seconds) },
    });
    TestCluster::new(
        proof.workflow,
        proof.shape,
        Scenario { api: slow.collect(), ..Scenario::default() },
    )
}

/// An undisturbed run's appends, from the first reboot request to the last confirmed reboot.
fn appends_during_outage() -> Vec<u64> {
    let heard: Arc<Mutex<Vec<(u64, bool, bool)>>> = Arc::default();
    let listener: Listener = {
        let heard = heard.clone();
        Arc::new(move |append, events| {
            let arms = |event: &NewEvent| matches!(&event.event, Event::ActivityScheduled { activity, .. } if activity == "arm-reboot");
            let seen = |event: &NewEvent| matches!(&event.event, Event::ActivityCompleted { output, .. } if output.to_string().contains("have rebooted and are ready"));
            let entry = (append, events.iter().any(arms), events.iter().any(seen));
            heard.lock().push(entry);
        })
    };
    on_paused_time(async {
        let cluster = test_cluster();
        begin(&cluster, listener).await.expect("the worker runs");
        cluster.assert_completed();
        assert_migrated(&cluster);
    });
    let heard = heard.lock().clone();
    let first = heard.iter().find(|(_, arms, _)| *arms).expect("hosts are told").0;
    let last = heard.iter().find(|(_, _, seen)| *seen).expect("the reboots are seen").0;
    (first..=last).collect()
}

/// The worker's fate during the outage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Worker {
    Lives,
    /// It dies midway, and its successors fail to connect.
    DiesInTheMiddle,
    /// It dies as the outage starts, with its last effect unrecorded.
    DiesFirst,
}

/// Starts an API outage of `minutes` at this append.
fn away(append: u64, minutes: u64, worker: Worker) {
    let what =
        format!("{minutes} min without an API from append {append} on, the worker {worker:?}");
    let stretch = Duration::from_secs(minutes * 60);
    on_paused_time(async {
        let cluster = test_cluster();
        match worker {
            Worker::Lives => {
                begin(&cluster, cut(&cluster, append, stretch)).await.expect("the worker runs");
            }
            Worker::DiesInTheMiddle => {
                let died = async {
                    while cluster.journal.appends() < append {
                        tokio::time::sleep(Duration::from_secs(1)).await;
                    }
                    tokio::time::sleep(stretch / 2).await;
                };
                tokio::select! {
                    driven = begin(&cluster, cut(&cluster, append, stretch)) => driven.expect("the worker runs"),
                    () = died => {}
                }
            }
            Worker::DiesFirst => {
                let proof = to_ovn();
                cluster
                    .start(&proof.input, &proof.approvals, Some(append), None)
                    .await
                    .expect("the worker runs");
                cut(&cluster, 0, stretch)(0, &[]);
            }
        }
        resume_until_connected(&cluster, &what).await;
        assert_eq!(cluster.ending(), RunOutcome::Completed, "{what}: {}", cluster.last_failure());
        assert_migrated(&cluster);
        assert_each_rebooted(&cluster.sim, 2, &what);
        assert_one_reboot_request(&cluster, &what);
    });
}

/// Takes the API down at an append, and restores it later.
fn cut(cluster: &TestCluster, append: u64, stretch: Duration) -> Listener {
    let service = cluster.sim.service();
    let runtime = Handle::current();
    Arc::new(move |number, _| {
        if number != append {
            return;
        }
        service.cut_off(true);
        let service = service.clone();
        runtime.spawn(async move {
            tokio::time::sleep(stretch).await;
            service.cut_off(false);
        });
    })
}

/// Restarts workers through the outage until one connects, unless the run has ended.
async fn resume_until_connected(cluster: &TestCluster, what: &str) {
    if cluster.ending() == RunOutcome::Completed {
        return;
    }
    for started in 0..MAX_STARTS {
        if cluster.resume(None).await.is_ok() {
            assert!(started > 0, "{what}: it was resumed with the API away");
            return;
        }
        tokio::time::sleep(BETWEEN_STARTS).await;
    }
    unreachable!("{what}: no worker ever connects")
}

/// Asserts that each host got only one reboot unit, despite retries.
fn assert_one_reboot_request(cluster: &TestCluster, what: &str) {
    let records = cluster.sim.audit().records();
    let acts: Vec<&str> = records
        .iter()
        .map(|record| record.path.as_str())
        .filter(|path| path.contains("systemd-run"))
        .collect();
    let units: BTreeSet<&str> = acts
        .iter()
        .filter_map(|path| path.split("command=--unit%3D").nth(1)?.split('&').next())
        .collect();
    assert_eq!(units.len(), cluster.sim.reboot_counts().len(), "{what}: {acts:?}");
    assert!(records.iter().all(|record| !record.path.contains("command=shutdown")), "{what}");
}

/// Catches: a reboot request or the post-reboot health check opens a gate after ten or thirty
/// minutes; a reboot request omits the boot id.
#[test]
fn survives_any_api_outage_between_arm_and_verify() {
    let appends = appends_during_outage();
    assert!(appends.len() > 5, "five hosts are told and waited for: {appends:?}");
    let cases = appends.iter().flat_map(|append| STRETCHES.map(|minutes| (*append, minutes)));
    for (append, minutes) in windlass_tests::sample_of_cases(cases) {
        for worker in [Worker::Lives, Worker::DiesInTheMiddle, Worker::DiesFirst] {
            away(append, minutes, worker);
        }
    }
}

/// Catches: host addresses are not saved beforehand; the check is skipped.
#[test]
fn hosts_are_checked_during_the_api_outage() {
    on_paused_time(async {
        let cluster = test_cluster();
        begin(&cluster, Arc::new(|_, _| ())).await.expect("the worker runs");
        let log = cluster.progress_log();
        let looks: Vec<&String> = log
            .iter()
            .filter(|text| text.starts_with("the API server has been unreachable for"))
            .collect();
        assert!(
            looks.iter().any(|text| text.contains("of 5 hosts")
                && text.contains(" of 3 on 6443; not answering: ")),
            "{log:?}"
        );
        assert!(looks.iter().any(|text| text.contains("none of 5 hosts answers")), "{log:?}");
    });
}
