//! Restores a snapshot beside a member's data, and swaps the two directories or swaps them back.
//!
//! Each step is a rename, so the names on the volume show how far an earlier attempt got.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, RunId};

use super::pod::VolumePod;
use super::volumes::EtcdVolumes;
use crate::etcd::container::{EtcdContainer, TRANSFER_LIMIT};
use crate::etcd::file::{EtcdFile, upload};
use crate::etcd::layout::{VOLUME, bytes_text, claim_name, peer_url};
use crate::limits;

const DATA: &str = "/var/lib/data";
const UPLOAD: &str = "/tmp/snapshot.db";

/// Room for the new write-ahead log, and for the first writes.
pub(super) const VOLUME_RESERVE: u64 = 512 << 20;
/// Puts the restored revision beyond any that a client has seen, which ends all watches.
pub const REVISION_BUMP: u64 = 1_000_000_000;

/// Where a run keeps a member's old data.
pub fn old_data_directory(run: RunId) -> String {
    format!("{DATA}.{run:#}")
}

/// A run's directories on one volume.
struct DataDirectories {
    old: String,
    /// The restore is in progress, or failed.
    partial: String,
    /// The restore is complete, but not in use.
    staged: String,
    existing: Vec<String>,
}

impl DataDirectories {
    async fn read(container: EtcdContainer<'_>, run: RunId) -> Result<Self, ActivityError> {
        let listing = container.read(&["ls", "-1", VOLUME]).await?;
        let paths = listing.lines().map(|name| format!("{VOLUME}/{name}"));
        Ok(Self {
            old: old_data_directory(run),
            partial: format!("{VOLUME}/restoring.{run:#}"),
            staged: format!("{VOLUME}/restored.{run:#}"),
            existing: paths.collect(),
        })
    }

    fn has(&self, path: &str) -> bool {
        self.existing.iter().any(|existing| existing == path)
    }

    fn presence(&self) -> (bool, bool, bool) {
        (self.has(DATA), self.has(&self.old), self.has(&self.staged))
    }

    /// The commands that are left of a swap; `None` if no attempt leaves these directories.
    fn swap(&self) -> Option<Vec<Vec<&str>>> {
        let restored_in = rename(&self.staged, DATA);
        Some(match self.presence() {
            (true, true, false) => Vec::new(),
            (true, false, true) => vec![rename(DATA, &self.old), restored_in],
            // The empty directory marks an empty volume as swapped.
            (false, false, true) => vec![vec!["mkdir", &self.old], restored_in],
            (false, true, true) => vec![restored_in],
            _ => return None,
        })
    }

    /// The same for putting the old data back.
    fn revert(&self) -> Option<Vec<Vec<&str>>> {
        let old_in = rename(&self.old, DATA);
        let remove = vec!["rm", "-rf", &self.partial, &self.staged];
        Some(match self.presence() {
            (true, true, true) => return None,
            (true, true, false) => vec![rename(DATA, &self.staged), old_in, remove],
            (false, true, _) => vec![old_in, remove],
            (_, false, _) => vec![remove],
        })
    }

    async fn apply(
        &self,
        container: EtcdContainer<'_>,
        commands: Option<Vec<Vec<&str>>>,
        member: &str,
    ) -> Result<(), ActivityError> {
        for command in commands.ok_or_else(|| self.unexpected(member))? {
            container.write(&command).await?;
        }
        container.write(&["sync"]).await
    }

    fn unexpected(&self, member: &str) -> ActivityError {
        if self.presence() == (false, false, false) {
            let message = format!(
                "{member} has got an empty volume since its data was restored; end this run, which \
                 puts the old data back on the other volumes, and start a new restore"
            );
            return ActivityError::permanent("unexpected-directories", message);
        }
        let message = format!(
            "the volume of {member} was changed outside this run: it has {}; see \"Directories on \
             a volume\" in docs/workflows/hosted-etcd.md",
            self.existing.join(", ")
        );
        ActivityError::permanent("unexpected-directories", message)
    }
}

