//! Runs the vendor's script as a unit of the host, so that no connection has to outlast it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::command::tail;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::{ClusterVersion, Infrastructure};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{CONFIG, Permission, READ_VERSION, on};
use windlass_common::release::present;
use windlass_common::text::bytes::bytes_text;
use windlass_engine::{ActivityContext, ActivityError};

use super::host::{BackupHost, HostShell, LIMITS, SCRATCH, STATIC_PODS, unit_prefix};
use super::{BACKUP_FAILED, SCRIPT_TIME};
use crate::hosts::daemon::EXEC_ON_HOSTS;

const SCRIPT: &str = "/usr/local/bin/cluster-backup.sh";
/// The cluster's proxy variables may hold a password, so the host reads them itself.
///
/// upstream: backup-proxy
const PROXY: &str = "--property=EnvironmentFile=-/etc/mco/proxy.env";
const SCRIPT_LIMIT: Duration = minutes(30);
const PAUSE: Duration = Duration::from_secs(5);

/// A backup that is complete on its host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EtcdBackup {
    /// Of its directory off the host: `ocp-7xk2p-4.16.30-20260103T220114Z`.
    pub name: String,
    /// Its directory on the host.
    pub source: String,
    /// Only a cluster at this release can be restored from it.
    pub release: String,
    /// `None` if the script did not print it.
    pub revision: Option<u64>,
    pub snapshot: BackupPart,
    /// The resources of the static pods.
    pub archive: BackupPart,
}

/// One file of a backup.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BackupPart {
    pub name: String,
    pub bytes: u64,
    /// Hex-encoded.
    pub sha256: String,
}

impl EtcdBackup {
    /// For a run's result. `place` says where it is.
    pub fn describe(&self, node: &NodeName, place: &str) -> String {
        let revision = self.revision.map(|it| format!(" at revision {it}"));
        format!(
            "etcd backup of {}{} from {node}: {place} ({}, sha256 {})",
            self.release,
            revision.unwrap_or_default(),
            bytes_text(self.snapshot.bytes),
            self.snapshot.sha256
        )
    }
}

/// Starts the script in a new directory. Returns the attempt's name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StartEtcdBackup {
    pub host: BackupHost,
    /// `before hop-1`.
    pub occasion: String,
}

impl ClusterActivity for StartEtcdBackup {
    card!("start-etcd-backup", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["occasion"];
    type Output = String;

    fn summary(&self) -> String {
        format!("back up etcd on a control-plane host, {}", self.occasion)
    }

    fn requests(&self) -> Vec<String> {
        let command = format!("systemd-run … {SCRIPT} {SCRATCH}RUN/ATTEMPT");
        vec![self.host.request(&command)]
    }

    fn assumed(&self) -> Option<String> {
        Some(String::new())
    }

    fn node(&self) -> Option<&NodeName> {
        Some(self.host.node())
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Err(self.host.gone())
    }

    fn permissions() -> Vec<Permission> {
        EXEC_ON_HOSTS.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let attempt = cx.attempt();
        let name = format!("{}-{}", attempt.command.0, attempt.number);
        let top = format!("{SCRATCH}{}", attempt.run);
        let dir = format!("{top}/{name}");
        let shell = self.host.open(cx.world()).await?;
        shell.clear(attempt.run).await?;
        let make = ["mkdir", "-p", "-m", "700", &top, &dir];
        shell.run(&make, CommandEffect::Write).await?;
        let unit = format!("--unit={}{name}", unit_prefix(attempt.run));
        let script = format!("{SCRIPT} {dir} >{dir}/log 2>&1; echo $? >{dir}/exit");
        let start = ["systemd-run", &unit, "--collect", PROXY, "sh", "-c", &script];
        shell.run(&start, CommandEffect::Write).await?;
        Ok(name)
    }
}

/// Waits for the script, and describes what it wrote.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEtcdBackup {
    pub host: BackupHost,
    /// As returned by [`StartEtcdBackup`].
    pub attempt: String,
}

