//! The three main workflows on 500 nodes, with lease, replica and rate limit, and 150 ms for each
//! request, on simulated time: `cargo test --workspace --bench limits -- --bench [WORKFLOW] [NODES]`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use chrono::{DateTime, Utc};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tower::ServiceExt as _;
use windlass_cluster::{PlainHttp, Settings};
use windlass_engine::view::RunStatus;
use windlass_engine::{Event, Json, Record};
use windlass_runner::{
    ClusterAccess, ClusterEndpoint, GatePolicy, ReplicaOptions, Runner, StartOptions, WorkflowInput,
};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::MACHINECONFIGPOOLS;
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::TestCluster;

const LATENCY: Duration = Duration::from_millis(150);
const LEASE_TERM_SECONDS: i64 = 60;

/// What the link between the runner and the API server has seen.
#[derive(Default)]
struct Traffic {
    requests: usize,
    open: usize,
    most_open: usize,
    /// The lease's last renewal, or the last request for it that the server did not serve.
    renewed_at: Option<DateTime<Utc>>,
    longest_unrenewed: i64,
}

/// Counts a request as open until it is answered or given up.
struct OpenRequest(Arc<Mutex<Traffic>>);

impl OpenRequest {
    fn new(shared: Arc<Mutex<Traffic>>) -> Self {
        let mut traffic = shared.lock();
        traffic.requests += 1;
        traffic.open += 1;
        traffic.most_open = traffic.most_open.max(traffic.open);
        drop(traffic);
        Self(shared)
    }

    fn note_renewal(&self, now: DateTime<Utc>) {
        let mut traffic = self.0.lock();
        let unrenewed = now - traffic.renewed_at.replace(now).unwrap_or(now);
        traffic.longest_unrenewed = traffic.longest_unrenewed.max(unrenewed.num_seconds());
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.0.lock().open -= 1;
    }
}

fn slow_link(sim: &Sim, traffic: Arc<Mutex<Traffic>>) -> kube::Client {
    let service = sim.service();
    let clock = sim.clock().clone();
    let link = tower::service_fn(move |request: http::Request<kube::client::Body>| {
        let service = service.clone();
        let clock = clock.clone();
        let open = OpenRequest::new(traffic.clone());
        async move {
            let is_on_lease = request.uri().path().ends_with("/leases/windlass");
            let (head, body) = request.into_parts();
            let body = body.collect_bytes().await?;
            let is_renewal = is_on_lease && String::from_utf8_lossy(&body).contains("renewTime");
            tokio::time::sleep(LATENCY).await;
            let request = http::Request::from_parts(head, kube::client::Body::from(body));
            let answer = service.oneshot(request).await;
            let code = answer.as_ref().map(|it| it.status().as_u16()).ok();
            let is_api_down = code.is_none_or(|code| code >= 500);
            if is_on_lease && (is_api_down || (is_renewal && code == Some(200))) {
                open.note_renewal(clock.now());
            }
            answer.map_err(tower::BoxError::from)
        }
    });
    kube::Client::new(link, "default")
}

