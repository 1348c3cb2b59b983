use std::sync::Arc;

use serde_json::json;
use windlass_cluster::testing::fixtures::{at, healthy};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{
    ApiRequestCount, BareMetalHost, CephCluster, NodeHealthCheck, PersistentVolume, Status,
    TlsSecret, VirtualMachineInstance,
};

use super::*;

mod acceptance;
mod catalogue;
mod catalogue_rest;
mod headroom;
mod manual;
mod objections;
mod reading;
mod steps;
mod systems;
mod tenants;
mod unusual;
mod webhooks;

/// The facts of an empty cluster, which serves none of the kinds that rows list.
pub(super) fn without_objects() -> Facts {
    let mut facts = Facts::default();
    for listing in CHECKS.iter().flat_map(|row| row.lists.iter().flatten()) {
        facts.lists.insert((listing.view)(), OptionalRead::Absent);
    }
    facts
}

impl Facts {
    /// Gives the cluster these objects of a kind, as a JSON array.
    pub(super) fn set<K: windlass_cluster::views::View>(&mut self, objects: serde_json::Value) {
        self.put::<K>(catalogue::seen(objects));
    }
}

/// Runs a check with only the kinds that its row lists, so that it panics if it uses another.
fn run_alone(row: &CheckRow, facts: &Facts, plan: &Preflight) {
    let mut facts = facts.clone();
    let is_listed = |view| row.lists.iter().flatten().any(|it| (it.view)() == view);
    facts.lists.retain(|view, _| is_listed(*view));
    row.outcome(&facts, plan);
}

/// Like the real `judge`, but each check also has to do with its own lists. `capacity` is exempt:
/// it borrows the drain forecast of `evictable`, and judges a dump without volumes too.
fn judge(facts: &Facts, plan: &Preflight) -> PreflightReport {
    for row in CHECKS.iter().filter(|row| row.id != "capacity") {
        run_alone(row, facts, plan);
    }
    super::judge(facts, plan)
}

fn facts() -> Facts {
    let snapshot = healthy();
    let mut facts = Facts {
        now: at(0),
        version: snapshot.version().unwrap().clone(),
        operators: snapshot
            .operators
            .values()
            .map(|object| Arc::unwrap_or_clone(object.clone()))
            .collect(),
        pools: snapshot.pools.values().map(|object| Arc::unwrap_or_clone(object.clone())).collect(),
        nodes: snapshot.nodes.values().map(|object| Arc::unwrap_or_clone(object.clone())).collect(),
        ..without_objects()
    };
    facts.set::<ApiRequestCount>(json!([]));
    facts.signers = vec![signer("2026-12-01T00:00:00Z")];
    facts
}

fn signer(ends: &str) -> TlsSecret {
    serde_json::from_value(json!({"metadata": {
        "name": "kube-apiserver-to-kubelet-signer",
        "annotations": {"auth.openshift.io/certificate-not-after": ends}
    }}))
    .unwrap()
}

fn budget(
    name: &str,
    allowed: i32,
    healthy: i32,
    desired: i32,
    expected: i32,
) -> windlass_cluster::views::Budget {
    serde_json::from_value(json!({
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"app": "cart"}}},
        "status": {
            "disruptionsAllowed": allowed,
            "currentHealthy": healthy,
            "desiredHealthy": desired,
            "expectedPods": expected,
        },
    }))
    .unwrap()
}

/// Changes a healthy cluster or the plan and compares one check: verdict, then evidence.
pub(super) fn look(id: &str, edit: impl FnOnce(&mut Facts, &mut Preflight), expect: &str) {
    let mut facts = facts();
    let mut plan = Preflight::new("4.18".parse().unwrap(), 14);
    edit(&mut facts, &mut plan);
    let report = judge(&facts, &plan);
    let check = report.checks.iter().find(|check| check.id == id).unwrap();
    assert_eq!(format!("{}: {}", check.verdict, check.evidence.join("; ")), expect, "{id}");
    assert_eq!(check.remedy.is_some(), check.verdict != CheckVerdict::Pass);
    let remedy = check.remedy.as_deref().unwrap_or_default();
    let waives = remedy.contains(&format!("--accept-check {}", check.id));
    assert!(!waives || check.verdict == CheckVerdict::Block, "{remedy}");
    let has_override = check.evidence.iter().any(|it| it.contains("override"));
    assert!(has_override || !remedy.contains("override"), "{remedy}");
}

