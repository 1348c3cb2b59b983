//! Health checks between hops, and the final verification.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, PoolName, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, HEALTH_LIMIT, PlanState, Planning, Spread, card, waits,
    waits_for_healing,
};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{HealthFinding, NextStep, findings};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{
    Concern, Reason, Round, Verdict, control_plane_done, objections, pool_rolled_out,
    rolled_out_config, unplanned_silence,
};
use windlass_common::rbac::{LIST_HEALTH_CHECKS, Permission, WAIT};
use windlass_common::release::{Minor, Release};
use windlass_common::text::list;
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{SETTLED, wait_despite};
use windlass_engine::{ActivityContext, ActivityError};

use crate::guard::urgent::rolls_by_hand;
use crate::held::HELD_AFTER;
use crate::machine_health::{described, health_checks, is_ours};
use crate::recheck::{Obstacle, PASSING};
use crate::rendering::{READ_RENDERED, verify_nodes};
use crate::storage::{LIST_STORAGE, await_storage, read_storage};
use crate::tenants::{LIST_HOSTED, await_hosted_etcds};

/// An objection outlasts the acknowledgement, or other answer, that the previous step has written.
const OBJECTIONS_LAG: Duration = Duration::from_secs(150);

/// Waits until the cluster is healthy several times in a row.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CheckHealth {
    /// Whether the cluster must also accept a new minor release.
    pub before_hop: bool,
    /// Whether to go on although the etcd of a hosted cluster lacks a member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_hosted: bool,
    /// `None` in a step that 0.5 or earlier has scheduled, which is judged as a hop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextStep>,
    /// Whether it returns when the cluster does not heal soon, so that a recheck can take over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_when_held: bool,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Healthy {
    /// Describes the last sample.
    pub evidence: String,
    /// Consecutive good samples.
    pub samples: u32,
    /// Whether it has given up, and proves nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
}

impl ClusterActivity for CheckHealth {
    card!("check-health", Observe, HealthWait);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Healthy;

    fn summary(&self) -> String {
        let further = if self.before_hop { " and accepts a new minor release" } else { "" };
        format!("wait until the cluster is healthy{further}")
    }

    fn assumed(&self) -> Option<Healthy> {
        Some(Healthy { evidence: ASSUMED.to_owned(), samples: 0, is_held: false })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[LIST_HOSTED, LIST_STORAGE]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::SETTLE
    }

