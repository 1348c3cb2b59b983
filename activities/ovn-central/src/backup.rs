//! Backs up each database before a change. Stored locally next to the journal.

mod copy;

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::fs;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::shell::quote;
use windlass_cluster::{Cluster, copies};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::central::CONTAINER;
use crate::observe::{CentralObservation, look};
use crate::rbac::READ_CENTRAL;
use crate::silence::wait_for_members;
use crate::{Database, OvnNamespace, Raft, RaftMember, RaftMemberState};
use copy::Copy;

/// Enough for half a gigabyte over a slow link; workflows allow slightly more.
const LIMIT: Duration = Duration::from_mins(25);
/// The same timeout for the command, which would otherwise keep running in the pod.
const COMMAND_LIMIT: &str = "--timeout=1500";
/// Far above any database that OVN works with.
const MAX_BYTES: u64 = 1 << 30;

/// Backs up a database from a live member and verifies that the copy is complete.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackUpDatabase {
    pub database: Database,
    /// The run's directory under [`Cluster::files`] on the machine taking the backup; created with
    /// mode 0700 if missing.
    pub folder: String,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

/// A copy of a database.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DatabaseCopy {
    /// The file has mode 0600.
    pub path: String,
    pub bytes: u64,
    /// Hex-encoded.
    pub sha256: String,
    /// The source pod. Up to release 0.6, commands follow after a semicolon; the first never worked.
    pub evidence: String,
}

impl ClusterActivity for BackUpDatabase {
    card!("back-up-ovn-database", Observe, KeyRead);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = DatabaseCopy;

    fn summary(&self) -> String {
        format!("back up the {} database", self.database)
    }

    fn assumed(&self) -> Option<DatabaseCopy> {
        Some(DatabaseCopy {
            path: self.folder.clone(),
            bytes: 0,
            sha256: String::new(),
            evidence: windlass_common::text::requests::ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        READ_CENTRAL.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    /// Half a gigabyte over a slow link.
    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<DatabaseCopy, ActivityError> {
        let folder = cx.world().make_folder(&self.folder).await?;
        let CentralObservation { central, nodes, .. } = look(cx.world(), &self.namespace).await?;
        let sources = central.raft(self.database).map_or_default(sources);
        let mut failures = Vec::new();
        for source in sources {
            cx.progress(format!("copying the {} database from pod {}", self.database, source.pod));
            match self.fetch(&cx, &folder, &source).await? {
                Ok(copy) => return self.keep(&folder, copy, &source).await,
                Err(why) => failures.push(format!("pod {}: {why}", source.pod)),
            }
        }
        if failures.is_empty() {
            failures.push("no member that follows a leader answers".to_owned());
        }
        let message = format!(
            "the {} database can't be copied: {}; fix that, then retry",
            self.database,
            failures.join("; ")
        );
        // Any member would do, so a silent one is the cause only if the database has no leader.
        let has_leader = central.raft(self.database).is_some_and(|raft| raft.leader.is_some());
        let message = if has_leader {
            message
        } else {
            wait_for_members(&nodes, &central.node_ips, message, cx.now())?
        };
        Err(ActivityError::transient("not-backed-up", message))
    }
}

/// A member to copy from.
#[derive(Clone, PartialEq, Eq, Debug)]
struct BackupSource {
    pod: String,
    /// `follower`, `leader`.
    role: &'static str,
}

/// Backup sources, a caught-up follower first because the leader is busier.
fn sources(raft: &Raft) -> Vec<BackupSource> {
    let caught_up = |server: &&RaftMember| {
        server.standing == RaftMemberState::Follower && server.behind.unwrap_or_default() == 0
    };
    let of = |server: &RaftMember, role| server.pod.clone().map(|pod| BackupSource { pod, role });
    let followers = raft.voters().filter(caught_up).filter_map(|server| of(server, "follower"));
    let leaders = raft
        .voters()
        .filter(|server| server.standing == RaftMemberState::Leader)
        .filter_map(|server| of(server, "leader"));
    followers.chain(leaders).collect()
}

impl BackUpDatabase {
    /// Copies from one member to a temporary file. An inner error means try the next member.
    async fn fetch(
        &self,
        cx: &ActivityContext<Cluster>,
        folder: &Path,
        source: &BackupSource,
    ) -> Result<Result<Copy, String>, ActivityError> {
        let attempt = cx.attempt();
        let schema = self.database.schema();
        let path = folder.join(format!(".{}-{}.part", self.database.file(), attempt.command.0));
        let mut file = copies::create(&path).await?;
        let socket = format!("unix:{}", self.database.socket());
        // Per its documentation, the client may otherwise skip followers; this one is caught up.
        let words =
            ["ovsdb-client", "--no-leader-only", COMMAND_LIMIT, "backup", socket.as_str(), schema];
        let exec = Exec {
            namespace: self.namespace.as_str(),
            pod: &source.pod,
            container: CONTAINER,
            words: &words,
            effect: CommandEffect::Read,
            limit: LIMIT,
            max_bytes: MAX_BYTES,
        };
        let ended = match cx.world().exec_into(&exec, &mut file).await {
            Ok(ended) => ended,
            Err(error) if error.is_unauthorized() || error.is_forbidden() => {
                return Err(error.into());
            }
            Err(error) => return Ok(Err(error.to_string())),
        };
        if ended.code != 0 {
            return Ok(Err(format!(
                "ovsdb-client ended with {}: {}",
                ended.code,
                ended.describe()
            )));
        }
        copies::sync(&mut file, &path).await?;
        copy::examine(path, schema).await
    }

    /// Renames a backup to include its hash prefix, which deduplicates identical copies.
    async fn keep(
        &self,
        folder: &Path,
        copy: Copy,
        source: &BackupSource,
    ) -> Result<DatabaseCopy, ActivityError> {
        let path = folder.join(format!("{}-{}.db", self.database.schema(), &copy.sha256[..16]));
        if copies::sha256_of(&path).await.is_ok_and(|it| it == copy.sha256) {
            // A leftover file is harmless and easy to spot.
            let _ = fs::remove_file(&copy.path).await;
        } else {
            copies::publish(&copy.path, &path).await?;
        }
        Ok(DatabaseCopy {
            path: path.display().to_string(),
            bytes: copy.bytes,
            sha256: copy.sha256,
            evidence: format!("copied from pod {} ({})", source.pod, source.role),
        })
    }

    /// How to restore the backup at `path`: each purpose, and its command on the next line.
    ///
    /// `ovsdb-client restore` seeks in its input, and `kubectl exec` gives it a pipe. So the pod's
    /// shell first copies the input into a file, which it opens and then unlinks.
    ///
    /// upstream: ovsdb-restore-seeks
    pub fn restore_lines(&self, path: &str) -> [String; 4] {
        let namespace = &self.namespace;
        let schema = self.database.schema();
        let socket = self.database.socket();
        let port = self.database.raft_port();
        let path = quote(path);
        [
            "to restore it into the running database:".to_owned(),
            format!(
                "kubectl exec -i -n {namespace} POD-OF-THE-LEADER -c {CONTAINER} -- sh -c \
                 'f=$(mktemp) && cat >$f && exec <$f && rm $f && ovsdb-client restore \
                 unix:{socket} {schema}' < {path}"
            ),
            "to create a new database from it:".to_owned(),
            format!("ovsdb-tool create-cluster NEW-FILE {path} 'tcp:[ADDRESS]:{port}'"),
        ]
    }
}

#[cfg(test)]
mod tests;
