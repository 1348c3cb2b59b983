//! What can be known before the first byte is copied.

use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::Permission;
use windlass_common::text::bytes::bytes_text;
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{CheckIds, PlanFindings};
use windlass_openshift::registry::{Digest, Image};

use crate::copy::{BATCH_BYTES, gaps, outstanding};
use crate::disk::{AGAIN, MirrorDisk, free_space};
use crate::gpg::GPGV;
use crate::inventory::{Files, ReleaseImages, Source, bytes, files_of};
use crate::oc::OC;
use crate::{CopyDestination, MIRROR_CHECKS, MirroredRelease, Transfer, signatures};

/// The directory of `--to-disk` has other releases, or an index that can't be read. If you accept
/// that, the old files stay.
pub(crate) const OTHER_RELEASES: &str = "other-releases";
/// The directory of `--to-disk`, or that of the run's files, has too little room.
pub(crate) const FREE_SPACE: &str = "free-space";

/// Reads each release at its source, and asks the destination what it lacks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckCopy {
    pub transfer: Transfer,
    pub releases: Vec<Image>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CopyReport {
    /// The oldest first.
    pub releases: Vec<MirroredRelease>,
    pub missing_bytes: u64,
    pub findings: PlanFindings,
}

impl ClusterActivity for CheckCopy {
    card!("check-copy", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|found: &mut CopyReport| &mut found.findings);
    type Output = CopyReport;

    fn summary(&self) -> String {
        let to = &self.transfer.to;
        format!("check the releases and their signatures, and what {to} lacks")
    }

    fn permissions() -> Vec<Permission> {
        vec![signatures::READ_KEYS]
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CopyReport, ActivityError> {
        let cluster = cx.world();
        let to = &self.transfer.to;
        let source = Source::of(cluster, &self.transfer)?;
        let mut releases = Vec::new();
        let mut blockers = Vec::new();
        let mut missing = Files::new();
        let mut warnings = Vec::new();
        let mut largest = 0;
        for image in &self.releases {
            cx.progress(format!("reading the manifests of {image}"));
            let found = source.inventory(image).await?;
            blockers.extend(self.unverified(cluster, &source, &found).await?);
            blockers.extend(unsigned(&found));
            blockers.extend(truncated(&source, &found));
            match gaps(&source.registries, to, &found.images).await {
                Ok(gaps) => missing.extend(outstanding(to, &gaps)),
                // Quay refuses to read a repository that does not exist yet.
                Err(error) if error.code == "registry-denied" => {
                    missing.extend(files_of(&found.images));
                    warnings = vec![format!("unless its repositories are new: {}", error.message)];
                }
                Err(error) => return Err(error),
            }
            let sizes = found.images.iter().map(|image| bytes(&image.files));
            largest = sizes.fold(largest, u64::max);
            releases.push(found.release);
        }
        releases.sort_by(|a, b| a.version.cmp(&b.version));
        let missing_bytes = bytes(&missing);
        let mut ids = CheckIds::new();
        if let CopyDestination::Disk(dir) = to {
            if let Some(line) = self.dropped(dir) {
                ids.insert(line.clone(), OTHER_RELEASES.to_owned());
                blockers.push(line);
            }
            let scratch = cluster.files().ok();
            let scratch = scratch.map(|dir| (dir, missing_bytes.min(BATCH_BYTES.max(largest))));
            for (dir, needed) in scratch.into_iter().chain([(Path::new(dir), missing_bytes)]) {
                match free_space(dir) {
                    Ok(free) if free >= needed => {}
                    Ok(free) => {
                        let [free, needed] = [free, needed].map(bytes_text);
                        let dir = dir.display();
                        let line = format!("{dir} has {free} free, and needs {needed}; make room");
                        ids.insert(line.clone(), FREE_SPACE.to_owned());
                        blockers.push(line);
                    }
                    Err(why) => blockers.push(why),
                }
            }
        }
        if !cluster.outside().has_program(OC) {
            blockers.push("oc copies the images, and is not on the PATH; install it".to_owned());
        }
        let warning = "gpgv is not on the PATH, so only the cluster will find a bad signature";
        warnings.extend((!cluster.outside().has_program(GPGV)).then(|| warning.to_owned()));
        let passed = format!("{to} lacks up to {}", bytes_text(missing_bytes));
        let mut findings = MIRROR_CHECKS.findings(&blockers, &ids, &warnings, &passed);
        for release in &releases {
            let size = bytes_text(release.bytes);
            findings = findings.fact("release", format!("{release}, {size}"));
        }
        Ok(CopyReport { releases, missing_bytes, findings: findings.fact("to", to.to_string()) })
    }
}

impl CheckCopy {
    /// A disk has one index, which this run replaces.
    fn dropped(&self, dir: &str) -> Option<String> {
        let disk = MirrorDisk::at(dir);
        let Ok(index) = disk.index() else {
            return disk.has_index().then(|| {
                format!(
                    "{dir} has an index that this windlass can't read, so it may have other \
                     releases; use another directory, or let this run replace the index"
                )
            });
        };
        let earlier = index.releases;
        let is_kept = |old: &Image| self.releases.iter().any(|new| new.digest == old.digest);
        let options: Vec<_> = earlier.iter().map(|it| format!("--to-image {it}")).collect();
        (!earlier.iter().all(is_kept)).then(|| {
            format!(
                "{dir} has other releases, which this run would take off its index; use another \
                 directory, or repair this one with {}",
                options.join(" ")
            )
        })
    }

    async fn unverified(
        &self,
        cluster: &Cluster,
        source: &Source<'_>,
        found: &ReleaseImages,
    ) -> Result<Option<String>, ActivityError> {
        let own = found.payload.verification.clone();
        let trusted = signatures::trusted(cluster, &self.transfer, own).await?;
        match signatures::fetch(cluster, source, &found.release, &trusted).await {
            Ok(_) => Ok(None),
            Err(error) if error.code == "bad-source" => Ok(Some(error.message)),
            Err(error) => Err(error),
        }
    }
}

/// Images that the release's own policy would refuse to pull.
fn unsigned(found: &ReleaseImages) -> Option<String> {
    let signed: Vec<&Digest> = found.images.iter().filter_map(|it| it.signs.as_ref()).collect();
    let lacking = found.images.iter().filter(|it| {
        // A node checks the entry of a list that it pulls.
        let pulled = it.manifests.get(1..).filter(|entries| !entries.is_empty());
        it.signs.is_none()
            && found.payload.needs_signature(&it.image.repository)
            && !pulled.unwrap_or(&it.manifests).iter().all(|one| signed.contains(&one))
    });
    let tags: Vec<&str> = lacking.map(|it| it.tag.as_str()).collect();
    (!tags.is_empty()).then(|| {
        format!(
            "{} needs sigstore signatures, and its source has none for {}; copy it from the \
             vendor's registry",
            found.release,
            and_more(&tags, 3)
        )
    })
}

/// Files of a disk that need no hash to be found wrong.
fn truncated(source: &Source<'_>, found: &ReleaseImages) -> Option<String> {
    let (disk, _) = source.disk.as_ref()?;
    let files = files_of(&found.images).into_iter();
    let wrong = files.filter(|(digest, size)| disk.size(digest) != Some(*size));
    let wrong: Vec<_> = wrong.map(|it| disk.file(&it.0).display().to_string()).collect();
    (!wrong.is_empty()).then(|| format!("missing or damaged: {}; {AGAIN}", and_more(&wrong, 5)))
}
