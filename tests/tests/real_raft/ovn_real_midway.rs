//! Other members are killed, hung or partitioned during a replacement on real Raft. The run changes
//! no voter, reports what it is waiting for, and continues when they recover. Skipped with a notice
//! if there are no database servers.
//!
//! Catches: the quorum guard and the wait for members are missing. Also fails if a member is
//! partitioned within an election timer of the next step, which is undetectable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use chrono::{DateTime, TimeDelta, Utc};
use futures::FutureExt as _;
use parking_lot::Mutex;
use windlass_engine::{AttemptHook, AttemptInfo, Before};
use windlass_sim::ovn_central::{Database, KubeOvn};
use windlass_sim::{Audit, SimClock};
use windlass_tests::RunOutcome;
use windlass_tests::raft::until;
use windlass_tests::real::{Case, LeavingMember, RealOvnHarness, try_all};

/// The kubelet's delay before restarting a killed server: the minimum downtime.
const DEAD_FOR: Duration = Duration::from_secs(6);

/// How long a hang or partition lasts after the run reports it.
const HELD_FOR: Duration = Duration::from_secs(3);

/// More than an election timer.
const UNHEARD_AFTER: Duration = Duration::from_millis(1_500);

/// The fault injected into another member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MemberFault {
    /// Its servers are killed; the kubelet starts them again.
    Kill,
    /// Its servers are frozen.
    Hang,
    /// It drops all Raft traffic but responds to everything else.
    CutOff,
}

/// The injection point: right before this step's first attempt, after this many accepted kicks.
#[derive(Clone, Copy)]
struct Moment {
    step: &'static str,
    kicks: usize,
}

const AFTER_THE_FIRST_KICK: Moment = Moment { step: "await-ovn-members", kicks: 1 };
const BEFORE_THE_POD_GOES: Moment = Moment { step: "remove-central-pod", kicks: 2 };
const BEFORE_THE_PATCH: Moment = Moment { step: "set-central-members", kicks: 2 };

const NO_LEADER: &str = "the northbound database has had no leader";
const SILENT: &str = "does not answer";

/// Injects a fault into a member at a given point.
struct InjectFault {
    moment: Moment,
    blow: MemberFault,
    node: &'static str,
    kube_ovn: KubeOvn,
    clock: SimClock,
    struck: AtomicBool,
    at: Mutex<Option<DateTime<Utc>>>,
}

impl AttemptHook for InjectFault {
    fn before(&self, info: &AttemptInfo) -> Before {
        let now = info.activity == self.moment.step
            && self.kube_ovn.accepted_kicks().len() == self.moment.kicks;
        if now && !self.struck.swap(true, Ordering::Relaxed) {
            *self.at.lock() = Some(self.clock.now());
            self.set(true);
            if self.blow == MemberFault::CutOff {
                // A member seen within an election timer is indistinguishable from a live one.
                std::thread::sleep(UNHEARD_AFTER);
            }
        }
        Before::Proceed
    }
}

impl InjectFault {
    fn set(&self, on: bool) {
        match self.blow {
            MemberFault::Hang => self.kube_ovn.suspend(self.node, on),
            MemberFault::Kill if !on => {}
            MemberFault::Kill => {
                for database in Database::BOTH {
                    self.kube_ovn.crash(self.node, database);
                }
            }
            MemberFault::CutOff => {
                for database in Database::BOTH {
                    self.cut(database, on);
                }
            }
        }
    }

    /// Uses a separate runtime, to block the worker until it is done.
    fn cut(&self, database: Database, on: bool) {
        // A new failure test replaces the previous one; this one only delays elections slightly.
        let test = if on { "stop-raft-rpc" } else { "delay-election" };
        let words = ["ovn-appctl", "-t", database.control(), "cluster/failure-test", test];
        let output = std::thread::scope(|scope| {
            let run = || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime
                    .expect("a runtime can be built")
                    .block_on(self.kube_ovn.exec(self.node, &words))
            };
            scope.spawn(run).join().expect("it does not panic")
        });
        assert!(output.is_some_and(|output| output.code == 0), "a server can be cut off");
    }

    fn at(&self) -> Option<DateTime<Utc>> {
        *self.at.lock()
    }
}