fn scene(workflow: &str, nodes: usize) -> Result<(ClusterShape, Value)> {
    let mut shape = ClusterShape { workloads_per_node: 4, ..ClusterShape::default() };
    let input = match workflow {
        "sdn-to-ovn" => {
            shape.network = NetworkPlugin::Sdn;
            json!({})
        }
        "eus-update" => {
            json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": {
                "windows": {"zone": "UTC", "slots": [{"from": "20:00", "until": "06:00",
                    "days": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]}]},
                "rounds": true,
            }})
        }
        _ => {
            shape.kube_ovn = Some(KubeOvnShape::default());
            json!({"node": "control-plane-2", "with": "worker-0"})
        }
    };
    let shape = shape.with_nodes(&format!("3+{}", nodes - 3));
    Ok((shape.map_err(anyhow::Error::msg)?, input))
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn measure(workflow: &'static str, nodes: usize) -> Result<()> {
    let (shape, input) = scene(workflow, nodes)?;
    let has_pools = shape.kube_ovn.is_none();
    let cluster = TestCluster::new(workflow, shape, Scenario::calm());
    let sim = &cluster.sim;
    if has_pools {
        let widen = |pool: &mut Value| pool["spec"]["maxUnavailable"] = json!("10%");
        sim.store().modify(&MACHINECONFIGPOOLS, None, "worker", widen)?;
        // A plan refuses a pool whose change the operator has yet to see.
        tokio::time::sleep(Duration::from_secs(120)).await;
    }
    let traffic = Arc::<Mutex<Traffic>>::default();
    let access = ClusterAccess {
        endpoint: ClusterEndpoint::Client(slow_link(sim, traffic.clone())),
        settings: Settings::simulated(cluster.clock().clone()),
        plain_http: PlainHttp::default(),
    };
    let dir = tempfile::tempdir()?;
    let runner = Runner::new(Some(dir.path().join("journal")), |_| {});
    let starter = runner.starter(&access).await?;
    let input = WorkflowInput::read(workflow, &Json::of(&input)?).expect("the input is valid");
    let prepared = starter.planner().plan(input, true).await?;
    let options = StartOptions {
        approvals: prepared.plan.gates(),
        replica: ReplicaOptions { defaults_to_cluster: true, ..ReplicaOptions::default() },
        ..StartOptions::default()
    };
    let (_, driver) = starter.start(&prepared, options).await?;
    let session = driver.into_session().expect("no other worker runs");
    let run = session.drive(GatePolicy::Stop)?.finish().await?.remove(0);

    let failures =
        failed_attempts(&runner.view()?.records_of(run.run).collect::<Result<Vec<_>, _>>()?);
    let traffic = traffic.lock();
    println!("{workflow} on {nodes} nodes");
    println!("  {} requests, at most {} at once", traffic.requests, traffic.most_open);
    println!("  lease unrenewed for at most {} s while the API was up", traffic.longest_unrenewed);
    println!("  failed attempts: {failures:#?}");
    ensure!(RunStatus::of(&run) == RunStatus::Completed, "{run:?}");
    ensure!(traffic.longest_unrenewed < LEASE_TERM_SECONDS, "the lease has lapsed");
    ensure!(failures.is_empty(), "attempts have failed");
    if let Some(method) = prepared.outline.ways.iter().find(|it| it.planned) {
        compare_outage(sim, nodes, method.outage_seconds.try_into()?)?;
    }
    Ok(())
}

/// Counted by the error's message.
fn failed_attempts(history: &[Record]) -> BTreeMap<String, usize> {
    let mut failures = BTreeMap::new();
    for record in history {
        if let Event::ActivityRetryScheduled { error, .. } | Event::ActivityFailed { error, .. } =
            &record.event
        {
            *failures.entry(error.to_string()).or_default() += 1;
        }
    }
    failures
}

fn compare_outage(sim: &Sim, nodes: usize, planned_seconds: i64) -> Result<()> {
    let mut writes = sim.audit().records();
    let switch = writes.iter().find(|it| it.body.to_string().contains("/spec/networkType"));
    let switched_at = switch.context("the network was not switched")?.at;
    let since = |at: DateTime<Utc>| (at - switched_at).num_seconds();
    writes.retain(|it| it.path.contains("systemd-run") && it.path.contains("windlass-reboot"));
    ensure!(writes.len() == nodes, "{} reboot requests", writes.len());
    let first = since(writes[0].at);
    let last = since(writes[nodes - 1].at);
    println!("  reboot requests from {first} to {last} s after the switch");
    let mut boots: Vec<i64> = sim.reboots().iter().map(|it| since(it.at)).collect();
    boots.retain(|seconds| *seconds > 0);
    boots.sort_unstable();
    let outage = *boots.get(nodes - 1).context("a node has not rebooted")?;
    println!("  all nodes back after {outage} s; the plan expects {planned_seconds} s");
    ensure!(outage <= planned_seconds, "the plan promises a shorter outage");
    Ok(())
}

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let nodes = words.iter().find_map(|it| it.parse().ok()).unwrap_or(500);
    let all = ["sdn-to-ovn", "eus-update", "ovn-central-replace"];
    let named = all.into_iter().find(|it| words.iter().any(|word| word == it));
    for workflow in all.into_iter().filter(|it| named.is_none_or(|named| named == *it)) {
        measure(workflow, nodes)?;
    }
    Ok(())
}