/// Modifies a healthy cluster and compares the one check that then warns or blocks, apart from the
/// backup reminder.
fn check(edit: impl FnOnce(&mut Facts), expect: &[&str]) {
    let mut facts = facts();
    edit(&mut facts);
    let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
    let loud = report
        .checks
        .iter()
        .filter(|check| check.verdict > CheckVerdict::NotChecked && check.id != "backup");
    let shown: Vec<String> = loud
        .map(|check| format!("{} {}: {}", check.verdict, check.id, check.evidence.join("; ")))
        .collect();
    assert_eq!(shown, expect);
    assert_eq!(
        report.refuse_blocked().is_err(),
        expect.iter().any(|line| line.starts_with("block"))
    );
}

#[test]
fn a_healthy_cluster_passes() {
    check(|_| {}, &[]);
}

#[test]
fn unverifiable_items_are_not_checked_and_never_pass() {
    let report = judge(&facts(), &Preflight::new("4.18".parse().unwrap(), 14));
    let open: Vec<String> =
        report.warnings().map(|check| format!("{} {}", check.verdict, check.id)).collect();
    assert_eq!(
        open,
        ["not checked etcd", "warn backup", "not checked alerts", "not checked out-of-band"]
    );
    let alerts = report.checks.iter().find(|check| check.id == "alerts").unwrap();
    assert_eq!(
        alerts.to_string(),
        "alerts: not checked: no Prometheus is configured; add the cluster's Prometheus to a \
         probes file (--probes FILE)"
    );
    assert_eq!(serde_json::to_value(alerts).unwrap()["verdict"], "not_checked");
    assert!(report.refuse_blocked().is_ok());
}

#[test]
fn each_fact_has_its_check() {
    check(
        |facts| facts.version.status.conditions[1].status = Status::True,
        &["block version: Progressing: no reason given"],
    );
    check(
        |facts| {
            facts.version.status.history[0].state = windlass_cluster::views::HistoryState::Partial;
        },
        &["block version: the installation is not finished"],
    );
    check(
        |facts| facts.pools[1].spec.paused = true,
        &["block pools: pool worker is already paused; perhaps its nodes must not reboot"],
    );
    check(
        |facts| {
            facts.pools[1].spec.paused = true;
            facts.version.status.history[0].version = "4.17.9".to_owned();
        },
        &["warn pools: pool worker is paused behind the control plane"],
    );
    check(
        |facts| facts.pools[0].spec.paused = true,
        &["block pools: pool master is paused: the control plane's update would never finish; \
             unpause it when its nodes may reboot"],
    );
    check(
        |facts| facts.pools[1].spec.configuration.name = "rendered-worker-r1".to_owned(),
        &["block pools: pool worker is moving to rendered-worker-r1: 2 of 2 nodes updated"],
    );
    check(
        |facts| facts.nodes[4].status.conditions[0].status = Status::False,
        &["block nodes: node worker-1 is not ready: kubelet is posting ready status (since \
             2026-03-01 10:00:00Z)"],
    );
    check(
        |facts| facts.nodes[4].spec.unschedulable = true,
        &["warn cordons: node worker-1 is cordoned by someone; pool worker allows 1 unavailable \
             and has 1: its update won't start"],
    );
    check(
        |facts| facts.operators[1].status.conditions[0].status = Status::False,
        &["block operators: !! operator dns is not available: all is well (since 2026-03-01 \
             10:00:00Z)"],
    );
    check(
        |facts| facts.clock_skew = std::time::Duration::from_secs(61),
        &["warn clock: this machine's clock and the cluster's are 61 s apart"],
    );
}

#[test]
fn items_the_run_prompts_for_only_warn() {
    let objection = |reason: &'static str| {
        move |facts: &mut Facts| {
            facts.version.status.conditions.push(windlass_cluster::views::Condition {
                reason: reason.to_owned(),
                ..windlass_cluster::testing::fixtures::condition(
                    "Upgradeable",
                    Status::False,
                    "think first",
                )
            });
        }
    };
    check(objection("AdminAckRequired"), &["warn upgradeable: think first"]);
    check(objection("MissingUpgradeableAnnotation"), &["warn upgradeable: think first"]);
    check(
        |facts| {
            drop(facts.gates.insert("ack-4.16-x".to_owned(), "Read this.".to_owned()));
        },
        &["warn acknowledgements: ack-4.16-x: Read this."],
    );
}

