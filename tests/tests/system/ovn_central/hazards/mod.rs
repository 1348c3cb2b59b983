//! Every simulated ovn-central hazard against the membership change it threatens. Each is refused
//! up front, stopped by a guard, or reported and waited out. The run itself must never cause harm.

mod cases;
mod installations;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cases::Change::Add;
use cases::Expected::{Asks, Parks, Passes, Refused, Stopped, Waits};
use cases::Onset::{AfterMinutes, Before as Right};
use cases::{Case, MemberFault, cases};
use serde_json::Value;
use windlass_engine::{AttemptHook, AttemptInfo, Before};
use windlass_sim::hazards::{self, KUBE_OVN};
use windlass_sim::ovn_central::KubeOvn;
use windlass_sim::store::resources::PODS;
use windlass_sim::{ClusterShape, Scenario, SimClock};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

/// Injects a self-clearing fault right before an attempt.
struct InjectFault {
    activity: &'static str,
    left: AtomicUsize,
    trouble: MemberFault,
    ovn: KubeOvn,
    clock: SimClock,
}

impl AttemptHook for InjectFault {
    fn before(&self, info: &AttemptInfo) -> Before {
        if info.activity != self.activity || self.left.fetch_sub(1, Ordering::Relaxed) != 1 {
            return Before::Proceed;
        }
        let MemberFault { nodes, what, minutes } = self.trouble;
        for node in nodes {
            what(&self.ovn, node, true);
        }
        if let Some(minutes) = minutes {
            let ovn = self.ovn.clone();
            let clock = self.clock.clone();
            tokio::spawn(async move {
                clock.sleep(Duration::from_secs(60 * minutes)).await;
                for node in nodes {
                    what(&ovn, node, false);
                }
            });
        }
        Before::Proceed
    }
}

/// Nodes in the test cluster.
const NODES: usize = 5;

/// A case and its test cluster.
struct HazardTrial<'a> {
    case: &'a Case,
    cluster: TestCluster,
}

impl<'a> HazardTrial<'a> {
    fn set(case: &'a Case) -> Self {
        let mut shape = ClusterShape::default().with_nodes("3+2").expect("node counts");
        let hazard = hazards::numbered(case.hazard).expect("a hazard of that number");
        let of_its_own = matches!(case.shows, AfterMinutes(_));
        (hazard.apply)(&mut shape);
        let scenario = if of_its_own {
            (hazard.scenario)().resolved(&shape).expect("nodes of this cluster")
        } else {
            Scenario::calm()
        };
        Self { case, cluster: TestCluster::new(case.change.workflow(), shape, scenario) }
    }

    fn ovn(&self) -> &KubeOvn {
        self.cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
    }

    async fn advance_minutes(&self, minutes: u64) {
        self.cluster.sim.clock().sleep(Duration::from_secs(60 * minutes)).await;
    }

    /// Starts the run and drives it as far as it goes.
    async fn run(&self) -> RunOutcome {
        let hook = match self.case.shows {
            AfterMinutes(_) => None,
            Right(activity, nth, trouble) => {
                let ovn = self.ovn().clone();
                let clock = self.cluster.sim.clock().clone();
                let upset =
                    InjectFault { activity, left: AtomicUsize::new(nth), trouble, ovn, clock };
                Some(Arc::new(upset) as Arc<dyn AttemptHook>)
            }
        };
        if self.case.hazard == 52 && hook.is_none() {
            // Approve the gate only after the other actor has acted.
            self.cluster.run(&self.case.change.input(), &[]).await;
            self.advance_minutes(1).await;
            self.cluster.approve(&self.case.change.approvals()[0]).await.expect("an open gate");
        } else {
            let input = self.case.change.input();
            let approvals = self.case.change.approvals();
            self.cluster.start(&input, &approvals, None, hook).await.expect("the worker runs");
        }
        self.cluster.ending()
    }

    fn kicked(&self, wanted: usize) -> Option<String> {
        let kicks = self.ovn().accepted_kicks();
        (kicks.len() != wanted || kicks.values().any(|times| *times != 1))
            .then(|| format!("{wanted} kicks were to be made: {kicks:?}"))
    }

    /// Writes and kicks of a run that must change nothing.
    fn unexpected_changes(&self) -> Vec<String> {
        self.cluster
            .changes()
            .into_iter()
            .map(|write| format!("it wrote {write}"))
            .chain(self.kicked(0))
            .collect()
    }