impl ClusterActivity for AwaitEtcdBackup {
    card!("await-etcd-backup", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = EtcdBackup;

    fn summary(&self) -> String {
        "wait for the etcd backup".to_owned()
    }

    fn assumed(&self) -> Option<EtcdBackup> {
        Some(EtcdBackup::default())
    }

    fn node(&self) -> Option<&NodeName> {
        Some(self.host.node())
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Err(self.host.gone())
    }

    fn permissions() -> Vec<Permission> {
        let read_name = on("get", CONFIG, "infrastructures").named("cluster");
        [EXEC_ON_HOSTS, &[READ_VERSION, read_name]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        SCRIPT_TIME
    }

    fn limits(&self) -> ActivityOptions {
        slow(SCRIPT_LIMIT + LIMITS.time)
    }

    /// upstream: backup-script
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdBackup, ActivityError> {
        let cluster = cx.world();
        let run = cx.attempt().run;
        let source = format!("{SCRATCH}{run}/{}", self.attempt);
        let unit = format!("{}{}", unit_prefix(run), self.attempt);
        let shell = self.host.open(cluster).await?;
        let code = await_exit(&cx, &shell, &unit, &source).await?;
        let log = shell.text(&["cat", &format!("{source}/log")]).await?;
        if code != "0" {
            return Err(failed(&shell, &format!("ended with {code}: {}", tail(&log))));
        }
        let files = shell.text(&["ls", "-1", &source]).await?;
        let part = |prefix, suffix| describe_part(&shell, &source, &files, prefix, suffix);
        let snapshot = part("snapshot_", ".db").await?;
        let archive = part("static_kuberesources_", ".tar.gz").await?;
        check_archive(&shell, &format!("{source}/{}", archive.name)).await?;

        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let release = present(&version)?.version.to_string();
        let infrastructure: Infrastructure = cluster.must_get(None, "cluster").await?;
        let time = cx.now().to_datetime().format("%Y%m%dT%H%M%SZ");
        let name = format!("{}-{release}-{time}", infrastructure.status.infrastructure_name);
        Ok(EtcdBackup {
            name: name.replace(|c| !is_plain(c), "_"),
            source,
            release,
            revision: revision(&log),
            snapshot,
            archive,
        })
    }
}

/// The script's exit code, from the marker that is written last.
async fn await_exit(
    cx: &ActivityContext<Cluster>,
    shell: &HostShell<'_>,
    unit: &str,
    dir: &str,
) -> Result<String, ActivityError> {
    let show = ["systemctl", "show", "--property=ActiveState", "--value", unit];
    cx.progress(format!("cluster-backup.sh runs on {}", shell.node));
    poll::until(cx, PAUSE, Limit::After(SCRIPT_LIMIT), || async {
        if matches!(shell.text(&show).await?.trim(), "inactive" | "failed") {
            return Ok(Look::Done(()));
        }
        Ok(Look::Silent { at_limit: Err(failed(shell, "did not end within 30 min")) })
    })
    .await?;
    let marker = format!("{dir}/exit");
    let read = shell.host.command(&["cat", &marker], CommandEffect::Read).await?;
    match String::from_utf8_lossy(&read.stdout).trim() {
        "" => Err(failed(shell, "was interrupted, or has filled the disk")),
        code => Ok(code.to_owned()),
    }
}

async fn describe_part(
    shell: &HostShell<'_>,
    dir: &str,
    files: &str,
    prefix: &str,
    suffix: &str,
) -> Result<BackupPart, ActivityError> {
    // The name becomes part of a path on this machine.
    let is_it = |name: &&str| {
        name.starts_with(prefix) && name.ends_with(suffix) && name.chars().all(is_plain)
    };
    let name = files.lines().find(is_it);
    let name = name.ok_or_else(|| failed(shell, &format!("wrote no {prefix}…{suffix}")))?;
    let path = format!("{dir}/{name}");
    let sum = shell.text(&["sha256sum", &path]).await?;
    Ok(BackupPart {
        name: name.to_owned(),
        bytes: shell.number(&["du", "-b", &path]).await?,
        sha256: sum.split_whitespace().next().unwrap_or_default().to_owned(),
    })
}

/// Done on the host: the copy must have the same digest.
async fn check_archive(shell: &HostShell<'_>, path: &str) -> Result<(), ActivityError> {
    let list = ["tar", "-tzf", path];
    let listed = shell.host.command_within(&list, CommandEffect::Read, LIMITS).await?;
    if listed.code != 0 {
        return Err(failed(shell, "wrote an archive that tar can't read"));
    }
    match missing_pods(&String::from_utf8_lossy(&listed.stdout)).as_slice() {
        [] => Ok(()),
        missing => Err(failed(shell, &format!("wrote an archive without {}", missing.join(", ")))),
    }
}

fn missing_pods(listing: &str) -> Vec<&'static str> {
    let is_missing = |pod: &&str| !listing.contains(&format!("static-pod-resources/{pod}-pod-"));
    STATIC_PODS.into_iter().filter(is_missing).collect()
}

/// From the line that `snapshot status` prints.
fn revision(log: &str) -> Option<u64> {
    let of = |line: &str| serde_json::from_str::<Value>(line).ok()?["revision"].as_u64();
    log.lines().rev().find_map(of)
}

fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.')
}

fn failed(shell: &HostShell<'_>, how: &str) -> ActivityError {
    let message = format!("cluster-backup.sh on {} {how}", shell.node);
    ActivityError::permanent(BACKUP_FAILED, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_must_have_each_static_pod() {
        let listing = "static-pod-resources/kube-apiserver-pod-9/\n\
             static-pod-resources/kube-apiserver-pod-9/secrets/etcd-client/tls.crt\n\
             static-pod-resources/kube-scheduler-pod-7/kube-scheduler-pod.yaml\n";
        assert_eq!(missing_pods(listing), ["etcd", "kube-controller-manager"]);
    }

    #[test]
    fn the_revision_is_found_among_other_lines() {
        let log = "{\"level\":\"info\",\"msg\":\"saved\"}\n\
             {\"hash\":1,\"revision\":4711,\"totalKey\":9}\n7\nsnapshot db saved\n";
        assert_eq!(revision(log), Some(4711));
        assert_eq!(revision("Snapshot saved\n"), None);
    }
}