#[test]
fn certificates_must_outlast_the_pause() {
    check(|facts| facts.signers = vec![signer("2026-06-01T00:00:00Z")], &[]);
    check(
        |facts| facts.signers = vec![signer("2026-04-01T12:00:00Z")],
        &["warn certificates: signer kube-apiserver-to-kubelet-signer expires in 31 days, on \
             2026-04-01"],
    );
    check(
        |facts| facts.signers = vec![signer("2026-03-20T12:00:00Z")],
        &["block certificates: signer kube-apiserver-to-kubelet-signer expires in 19 days, on \
             2026-03-20; pools may stay paused for 14 days"],
    );
}

/// upstream: client-ca-rotates
#[test]
fn rotating_kubelet_client_cas_set_no_deadline() {
    let bundle = json!([
        {
            "bundle": "KubeAPIServerServingCAData",
            "subject": "CN=kube-csr-signer_@1764000000",
            "expiry": "2026-03-07T16:00:00Z",
        },
        {
            "bundle": "KubeAPIServerServingCAData",
            "subject": "CN=kube-control-plane-signer",
            "expiry": "2026-04-10T16:00:00Z",
        },
    ]);
    check(
        |facts| {
            for pool in &mut facts.pools {
                pool.status.cert_expirys = serde_json::from_value(bundle.clone()).unwrap();
            }
        },
        &[],
    );
}

#[test]
fn a_long_pause_needs_a_long_certificate_only_until_4_12() {
    let pause = |release: &'static str, ends: &'static str, expect: &str| {
        look(
            "certificates",
            |facts, plan| {
                facts.version.status.history[0].version = release.to_owned();
                facts.signers = vec![signer(ends)];
                plan.pause_days = 90;
            },
            expect,
        );
    };
    pause(
        "4.16.20",
        "2026-05-15T12:00:00Z",
        "pass: the first one expires in 75 days; pools may stay paused for 90 days",
    );
    pause(
        "4.12.40",
        "2026-05-15T12:00:00Z",
        "block: signer kube-apiserver-to-kubelet-signer expires in 75 days, on 2026-05-15; pools \
         may stay paused for 90 days",
    );
    pause(
        "4.16.20",
        "2024-08-06T12:00:00Z",
        "block: signer kube-apiserver-to-kubelet-signer expired on 2024-08-06",
    );
}

#[test]
fn a_budget_that_never_allows_a_disruption_blocks_and_a_short_one_warns() {
    check(|facts| facts.budgets = vec![budget("cart", 1, 3, 2, 3)], &[]);
    check(
        |facts| facts.budgets = vec![budget("cart", 0, 1, 1, 1)],
        &["block budgets: PDB shop/cart never allows an eviction: 1 of 1 pods are healthy and 1 \
             must stay healthy"],
    );
    check(
        |facts| facts.budgets = vec![budget("cart", 0, 2, 2, 3)],
        &["warn budgets: PDB shop/cart allows no eviction right now: 2 of 3 pods are healthy \
             and 2 must stay healthy"],
    );
    check(|facts| facts.budgets = vec![budget("cart", 0, 0, 0, 0)], &[]);
    check(
        |facts| {
            facts.budgets = vec![budget("a", 1, 2, 1, 2), budget("b", 1, 2, 1, 2)];
            facts.pods = vec![
                serde_json::from_value(json!({
                    "metadata": {"name": "p", "namespace": "shop", "labels": {"app": "cart"}},
                }))
                .unwrap(),
            ];
        },
        &["block budgets: PDBs shop/a and shop/b cover the same pods, which therefore can't be \
             evicted"],
    );
}

#[test]
fn an_api_is_named_if_it_goes_away_within_the_two_hops_and_is_used() {
    let used = |release: &str, count: i64| {
        let api = serde_json::from_value(json!({
            "metadata": {"name": "flowschemas.v1beta3.flowcontrol.apiserver.k8s.io"},
            "status": {"removedInRelease": release, "requestCount": count,
                "last24h": [{"byNode": [{"byUser": [{"username": "ci-robot"}]}]}]}
        }));
        let api: windlass_cluster::views::ApiRequestCount = api.unwrap();
        move |facts: &mut Facts| facts.put(OptionalRead::Seen(vec![api]))
    };
    let named = |minor: u64| {
        format!(
            "warn removed-apis: flowschemas.v1beta3.flowcontrol.apiserver.k8s.io was used 9 times \
             in the last day by ci-robot and is removed in Kubernetes 1.{minor}"
        )
    };
    check(used("1.29", 9), &[]);
    check(used("1.30", 9), &[named(30).as_str()]);
    check(used("1.31", 9), &[named(31).as_str()]);
    check(used("1.31", 0), &[]);
    check(used("1.32", 9), &[]);
    check(used("", 9), &[]);
}