/// Never moves a directory into another one.
fn rename<'a>(from: &'a str, to: &'a str) -> Vec<&'a str> {
    vec!["mv", "-T", from, to]
}

/// Uploads a snapshot, verifies it there, and restores it into a new directory on one volume.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StageEtcdData {
    pub volumes: EtcdVolumes,
    pub member: String,
    pub file: EtcdFile,
    /// The highest revision of the old data. The same for all members, so their hashes are too.
    pub old_revision: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StagedData {
    /// The snapshot's revision.
    pub revision: u64,
    /// What was added to it; 0 if the tool can't do that.
    pub bump: u64,
}

impl ClusterActivity for StageEtcdData {
    card!("stage-etcd-data", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = StagedData;

    fn summary(&self) -> String {
        format!("restore the snapshot beside the data of {}", self.member)
    }

    fn requests(&self) -> Vec<String> {
        let restore =
            format!("etcdutl snapshot restore {UPLOAD} --data-dir={VOLUME}/restoring.RUN");
        [format!("dd of={UPLOAD}"), restore]
            .map(|command| self.volumes.exec_line(&self.member, &command))
            .into()
    }

    fn assumed(&self) -> Option<StagedData> {
        Some(StagedData::default())
    }

    fn permissions() -> Vec<Permission> {
        EtcdVolumes::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::minutes(1, 10)
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<StagedData, ActivityError> {
        let pod = self.volumes.open(&cx, &self.member).await?;
        let container = pod.container();
        let directories = DataDirectories::read(container, cx.attempt().run).await?;
        cx.progress(format!("copying the snapshot to {}", self.member));
        self.provide_snapshot(&pod, &directories).await?;
        let revision = container.revision_of(UPLOAD).await?;
        let tool = container.file_tool().await?;
        let usage = container.read(&[tool, "snapshot", "restore", "--help"]).await?;
        let bump = if usage.contains("--bump-revision") {
            REVISION_BUMP + self.old_revision.saturating_sub(revision)
        } else {
            0
        };
        // A run that was adopted from a replica may have got as far as the swap before.
        if !directories.has(&directories.staged) && !directories.has(&directories.old) {
            self.require_space(container).await?;
            cx.progress(format!("restoring the snapshot for {}", self.member));
            let flags = self.flags(&directories.partial, bump);
            let mut words = vec![tool, "snapshot", "restore", UPLOAD];
            words.extend(flags.iter().map(String::as_str));
            container.run(&words, CommandEffect::Write, TRANSFER_LIMIT).await?;
            container.write(&["sync"]).await?;
            let complete = rename(&directories.partial, &directories.staged);
            container.write(&complete).await?;
        }
        Ok(StagedData { revision, bump })
    }
}

impl StageEtcdData {
    /// Clears what an earlier attempt left unfinished, and uploads the file unless it is there.
    async fn provide_snapshot(
        &self,
        pod: &VolumePod<'_>,
        directories: &DataDirectories,
    ) -> Result<(), ActivityError> {
        let container = pod.container();
        let has_upload = container.test("-e", UPLOAD).await?;
        let is_partial = directories.has(&directories.partial);
        if has_upload && !is_partial && container.sha256(UPLOAD).await? == self.file.sha256 {
            return Ok(());
        }
        if has_upload || is_partial {
            // A command outlives its connection, and ends only with the pod.
            pod.remove().await?;
            pod.open(&self.volumes.template).await?;
            container.write(&["rm", "-rf", &directories.partial]).await?;
        }
        container.reserve_scratch(self.file.bytes).await?;
        upload(&self.file, container, UPLOAD).await
    }

    async fn require_space(&self, container: EtcdContainer<'_>) -> Result<(), ActivityError> {
        let free = container.space(VOLUME).await?.free;
        let needed = self.file.bytes + VOLUME_RESERVE;
        if free >= needed {
            return Ok(());
        }
        let message = format!(
            "the volume of {} has {} free, and the restore needs {} beside the old data; expand \
             the claim {}",
            self.member,
            bytes_text(free),
            bytes_text(needed),
            claim_name(&self.member)
        );
        Err(ActivityError::permanent("no-space", message))
    }

    /// Without the full member list, each member would become a cluster of its own.
    fn flags(&self, directory: &str, bump: u64) -> Vec<String> {
        let namespace = self.volumes.cluster.control_plane_namespace();
        let peer = |member: &String| format!("{member}={}", peer_url(&namespace, member));
        let peers: Vec<String> = self.volumes.members.iter().map(peer).collect();
        let mut flags = vec![
            format!("--data-dir={directory}"),
            format!("--name={}", self.member),
            format!("--initial-cluster={}", peers.join(",")),
            "--initial-cluster-token=etcd-cluster".to_owned(),
            format!("--initial-advertise-peer-urls={}", peer_url(&namespace, &self.member)),
        ];
        if !self.file.has_checksum {
            flags.push("--skip-hash-check".to_owned());
        }
        if bump > 0 {
            flags.extend([format!("--bump-revision={bump}"), "--mark-compacted".to_owned()]);
        }
        flags
    }
}

/// Moves a member's data aside, and the restored data into its place.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwapEtcdData {
    pub volumes: EtcdVolumes,
    pub member: String,
}

impl ClusterActivity for SwapEtcdData {
    card!("swap-etcd-data", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("move the old data of {} aside, and the restored data in", self.member)
    }

