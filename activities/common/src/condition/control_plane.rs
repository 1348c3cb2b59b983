//! State of a control-plane update: applied, rejected, superseded or in progress.

use windlass_cluster::views::{
    ClusterOperator, ClusterVersion, Conditions as _, HistoryState, Status, View as _,
};
use windlass_cluster::{PoolName, Snapshot};
use windlass_engine::Timestamp;

use super::acceptance::not_accepted;
use super::health::{echoes_operators, is_core};
use super::recorded::{Symptom, UPDATE};
use super::{Concern, Reason, Verdict, operator_troubles, pool_rolled_out};
use crate::overtaken::{OVERTAKEN, control_plane_beyond};
use crate::release::Release;

/// Whether the control plane is fully at a release: the cluster version, all the release's
/// operators, and the pools included in the update. Other pools are ignored, and `Completed` alone
/// is not enough.
pub fn control_plane_done(snapshot: &Snapshot, release: &Release) -> Verdict {
    let Some(version) = snapshot.version() else {
        return Verdict::not_yet(Reason::waiting("the cluster", "shows no ClusterVersion"));
    };
    if let Some(verdict) = not_ours(version, release).or_else(|| not_accepted(version, release)) {
        return verdict;
    }
    let mut reasons = progress_of(version, release);
    // For an image requested by digest only, the cluster reports the version once it is accepted.
    let wanted = if release.is_named() {
        release.version.to_string()
    } else {
        version.status.desired.version.clone()
    };
    let rolled_out = |operator: &&ClusterOperator| operator.rolled_out() == Some(wanted.as_str());
    let operators = || snapshot.release_operators();
    let behind: Vec<&ClusterOperator> =
        operators().filter(|operator| !rolled_out(operator)).collect();
    // During the update, report only unhealthy operators, not those awaiting their turn.
    let under_way = !reasons.is_empty();
    for operator in operators() {
        let mut troubles = operator_troubles(operator, snapshot.now);
        if under_way {
            troubles.retain(|trouble| trouble.concern != Concern::Waiting);
        } else if rolled_out(&operator) && !is_core(operator) {
            // It gets time to settle. What lasts longer is for the next step's check to judge.
            troubles.retain(|it| it.concern == Concern::Waiting && it.since.is_some());
        }
        reasons.extend(troubles);
    }
    if let [first, ..] = behind.as_slice() {
        let (verb, among) = if behind.len() == 1 { ("is", ":") } else { ("are", ", among them") };
        let what = format!("{verb} not at {wanted} yet{among} {}", first.name());
        reasons.push(Reason::waiting(
            format!("{} of {} operators", behind.len(), operators().count()),
            what,
        ));
    }
    if snapshot.operators.is_empty() {
        reasons.push(Reason::waiting("the cluster", "shows no operators"));
    }
    let pools = required_pools(snapshot);
    for pool in &pools {
        match pool_rolled_out(snapshot, pool, None) {
            Verdict::Met { .. } => {}
            Verdict::NotYet { reasons: pool } => reasons.extend(pool),
            failed @ Verdict::Failed { .. } => return failed,
        }
    }
    Verdict::from_reasons(reasons, || {
        let pools: Vec<String> = pools.iter().map(|pool| format!("pool {pool}")).collect();
        format!(
            "{wanted} applied: {} operators and {} are up to date",
            operators().count(),
            pools.join(", ")
        )
    })
}

/// `master` comes first and is always required.
fn required_pools(snapshot: &Snapshot) -> Vec<PoolName> {
    let master = PoolName::new("master");
    let others = snapshot
        .required_pools()
        .map(|pool| PoolName::new(pool.name()))
        .filter(|pool| *pool != master);
    std::iter::once(master.clone()).chain(others).collect()
}

