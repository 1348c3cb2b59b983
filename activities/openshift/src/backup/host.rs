//! The control-plane host that takes a backup, and the run's directory on it.

use std::io::ErrorKind;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::command::{CommandLimits, tail};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::views::{ClusterOperator, Conditions as _, Node, Status, View as _};
use windlass_cluster::{Cluster, NodeName, Query, copies};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, HEALTH_LIMIT, Planning, card, minutes, slow,
};
use windlass_common::condition::{dead_node_remedy, unplanned_silence};
use windlass_common::gone::GoneNode;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{CONFIG, Permission, on};
use windlass_common::silent::SilentNode;
use windlass_common::text::bytes::bytes_text;
use windlass_engine::{ActivityContext, ActivityError, RunId};

use super::BackupSettings;
use crate::hosts::boots::Boot;
use crate::hosts::daemon::EXEC_ON_HOSTS;
use crate::hosts::host::NodeHost;

/// A run's directory on the host is this, and the run's id.
pub const SCRATCH: &str = "/var/lib/windlass-backup-";
const DATABASE: &str = "/var/lib/etcd/member/snap/db";
const PAUSE: Duration = Duration::from_secs(20);

/// Each has an operator of the same name, and the script refuses while one of those progresses.
pub(super) const STATIC_PODS: [&str; 4] =
    ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/// Enough for the checksum of 8 GiB, or for one range of a copy over a slow link.
pub(super) const LIMITS: CommandLimits = CommandLimits { time: minutes(10), bytes: 32 << 20 };

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackupHost {
    pub boot: Boot,
    pub access: HostAccess,
}

impl BackupHost {
    pub fn node(&self) -> &NodeName {
        &self.boot.node
    }

    /// A command on a silent node would hang, so the run then tries another host.
    pub(super) async fn open<'a>(
        &'a self,
        cluster: &'a Cluster,
    ) -> Result<HostShell<'a>, ActivityError> {
        if let Some(silent) = SilentNode::check(cluster, self.node().as_str()).await? {
            let message = format!("{silent}, so no command can run on its host; bring it back");
            return Err(ActivityError::permanent(super::BACKUP_FAILED, message));
        }
        Ok(HostShell {
            host: NodeHost::open(cluster, &self.boot, &self.access).await?,
            node: self.node(),
        })
    }

    /// No backup was made, so the run tries another host.
    pub(super) fn gone(&self) -> ActivityError {
        ActivityError::permanent(super::BACKUP_FAILED, GoneNode::new(self.node()).to_string())
    }

    /// How a plan shows a command.
    pub(super) fn request(&self, command: &str) -> String {
        match &self.access {
            HostAccess::Ssh { user } => format!("ssh {user}@NODE {command}"),
            HostAccess::Daemon | HostAccess::Pod { .. } => {
                format!("EXEC machine-config-daemon on NODE: {command}")
            }
        }
    }
}

/// Runs commands on a [`BackupHost`].
pub(super) struct HostShell<'a> {
    pub(super) host: NodeHost<'a>,
    pub(super) node: &'a NodeName,
}

impl HostShell<'_> {
    /// The output of a command that must succeed. An error never quotes it: it may be the backup.
    pub(super) async fn run(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<Vec<u8>, ActivityError> {
        let ended = self.host.command_within(words, effect, LIMITS).await?;
        if ended.code == 0 {
            return Ok(ended.stdout);
        }
        let message = format!(
            "`{}` ended with {} on {}: {}",
            words.join(" "),
            ended.code,
            self.node,
            tail(&String::from_utf8_lossy(&ended.stderr))
        );
        Err(ActivityError::transient("command-failed", message))
    }

    pub(super) async fn text(&self, words: &[&str]) -> Result<String, ActivityError> {
        let output = self.run(words, CommandEffect::Read).await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// The first number that a command prints.
    pub(super) async fn number(&self, words: &[&str]) -> Result<u64, ActivityError> {
        let text = self.text(words).await?;
        let number = text.split_whitespace().find_map(|word| word.parse().ok());
        number.ok_or_else(|| {
            let message = format!("`{}` printed no number on {}", words.join(" "), self.node);
            ActivityError::transient("command-failed", message)
        })
    }

    /// Ends the run's scripts first: one that went on would write its files again.
    pub(super) async fn clear(&self, run: RunId) -> Result<(), ActivityError> {
        let units = format!("{}*", unit_prefix(run));
        self.run(&["systemctl", "stop", &units], CommandEffect::Write).await?;
        let scratch = format!("{SCRATCH}{run}");
        self.run(&["rm", "-rf", &scratch], CommandEffect::Write).await.map(drop)
    }

    /// upstream: backup-room
    async fn check_room(&self) -> Result<(), ActivityError> {
        let needed = self.number(&["du", "-b", DATABASE]).await?.saturating_mul(2);
        let free = self.number(&["df", "-B1", "--output=avail", "/var/lib"]).await?;
        if free >= needed {
            return Ok(());
        }
        let message = format!(
            "/var/lib has {} free, and a backup needs {}",
            bytes_text(free),
            bytes_text(needed)
        );
        Err(ActivityError::transient("no-room", message))
    }
}

pub(super) fn unit_prefix(run: RunId) -> String {
    format!("windlass-backup-{run}-")
}

pub(super) async fn control_plane(cluster: &Cluster) -> Result<Vec<Node>, ActivityError> {
    let mut nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    nodes.retain(Node::is_control_plane);
    Ok(nodes)
}

/// Logs in to the node's host. The error says why it can't take a backup.
pub(super) async fn try_host(
    cluster: &Cluster,
    node: &Node,
    access: &HostAccess,
) -> Result<BackupHost, String> {
    let host = BackupHost { boot: Boot::of(node), access: access.clone() };
    let cause = if node.says("Ready") != Status::True {
        "it is not ready".to_owned()
    } else if node.holds("DiskPressure").is_some() {
        "it has disk pressure".to_owned()
    } else {
        match async { host.open(cluster).await?.check_room().await }.await {
            Ok(()) => return Ok(host),
            Err(error) => error.message,
        }
    };
    Err(format!("{}: {cause}", node.name()))
}

/// The first healthy control-plane host with room. Those that have `failed` come last.
pub(super) async fn choose_host(
    cluster: &Cluster,
    access: &HostAccess,
    failed: &[NodeName],
) -> Result<BackupHost, ActivityError> {
    let mut nodes = control_plane(cluster).await?;
    let has_failed = |node: &Node| failed.iter().any(|it| it.as_str() == node.name());
    nodes.sort_by_key(|node| (has_failed(node), node.name().to_owned()));
    let mut causes = Vec::new();
    for node in &nodes {
        match try_host(cluster, node, access).await {
            Ok(host) => return Ok(host),
            Err(cause) => causes.push(cause),
        }
    }
    let message = format!("no control-plane host can take an etcd backup: {}", causes.join("; "));
    Err(ActivityError::transient("no-backup-host", message))
}

/// Waits until the script would agree to run, and chooses the host.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindBackupHost {
    pub access: HostAccess,
    /// The hosts whose backups have just failed.
    pub failed: Vec<NodeName>,
}

