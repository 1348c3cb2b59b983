//! Commands in a container that has etcd's image: a member's, or our pod on its volume.

use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use windlass_cluster::Cluster;
use windlass_cluster::command::{CommandOutput, tail};
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_engine::ActivityError;

use super::layout::{CONTAINER, SCRATCH, bytes_text};

/// For a request that etcd answers from memory.
pub(super) const QUICK: Duration = Duration::from_secs(5);
/// For hashing 8 GiB of keys.
pub(super) const HASHING: Duration = Duration::from_secs(60);
/// For moving 8 GiB at 3 MB/s.
pub const TRANSFER_LIMIT: Duration = Duration::from_mins(50);
/// What an exec may take beyond its command's own timeout.
const OVERHEAD: Duration = Duration::from_secs(15);
const FILE_LIMIT: Duration = Duration::from_secs(60);
const MAX_OUTPUT: u64 = 1 << 20;
/// Exit codes from here on come from the runtime or from a signal, and not from the program.
const NOT_RUN_TO_END: i32 = 126;

/// The member's own address, so that no other member answers for it.
pub(super) const CONNECTION: [&str; 4] = [
    "--endpoints=https://localhost:2379",
    "--cacert=/etc/etcd/tls/etcd-ca/ca.crt",
    "--cert=/etc/etcd/tls/client/etcd-client.crt",
    "--key=/etc/etcd/tls/client/etcd-client.key",
];
const JSON: &str = "--write-out=json";

/// By default, the kubelet evicts pods once less than this is free.
const EVICTION_PERCENT: u64 = 15;

#[derive(Clone, Copy)]
pub(super) struct EtcdContainer<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) namespace: &'a str,
    pub(super) pod: &'a str,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DiskSpace {
    pub(super) total: u64,
    pub(super) free: u64,
}

#[derive(Deserialize)]
struct DatabaseStatus {
    revision: u64,
}

