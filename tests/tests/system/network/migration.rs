//! The OpenShift SDN to OVN-Kubernetes migration on a simulated cluster, through crashes, repeats,
//! failures and lost replies. Each node reboots once to be prepared and once into the new plugin.
//!
//! Catches: the boot id is neither checked before a reboot request nor included in it; the
//! migration is not recorded as pending.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chrono::{Datelike as _, TimeDelta, Timelike as _, Weekday};
use serde_json::{Value, json};
use windlass_activities::in_force::is_in_force;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::operator::AwaitNetworkOperator;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::control::Action;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before, CommandId, Json};
use windlass_sim::Scenario;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{CLUSTEROPERATORS, NETWORKS_OPERATOR};
use windlass_tests::migration::{
    assert_each_rebooted, assert_migrated, assert_revert_pending_if_started, by_ssh, cluster_for,
    in_rounds, live, to_ovn, to_sdn,
};
use windlass_tests::{Proof, RunOutcome, TestCluster, on_paused_time, proofs};

fn proof() -> Proof {
    to_ovn()
}

fn quick_proof() -> Proof {
    in_rounds().quick_on("worker=1")
}

proofs!(@tests paused, quick_proof(), finish_in_a_pause("switch-network-plugin"));
proofs!(offline, quick_proof(), assert_revert_pending_if_started);

// The simulated cluster's server emulates ssh; `reboot_ssh.rs` uses a real one.
// Catches: the boot id is neither read on the host nor included in the request.
proofs!(over_ssh, by_ssh(quick_proof()), [recover_from_every_fault]);

/// The laptop returns after all requested reboots have happened. If it has left during a wait between
/// two disruptions, that wait is long by then. So the run resumes the health checks, and pauses them
/// again. The proofs of `offline` and `rollback` compare those writes.
pub(super) fn unattended(proof: Proof) -> Proof {
    let mut proof = proof.away_for_hours(1);
    proof.hooks.effect = |effect| {
        let is_of_health_check = effect.contains("/machinehealthchecks/");
        (to_ovn().hooks.effect)(effect).filter(|_| !is_of_health_check)
    };
    proof
}

proofs!(an_hour_without_a_worker, unattended(quick_proof()), [crash_at_every_append]);

/// Requests the migration outside a run and waits for the rollout.
async fn prepare_nodes_manually(cluster: &TestCluster) {
    let desired = |operator: &mut Value| {
        operator["spec"]["migration"] = json!({"networkType": "OVNKubernetes"});
    };
    cluster.sim.store().modify(&NETWORKS_OPERATOR, None, "cluster", desired).expect("it is there");
    cluster.sim.clock().sleep(Duration::from_hours(12)).await;
}

/// Catches: `leftovers` still advises to continue a migration that was taken back.
#[tokio::test(start_paused = true)]
async fn a_migration_that_was_taken_back_is_no_leftover() {
    let mut proof = proof();
    proof.shape.health_check_minutes = None;
    proof.approvals = vec!["etcd-backup".to_owned(), "take-back-migration".to_owned()];
    let cluster = proof.cluster();
    let client = kube::Client::new(cluster.sim.service(), "default");
    let settings = Settings::simulated(cluster.clock().clone());
    let reader = Cluster::from_client(client, settings).await.unwrap();
    let from = Json::of(&"OpenShiftSDN").unwrap();
    let is_left = async || is_in_force(&reader, "network-migration", &from).await.unwrap();

    prepare_nodes_manually(&cluster).await;
    assert_eq!(is_left().await, Some(true));
    proof.run_on(&cluster).await;
    cluster.assert_at_gate("prepare-nodes");
    assert_eq!(is_left().await, Some(false));
}

/// Catches: the gate is skipped, so every node reboots without approval.
#[test]
fn externally_requested_migration_is_reverted_after_approval() {
    on_paused_time(async {
        let mut proof = proof();
        // A health check would replace slow-booting nodes during the manual steps.
        proof.shape.health_check_minutes = None;
        let cluster = proof.cluster();
        prepare_nodes_manually(&cluster).await;
        let each = |times: usize| cluster.sim.reboot_counts().values().all(|found| *found == times);
        assert!(each(1), "all nodes are prepared: {:?}", cluster.sim.reboot_counts());
        proof.run_on(&cluster).await;
        cluster.assert_at_gate("take-back-migration");
        assert!(
            each(1) && cluster.effects().is_empty(),
            "nothing happens before: {:?}",
            cluster.effects()
        );
        let gate = "take-back-migration".to_owned();
        cluster
            .send(Action::Approve { gate, in_advance: false, seen: None, plan: None })
            .expect("the journal works")
            .expect("the gate is open");
        cluster.resume(None).await.expect("the worker runs");
        cluster.assert_completed();
        assert!(
            each(4),
            "prepared, taken back, prepared, switched: {:?}",
            cluster.sim.reboot_counts()
        );
    });
}