#[test]
fn a_health_check_that_stays_paused_is_named() {
    let health_check = |annotations: serde_json::Value| {
        move |facts: &mut Facts| {
            let found = serde_json::from_value(
                json!({"metadata": {"name": "workers", "annotations": annotations}}),
            )
            .unwrap();
            facts.health_checks = vec![found];
        }
    };
    check(health_check(json!({})), &[]);
    check(
        health_check(json!({"cluster.x-k8s.io/paused": ""})),
        &["warn health-checks: machine health check workers is already paused and stays paused"],
    );
    check(
        health_check(json!({"cluster.x-k8s.io/paused": "windlass/7"})),
        &["warn health-checks: machine health check workers is still paused by run windlass/7"],
    );
}

/// upstream: aro-health-check
#[test]
fn a_health_check_that_cannot_be_paused_is_named_with_its_limit() {
    let of_azure = |facts: &mut Facts| {
        let owner = json!({"apiVersion": "aro.openshift.io/v1alpha1", "kind": "Cluster"});
        let found = json!({
            "metadata": {"name": "workers", "ownerReferences": [owner]},
            "spec": {"unhealthyConditions": [{"timeout": "1h"}, {"timeout": "15m0s"}]},
        });
        facts.health_checks = vec![serde_json::from_value(found).unwrap()];
    };
    let warning = "warn health-checks: machine health check workers can replace a worker that is \
         down for 15 min; Azure Red Hat OpenShift owns it, and pauses it only while the control \
         plane updates";
    check(of_azure, &[warning]);
}

const NO_MAIL: &str =
    "--delete-blocking-pods names namespace mail, which does not exist or has no pods";

#[test]
fn a_deletion_in_an_unknown_namespace_or_after_the_window_warns() {
    let late = "; a wait of 5 h before a pod's deletion does not fit the longest window, of 4 h: a \
         blocked node stays cordoned until a later window";
    for (hours, more) in [(None, ""), (Some(6), ""), (Some(4), late)] {
        let edit = |_: &mut Facts, plan: &mut Preflight| {
            plan.window_seconds = hours.map(|hours: u64| hours * 3600);
            plan.delete_blocking_pods = Some(PodDeletion {
                namespaces: ["mail".to_owned()].into(),
                after_seconds: 5 * 3600,
            });
        };
        look("budgets", edit, &format!("warn: {NO_MAIL}{more}"));
    }
}

#[test]
fn a_pdb_still_blocks_unless_the_run_may_delete_all_its_pods() {
    let never = "PDB shop/cart never allows an eviction: 2 of 2 pods are healthy and 2 must stay \
         healthy";
    let on_master =
        "pod shop/on-master-0 is not deleted, since it is not on a node of a worker pool";
    for (namespace, second, expect) in [
        ("shop", "worker-1", format!("warn: {never}; the run deletes its pods")),
        ("mail", "worker-1", format!("block: {never}; {NO_MAIL}")),
        ("shop", "master-0", format!("block: {never}; {on_master}")),
    ] {
        let edit = |facts: &mut Facts, plan: &mut Preflight| {
            facts.budgets = vec![budget("cart", 0, 2, 2, 2)];
            for node in ["worker-0", second] {
                let name = format!("on-{node}");
                let pod = json!({
                    "metadata": {"name": name, "namespace": "shop", "labels": {"app": "cart"}},
                    "spec": {"nodeName": node},
                    "status": {"conditions": [{"type": "Ready", "status": "True"}]},
                });
                facts.pods.push(serde_json::from_value(pod).unwrap());
            }
            plan.delete_blocking_pods =
                Some(PodDeletion { namespaces: [namespace.to_owned()].into(), after_seconds: 60 });
        };
        look("budgets", edit, &expect);
    }
}