    fn limits(&self) -> ActivityOptions {
        if self.next == Some(NextStep::AllNodes) && !self.ends_when_held {
            return waits(HEALTH_LIMIT);
        }
        waits_for_healing(HEALTH_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Healthy, ActivityError> {
        let began = cx.now();
        let judge = |snapshot: &Snapshot| {
            let mut verdict = self.judge(snapshot);
            if let Verdict::NotYet { reasons } = &mut verdict
                && cx.now().since(began) < OBJECTIONS_LAG
            {
                let objections = objections(snapshot);
                let lagging = reasons.iter_mut().filter(|it| objections.contains(it));
                lagging.for_each(|reason| reason.concern = Concern::Waiting);
            }
            let next = self.next.as_ref().filter(|_| self.ends_when_held);
            or_held(verdict, snapshot, next, &self.accepted, cx.now().since(began))
        };
        // A migration also waits for health to end its outage, which no storage may hold up.
        let reads_storage = self.next.as_ref().is_some_and(|it| *it != NextStep::AllNodes);
        let seen = loop {
            let seen = match wait_despite(&cx, SETTLED, &self.accepted, judge).await {
                Err(error) if error.code == NOT_HEALING => {
                    return Ok(Healthy { evidence: error.message, samples: 0, is_held: true });
                }
                seen => seen?,
            };
            // A recheck reads the storage too.
            if self.ends_when_held || !reads_storage || !await_storage(&cx, &self.accepted).await? {
                break seen;
            }
        };
        if !self.ignore_hosted {
            await_hosted_etcds(&cx).await?;
        }
        Ok(Healthy { evidence: seen.evidence, samples: SETTLED.samples, is_held: false })
    }
}

impl CheckHealth {
    /// Judges all that the watches show.
    pub fn judge(&self, snapshot: &Snapshot) -> Verdict {
        let next = self.next.as_ref().unwrap_or(&NextStep::Hop);
        let found = findings(snapshot, &[], next, &self.accepted);
        let objecting = found.iter().cloned().filter_map(HealthFinding::objection);
        let mut reasons: Vec<Reason> = objecting.collect();
        // Such a pool rolls although it has the admission policy's mark.
        for pool in snapshot.pools.values().filter(|pool| rolls_by_hand(pool)) {
            let rollout = pool_rolled_out(snapshot, &PoolName::new(pool.name()), None);
            add_new(&mut reasons, rollout.reasons());
        }
        if self.before_hop {
            reasons.extend(objections(snapshot));
        }
        Verdict::from_reasons(reasons, || {
            let operators = snapshot.operators.len();
            let nodes = snapshot.nodes.len();
            let healthy = format!("{operators} operators and {nodes} nodes are healthy");
            match passed_over(&found) {
                Some(others) => format!("{healthy}, but {others}"),
                None => healthy,
            }
        })
    }
}

const NOT_HEALING: &str = "not-healing";

/// A node that has been silent for this long, without a planned reboot, is no flap. With the time
/// that the cluster takes to notice, a person is then asked within ten minutes.
const LASTING_SILENCE: Duration = Duration::from_mins(8);

/// Ends a wait that has lasted, once the cluster has an obstacle to the `next` step that is no flap.
fn or_held(
    verdict: Verdict,
    snapshot: &Snapshot,
    next: Option<&NextStep>,
    accepted: &AcceptedFindings,
    waited: Duration,
) -> Verdict {
    let Some(next) = next.filter(|_| !verdict.reasons().is_empty()) else {
        return verdict;
    };
    let has_lasted = |finding: &HealthFinding| {
        let age = finding.reason.since.map(|since| snapshot.now.since(since));
        let age = age.unwrap_or(waited);
        let name = SubjectKind::Node.name_in(&finding.key.object);
        let node = name.and_then(|name| snapshot.nodes.get(name));
        if node.is_some_and(|node| unplanned_silence(node).is_some()) && age >= LASTING_SILENCE {
            return true;
        }
        waited >= HELD_AFTER && (finding.reason.concern == Concern::Broken || age >= PASSING)
    };
    let found = findings(snapshot, &[], next, accepted).into_iter();
    if !found
        .filter(|it| !it.is_accepted && has_lasted(it))
        .any(|it| Obstacle::of_health("", it).is_some())
    {
        return verdict;
    }
    Verdict::Failed { code: NOT_HEALING, message: verdict.to_string() }
}

fn add_new(reasons: &mut Vec<Reason>, more: &[Reason]) {
    for reason in more {
        if !reasons.contains(reason) {
            reasons.push(reason.clone());
        }
    }
}

/// Names the findings that have not stopped a step.
fn passed_over(found: &[HealthFinding]) -> Option<String> {
    let line = |it: &HealthFinding| format!("{} {}", it.reason.subject, it.reason.what);
    let lines: Vec<String> = found.iter().map(line).collect();
    (!lines.is_empty()).then(|| list::entries(&lines, 12).join("; "))
}

/// Proves that the update is done: the release, every pool and node, and nothing of ours left
/// behind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FinalVerification {
    pub release: Release,
    /// Whether pools outside the control plane may be paused. The next change may wait in them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_paused: bool,
    /// Whether it returns when the cluster does not heal soon, so that a recheck can take over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_when_held: bool,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Verified {
    pub release: Release,
    /// One line per observation.
    pub evidence: Vec<String>,
    /// What is not as on a spotless cluster, though the update is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<String>,
    /// Whether it has given up, and proves nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
}

impl ClusterActivity for FinalVerification {
    card!("final-verification", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Verified;

    fn summary(&self) -> String {
        format!("verify that the whole cluster is at {}", self.release.title())
    }

    fn assumed(&self) -> Option<Verified> {
        Some(Verified {
            release: self.release.clone(),
            evidence: vec![ASSUMED.to_owned()],
            remaining: None,
            is_held: false,
        })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[LIST_HEALTH_CHECKS, LIST_STORAGE, READ_RENDERED]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::SETTLE
    }

    fn limits(&self) -> ActivityOptions {
        waits_for_healing(HEALTH_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Verified, ActivityError> {
        let began = cx.now();
        let next = self.ends_when_held.then_some(&NextStep::End);
        let seen = wait_despite(&cx, SETTLED, &self.accepted, |snapshot| {
            let verdict = arrived(snapshot, &self.release, self.allows_paused, &self.accepted);
            or_held(verdict, snapshot, next, &self.accepted, cx.now().since(began))
        });
        let seen = match seen.await {
            Err(error) if error.code == NOT_HEALING => {
                return Ok(Verified {
                    release: self.release,
                    evidence: vec![error.message],
                    remaining: None,
                    is_held: true,
                });
            }
            seen => seen?,
        };
        let mut evidence = vec![seen.evidence];
        evidence.extend(seen.snapshot.pools.values().map(|pool| {
            format!(
                "pool {}: {} nodes at {}",
                pool.name(),
                pool.status.machine_count,
                rolled_out_config(pool)
            )
        }));
        let nodes: Vec<&Node> = seen.snapshot.nodes.values().map(AsRef::as_ref).collect();
        evidence.extend(verify_nodes(cx.world(), &nodes, &self.release).await?);
        let left = leftovers(cx.world()).await?;
        if !left.is_empty() {
            let message = format!(
                "still paused by windlass: {}; resume each with `oc -n openshift-machine-api \
                 annotate mhc/NAME cluster.x-k8s.io/paused-`, then retry",
                left.join(", ")
            );
            return Err(ActivityError::permanent("leftovers", message));
        }
        evidence.push("no machine health check is left paused".to_owned());
        let storage = read_storage(cx.world()).await?;
        let found = findings(&seen.snapshot, &storage, &NextStep::End, &self.accepted);
        Ok(Verified {
            remaining: passed_over(&found),
            is_held: false,
            release: self.release,
            evidence,
        })
    }
}

fn arrived(
    snapshot: &Snapshot,
    release: &Release,
    allows_paused: bool,
    accepted: &AcceptedFindings,
) -> Verdict {
    let control_plane = control_plane_done(snapshot, release);
    if let failed @ Verdict::Failed { .. } = control_plane {
        return failed;
    }
    let mut reasons = control_plane.reasons().to_vec();
    // The findings judge the operators' health.
    reasons.retain(|reason| !SubjectKind::Operator.is_kind_of(&reason.subject));
    for pool in snapshot.pools.values() {
        let is_settled =
            if pool.spec.paused { allows_paused } else { Round::of(snapshot, pool).is_done() };
        if is_settled || pool.is_required_for_upgrade() {
            continue;
        }
        match pool_rolled_out(snapshot, &PoolName::new(pool.name()), None) {
            Verdict::Met { .. } => {}
            Verdict::NotYet { reasons: pool } => reasons.extend(pool),
            failed @ Verdict::Failed { .. } => return failed,
        }
    }
    let found = findings(snapshot, &[], &NextStep::End, accepted).into_iter();
    let objecting: Vec<Reason> = found.filter_map(HealthFinding::objection).collect();
    add_new(&mut reasons, &objecting);
    let wanted = Minor::of(&release.version).kubernetes();
    // Windows kubelets follow their own operator, which the user updates later.
    let managed = snapshot.nodes.values().filter(|node| !node.is_windows());
    for node in managed.filter(|node| node.kubelet_minor() != Some(wanted)) {
        let what =
            format!("runs kubelet {}, not 1.{wanted}", node.status.node_info.kubelet_version);
        reasons.push(Reason::waiting(SubjectKind::Node.named(node.name()), what));
    }
    Verdict::from_reasons(reasons, || {
        format!(
            "{}: {} operators, {} pools, {} nodes",
            release.version,
            snapshot.operators.len(),
            snapshot.pools.len(),
            snapshot.nodes.len()
        )
    })
}

async fn leftovers(cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
    let checks = health_checks(cluster).await?;
    let paused =
        checks.iter().map(described).filter(|check| check.paused.as_deref().is_some_and(is_ours));
    Ok(paused.map(|check| format!("machine health check {}", check.name)).collect())
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{
        condition, healthy as cluster, node, operator, pool, version,
    };
    use windlass_cluster::views::Status;
    use windlass_common::testing::{release, updated_to};

    use super::*;

    fn healthy(snapshot: &Snapshot, before_hop: bool) -> Verdict {
        let check = CheckHealth { before_hop, ..CheckHealth::default() };
        check.judge(snapshot)
    }

    fn arrived(snapshot: &Snapshot, release: &Release, allows_paused: bool) -> Verdict {
        super::arrived(snapshot, release, allows_paused, &AcceptedFindings::new())
    }

    #[test]
    fn the_end_waits_for_a_cordoned_node_only_if_it_is_behind() {
        let here = release("4.16.20");
        for (target, is_met) in [("rendered-worker-r0", true), ("rendered-worker-r1", false)] {
            let mut snapshot = cluster();
            updated_to(&mut snapshot, &here);
            node(&mut snapshot, "worker-0", |it| it.spec.unschedulable = true);
            pool(&mut snapshot, "worker", |pool| {
                pool.spec.configuration.name = target.to_owned();
                pool.status.configuration.name = "rendered-worker-old".to_owned();
                pool.status.unavailable_machine_count = 1;
                pool.status.conditions[0].status = Status::False;
            });
            let verdict = arrived(&snapshot, &here, false);
            assert_eq!(verdict.is_met(), is_met, "{verdict}");
            assert_eq!(
                healthy(&snapshot, true).to_string(),
                "4 operators and 5 nodes are healthy, but node worker-0 is cordoned"
            );
        }
    }

    #[test]
    fn paused_pool_counts_as_healthy() {
        let check = |before_hop: bool, edit: &dyn Fn(&mut Snapshot), expect: &str| {
            let mut snapshot = cluster();
            edit(&mut snapshot);
            assert_eq!(healthy(&snapshot, before_hop).to_string(), expect);
        };
        let behind = |paused: bool| {
            move |snapshot: &mut Snapshot| {
                pool(snapshot, "worker", |pool| {
                    pool.spec.paused = paused;
                    pool.spec.configuration.name = "rendered-worker-r1".to_owned();
                    pool.status.conditions[0].status = Status::False;
                });
            }
        };
        check(false, &|_| {}, "4 operators and 5 nodes are healthy");
        check(false, &behind(true), "4 operators and 5 nodes are healthy");
        check(
            false,
            &behind(false),
            "pool worker is moving to rendered-worker-r1: 2 of 2 nodes updated, 2 ready (since \
             2026-03-01 10:00:00Z); 2 nodes wait for their turn, among them worker-0, at \
             rendered-worker-r0",
        );
        let objecting = |snapshot: &mut Snapshot| {
            version(snapshot, |version| {
                version.status.conditions.push(condition(
                    "Upgradeable",
                    Status::False,
                    "acknowledge first",
                ));
            });
        };
        check(false, &objecting, "4 operators and 5 nodes are healthy");
        check(
            true,
            &objecting,
            "!! the cluster version blocks a new minor release (): acknowledge first (since \
             2026-03-01 10:00:00Z)",
        );
    }

    /// upstream: upgradeable-sum-is-old
    #[test]
    fn an_operator_that_objects_holds_a_hop_before_the_cluster_version_says_so() {
        let mut snapshot = cluster();
        operator(&mut snapshot, "dns", |dns| {
            let objection = condition("Upgradeable", Status::False, "not now");
            dns.status.conditions.retain(|it| it.kind != "Upgradeable");
            dns.status.conditions.push(objection);
        });
        let shown = healthy(&snapshot, true).to_string();
        let expect = "!! operator dns blocks a new minor release (): not now";
        assert!(shown.starts_with(expect), "{shown}");
        assert!(healthy(&snapshot, false).is_met());
    }

    /// upstream: upgradeable-during-update
    #[test]
    fn just_finished_update_raises_no_alarm() {
        let mut snapshot = cluster();
        version(&mut snapshot, |version| {
            let mut objection =
                condition("Upgradeable", Status::False, "An update is already in progress");
            objection.reason = "UpdateInProgress".to_owned();
            version.status.conditions.push(objection);
        });
        let expect = "the cluster version has not registered the end of the last update yet, \
             which takes up to two minutes";
        assert_eq!(healthy(&snapshot, true).to_string(), expect);
        assert!(healthy(&snapshot, false).is_met());
    }

    #[test]
    fn a_pause_may_outlast_a_run_but_not_in_the_control_plane() {
        let here = release("4.16.20");
        for (name, allows_paused, is_met) in
            [("worker", true, true), ("worker", false, false), ("master", true, false)]
        {
            let mut snapshot = cluster();
            updated_to(&mut snapshot, &here);
            pool(&mut snapshot, name, |pool| pool.spec.paused = true);
            let verdict = arrived(&snapshot, &here, allows_paused);
            assert_eq!(verdict.is_met(), is_met, "{name}: {verdict}");
        }
    }

    #[test]
    fn final_verification_checks_every_kubelet() {
        let mut snapshot = cluster();
        updated_to(&mut snapshot, &release("4.18.5"));
        let set = |snapshot: &mut Snapshot, name: &str, kubelet: &str| {
            node(snapshot, name, |node| {
                node.status.node_info.kubelet_version = kubelet.to_owned();
            });
        };
        for name in ["master-0", "master-1", "master-2", "worker-0"] {
            set(&mut snapshot, name, "v1.31.4");
        }
        assert_eq!(
            arrived(&snapshot, &release("4.18.5"), false).to_string(),
            "node worker-1 runs kubelet v1.29.6+aba1e8d, not 1.31"
        );
        let as_windows = |node: &mut Node| {
            node.metadata.labels =
                Some([("kubernetes.io/os".to_owned(), "windows".to_owned())].into());
        };
        let mut with_windows = snapshot.clone();
        node(&mut with_windows, "worker-1", as_windows);
        assert!(arrived(&with_windows, &release("4.18.5"), false).is_met());
        set(&mut snapshot, "worker-1", "v1.31.4");
        assert_eq!(
            arrived(&snapshot, &release("4.18.5"), false).to_string(),
            "4.18.5: 4 operators, 2 pools, 5 nodes"
        );
    }

    #[test]
    fn a_silent_node_ends_the_wait_sooner_than_an_unready_one() {
        for (ready, minutes, is_held) in
            [(Status::Unknown, 7, false), (Status::Unknown, 8, true), (Status::False, 8, false)]
        {
            let mut snapshot = cluster();
            let since = windlass_cluster::testing::fixtures::at(-minutes);
            node(&mut snapshot, "worker-0", |it| {
                it.status.conditions[0].status = ready;
                it.status.conditions[0].last_transition_time = Some(since.to_datetime());
            });
            let verdict = or_held(
                healthy(&snapshot, false),
                &snapshot,
                Some(&NextStep::Hop),
                &AcceptedFindings::new(),
                Duration::ZERO,
            );
            assert_eq!(matches!(verdict, Verdict::Failed { .. }), is_held, "{verdict}");
        }
    }
}