    fn requests(&self) -> Vec<String> {
        [format!("mv -T {DATA} {DATA}.RUN"), format!("mv -T {VOLUME}/restored.RUN {DATA}")]
            .map(|command| self.volumes.exec_line(&self.member, &command))
            .into()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        EtcdVolumes::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let pod = self.volumes.open(&cx, &self.member).await?;
        let container = pod.container();
        let found = DataDirectories::read(container, cx.attempt().run).await?;
        found.apply(container, found.swap(), &self.member).await
    }
}

/// Undoes [`StageEtcdData`] and [`SwapEtcdData`], however far they got.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RevertEtcdData {
    pub volumes: EtcdVolumes,
    pub member: String,
}

impl ClusterActivity for RevertEtcdData {
    card!("revert-etcd-data", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("put the old data of {} back", self.member)
    }

    fn requests(&self) -> Vec<String> {
        [
            format!("mv -T {DATA} {VOLUME}/restored.RUN"),
            format!("mv -T {DATA}.RUN {DATA}"),
            format!("rm -rf {VOLUME}/restoring.RUN {VOLUME}/restored.RUN"),
        ]
        .map(|command| self.volumes.exec_line(&self.member, &command))
        .into()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        EtcdVolumes::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let pod = self.volumes.open(&cx, &self.member).await?;
        let container = pod.container();
        let found = DataDirectories::read(container, cx.attempt().run).await?;
        found.apply(container, found.revert(), &self.member).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_swap_and_its_revert_continue_from_any_point_and_never_delete_old_data() {
        let remove = "rm -rf partial staged";
        let refused = "refused";
        let cases = [
            ("data staged", "mv data old; mv staged data", remove),
            ("old staged", "mv staged data", "mv old data; rm -rf partial staged"),
            ("data old", "", "mv data staged; mv old data; rm -rf partial staged"),
            ("staged", "mkdir old; mv staged data", remove),
            ("old", refused, "mv old data; rm -rf partial staged"),
            ("data", refused, remove),
            ("", refused, remove),
            ("data old staged", refused, refused),
        ];
        let text = |commands: Option<Vec<Vec<&str>>>| {
            let lines = commands.map(|all| all.iter().map(|it| it.join(" ")).collect::<Vec<_>>());
            let text = lines.map_or(refused.to_owned(), |lines| lines.join("; "));
            text.replace(DATA, "data").replace(" -T", "")
        };
        for (existing, swap, revert) in cases {
            let found = DataDirectories {
                old: "old".to_owned(),
                partial: "partial".to_owned(),
                staged: "staged".to_owned(),
                existing: existing.split(' ').map(|it| it.replace("data", DATA)).collect(),
            };
            assert_eq!(text(found.swap()), swap, "{existing}");
            assert_eq!(text(found.revert()), revert, "{existing}");
        }
    }
}
