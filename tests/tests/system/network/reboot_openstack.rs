//! Reboots through OpenStack in a network migration. Each node reboots once to be prepared and once
//! into the new plugin. Nova executes one request per server, despite lost replies, repeats and
//! outages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use serde_json::json;
use windlass_activities::card::ClusterActivity;
use windlass_activities::network::reboot::{
    CheckServers, HostServer, HostServers, ReadBoots, ReadServers, RebootServer,
};
use windlass_activities::openshift::estimate::Estimates;
use windlass_cluster::openstack::{CloudAccess, Secret};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::dry_run::DryRunStep;
use windlass_engine::{
    ActivityContext, ActivityError, Attempt, AttemptHook, AttemptInfo, Before, CommandId,
    FailureKind, Json, OutcomeCheck, Registry,
};
use windlass_sim::openstack::{CloudKind, CloudRecord, OpenStack};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{NETWORKS_CONFIG, NETWORKS_OPERATOR, NODES};
use windlass_tests::migration::{
    assert_each_rebooted, assert_migrated, assert_revert_pending_if_started, by_openstack, to_ovn,
};
use windlass_tests::{Hooks, Proof, TestCluster, cloud_access, on_paused_time, proofs};
use windlass_workflows::plan::draft;

/// `migration.rs` covers the steps before the first cloud request.
fn proof() -> Proof {
    let mut proof = by_openstack(to_ovn());
    proof.hooks = Hooks {
        after: |simulated| async { assert_one_reboot_request(simulated) }.boxed_local(),
        since: Some("read-servers"),
        ..proof.hooks
    };
    proof
}

fn cloud(simulated: &TestCluster) -> &OpenStack {
    simulated.sim.openstack().expect("it stands on a cloud")
}

/// The reboot requests that Nova received.
fn requests(simulated: &TestCluster) -> Vec<CloudRecord> {
    cloud(simulated).audit().into_iter().filter(|record| record.path.ends_with("/action")).collect()
}

fn assert_one_reboot_request(simulated: &TestCluster) {
    assert_migrated(simulated);
    let mut reboots: BTreeMap<String, usize> = BTreeMap::new();
    for record in requests(simulated) {
        assert_eq!(record.body["reboot"]["type"], "SOFT", "{record:?}");
        *reboots.entry(record.path).or_default() += usize::from(record.status < 300);
    }
    assert_eq!(reboots.len(), simulated.sim.reboot_counts().len(), "{reboots:?}");
    assert!(reboots.values().all(|times| *times == 1), "{reboots:?}");
}

// Catches: Nova's request history is not checked; a host is abandoned after one failure.
proofs!(by_nova, proof().quick_on("worker=1"), assert_revert_pending_if_started);

/// Catches: Nova's request history is not checked.
#[test]
fn it_survives_the_loss_of_every_reply_of_the_cloud() {
    let servers: usize = proof().shape.nodes_by_pool().iter().map(|(_, nodes)| nodes.len()).sum();
    for nth in windlass_tests::sample_unless_soaking(2, 1..=servers) {
        on_paused_time(async {
            let simulated = test_cluster();
            cloud(&simulated).lose_reply(nth);
            run(&simulated, None).await;
            assert_one_reboot_request(&simulated);
            assert_eq!(requests(&simulated).iter().filter(|record| !record.heard).count(), 1);
        });
    }
}

/// Takes the cloud down for a while at the first reboot request.
struct Gone(OpenStack);

impl AttemptHook for Gone {
    fn before(&self, info: &AttemptInfo) -> Before {
        if info.activity == "reboot-server" && self.0.audit().is_empty() && info.attempt.number == 1
        {
            self.0.be_unavailable(10);
        }
        Before::Proceed
    }
}

/// Catches: a host is abandoned after 30 seconds.
#[test]
fn waits_out_a_cloud_outage() {
    on_paused_time(async {
        let simulated = test_cluster();
        run(&simulated, Some(Arc::new(Gone(cloud(&simulated).clone())))).await;
        assert_one_reboot_request(&simulated);
    });
}

/// Catches: the cloud is not passed to the wait.
#[test]
fn nova_status_is_reported_during_the_api_outage() {
    on_paused_time(async {
        let simulated = test_cluster();
        run(&simulated, None).await;
        let output = simulated.progress_log();
        assert!(
            output
                .iter()
                .any(|output| output.contains("; cloud openstack: 5 of 5 servers ACTIVE; ")),
            "{output:#?}"
        );
    });
}

fn test_cluster() -> TestCluster {
    proof().cluster()
}

async fn run(simulated: &TestCluster, hook: Option<Arc<dyn AttemptHook>>) {
    let Proof { input, approvals, .. } = proof();
    simulated.start(&input, &approvals, None, hook).await.expect("the worker runs");
    simulated.assert_completed();
}

/// Runs single steps under the id of a `TestCluster`'s run, with any login to its cloud.
struct CloudSteps<'a> {
    simulated: &'a TestCluster,
    cluster: Arc<Cluster>,
}