/// The run starts on Monday; the window opens on Saturday night.
#[test]
fn nodes_are_prepared_and_the_network_is_switched_in_a_window() {
    on_paused_time(async {
        let mut proof = proof();
        proof.input["windows"] = json!({
            "zone": "Europe/Berlin",
            "slots": [{"days": ["sat"], "from": "22:00", "until": "06:00"}],
        });
        let cluster = proof.run().await;
        cluster.assert_completed();
        let records = cluster.sim.audit().records();
        let at = |part: &str| {
            records.iter().find(|record| record.path.contains(part)).expect("it was written").at
        };
        let prepared = at("operator.openshift.io/v1/networks");
        let switched = at("config.openshift.io/v1/networks");
        let opens = prepared.date_naive().weekday() == Weekday::Sat && prepared.hour() >= 21;
        assert!(opens && prepared < switched, "prepared at {prepared}, switched at {switched}");
        // 22:00 in Berlin is 21:00 UTC in winter; the outage's P90 is 90 minutes.
        assert!(switched.hour() >= 21 || switched.hour() < 4, "switched at {switched}");
        assert_migrated(&cluster);
    });
}

/// With nmstate, each host's interface is known; otherwise it is inferred from the current network.
///
/// Catches: the hosts' states are not listed.
#[test]
fn mtu_too_large_for_one_host_stops_migration_before_any_change() {
    on_paused_time(async {
        let mut proof = proof();
        let of_host = |node: &str, mtu: u32| {
            let running =
                json!([{"destination": "0.0.0.0/0", "next-hop-interface": "ens3", "metric": 100}]);
            let current = json!({
                "interfaces": [{"name": "ens3", "mtu": mtu}],
                "routes": {"running": running},
            });
            json!({
                "apiVersion": "nmstate.io/v1beta1",
                "kind": "NodeNetworkState",
                "metadata": {"name": node},
                "status": {"currentState": current},
            })
        };
        proof.shape.objects.extend([of_host("worker-0", 9001), of_host("worker-1", 8899)]);
        let cluster = proof.run().await;
        let why = cluster.assert_failed();
        assert!(
            why.contains("an MTU of 8800 is too large for worker-1") && why.contains("--mtu 8799"),
            "{why}"
        );
        assert_eq!(cluster.effects(), Vec::<String>::new());
    });
}

/// Fails the first host's reboot request for a number of attempts.
struct UnreachableHost {
    host: OnceLock<CommandId>,
    attempts: AtomicUsize,
}

impl AttemptHook for UnreachableHost {
    fn before(&self, info: &AttemptInfo) -> Before {
        let is_meant = info.activity == "arm-reboot"
            && *self.host.get_or_init(|| info.attempt.command) == info.attempt.command;
        if is_meant && self.attempts.fetch_sub(1, Ordering::Relaxed) > 0 {
            return Before::Fail(ActivityError::transient(
                "no-daemon",
                "no machine-config-daemon runs there",
            ));
        }
        Before::Proceed
    }
}

/// The network is down until every host has rebooted. Catches: reboot requests are sent
/// sequentially.
#[test]
fn failing_reboot_request_does_not_delay_other_hosts() {
    on_paused_time(async {
        let proof = proof();
        let cluster = proof.cluster();
        let hook = UnreachableHost { host: OnceLock::new(), attempts: AtomicUsize::new(30) };
        cluster.run_with(&proof.input, &proof.approvals, Arc::new(hook)).await;
        cluster.assert_completed();
        assert_migrated(&cluster);
        let reboots = cluster.sim.reboots();
        let [.., before, last] = reboots.as_slice() else { panic!("{reboots:?}") };
        assert_eq!(last.node, "worker-0");
        assert!(
            last.at - before.at > TimeDelta::minutes(5),
            "the others did not wait: {reboots:?}"
        );
    });
}

/// Records the append count at the first pod check.
struct FirstPodCheck {
    journal: MemoryJournal,
    after: OnceLock<u64>,
}

impl AttemptHook for FirstPodCheck {
    fn before(&self, info: &AttemptInfo) -> Before {
        if info.activity == "await-pods" {
            self.after.get_or_init(|| self.journal.appends());
        }
        Before::Proceed
    }
}