    /// Deviations from the expected outcome.
    async fn deviations(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        self.advance_minutes(if let AfterMinutes(minutes) = self.case.shows { minutes } else { 5 })
            .await;
        if let Refused(parts) = self.case.comes {
            wrong.extend(missing_text(
                "the plan",
                &self.cluster.blockers(&self.case.change.input()).await.expect("a plan"),
                parts,
            ));
        }
        let most_without_ovs = (self.case.hazard == 58).then(|| self.watch_ovs());
        let ending = self.run().await;
        match self.case.comes {
            Refused(parts) | Stopped(parts) => {
                wrong.extend(missing_text("the run", &[final_message(&ending)], parts));
                wrong.extend(self.unexpected_changes());
            }
            Waits(parts) => {
                wrong.extend(missing_text("no wait", &self.cluster.progress_log(), parts));
                wrong.extend(self.completion_errors(&ending).await);
            }
            Asks(gate, parts, kicks) => {
                wrong.extend(self.missing_gate(&ending, gate, parts));
                wrong.extend(self.kicked(kicks));
                self.advance_minutes(60).await;
                self.cluster.approve(gate).await.expect("an open gate");
                wrong.extend(self.completion_errors(&self.cluster.ending()).await);
            }
            Parks(parts, kicks) => {
                let failure = self.cluster.last_failure();
                wrong.extend(
                    (!matches!(ending, RunOutcome::Parked(_)))
                        .then(|| format!("it does not park: {ending:?}")),
                );
                wrong.extend(missing_text("what it parks at", &[failure], parts));
                wrong.extend(self.kicked(kicks));
            }
            Passes => wrong.extend(self.completion_errors(&ending).await),
        }
        let most = most_without_ovs.map_or(0, |most| most.load(Ordering::Relaxed));
        wrong.extend((most > 1).then(|| format!("{most} nodes were without ovs-ovn at a time")));
        let misled = self
            .ovn()
            .kicks()
            .into_iter()
            .find(|kick| self.case.hazard == 56 && kick.node != "control-plane-0");
        wrong.extend(misled.map(|kick| {
            format!("the one that leads is control-plane-0, and told was {}", kick.node)
        }));
        wrong
    }

    /// Peak number of nodes with ovs-ovn unready, sampled every second.
    fn watch_ovs(&self) -> Arc<AtomicUsize> {
        let most = Arc::new(AtomicUsize::new(0));
        let sim = &self.cluster.sim;
        let store = sim.store().clone();
        let clock = sim.clock().clone();
        let seen = Arc::clone(&most);
        let serves = |pod: &Value| {
            let ready =
                |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
            pod["metadata"]["labels"]["app"] == "ovs"
                && pod["metadata"]["deletionTimestamp"].is_null()
                && pod["status"]["conditions"].as_array().is_some_and(|all| all.iter().any(ready))
        };
        tokio::spawn(async move {
            loop {
                let nodes: BTreeSet<String> = store
                    .list(&PODS)
                    .iter()
                    .filter(|pod| serves(pod))
                    .map(|pod| pod["spec"]["nodeName"].to_string())
                    .collect();
                seen.fetch_max(NODES - nodes.len().min(NODES), Ordering::Relaxed);
                clock.sleep(Duration::from_secs(1)).await;
            }
        });
        most
    }

    fn missing_gate(&self, ending: &RunOutcome, gate: &str, parts: &[&str]) -> Vec<String> {
        let waits = (*ending != RunOutcome::AtGates(vec![gate.to_owned()]))
            .then(|| format!("it does not ask at {gate}: {ending:?}"));
        waits
            .into_iter()
            .chain(missing_text("the question", &[self.cluster.gate_text(gate)], parts))
            .collect()
    }

    /// Checks that the run completed with nothing pending, both databases are healthy, and each
    /// leaving server was kicked once.
    async fn completion_errors(&self, ending: &RunOutcome) -> Vec<String> {
        if *ending != RunOutcome::Completed {
            return vec![format!(
                "it does not end well: {ending:?}; {}",
                self.cluster.last_failure()
            )];
        }
        // Let the newest pods become ready.
        self.advance_minutes(5).await;
        let mut wrong = self.ovn().violations().await;
        let held = self.cluster.state().map_or_default(|state| state.held);
        wrong.extend(held.into_keys().map(|key| format!("{key} is still out")));
        wrong.extend(self.kicked(if matches!(self.case.change, Add) { 0 } else { 2 }));
        wrong
    }
}

/// A finished run's message.
fn final_message(ending: &RunOutcome) -> String {
    let RunOutcome::Failed(output) = ending else {
        return format!("(no failure, but {ending:?})");
    };
    output.clone()
}

fn missing_text(who: &str, texts: &[String], parts: &[&str]) -> Option<String> {
    let expected = texts.iter().any(|text| parts.iter().all(|part| text.contains(part)));
    (!expected).then(|| format!("{who} does not say {parts:?}, but:\n  {}", texts.join("\n  ")))
}

/// Catches: a kick skips the guard or hits an unplanned server; ovs-ovn pods are not awaited; a pod
/// is left behind.
#[test]
fn every_hazard_is_stopped_or_reported() {
    let mut wrong = Vec::new();
    for case in cases() {
        on_paused_time(async {
            let trial = HazardTrial::set(&case);
            let found = trial.deviations().await;
            wrong.extend(
                found
                    .into_iter()
                    .map(|line| format!("F{} and {:?}: {line}", case.hazard, case.change)),
            );
        });
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_simulated_hazard_has_a_case() {
    let mut threatening: Vec<u8> = cases().iter().map(|case| case.hazard).collect();
    threatening.sort_unstable();
    threatening.dedup();
    let shown: Vec<u8> = KUBE_OVN.iter().map(|hazard| hazard.number).collect();
    assert_eq!(threatening, shown);
}