/// The changes and kicks in a time range.
fn acts(
    audit: &Audit,
    kube_ovn: &KubeOvn,
    from: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Vec<String> {
    let within = |at: DateTime<Utc>| from <= at && at < until;
    let written =
        audit.records().into_iter().filter(|record| record.code < 300 && within(record.at));
    let written = written.filter(|record| !record.path.contains("selfsubjectaccessreview"));
    let kicked = kube_ovn.kicks().into_iter().filter(|kick| within(kick.at));
    let written = written.map(|record| format!("{} {}", record.verb, record.path));
    written.chain(kicked.map(|kick| format!("kick of {} in {}", kick.server, kick.pod))).collect()
}

/// Replaces a follower while another member fails. During the fault, the run must report what it is
/// waiting for and that member's state.
async fn exchange_with_fault(
    moment: Moment,
    blow: MemberFault,
    node: &'static str,
    reason: &str,
    member_state: &str,
) -> Result<()> {
    let Some(real) = RealOvnHarness::start_with(LeavingMember::Follower, DEAD_FOR)
        .await
        .context("the cluster")?
    else {
        return Ok(());
    };
    let kube_ovn = real.kube_ovn().clone();
    let clock = real.cluster.sim.clock().clone();
    let struck = AtomicBool::new(false);
    let at = Mutex::default();
    let strike = Arc::new(InjectFault { moment, blow, node, kube_ovn, clock, struck, at });
    let watched = watch(&real, &strike, reason, member_state);
    let (driven, watched) =
        tokio::join!(real.drive(real.cluster.journal.reopen(), Some(strike.clone())), watched);
    watched?;
    ensure!(
        driven? == RunOutcome::Completed,
        "{:?}: {}",
        real.cluster.ending(),
        real.cluster.last_failure()
    );
    real.verify().await
}

async fn watch(
    real: &RealOvnHarness,
    strike: &InjectFault,
    reason: &str,
    member_state: &str,
) -> Result<()> {
    let clock = real.cluster.sim.clock();
    let started = until("the blow", async || strike.at().context("nothing happened")).await?;
    let address = real.address_of(strike.node)?;
    until("the run to say what it waits for", async || {
        let output = real.cluster.progress().await;
        let of_member = |output: &String| {
            output.split("; ").any(|part| part.contains(&address) && part.contains(member_state))
        };
        let fits = |output: &String| output.contains(reason) && of_member(output);
        ensure!(output.iter().any(fits), "of {address} it says {output:?}");
        Ok(())
    })
    .await?;
    let back = if strike.blow == MemberFault::Kill {
        started + TimeDelta::from_std(DEAD_FOR.mul_f64(clock.speed()))?
    } else {
        tokio::time::sleep(HELD_FOR).await;
        let back = clock.now();
        strike.set(false);
        back
    };
    clock.sleep_until(back).await;
    let acts = acts(real.cluster.sim.audit(), real.kube_ovn(), started, back);
    ensure!(acts.is_empty(), "while a voter was away: {acts:?}");
    Ok(())
}

const CASES: [Case; 5] = [
    ("a follower is killed after the first kick", || {
        exchange_with_fault(
            AFTER_THE_FIRST_KICK,
            MemberFault::Kill,
            "control-plane-1",
            NO_LEADER,
            SILENT,
        )
        .boxed_local()
    }),
    ("the leader is killed before the pod goes", || {
        exchange_with_fault(
            BEFORE_THE_POD_GOES,
            MemberFault::Kill,
            "control-plane-0",
            "it is not safe to delete the pod",
            SILENT,
        )
        .boxed_local()
    }),
    ("the leader is killed before the patch", || {
        exchange_with_fault(
            BEFORE_THE_PATCH,
            MemberFault::Kill,
            "control-plane-0",
            "it is not safe to restart the members",
            SILENT,
        )
        .boxed_local()
    }),
    ("a follower hangs after the first kick", || {
        exchange_with_fault(
            AFTER_THE_FIRST_KICK,
            MemberFault::Hang,
            "control-plane-1",
            NO_LEADER,
            SILENT,
        )
        .boxed_local()
    }),
    ("a follower is cut off after the first kick", || {
        exchange_with_fault(
            AFTER_THE_FIRST_KICK,
            MemberFault::CutOff,
            "control-plane-1",
            NO_LEADER,
            "has lost its connection",
        )
        .boxed_local()
    }),
];

#[test]
fn nothing_changes_while_a_voter_is_down() -> Result<()> {
    try_all(&CASES)
}