impl<'a> CloudSteps<'a> {
    async fn new(simulated: &'a TestCluster, access: Option<CloudAccess>) -> Self {
        let client = kube::Client::new(simulated.sim.service(), "default");
        let settings = Settings::simulated(simulated.clock().clone()).with_cloud(access);
        Self {
            simulated,
            cluster: Arc::new(
                Cluster::from_client(client, settings).await.expect("the cluster answers"),
            ),
        }
    }

    fn context(&self) -> ActivityContext<Cluster> {
        let attempt = Attempt { run: self.simulated.run_id(), command: CommandId(1), number: 1 };
        ActivityContext::new(
            self.cluster.clone(),
            attempt,
            self.simulated.clock().clone(),
            Arc::new(drop),
        )
    }

    async fn attempt<A: ClusterActivity>(&self, activity: &A) -> Result<A::Output, ActivityError> {
        activity.clone().run(self.context()).await
    }

    async fn servers(&self) -> HostServers {
        let boots = self.attempt(&ReadBoots {}).await.expect("the cluster answers");
        self.attempt(&ReadServers { cloud: "openstack".to_owned(), boots })
            .await
            .expect("the cloud answers")
    }
}

fn reboot(host: &HostServer) -> RebootServer {
    RebootServer { plugin: None, cloud: "openstack".to_owned(), host: host.clone() }
}

/// With two of three members down, only Nova knows whether the third got its request.
///
/// Catches: the decision requires the node.
#[test]
fn last_control_plane_node_gets_one_request_despite_api_outage() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let servers = steps.servers().await;
        let [first, second, third] = &servers.control_plane[..] else { panic!("{servers:?}") };
        for host in [first, second] {
            steps.attempt(&reboot(host)).await.expect("it is told");
        }
        simulated.sim.clock().sleep(Duration::from_secs(60)).await;
        assert!(steps.attempt(&ReadBoots {}).await.is_err(), "the API is away");
        let found = reboot(third).check_outcome(steps.context()).await;
        assert!(matches!(found, Ok(OutcomeCheck::DidNotHappen(_))), "{found:?}");
        steps.attempt(&reboot(third)).await.expect("it is told");
        let found = reboot(third).check_outcome(steps.context()).await;
        assert!(matches!(found, Ok(OutcomeCheck::Happened { .. })), "{found:?}");
        steps.attempt(&reboot(third)).await.expect("it was told");
        assert_eq!(requests(&simulated).len(), 3);
    });
}

/// Both attempts check, then send. Nova rejects the second because the server is already rebooting.
///
/// Catches: the conflict is treated as retryable.
#[test]
fn rebooting_server_is_not_rebooted_again() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let servers = steps.servers().await;
        let step = reboot(&servers.workers[0]);
        let (one, other) = futures::join!(steps.attempt(&step), steps.attempt(&step));
        assert!(one.is_ok() && other.is_ok(), "{one:?}, {other:?}");
        let mut codes: Vec<u16> = requests(&simulated).iter().map(|record| record.status).collect();
        codes.sort_unstable();
        assert_eq!(codes, [202, 409]);
    });
}

/// Catches: earlier reboots are not recorded.
#[test]
fn earlier_reboot_counts_only_while_in_progress() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        for (minutes, expect) in [(0, 1), (0, 1), (30, 2)] {
            simulated.sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
            let servers = steps.servers().await;
            steps.attempt(&reboot(&servers.workers[0])).await.expect("it reboots");
            assert_eq!(requests(&simulated).len(), expect);
        }
    });
}

/// Catches: server state is not checked.
#[test]
fn a_server_that_is_off_or_busy_is_left_alone() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let host = steps.servers().await.workers.remove(0);
        for (status, task, kind) in [
            ("ACTIVE", "image_snapshot", FailureKind::Transient),
            ("SHUTOFF", "", FailureKind::Permanent),
        ] {
            cloud(&simulated).change(CloudKind::Server, host.id.as_str(), |server| {
                server["status"] = json!(status);
                server["OS-EXT-STS:task_state"] = json!(task);
            });
            let refused = steps.attempt(&reboot(&host)).await.expect_err("it is not told");
            assert_eq!(refused.kind, kind, "{refused}");
        }
        assert_eq!(requests(&simulated), []);
    });
}

#[test]
fn a_silent_node_whose_server_is_off_holds_up_no_other_host() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let host = steps.servers().await.workers.remove(0);
        simulated.sim.disturb(WorldFault::NodeOff {
            when: When::default(),
            node: host.node.to_string(),
            minutes: None,
        });
        simulated.sim.clock().sleep(Duration::from_secs(90)).await;
        cloud(&simulated).change(CloudKind::Server, host.id.as_str(), |server| {
            server["status"] = json!("SHUTOFF");
        });
        assert_eq!(steps.servers().await.workers.len(), 1);
        let left = steps.attempt(&reboot(&host)).await.expect("it goes on");
        assert!(left.evidence.contains("has been silent since"), "{left:?}");
        assert_eq!(requests(&simulated), []);
    });
}

