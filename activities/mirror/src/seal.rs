//! Hashes a disk, on both sides of the gap. oc does not notice a damaged file that it has written.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, slow,
};
use windlass_common::rbac::Permission;
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::registry::Digest;

use crate::copy::{share, transfer_time};
use crate::disk::{AGAIN, DiskIndex, GRAPH, MirrorDisk, remove, unblocked};
use crate::inventory::{Files, Source, bytes, files_of};
use crate::{MirroredRelease, PathQuery, Transfer, bad_source, signatures};

const LIMIT: Duration = Duration::from_hours(24);

async fn damaged(
    cx: &ActivityContext<Cluster>,
    disk: &MirrorDisk,
    files: Files,
) -> Result<Vec<Digest>, ActivityError> {
    let total = bytes(&files);
    let mut left = total;
    let mut found = Vec::new();
    for (digest, size) in files {
        cx.progress(format!("{} hashed", share(left, total)));
        let disk = disk.clone();
        found.extend(unblocked(move || (!disk.is_intact(&digest)).then_some(digest)).await?);
        left = left.saturating_sub(size);
    }
    Ok(found)
}

fn names(disk: &MirrorDisk, files: &[Digest]) -> Vec<String> {
    let name = |digest| disk.file(digest).display().to_string();
    files.iter().map(name).collect()
}

fn hash_time(releases: &[MirroredRelease]) -> Spread {
    let sizes = releases.iter().map(|it| it.bytes);
    transfer_time(sizes.fold(0, u64::saturating_add), 100 << 20)
}

/// The only step that creates the directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateDisk {
    pub dir: String,
}

impl ClusterActivity for CreateDisk {
    card!("create-disk", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("create the directory {}", self.dir)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("CREATE {}, unless it exists", self.dir)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, _: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        unblocked(move || MirrorDisk::at(&self.dir).create()).await?
    }
}

/// Writes the index if every file is good. Otherwise removes the bad files, and returns their names.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SealDisk {
    pub dir: String,
    pub transfer: Transfer,
    pub releases: Vec<MirroredRelease>,
    /// The graph to save, if the releases are a path.
    pub path: Option<PathQuery>,
}

impl ClusterActivity for SealDisk {
    card!("seal-disk", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        format!("hash every file in {}, and write its index", self.dir)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("WRITE the signatures and the index to {}", self.dir)]
    }

    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        hash_time(&self.releases)
    }

    fn limits(&self) -> ActivityOptions {
        slow(LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let cluster = cx.world();
        let disk = MirrorDisk::at(&self.dir);
        let source = Source::of(cluster, &self.transfer)?;
        let mut index = DiskIndex::default();
        let mut files = Files::new();
        for release in &self.releases {
            let found = source.inventory(&release.image).await?;
            files.extend(files_of(&found.images));
            let signs = found.images.into_iter();
            index.sigstore.extend(signs.filter_map(|it| Some((it.signs?, it.image.digest))));
            let trusted = &found.payload.verification;
            let signed = signatures::fetch(cluster, &source, release, trusted).await?;
            let signed = signed.iter().map(|it| STANDARD.encode(it)).collect();
            index.signatures.insert(release.image.digest.clone(), signed);
            index.releases.push(release.image.clone());
        }
        disk.open()?;
        if let Some(path) = &self.path {
            let read = path.read_graph(cluster).await?;
            disk.write(GRAPH, serde_json::json!(read.graph).to_string().as_bytes())?;
            index.channel = Some(read.channel);
        }
        let bad = damaged(&cx, &disk, files).await?;
        if bad.is_empty() {
            disk.seal(&index)?;
        }
        bad.iter().try_for_each(|it| remove(&disk.file(it)))?;
        Ok(names(&disk, &bad))
    }
}

/// Fails with the names of the bad files. Writes nothing, so the disk may be read-only.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HashDisk {
    pub dir: String,
    pub transfer: Transfer,
    pub releases: Vec<MirroredRelease>,
}

impl ClusterActivity for HashDisk {
    card!("hash-disk", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("hash every file in {}", self.dir)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        hash_time(&self.releases)
    }

    fn limits(&self) -> ActivityOptions {
        slow(LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let disk = MirrorDisk::at(&self.dir);
        let source = Source::of(cx.world(), &self.transfer)?;
        let mut files = Files::new();
        for release in &self.releases {
            files.extend(files_of(&source.inventory(&release.image).await?.images));
        }
        let bad = names(&disk, &damaged(&cx, &disk, files).await?);
        if bad.is_empty() {
            return Ok(());
        }
        let bad = and_more(&bad, 20);
        Err(bad_source(format!("missing or damaged: {bad}; {AGAIN}")))
    }
}
