//! Copies what a destination lacks of a release, in batches.

use std::time::Duration;

use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, WAIT_RETRIES, card, minutes,
};
use windlass_common::rbac::Permission;
use windlass_common::text::bytes::bytes_text;
use windlass_engine::{ActivityContext, ActivityError, RetryPolicy};
use windlass_openshift::registry::{Registries, RegistryAccess};

use crate::disk::MirrorDisk;
use crate::inventory::{Files, Source, TaggedImage, bytes, files_of};
use crate::oc::{self, Batch};
use crate::{CopyDestination, MirrorRegistry, MirroredRelease, Transfer};

/// A crash loses at most one batch, and the scratch directory holds one.
pub(crate) const BATCH_BYTES: u64 = 1 << 30;
const BATCH_IMAGES: usize = 20;
/// A write in flight is not interrupted, so a cancellation or a window's close waits for this.
const TURN: Duration = minutes(5);

/// An image that the destination does not have, or only in part.
pub(crate) struct Gap {
    pub(crate) image: TaggedImage,
    pub(crate) is_repair: bool,
}

/// The gaps, in the order of `images`.
pub(crate) async fn gaps(
    registries: &Registries<'_>,
    to: &CopyDestination,
    images: &[TaggedImage],
) -> Result<Vec<Gap>, ActivityError> {
    let found: Vec<_> = images.iter().map(|it| gap(registries, to, it)).collect();
    Ok(try_join_all(found).await?.into_iter().flatten().collect())
}

async fn gap(
    registries: &Registries<'_>,
    to: &CopyDestination,
    image: &TaggedImage,
) -> Result<Option<Gap>, ActivityError> {
    let gap = |is_repair| Gap { image: image.clone(), is_repair };
    let repository = match to {
        CopyDestination::Registry(mirror) => image.repository(mirror),
        CopyDestination::Disk(dir) => {
            let disk = MirrorDisk::at(dir);
            let lacks = image.files.keys().any(|file| disk.size(file).is_none());
            return Ok(lacks.then(|| gap(false)));
        }
    };
    let tagged = registries.manifest(repository, &image.tag).await?;
    let tagged = tagged.map(|manifest| manifest.digest);
    let ours = &image.image.digest;
    // A signature that differs from the source's may have the site's own added, and stays.
    if let Some(theirs) = tagged.as_ref().filter(|it| image.signs.is_some() && *it != ours) {
        let contents = registries.contents(&repository.at(theirs), false).await?;
        if contents.missing.is_empty() {
            return Ok(None);
        }
    }
    let contents = registries.contents(&repository.at(ours), false).await?;
    let is_complete = contents.missing.is_empty();
    Ok((!is_complete || tagged.as_ref() != Some(ours))
        .then(|| gap(!is_complete && !contents.is_absent())))
}

/// The files that closing these gaps may transfer.
pub(crate) fn outstanding(to: &CopyDestination, gaps: &[Gap]) -> Files {
    let mut files = files_of(gaps.iter().map(|gap| &gap.image));
    if let CopyDestination::Disk(dir) = to {
        let disk = MirrorDisk::at(dir);
        files.retain(|file, _| disk.size(file).is_none());
    }
    files
}

/// An update service offers a release as soon as it has its tag. So the release image has the last
/// batch to itself.
fn batches(gaps: Vec<Gap>) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    for Gap { image, is_repair } in gaps {
        let is_alone = image.is_release && image.signs.is_none();
        let has_room = |batch: &&mut Batch| {
            batch.is_repair == is_repair
                && batch.images.len() < BATCH_IMAGES
                && bytes(&files_of(batch.images.iter().chain([&image]))) <= BATCH_BYTES
        };
        match batches.last_mut().filter(has_room).filter(|_| !is_alone) {
            Some(batch) => batch.images.push(image),
            None => batches.push(Batch { images: vec![image], is_repair }),
        }
    }
    batches
}

/// `4.2 GiB of 19.0 GiB`.
pub(crate) fn share(left: u64, total: u64) -> String {
    let done = total.saturating_sub(left);
    format!("{} of {}", bytes_text(done), bytes_text(total))
}

/// Copies for one turn. Returns the bytes that are then left, or `None` if the release is complete.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CopyRelease {
    pub transfer: Transfer,
    pub release: MirroredRelease,
}

