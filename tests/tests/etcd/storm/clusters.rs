//! Served clusters whose audit logs name the process behind each write.
//!
//! They run in the test's process, because `windlass sim` shows neither that nor reboots.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::header::{AUTHORIZATION, HeaderValue, USER_AGENT};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use windlass_sim::check::ClusterBaseline;
use windlass_sim::{ApiService, AuditRecord, ClusterShape, Scenario, Sim, SimClock, SimServer};
use windlass_tests::serve;

const SPEED: f64 = 600.0;

/// The process ids of the workers that run.
pub(super) type WorkerPids = Arc<Mutex<BTreeSet<u32>>>;

pub(super) struct StormCluster {
    pub(super) context: String,
    pub(super) sim: Sim,
    pub(super) before: ClusterBaseline,
    /// Clients use only its update service.
    _server: SimServer,
}

/// Like `kubectl proxy`, it speaks plain HTTP and adds the login.
#[derive(Clone)]
struct ClusterFront {
    service: ApiService,
    login: HeaderValue,
    workers: WorkerPids,
}

/// Serves the clusters until the runtime ends, and writes one kubeconfig for all.
pub(super) async fn start(
    dir: &Path,
    count: u64,
    shape: &ClusterShape,
    seed: u64,
    workers: &WorkerPids,
) -> Vec<StormCluster> {
    let clock = SimClock::new(chrono::Utc::now(), SPEED);
    let mut clusters = Vec::new();
    let mut entries = Vec::new();
    for number in 1..=count {
        let context = format!("sim-{number}");
        let shape = ClusterShape { seed: seed * 100 + number, ..shape.clone() };
        let sim = Sim::start(shape, Scenario::default(), clock.clone()).expect("it can be built");
        let before = ClusterBaseline::of(&sim);
        let server = serve(&sim, &dir.join(&context)).await;
        let config = std::fs::read_to_string(server.kubeconfig()).unwrap();
        let config: Value = serde_saphyr::from_str(&config).unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let cluster = json!({
            "server": format!("http://{}", listener.local_addr().unwrap()),
            "extensions": config["clusters"][0]["cluster"]["extensions"],
        });
        entries.push(json!({
            "name": context,
            "cluster": cluster,
            "user": {},
            "context": {"cluster": context, "user": context},
        }));
        let token = config["users"][0]["user"]["token"].as_str().unwrap();
        let front = ClusterFront {
            service: sim.service().clone(),
            login: format!("Bearer {token}").parse().unwrap(),
            workers: workers.clone(),
        };
        tokio::spawn(accept(listener, front));
        clusters.push(StormCluster { context, sim, before, _server: server });
    }
    let list = |part: &str| -> Vec<Value> {
        let named = |entry: &Value| json!({"name": entry["name"], part: entry[part]});
        entries.iter().map(named).collect()
    };
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": list("cluster"),
        "users": list("user"),
        "contexts": list("context"),
        "current-context": "sim-1",
    });
    std::fs::write(kubeconfig(dir), config.to_string()).unwrap();
    clusters
}

pub(super) fn kubeconfig(dir: &Path) -> PathBuf {
    dir.join("kubeconfig")
}

/// The worker that sent a write; `None` for a command, or for a worker that died at once.
pub(super) fn writer(record: &AuditRecord) -> Option<u32> {
    record.who.rsplit_once(" pid/")?.1.parse().ok()
}

/// The worker that this write makes the holder of the cluster's Lease.
pub(super) fn new_holder(record: &AuditRecord) -> Option<u32> {
    let takes = record.code < 300 && record.body["spec"]["leaseTransitions"].is_u64();
    let pid = record.body["metadata"]["annotations"]["windlass.dev/pid"].as_str();
    pid.filter(|_| takes)?.parse().ok()
}

impl StormCluster {
    /// How many updates were requested.
    pub(super) fn requests(&self) -> usize {
        let is_request = |r: &&AuditRecord| {
            r.code < 300
                && r.path.contains("clusterversions")
                && r.body.to_string().contains("/spec/desiredUpdate\"")
        };
        self.sim.audit().records().iter().filter(is_request).count()
    }

    pub(super) fn holder(&self) -> Option<u32> {
        self.sim.audit().records().iter().rev().find_map(new_holder)
    }
}

async fn accept(listener: TcpListener, front: ClusterFront) {
    loop {
        let (stream, _) = listener.accept().await.expect("a connection is accepted");
        tokio::spawn(converse(stream, front.clone()));
    }
}

async fn converse(stream: TcpStream, front: ClusterFront) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let ends = (stream.peer_addr().ok()?, stream.local_addr().ok()?);
    let pids = front.workers.lock().clone();
    let pid = tokio::task::spawn_blocking(move || owner(ends, &pids));
    let pid = pid.await.ok()?;
    let answer = service_fn(move |mut request: http::Request<Incoming>| {
        if let Some(pid) = pid {
            let agent = request.headers()[USER_AGENT].to_str().unwrap();
            let agent = format!("{agent} pid/{pid}").parse().unwrap();
            request.headers_mut().insert(USER_AGENT, agent);
        }
        request.headers_mut().insert(AUTHORIZATION, front.login.clone());
        let service = front.service.clone();
        async move { service.handle(request).await }
    });
    let server = hyper::server::conn::http1::Builder::new();
    let connection = server.serve_connection(TokioIo::new(stream), answer);
    connection.with_upgrades().await.ok()
}

/// Which of our workers has the socket with this local and remote address; see proc_net(5).
fn owner((local, remote): (SocketAddr, SocketAddr), pids: &BTreeSet<u32>) -> Option<u32> {
    let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
    let socket = table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let is_at = |field: usize, end: SocketAddr| {
            fields[field].ends_with(&format!(":{:04X}", end.port()))
        };
        (is_at(1, local) && is_at(2, remote)).then(|| format!("socket:[{}]", fields[9]))
    })?;
    pids.iter().copied().find(|pid| {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd"));
        let mut files = files.into_iter().flatten().flatten();
        files.any(|file| std::fs::read_link(file.path()).is_ok_and(|to| to == Path::new(&socket)))
    })
}