fn set_provider_id(simulated: &TestCluster, node: &str, provider: &str) {
    simulated
        .sim
        .store()
        .modify(&NODES, None, node, |node| {
            node["spec"]["providerID"] = json!(provider);
        })
        .expect("it is there");
}

/// Catches: server state is not checked.
#[test]
fn every_host_without_a_server_that_runs_is_named_before_anything_changes() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let check = CheckServers { cloud: "openstack".to_owned() };
        assert_eq!(
            steps.attempt(&check).await.expect("it is looked at").blockers,
            Vec::<String>::new()
        );
        let off = steps.servers().await.workers.remove(1);
        cloud(&simulated).change(CloudKind::Server, off.id.as_str(), |server| {
            server["status"] = json!("SHUTOFF");
        });
        set_provider_id(
            &simulated,
            "master-0",
            "openstack:///8ad2d8a6-8d5a-4a8a-9ad4-0a0c2a7f4d11",
        );
        set_provider_id(&simulated, "master-1", "aws:///us-east-1a/i-0123456789");
        proof().run_on(&simulated).await;
        let why = simulated.assert_failed();
        for finding in [
            "master-0 can't be rebooted by OpenStack: cloud openstack does not have its server",
            "master-1 can't be rebooted by OpenStack: its spec.providerID is not an OpenStack \
             server",
            "worker-1 can't be rebooted by OpenStack: its server is SHUTOFF",
        ] {
            assert!(why.contains(finding), "{why}");
        }
        assert_eq!((simulated.effects(), requests(&simulated)), (Vec::new(), Vec::new()));

        let access = CloudAccess::application(
            "http://openstack.sim/identity/v3",
            "unknown",
            Secret::new("wrong"),
        );
        let found = CloudSteps::new(&simulated, Some(access))
            .await
            .attempt(&check)
            .await
            .expect("it is looked at")
            .blockers;
        assert!(
            found
                .iter()
                .any(|line| line
                    .starts_with("master-0, master-2, worker-0, worker-1 can't be rebooted")),
            "{found:?}"
        );
    });
}

/// Catches: the path shown differs from the one requested.
#[test]
fn a_plan_shows_the_request_to_each_server() {
    on_paused_time(async {
        let simulated = test_cluster();
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        let input = Json::of(&proof().input).expect("it is JSON");
        let draft =
            draft(&steps.cluster, simulated.clock(), "sdn-to-ovn", &input, &Estimates::default())
                .await;
        let registry = windlass_workflows::register(Registry::new(), &steps.cluster);
        let mut shown = Vec::new();
        for timed in draft.expect("the run can be planned").dry_run.deeds {
            if let DryRunStep::Activity { asked, .. } = timed.what
                && asked.activity == "reboot-server"
            {
                shown.extend(registry.requests(&asked.activity, &asked.input));
            }
        }
        run(&simulated, None).await;
        let made = |record: CloudRecord| {
            format!(
                "{} {} {}",
                record.method,
                record.path.trim_start_matches("/compute/v2.1/"),
                record.body
            )
        };
        assert_eq!(shown, requests(&simulated).into_iter().map(made).collect::<Vec<_>>());
    });
}

/// A user switched the plugin manually, then rebooted one worker through Nova.
///
/// Catches: every host is rebooted regardless of the findings.
#[test]
fn manually_rebooted_hosts_are_not_rebooted_again() {
    on_paused_time(async {
        let mut proof = proof();
        // A health check would replace slow-booting nodes during the manual steps.
        proof.shape.health_check_minutes = None;
        proof.input["adopt"] = json!(true);
        proof.approvals.push("adopt".to_owned());
        let simulated = proof.cluster();
        let store = simulated.sim.store();
        let desired = |operator: &mut serde_json::Value| {
            operator["spec"]["migration"] = json!({"networkType": "OVNKubernetes"});
        };
        store.modify(&NETWORKS_OPERATOR, None, "cluster", desired).expect("it is there");
        simulated.sim.clock().sleep(Duration::from_hours(12)).await;
        let switch = |network: &mut serde_json::Value| {
            network["spec"]["networkType"] = json!("OVNKubernetes");
        };
        store.modify(&NETWORKS_CONFIG, None, "cluster", switch).expect("it is there");
        simulated.sim.clock().sleep(Duration::from_secs(180)).await;
        let steps = CloudSteps::new(&simulated, cloud_access(&simulated.sim)).await;
        steps.attempt(&reboot(&steps.servers().await.workers[0])).await.expect("it is told");
        simulated.sim.clock().sleep(Duration::from_mins(30)).await;
        proof.run_on(&simulated).await;
        simulated.assert_completed();
        assert_eq!(requests(&simulated).len(), 5);
        assert_each_rebooted(&simulated.sim, 2, "prepared, switched");
    });
}
