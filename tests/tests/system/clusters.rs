//! Whole clusters of many kinds, each taken through preflight, plan, snapshot and rehearsal by the
//! real command.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Output;

use anyhow::{Context as _, Result, ensure};
use chrono::Utc;
use serde_json::{Value, json};
use tempfile::TempDir;
use windlass_sim::{FrozenCluster, SimClock, SimServer};
use windlass_tests::clusters::{image, objects, successors};
use windlass_tests::command::{isolated, output_of};
use windlass_tests::soaking;

/// A described cluster, an update of it, and the checks that block that update.
const TABLE: [(&str, &[&str], &[&str]); 14] = [
    ("aws", &["eus-update", "--to", "4.18"], &[]),
    ("bare-metal", &["eus-update", "--to", "4.16"], &[]),
    ("vsphere", &["eus-update", "--to", "4.14"], &[]),
    ("rosa", &["cluster-update", "--to", "4.18.11"], &[]),
    ("aro", &["cluster-update", "--to", "4.16.11"], &[]),
    ("compact", &["eus-update", "--to", "4.20"], &[]),
    ("single-node", &["cluster-update", "--to", "4.19.10"], &[]),
    ("arbiter", &["eus-update", "--to", "4.22"], &[]),
    ("large", &["eus-update", "--to", "4.16"], &[]),
    ("image-mode", &["cluster-update", "--to", "4.20.11"], &[]),
    ("windows", &["eus-update", "--to", "4.18"], &[]),
    ("eus-half-way", &["eus-update", "--to", "4.18"], &[]),
    (
        "degraded-pool",
        &["eus-update", "--to", "4.20"],
        &["operators", "upgradeable", "pools", "nodes"],
    ),
    (
        "held-drain",
        &["cluster-update", "--to", "4.22.11"],
        &["operators", "upgradeable", "pools", "nodes", "budgets"],
    ),
];

/// A served cluster that nothing changes.
struct Served {
    server: SimServer,
    home: TempDir,
}

impl Served {
    async fn start(name: &str, update_service: &str) -> Result<Self> {
        let now = Utc::now();
        let home = tempfile::tempdir()?;
        let file = home.path().join("objects.json");
        let objects = objects(name, now, Some(&format!("{update_service}/{name}")))?;
        std::fs::write(
            &file,
            json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
        )?;
        let cluster = FrozenCluster::load(&file)?;
        ensure!(
            cluster.left_out().is_empty(),
            "the simulated API server does not know {:?}",
            cluster.left_out()
        );
        let server =
            SimServer::start(cluster.serve(SimClock::new(now, 1.0)), &home.path().join("api"), 0)
                .await?;
        Ok(Self { server, home })
    }

    async fn windlass(&self, args: &[&str]) -> Output {
        let mut command = isolated(windlass_tests::windlass(), self.home.path());
        command.args(args).env("KUBECONFIG", self.server.kubeconfig());
        output_of(&mut command.into()).await
    }

    async fn json(&self, args: &[&str]) -> Result<Value> {
        let output = self.windlass(&[args, &["-o", "json"]].concat()).await;
        serde_json::from_slice(&output.stdout)
            .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Serves a graph for each described cluster on loopback, until the test's process ends.
fn serve_updates() -> Result<String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            if let Err(error) = answer(stream) {
                eprintln!("update service: {error:#}");
            }
        }
    });
    Ok(format!("http://{address}"))
}

/// Responds with the successors of the requested release.
fn answer(mut stream: TcpStream) -> Result<()> {
    let mut lines = BufReader::new(stream.try_clone()?).lines();
    let request = lines.next().context("a request")??;
    // Closing before everything was read would reset the connection.
    while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    let version = request
        .split("version=")
        .nth(1)
        .and_then(|rest| rest.split(['&', ' ']).next())
        .context("a version")?;
    let from: semver::Version = version.parse()?;
    let releases = [from.clone()].into_iter().chain(successors(&from));
    let nodes: Vec<Value> = releases
        .map(|release| json!({ "version": release.to_string(), "payload": image(&release) }))
        .collect();
    let body = json!({
        "nodes": nodes,
        "edges": [[0, 1], [0, 2], [1, 2], [2, 3]],
        "conditionalEdges": [],
    })
    .to_string();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: \
         close\r\n\r\n{body}",
        body.len()
    )?;
    Ok(())
}

/// The blocking checks and their evidence.
fn blocking(report: &Value) -> BTreeMap<&str, String> {
    let blocks = report["checks"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|check| check["verdict"] == "block");
    blocks
        .map(|check| (check["id"].as_str().unwrap_or_default(), check["evidence"].to_string()))
        .collect()
}

/// Runs every command on a cluster; returns deviations from the table.
async fn faults(
    name: &str,
    update: &[&str],
    blocks: &[&str],
    update_service: &str,
) -> Result<Vec<String>> {
    let cluster = Served::start(name, update_service).await?;
    let mut faults = Vec::new();
    let report = cluster.json(&[&["preflight"], update].concat()).await?;
    let found = blocking(&report);
    if !found.keys().eq(BTreeSet::from_iter(blocks)) {
        faults.push(format!("preflight blocks {found:#?}"));
    }
    let plan = cluster.windlass(&[&["plan"], update].concat()).await;
    if plan.status.success() != blocks.is_empty() {
        faults.push(format!("plan: {}", String::from_utf8_lossy(&plan.stderr)));
    }
    let snapshot = cluster.windlass(&["snapshot"]).await;
    ensure!(snapshot.status.success(), "snapshot: {}", String::from_utf8_lossy(&snapshot.stderr));
    // This rehearsal is the most costly by far. In `tests/run`, the test
    // `a_large_cluster_is_rehearsed_from_its_snapshot` covers a pool that rolls by a percentage.
    if name == "large" && !soaking() {
        return Ok(faults);
    }
    let file = cluster.home.path().join("snapshot.yaml");
    std::fs::write(&file, snapshot.stdout)?;
    // The rehearsed cluster has an update service of its own, with other releases.
    let rehearsal = cluster
        .windlass(&["rehearse", update[0], "--from", &file.to_string_lossy(), "-o", "json"])
        .await;
    if rehearsal.status.success() != blocks.is_empty() {
        faults.push(format!("rehearse: {}", String::from_utf8_lossy(&rehearsal.stderr)));
    }
    Ok(faults)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_cluster_is_checked_and_rehearsed() -> Result<()> {
    let update_service = serve_updates()?;
    let mut found = Vec::new();
    for (name, update, blocks) in TABLE {
        let faults = faults(name, update, blocks, &update_service)
            .await
            .unwrap_or_else(|error| vec![format!("{error:#}")]);
        found.extend(faults.into_iter().map(|fault| format!("{name}: {fault}")));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
    Ok(())
}