/// Detects that the request was replaced or withdrawn externally.
fn not_ours(version: &ClusterVersion, release: &Release) -> Option<Verdict> {
    if version.status.desired.image != release.image
        && let Some(message) = control_plane_beyond(version, release)
    {
        let code = OVERTAKEN;
        return Some(Verdict::Failed { code, message });
    }
    // A withdrawal leaves the accepted risks.
    let asked = version.spec.desired_update.as_ref();
    let asked = asked.filter(|it| !(it.image.is_empty() && it.version.is_empty()));
    let other = match asked {
        Some(asked) if asked.image == release.image => return None,
        Some(asked) if asked.image.is_empty() && asked.version == release.version.to_string() => {
            return None;
        }
        Some(asked) => format!("{} {}", asked.version, asked.image),
        // Withdrawn after acceptance: the cluster continues the update.
        None if version.status.desired.image == release.image => return None,
        None => "no update".to_owned(),
    };
    let message = format!(
        "the update was changed outside this run: spec.desiredUpdate now names {}, this run \
         requested {}; find out who changed it, then start a new run",
        other.trim(),
        wish(release)
    );
    Some(Verdict::Failed { code: "retargeted", message })
}

fn wish(release: &Release) -> String {
    if release.is_named() {
        format!("{} {}", release.version, release.image)
    } else {
        release.image.clone()
    }
}