impl ClusterActivity for CopyRelease {
    card!("copy-release", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<u64>;

    fn summary(&self) -> String {
        format!("copy {} to {}", self.release, self.transfer.to)
    }

    fn requests(&self) -> Vec<String> {
        vec!["RUN oc image mirror, for each batch of the images that are missing".to_owned()]
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        transfer_time(self.release.bytes, 20 << 20)
    }

    /// Each batch has a limit of its own, and each attempt keeps what the last one copied.
    fn limits(&self) -> ActivityOptions {
        ActivityOptions {
            timeout: Duration::from_hours(24),
            retry: RetryPolicy { attempts: 12, ..WAIT_RETRIES },
            ..ActivityOptions::default()
        }
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<u64>, ActivityError> {
        oc::await_earlier(&cx).await?;
        let version = &self.release.version;
        let to = &self.transfer.to;
        cx.progress(format!("{version}: looking for what {to} lacks"));
        let source = Source::of(cx.world(), &self.transfer)?;
        let images = source.inventory(&self.release.image).await?.images;
        if let CopyDestination::Disk(dir) = to {
            MirrorDisk::at(dir).open()?;
        }
        let found = gaps(&source.registries, to, &images).await?;
        let mut left = outstanding(to, &found);
        let began = cx.now();
        for (number, batch) in batches(found).into_iter().enumerate() {
            if number > 0 && cx.now().since(began) >= TURN {
                return Ok(Some(bytes(&left)));
            }
            let copied = share(bytes(&left), self.release.bytes);
            let progress = format!("{version}: {copied} copied");
            oc::copy(&cx, &self.transfer, &batch, &progress).await?;
            if let Some(gap) = gaps(&source.registries, to, &batch.images).await?.first() {
                let message = format!(
                    "oc reported success, but {to} does not have all of {} ({}); check whether \
                     the registry prunes or converts images",
                    gap.image.tag, gap.image.image
                );
                return Err(ActivityError::transient("copy-failed", message));
            }
            let done = files_of(&batch.images);
            left.retain(|file, _| !done.contains_key(file));
        }
        Ok(None)
    }
}

/// At `rate` bytes a second, or a quarter of it.
pub(crate) fn transfer_time(bytes: u64, rate: u64) -> Spread {
    Spread::COPY.plus(Spread { p50_seconds: bytes / rate, p90_seconds: bytes / rate * 4 })
}

/// The release image is copied last, so a missing right would show only after hours.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckPush {
    pub registry: MirrorRegistry,
    pub access: RegistryAccess,
}

impl ClusterActivity for CheckPush {
    card!("check-push", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("check that the login may push to {}", self.registry)
    }

    fn requests(&self) -> Vec<String> {
        let repositories = [&self.registry.components, &self.registry.releases];
        repositories.map(|it| format!("START and cancel an upload to {it}")).to_vec()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        windlass_common::card::slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let registries = Registries::new(cx.world(), &self.access)?;
        registries.try_push(&self.registry.components).await?;
        registries.try_push(&self.registry.releases).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use windlass_openshift::registry::Digest;

    use super::*;

    #[test]
    fn batches_are_bounded_and_repairs_and_the_release_stand_apart() {
        let gap = |tag: &str, megabytes: u64| {
            let digest = Digest::of(tag.as_bytes());
            let image = TaggedImage {
                image: format!("r.example.com/ocp@{digest}").parse().unwrap(),
                tag: tag.to_owned(),
                is_release: tag.starts_with("release"),
                signs: tag.contains(".sig").then(|| digest.clone()),
                manifests: Vec::new(),
                files: [(Digest::of(b"base"), 300 << 20), (digest, megabytes << 20)].into(),
            };
            let is_repair = tag == "broken";
            Gap { image, is_repair }
        };
        let gaps = [
            ("a", 300),
            ("b", 300),
            ("c", 300),
            ("huge", 3000),
            ("d", 1),
            ("broken", 1),
            ("release.sig", 0),
            ("release", 1),
        ];
        let found = batches(gaps.map(|(tag, size)| gap(tag, size)).into());
        let tags = |batch: &Batch| {
            let tags: Vec<&str> = batch.images.iter().map(|it| it.tag.as_str()).collect();
            tags.join("+")
        };
        assert_eq!(
            found.iter().map(tags).collect::<Vec<_>>(),
            ["a+b", "c", "huge", "d", "broken", "release.sig", "release"]
        );
        let many = (0..45).map(|number| gap(&number.to_string(), 0));
        assert_eq!(batches(many.collect()).len(), 3);
    }
}