/// A node whose pods have no network reboots a third time, after approval. Catches: the request
/// uses the boot id from before the second reboot.
#[test]
fn extra_reboot_happens_once_despite_a_crash_at_any_append() {
    let run = |crash_after: Option<u64>| {
        on_paused_time(async {
            let Proof { workflow, input, approvals, shape, .. } = quick_proof();
            let stranded =
                WorldFault::PodsStranded { when: When::default(), node: "worker-0".to_owned() };
            let cluster = TestCluster::new(
                workflow,
                shape,
                Scenario { world: vec![stranded], ..Scenario::default() },
            );
            let looked = Arc::new(FirstPodCheck {
                journal: cluster.journal.clone(),
                after: OnceLock::new(),
            });
            cluster
                .start(&input, &approvals, crash_after, Some(looked.clone()))
                .await
                .expect("the worker runs");
            let gate = "reboot-again".to_owned();
            let is_asked = || cluster.ending() == RunOutcome::AtGates(vec![gate.clone()]);
            if !is_asked() {
                cluster.resume(None).await.unwrap();
            }
            let approval = Action::Approve { gate, in_advance: false, seen: None, plan: None };
            cluster.send(approval).unwrap().unwrap();
            let journal = cluster.journal.reopen();
            if let Some(left) = crash_after.and_then(|it| it.checked_sub(journal.appends())) {
                journal.fail_after(left);
            }
            cluster.drive(Box::new(journal), None, None).await.unwrap();
            if cluster.ending() != RunOutcome::Completed {
                cluster.resume(None).await.expect("the worker runs");
            }
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "{crash_after:?}: {}",
                cluster.last_failure()
            );
            for (node, times) in cluster.sim.reboot_counts() {
                assert_eq!(
                    times,
                    if node == "worker-0" { 3 } else { 2 },
                    "{crash_after:?}: {node}"
                );
            }
            (looked.after.get().copied(), cluster.journal.appends())
        })
    };
    let (first, appends) = run(None);
    let appends = first.expect("pods are looked at")..appends;
    for append in windlass_tests::sample_unless_soaking(4, appends) {
        run(Some(append));
    }
}

#[test]
fn nodes_reboot_as_often_as_the_plan_says_on_small_and_large_clusters() {
    let large = if windlass_tests::proving_all() { "3+60" } else { "3+15" };
    for nodes in ["3+6", large] {
        for mut proof in [to_ovn(), to_sdn(), live(to_ovn()), live(to_sdn())].map(Proof::quick) {
            proof.shape = proof.shape.with_nodes(nodes).unwrap();
            on_paused_time(async {
                let cluster = cluster_for(&proof);
                let what = format!("{} {} on {nodes}", proof.workflow, proof.input);
                let facts = cluster.plan(&proof.input).await.unwrap().facts;
                let planned = facts.iter().find_map(|fact| {
                    fact.strip_prefix("reboots: ")?.strip_suffix(" per node")?.parse().ok()
                });
                proof.run_on(&cluster).await;
                assert_eq!(
                    cluster.ending(),
                    RunOutcome::Completed,
                    "{what}: {}",
                    cluster.last_failure()
                );
                assert_each_rebooted(&cluster.sim, planned.unwrap(), &what);
                (proof.hooks.after)(&cluster).await;
            });
        }
    }
}

#[test]
fn hosts_reboot_one_after_the_other_if_an_interval_is_given() {
    on_paused_time(async {
        let mut proof = proof();
        let cluster = cluster_for(&proof);
        let outage = async |input: &Value| {
            cluster
                .plan(input)
                .await
                .unwrap()
                .facts
                .into_iter()
                .find(|fact| fact.starts_with("outage"))
        };
        let at_once = outage(&proof.input).await;
        proof.input["reboot_interval_seconds"] = json!(1200);
        assert!(outage(&proof.input).await > at_once);
        proof.run_on(&cluster).await;
        cluster.assert_completed();
        assert_migrated(&cluster);
        let reboots = cluster.sim.reboots();
        assert!(
            reboots[5..].windows(2).all(|two| two[1].at - two[0].at > TimeDelta::minutes(15)),
            "{reboots:?}"
        );
    });
}

/// upstream: network-operator-degraded
#[test]
fn network_operator_blockers_are_shown_within_a_minute() {
    let check = |reason: &str, ends: bool, expect: &str| {
        on_paused_time(async {
            let cluster = cluster_for(&proof());
            cluster.sim.clock().sleep(Duration::from_secs(60)).await;
            let status = if reason.is_empty() { "False" } else { "True" };
            let degraded = json!([{
                "type": "Degraded",
                "status": status,
                "reason": reason,
                "message": "the quay is closed",
            }]);
            cluster
                .sim
                .store()
                .modify(&CLUSTEROPERATORS, None, "network", |found| {
                    found["status"]["conditions"] = degraded;
                })
                .unwrap();
            let (tell, log) = std::sync::mpsc::channel();
            let wait = AwaitNetworkOperator {
                applied: NetworkPlugin::OpenShiftSdn,
                migration: Some(NetworkPlugin::OvnKubernetes),
            };
            let wait = cluster.run_alone(wait, move |line| tell.send(line).unwrap());
            let ended = tokio::time::timeout(Duration::from_secs(60), wait).await.ok();
            assert_eq!(ended.is_some(), ends, "{reason}");
            let output =
                ended.map_or_else(|| log.try_iter().collect(), |ended| ended.unwrap_err().message);
            assert!(output.contains(expect), "{reason}: {output}");
        });
    };
    for reason in ["InvalidOperatorConfig", "InvalidClusterConfig", "NetworkTypeMigrationFailed"] {
        check(reason, true, "the quay is closed");
    }
    for reason in ["RenderError", "ApplyOperatorConfig"] {
        check(reason, false, "the quay is closed");
    }
    check("", false, "logs deployment/network-operator");
}
