//! A backup of a real etcd, taken and copied over a real ssh, from which the API server starts again.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use http::Method;
use serde_json::{Value, json};
use windlass_activities::backup::{
    AwaitEtcdBackup, BackupSettings, CopyEtcdBackup, FindBackupHost, RemoveBackupScratch,
    StartEtcdBackup,
};
use windlass_activities::card::ClusterActivity;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{Cluster, ExternalTransport, Settings};
use windlass_engine::{ActivityContext, Attempt, Clock, CommandId, RunId, SystemClock};
use windlass_sim::store::resources::NODES;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::sshd::{Sshd, write_program};

use crate::control_plane::{ADMIN, ControlPlane};

/// Writes files with the names and the layout of the vendor's script.
const SCRIPT: &str = r#"#!/bin/sh
set -e
cd "$HOST"
for pod in etcd kube-apiserver kube-controller-manager kube-scheduler; do
  mkdir -p "static-pod-resources/$pod-pod-3"
done
tar -czf "$1/static_kuberesources_now.tar.gz" static-pod-resources
ETCDCTL snapshot save "$1/snapshot_now.db"
OFFLINE snapshot status "$1/snapshot_now.db" -w json
"#;

/// An `sshd` for the first control-plane node, with the script.
fn host(sim: &Sim, etcd: &EtcdMembers) -> Result<Option<(Sshd, PathBuf)>> {
    let node = sim.store().get(&NODES, None, "master-0").unwrap();
    let text = |at| node.pointer(at).and_then(Value::as_str).unwrap();
    let address = text("/status/addresses/0/address");
    let Some(sshd) = Sshd::start(&[address.to_owned()], None)? else {
        return Ok(None);
    };
    sshd.set_boot(address, text("/status/nodeInfo/bootID"))?;
    let root = sshd.host(address);
    for dir in ["var/lib/etcd/member/snap", "usr/local/bin"] {
        std::fs::create_dir_all(root.join(dir))?;
    }
    std::fs::write(root.join("var/lib/etcd/member/snap/db"), "its size")?;
    let client = etcd.etcdctl_command();
    let words = std::iter::once(client.get_program()).chain(client.get_args());
    let client = words.collect::<Vec<_>>().join(std::ffi::OsStr::new(" "));
    let client = client.to_string_lossy();
    let offline = EtcdMembers::snapshot_tool().display().to_string();
    let script = SCRIPT.replace("ETCDCTL", &client).replace("OFFLINE", &offline);
    write_program(&root.join("usr/local/bin/cluster-backup.sh"), &script)?;
    Ok(Some((sshd, root)))
}

async fn run<A: ClusterActivity>(cluster: &Arc<Cluster>, activity: A) -> Result<A::Output> {
    let attempt = Attempt { run: RunId::from_bytes([1; 16]), command: CommandId(1), number: 1 };
    let cx = ActivityContext::new(cluster.clone(), attempt, Arc::new(SystemClock), Arc::new(drop));
    Ok(activity.run(cx).await?)
}

/// Returns the snapshot's copy, and its revision.
async fn back_up(sim: &Sim, sshd: &Sshd, dir: &Path) -> Result<(PathBuf, Option<u64>)> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let settings = Settings {
        external: ExternalTransport::with_ssh(sshd.ssh()),
        ..Settings::simulated(clock)
    };
    let client = kube::Client::new(sim.service(), "default");
    let cluster = &Arc::new(Cluster::from_client(client, settings).await?);
    let settings = BackupSettings {
        dir: Some(dir.display().to_string()),
        upload: None,
        access: HostAccess::Ssh { user: "core".to_owned() },
    };
    let find = FindBackupHost { access: settings.access.clone(), failed: Vec::new() };
    let host = run(cluster, find).await?;
    let start = StartEtcdBackup { host: host.clone(), occasion: String::new() };
    let wait = AwaitEtcdBackup { host: host.clone(), attempt: run(cluster, start).await? };
    let backup = run(cluster, wait).await?;
    let copy =
        CopyEtcdBackup { host: host.clone(), backup: backup.clone(), settings: settings.clone() };
    let kept = PathBuf::from(run(cluster, copy).await?);
    run(cluster, RemoveBackupScratch { host, settings }).await?;
    Ok((kept.join(backup.snapshot.name), backup.revision))
}

#[tokio::test]
async fn the_api_server_starts_on_a_restored_backup() -> Result<()> {
    let dir = tempfile::tempdir()?;
    if !ControlPlane::is_installed()? {
        return Ok(());
    }
    let Some(mut etcd) = EtcdMembers::start(1) else {
        return Ok(());
    };
    let plane = ControlPlane::start_on(dir.path(), &etcd).await?;
    // One node, so that no other address is ever dialed.
    let shape = ClusterShape::default().with_nodes("1+0").map_err(anyhow::Error::msg)?;
    let sim = Sim::start(shape, Scenario::calm(), SimClock::new(chrono::Utc::now(), 1.0))?;
    let Some((sshd, root)) = host(&sim, &etcd)? else {
        return Ok(());
    };
    let api = plane.api(ADMIN).await?;
    let metadata = json!({"name": "order", "namespace": "kube-system"});
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "b"}});
    let created = api.create(&map).await?;

    let (snapshot, revision) = back_up(&sim, &sshd, &dir.path().join("backups")).await?;
    let written: u64 = created["metadata"]["resourceVersion"].as_str().unwrap().parse()?;
    assert!(revision >= Some(written), "{revision:?}");
    assert_eq!(std::fs::read_dir(root.join("var/lib"))?.count(), 1);

    let path = "/api/v1/namespaces/kube-system/configmaps/order";
    api.send(Method::DELETE, path, &Value::Null).await?;
    drop(plane);
    etcd.restore(&snapshot);
    let plane = ControlPlane::start_on(dir.path(), &etcd).await?;
    assert_eq!(plane.api(ADMIN).await?.get(path).await?, created);
    Ok(())
}