impl<'a> EtcdContainer<'a> {
    pub(super) fn exec(
        self,
        words: &'a [&'a str],
        effect: CommandEffect,
        limit: Duration,
    ) -> Exec<'a> {
        Exec {
            namespace: self.namespace,
            pod: self.pod,
            container: CONTAINER,
            words,
            effect,
            limit,
            max_bytes: MAX_OUTPUT,
        }
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) async fn run(
        self,
        words: &[&str],
        effect: CommandEffect,
        limit: Duration,
    ) -> Result<String, ActivityError> {
        let output = self.cluster.exec(&self.exec(words, effect, limit)).await?;
        self.succeeded(words, &output)
    }

    pub(super) fn succeeded(
        self,
        words: &[&str],
        output: &CommandOutput,
    ) -> Result<String, ActivityError> {
        if output.code == 0 {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let command: Vec<&str> = words.iter().take(3).copied().collect();
        // etcd's tools log in JSON, and end with a plain line.
        let printed = output.describe();
        let mut plain = printed.lines().filter(|line| !line.starts_with('{'));
        let cause = plain.clone().find(|line| line.starts_with("Error"));
        let message = format!(
            "`{}` in pod {} failed: {}",
            command.join(" "),
            self.pod,
            tail(cause.or(plain.next()).unwrap_or(&printed))
        );
        Err(ActivityError::permanent(COMMAND_FAILED, message))
    }

    pub(super) async fn read(self, words: &[&str]) -> Result<String, ActivityError> {
        self.run(words, CommandEffect::Read, FILE_LIMIT).await
    }

    pub(super) async fn write(self, words: &[&str]) -> Result<(), ActivityError> {
        let ran = self.run(words, CommandEffect::Write, FILE_LIMIT);
        ran.await.map(drop)
    }

    /// Runs `test FLAG PATH`.
    pub(super) async fn test(self, flag: &str, path: &str) -> Result<bool, ActivityError> {
        let words = ["test", flag, path];
        let exec = self.exec(&words, CommandEffect::Read, FILE_LIMIT);
        let output = self.cluster.exec(&exec).await?;
        if output.code == 1 {
            return Ok(false);
        }
        self.succeeded(&words, &output).map(|_| true)
    }

    /// Sends a request to this pod's member.
    pub(super) async fn etcdctl(
        self,
        request: &[&str],
        effect: CommandEffect,
        limit: Duration,
    ) -> Result<String, ActivityError> {
        let timeout = format!("--command-timeout={}s", limit.as_secs());
        let words = [&["etcdctl"], request, &CONNECTION, &[timeout.as_str()]].concat();
        self.run(&words, effect, limit + OVERHEAD).await
    }

    pub(super) async fn query<T: DeserializeOwned>(
        self,
        request: &[&str],
        limit: Duration,
    ) -> Result<T, ActivityError> {
        let request = [request, &[JSON]].concat();
        self.parse(&self.etcdctl(&request, CommandEffect::Read, limit).await?)
    }

    /// The tool for database files. etcd 3.4 has no `etcdutl`, and 3.6 has nothing else.
    pub(super) async fn file_tool(self) -> Result<&'static str, ActivityError> {
        let has_etcdutl = self.test("-x", "/usr/bin/etcdutl").await?;
        Ok(if has_etcdutl { "etcdutl" } else { "etcdctl" })
    }

    /// Checks the structure of a database file, and returns its last revision.
    pub(super) async fn revision_of(self, file: &str) -> Result<u64, ActivityError> {
        let words = [self.file_tool().await?, "snapshot", "status", file, JSON];
        let exec = self.exec(&words, CommandEffect::Read, TRANSFER_LIMIT);
        let output = self.cluster.exec(&exec).await?;
        let output = self.verdict_on_file(&words, &output)?;
        Ok(self.parse::<DatabaseStatus>(&output)?.revision)
    }

    /// Like [`Self::succeeded`]. A tool that could not start, or was killed, says nothing about its
    /// file, so that is no [`COMMAND_FAILED`].
    fn verdict_on_file(
        self,
        words: &[&str],
        output: &CommandOutput,
    ) -> Result<String, ActivityError> {
        match self.succeeded(words, output) {
            Err(error) if output.code >= NOT_RUN_TO_END => Err(ActivityError::transient(
                "command-interrupted",
                format!("{} (exit code {})", error.message, output.code),
            )),
            outcome => outcome,
        }
    }

    pub(super) async fn sha256(self, file: &str) -> Result<String, ActivityError> {
        let words = ["sha256sum", file];
        let output = self.run(&words, CommandEffect::Read, TRANSFER_LIMIT).await?;
        let digest = output.split_whitespace().next();
        digest.map(str::to_owned).ok_or_else(|| self.unreadable("sha256sum printed nothing"))
    }

    pub(super) async fn space(self, directory: &str) -> Result<DiskSpace, ActivityError> {
        let output = self.read(&["df", "-Pk", directory]).await?;
        let row: Vec<&str> = output.lines().nth(1).unwrap_or("").split_whitespace().collect();
        let bytes = |column: usize| row.get(column)?.parse::<u64>().ok()?.checked_mul(1024);
        let (total, free) = bytes(1)
            .zip(bytes(3))
            .ok_or_else(|| self.unreadable(&format!("df printed {:?}", tail(&output))))?;
        Ok(DiskSpace { total, free })
    }

    /// Fails if a temporary file of this size would make the kubelet evict pods.
    pub(super) async fn reserve_scratch(self, bytes: u64) -> Result<(), ActivityError> {
        let space = self.space(SCRATCH).await?;
        let usable = space.free.saturating_sub(space.total / 100 * EVICTION_PERCENT);
        if usable >= bytes {
            return Ok(());
        }
        let message = format!(
            "{SCRATCH} in pod {} has room for {} before the kubelet evicts pods, and the snapshot \
             needs {}; free up disk space on its node",
            self.pod,
            bytes_text(usable),
            bytes_text(bytes)
        );
        Err(ActivityError::permanent("no-space", message))
    }

    fn parse<T: DeserializeOwned>(self, output: &str) -> Result<T, ActivityError> {
        serde_json::from_str(output).map_err(|error| self.unreadable(&error.to_string()))
    }

    fn unreadable(self, cause: &str) -> ActivityError {
        let message = format!("unexpected output in pod {}: {cause}", self.pod);
        ActivityError::permanent("unreadable", message)
    }
}

/// The code of a command that ran and reported a failure.
pub(super) const COMMAND_FAILED: &str = "command-failed";

/// Whether the error is about this worker's access, so that no other member would do better.
pub(super) fn is_about_access(error: &ActivityError) -> bool {
    [ActivityError::FENCED, "unauthorized", "forbidden", "unreachable"]
        .contains(&error.code.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a volume counts as empty because the tool that read it ran out of memory.
    #[tokio::test]
    async fn only_the_tool_itself_can_call_a_database_damaged() {
        let container = EtcdContainer {
            cluster: &Cluster::absent(),
            namespace: "clusters-shop",
            pod: "etcd-0",
        };
        for (code, is_damaged) in [(1, true), (2, true), (127, false), (137, false)] {
            let output = CommandOutput { stdout: Vec::new(), stderr: Vec::new(), code };
            let error = container.verdict_on_file(&["etcdutl"], &output).unwrap_err();
            assert_eq!(error.code == COMMAND_FAILED, is_damaged, "{code}");
        }
    }
}