fn progress_of(version: &ClusterVersion, release: &Release) -> Vec<Reason> {
    let mut reasons = Vec::new();
    let head = version.status.history.first().filter(|head| head.image == release.image);
    let progressing = version.condition("Progressing");
    let since = head.and_then(|head| head.started_time).map(Timestamp::from);
    match head {
        Some(head) if head.state == HistoryState::Completed => {
            if let Some(condition) =
                progressing.filter(|condition| condition.status != Status::False)
            {
                let what = format!("is still settling: {}", condition.explanation());
                reasons.push(Reason::waiting(UPDATE, what).since(condition.since()));
            }
        }
        Some(_) => {
            let explanation =
                progressing.map_or("no progress reported", |condition| condition.explanation());
            reasons.push(
                Reason::waiting(UPDATE, Symptom::InProgress.because(explanation)).since(since),
            );
        }
        None => reasons.push(Reason::waiting(UPDATE, "is accepted but has not started")),
    }
    let is_complete = head.is_some_and(|head| head.state == HistoryState::Completed);
    let failing = version.condition("Failing");
    let failing = failing.filter(|it| !(is_complete && echoes_operators(it)));
    if let Some(failing) = failing.filter(|failing| failing.status == Status::True) {
        let what = format!("is failing: {}", failing.explanation());
        reasons.push(Reason::waiting(UPDATE, what).since(failing.since()).graded(Concern::Broken));
    }
    if let Some(slow) = failing.filter(|failing| {
        failing.status == Status::Unknown && failing.reason == "SlowClusterOperator"
    }) {
        let what = format!("waits for a slow operator: {}", slow.explanation());
        reasons.push(Reason::waiting(UPDATE, what).since(slow.since()).graded(Concern::Slow));
    }
    if let Some(refused) =
        version.condition("ReleaseAccepted").filter(|accepted| accepted.status != Status::True)
    {
        let what = format!("is no longer accepted: {}", refused.explanation());
        reasons.push(Reason::waiting(UPDATE, what).since(refused.since()).graded(Concern::Broken));
    }
    reasons
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{
        at, condition, healthy, node, operator, pool, version,
    };
    use windlass_cluster::views::{DesiredUpdate, HistoryEntry};

    use super::*;
    use crate::testing::{release, updated_to};

    fn check(edit: impl Fn(&mut Snapshot), expect: &str) {
        let mut snapshot = healthy();
        updated_to(&mut snapshot, &release("4.17.9"));
        edit(&mut snapshot);
        assert_eq!(control_plane_done(&snapshot, &release("4.17.9")).to_string(), expect);
    }

    fn report_progress(
        snapshot: &mut Snapshot,
        kind: &str,
        status: Status,
        reason: &str,
        message: &str,
    ) {
        version(snapshot, |version| {
            version.status.conditions.retain(|condition| condition.kind != kind);
            let mut condition = condition(kind, status, message);
            condition.reason = reason.to_owned();
            version.status.conditions.push(condition);
        });
    }

    /// The update is requested, but the old release is still the target.
    fn not_picked_up(snapshot: &mut Snapshot) {
        version(snapshot, |version| {
            version.status.desired.image = release("4.16.20").image;
            version.status.history.remove(0);
        });
    }

    #[test]
    fn done_is_version_operators_and_master_pool() {
        check(|_| {}, "4.17.9 applied: 4 operators and pool master are up to date");
    }

    #[test]
    fn every_part_of_the_predicate_counts() {
        check(
            |snapshot| version(snapshot, |version| version.metadata.generation = Some(100)),
            "4.17.9 applied: 4 operators and pool master are up to date",
        );
        check(
            |snapshot| {
                report_progress(
                    snapshot,
                    "Progressing",
                    Status::True,
                    "",
                    "Working towards 4.17.9: 2 of 900 done",
                );
            },
            "the update is still settling: Working towards 4.17.9: 2 of 900 done (since \
             2026-03-01 10:00:00Z)",
        );
        check(
            |snapshot| {
                operator(snapshot, "dns", |dns| {
                    dns.status.versions[0].version = "4.16.20".to_owned();
                });
            },
            "1 of 4 operators is not at 4.17.9 yet: dns",
        );
        check(
            |snapshot| {
                pool(snapshot, "master", |master| {
                    master.status.updated_machine_count = 2;
                });
            },
            "pool master is moving to rendered-master-r0: 2 of 3 nodes updated, 3 ready (since \
             2026-03-01 10:00:00Z)",
        );
        check(
            |snapshot| {
                node(snapshot, "master-1", |node| {
                    node.status.conditions[0].status = Status::False;
                });
            },
            "slow: node master-1 has Ready=False (kubelet is posting ready status): pool master \
             can't go on (since 2026-03-01 10:00:00Z); \
             node master-1 is not ready: kubelet is posting ready status (since 2026-03-01 \
             10:00:00Z)",
        );
        check(
            |snapshot| report_progress(snapshot, "Failing", Status::True, "", "etcd is unhealthy"),
            "!! the update is failing: etcd is unhealthy (since 2026-03-01 10:00:00Z)",
        );
        check(
            |snapshot| {
                report_progress(snapshot, "ReleaseAccepted", Status::Unknown, "", "fetching");
            },
            "!! the update is no longer accepted: fetching (since 2026-03-01 10:00:00Z)",
        );
    }

    /// upstream: operators-of-the-payload
    #[test]
    fn operator_outside_the_release_is_not_awaited() {
        let with_aro = |owned: bool| {
            move |snapshot: &mut Snapshot| {
                let owner = serde_json::json!([{
                    "apiVersion": "config.openshift.io/v1",
                    "kind": "ClusterVersion",
                    "name": "version",
                    "uid": "u",
                }]);
                for name in snapshot.operators.keys().cloned().collect::<Vec<_>>() {
                    let owners = owned.then(|| serde_json::from_value(owner.clone()).unwrap());
                    operator(snapshot, &name, |operator| {
                        operator.metadata.owner_references = owners;
                    });
                }
                let mut aro = (**snapshot.operators.get("dns").unwrap()).clone();
                (aro.metadata.name, aro.metadata.owner_references) = (Some("aro".to_owned()), None);
                aro.status.versions[0].version = "3f2a9c1".to_owned();
                std::sync::Arc::make_mut(&mut snapshot.operators)
                    .insert("aro".to_owned(), std::sync::Arc::new(aro));
            }
        };
        check(with_aro(true), "4.17.9 applied: 4 operators and pool master are up to date");
        check(with_aro(false), "4.17.9 applied: 4 operators and pool master are up to date");
    }

    /// upstream: arbiter-required-for-upgrade
    #[test]
    fn pools_that_the_update_includes_are_waited_for_as_master_is() {
        let arbiter = |edit: fn(&mut windlass_cluster::views::MachineConfigPool)| {
            move |snapshot: &mut Snapshot| {
                let mut arbiter = snapshot.pool(&"worker".into()).unwrap().clone();
                arbiter.metadata.name = Some("arbiter".to_owned());
                let label = "operator.machineconfiguration.openshift.io/required-for-upgrade";
                arbiter.metadata.labels = Some([(label.to_owned(), String::new())].into());
                arbiter.spec.node_selector.get_or_insert_default().match_labels =
                    [("node-role.kubernetes.io/arbiter".to_owned(), String::new())].into();
                edit(&mut arbiter);
                std::sync::Arc::make_mut(&mut snapshot.pools)
                    .insert("arbiter".to_owned(), std::sync::Arc::new(arbiter));
            }
        };
        check(
            arbiter(|_| {}),
            "4.17.9 applied: 4 operators and pool master, pool arbiter are up to date",
        );
        check(
            arbiter(|pool| pool.status.updated_machine_count = 0),
            "pool arbiter is moving to rendered-worker-r0: 0 of 2 nodes updated, 2 ready (since \
             2026-03-01 10:00:00Z)",
        );
        check(
            arbiter(|pool| pool.spec.paused = true),
            "pool arbiter is paused and will not update; find out who paused it, unpause it, then \
             retry",
        );
    }

    #[test]
    fn an_update_under_way_reports_its_own_progress_and_only_operators_in_trouble() {
        let under_way = |snapshot: &mut Snapshot| {
            version(snapshot, |version| {
                version.status.history[0].state = HistoryState::Partial;
                version.status.history[0].completion_time = None;
            });
            report_progress(
                snapshot,
                "Progressing",
                Status::True,
                "",
                "Working towards 4.17.9: 139 of 900 done",
            );
            operator(snapshot, "dns", |dns| {
                dns.status.versions[0].version = "4.16.20".to_owned();
                dns.status.conditions[1].status = Status::True;
                dns.status.conditions[1].last_transition_time = Some(at(-2).to_datetime());
            });
        };
        check(
            under_way,
            "the update is under way: Working towards 4.17.9: 139 of 900 done (since 2026-03-01 \
             11:00:00Z); 1 of 4 operators is not at 4.17.9 yet: dns",
        );
        check(
            |snapshot| {
                under_way(snapshot);
                report_progress(
                    snapshot,
                    "Failing",
                    Status::Unknown,
                    "SlowClusterOperator",
                    "waiting on dns over 30 minutes",
                );
            },
            "slow: the update waits for a slow operator: waiting on dns over 30 minutes (since \
             2026-03-01 10:00:00Z); the update is under way: Working towards 4.17.9: 139 of 900 \
             done (since 2026-03-01 11:00:00Z); 1 of 4 operators is not at 4.17.9 yet: dns",
        );
    }

    #[test]
    fn different_target_is_an_external_change() {
        let digest = release("4.17.9").image;
        check(
            |snapshot| {
                version(snapshot, |version| {
                    version.spec.desired_update =
                        Some(DesiredUpdate { version: "4.17.10".to_owned(), ..Default::default() });
                });
            },
            &format!(
                "the update was changed outside this run: spec.desiredUpdate now names 4.17.10, \
                 this run requested 4.17.9 {digest}; find out who changed it, then start a new \
                 run"
            ),
        );
        check(
            |snapshot| version(snapshot, |version| version.spec.desired_update = None),
            "4.17.9 applied: 4 operators and pool master are up to date",
        );
        check(
            |snapshot| {
                not_picked_up(snapshot);
                version(snapshot, |version| version.spec.desired_update = None);
            },
            &format!(
                "the update was changed outside this run: spec.desiredUpdate now names no update, \
                 this run requested 4.17.9 {digest}; find out who changed it, then start a new \
                 run"
            ),
        );
    }

    #[test]
    fn a_completed_entry_of_another_image_is_not_ours() {
        check(
            |snapshot| {
                version(snapshot, |version| {
                    let newer = HistoryEntry {
                        image: release("4.17.10").image,
                        ..version.status.history[0].clone()
                    };
                    version.status.history.insert(0, newer);
                });
            },
            "the update is accepted but has not started",
        );
    }
}