impl ClusterActivity for FindBackupHost {
    card!("find-backup-host", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = BackupHost;

    fn summary(&self) -> String {
        "find a control-plane host for the etcd backup".to_owned()
    }

    fn assumed(&self) -> Option<BackupHost> {
        let boot = Boot { node: NodeName::new("NODE"), ..Boot::of(&Node::default()) };
        let access = self.access.clone();
        Some(BackupHost { boot, access })
    }

    fn permissions() -> Vec<Permission> {
        [EXEC_ON_HOSTS, &[on("list", CONFIG, "clusteroperators")]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(HEALTH_LIMIT + LIMITS.time)
    }

    /// upstream: backup-script
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<BackupHost, ActivityError> {
        poll::until(&cx, PAUSE, Limit::After(HEALTH_LIMIT), || async {
            let operators: Vec<ClusterOperator> = cx.world().list(&Query::default()).await?;
            let busy = operators.iter().filter(|operator| {
                STATIC_PODS.contains(&operator.name())
                    && operator.says("Progressing") != Status::False
            });
            let busy = busy.map(ClusterOperator::name).collect::<Vec<_>>().join(", ");
            if busy.is_empty() {
                return Ok(Look::Done(()));
            }
            let why = format!("a reliable etcd backup must wait for the rollout of {busy}");
            // These operators install their pods on every control-plane node.
            for node in control_plane(cx.world()).await? {
                if let Some(silent) = unplanned_silence(&node) {
                    let message = format!("{why}, but {silent}; {}", dead_node_remedy(&node));
                    return Err(ActivityError::permanent(SilentNode::CODE, message));
                }
            }
            let message = format!("{why}; check `oc get clusteroperators`, then retry");
            Ok(Look::NotYet {
                why,
                at_limit: Err(ActivityError::permanent("still-progressing", message)),
            })
        })
        .await?;
        choose_host(cx.world(), &self.access, &self.failed).await
    }
}

/// Deletes the run's files on the host, and its unfinished copy on this machine.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveBackupScratch {
    pub host: BackupHost,
    #[serde(rename = "terms")]
    pub settings: BackupSettings,
}

impl ClusterActivity for RemoveBackupScratch {
    card!("remove-backup-scratch", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "delete the etcd backup from its host".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        vec![self.host.request(&format!("rm -rf {SCRATCH}RUN"))]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        EXEC_ON_HOSTS.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let run = cx.attempt().run;
        let unfinished = self.settings.unfinished(cluster, run)?;
        let local = match tokio::fs::remove_dir_all(&unfinished).await {
            Err(error)
                if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Err(copies::not_written(&unfinished, &error))
            }
            Ok(()) | Err(_) => Ok(()),
        };
        // A node that has left the cluster took its disk with it.
        if !GoneNode::check(cluster, self.host.node()).await? {
            self.host.open(cluster).await?.clear(run).await?;
        }
        local
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::healthy;
    use windlass_cluster::testing::{FakeApiServer, attempt};
    use windlass_common::testing::silence;

    use super::*;
    use crate::backup::{BACKUP_FAILED, StartEtcdBackup};

    #[tokio::test(start_paused = true)]
    async fn a_silent_host_is_neither_used_nor_awaited() {
        let server = FakeApiServer::healthy();
        server.edit("/api/v1/nodes", "master-0", silence);
        let mut etcd = healthy().operators["etcd"].as_ref().clone();
        etcd.status.conditions[1].status = Status::True;
        server.put(&etcd);
        let (cx, _) = attempt(&server.cluster().await);
        let start = StartEtcdBackup {
            host: BackupHost {
                boot: Boot::of(&healthy().nodes["master-0"]),
                access: HostAccess::Daemon,
            },
            occasion: String::new(),
        };
        assert_eq!(start.run(cx.clone()).await.unwrap_err().code, BACKUP_FAILED);
        let find = FindBackupHost { access: HostAccess::Daemon, failed: Vec::new() };
        assert_eq!(find.run(cx).await.unwrap_err().code, SilentNode::CODE);
    }
}
