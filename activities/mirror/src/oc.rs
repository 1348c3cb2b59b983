//! Runs `oc image mirror` for one batch. With a disk, oc works in a scratch directory on this
//! machine, because its own layout needs links and colons.

use std::io;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::outside::{Program, ProgramEnd};
use windlass_common::card::minutes;
use windlass_common::poll;
use windlass_engine::secrets::scrub_output;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::registry::Digest;

use crate::disk::{MirrorDisk, remove, unblocked, unwritable};
use crate::inventory::{TaggedImage, bytes, files_of};
use crate::{CopyDestination, Transfer};

pub(crate) const OC: &str = "oc";

const ON_DISK: &str = "file://images";
const POLL: Duration = Duration::from_secs(5);
/// Below this, in bytes a second, a copy hangs.
const SLOWEST: u64 = 64 << 10;

pub(crate) struct Batch {
    pub(crate) images: Vec<TaggedImage>,
    /// The registry has their manifests, so oc would not look for the blobs.
    ///
    /// upstream: oc-image-mirror-force
    pub(crate) is_repair: bool,
}

/// oc's directory. It is emptied before each batch: a `.download` link that a killed oc has left
/// would fail the next one.
///
/// upstream: oc-image-mirror-directory
struct Scratch(PathBuf);

impl Scratch {
    fn create(dir: PathBuf) -> io::Result<Self> {
        if dir.exists() {
            std::fs::remove_dir_all(&dir)?;
        }
        let scratch = Self(dir);
        let mut builder = std::fs::DirBuilder::new();
        builder.recursive(true).mode(0o700);
        builder.create(scratch.folder("blobs"))?;
        builder.create(scratch.folder("manifests"))?;
        Ok(scratch)
    }

    fn folder(&self, name: &str) -> PathBuf {
        self.0.join("v2/images").join(name)
    }

    /// Shows oc the files that the disk has: it reads them, or does not fetch them again.
    fn link(&self, disk: &MirrorDisk, batch: &Batch, is_source: bool) -> io::Result<()> {
        let link = |folder: &str, digest: &Digest| {
            let name = self.folder(folder).join(digest.as_str());
            if disk.size(digest).is_none() || name.is_symlink() {
                return Ok(());
            }
            symlink(std::path::absolute(disk.file(digest))?, name)
        };
        for image in &batch.images {
            for digest in image.files.keys() {
                if !image.manifests.contains(digest) {
                    link("blobs", digest)?;
                } else if is_source {
                    link("manifests", digest)?;
                }
            }
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // What stays is removed before the next batch.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The run's scratch directory, and its log beside it.
fn places(cx: &ActivityContext<Cluster>) -> Result<(PathBuf, PathBuf), ActivityError> {
    let place = cx.world().files()?.join(format!("oc-{}", cx.attempt().run));
    Ok((place.clone(), place.with_extension("log")))
}

/// Waits for an oc that has outlived its worker. What it copies is then no longer missing.
pub(crate) async fn await_earlier(cx: &ActivityContext<Cluster>) -> Result<(), ActivityError> {
    let (_, log) = places(cx)?;
    poll::until_clear(cx, POLL, || async {
        let is_running = cx.world().outside().is_running(&log).await?;
        Ok(is_running
            .then(|| format!("waiting for an earlier oc, which writes to {}", log.display())))
    })
    .await
}

/// Reports `progress` while it waits. The log stays only after a failure.
pub(crate) async fn copy(
    cx: &ActivityContext<Cluster>,
    transfer: &Transfer,
    batch: &Batch,
    progress: &str,
) -> Result<(), ActivityError> {
    let (place, log) = places(cx)?;
    let (to_disk, dir) = match &transfer.to {
        CopyDestination::Disk(dir) => (Some(MirrorDisk::at(dir)), Some(dir)),
        CopyDestination::Registry(_) => (None, transfer.from_disk.as_ref()),
    };
    let prepare = |dir: &String| {
        let scratch = Scratch::create(place.clone())?;
        scratch.link(&MirrorDisk::at(dir), batch, to_disk.is_none())?;
        io::Result::Ok(scratch)
    };
    let scratch = dir.map(prepare).transpose();
    let scratch = scratch.map_err(|error| unwritable(&place, &error))?;
    // On Linux this adds to the system's CAs, which oc's option would replace.
    let authority = transfer.access.ca_file.as_ref().map(|file| ("SSL_CERT_FILE", file.into()));
    let program = Program {
        name: OC,
        arguments: &arguments(transfer, batch, &place),
        dir: None,
        variables: authority.as_slice(),
        log: &log,
        effect: CommandEffect::Write,
        outlives: false,
    };
    let files = files_of(&batch.images);
    let limit = minutes(15) + Duration::from_secs(bytes(&files) / SLOWEST);
    let end = run(cx, &program, limit, progress).await?;
    if end.code != 0 {
        return Err(failure(&end));
    }
    remove(&log)?;
    let Some((disk, scratch)) = to_disk.zip(scratch) else {
        return Ok(());
    };
    for digest in files.into_keys().filter(|it| disk.size(it).is_none()) {
        cx.progress(progress);
        let disk = disk.clone();
        let from = scratch.folder("blobs").join(digest.as_str());
        unblocked(move || disk.store(&digest, &from)).await??;
    }
    Ok(())
}

async fn run(
    cx: &ActivityContext<Cluster>,
    program: &Program<'_>,
    limit: Duration,
    progress: &str,
) -> Result<ProgramEnd, ActivityError> {
    let mut running = cx.world().outside().start(program).await?;
    for _ in 0..limit.as_secs() / POLL.as_secs() {
        cx.progress(progress);
        if let Some(end) = running.ended_within(POLL).await? {
            return Ok(end);
        }
    }
    let message =
        format!("oc image mirror did not copy a batch within {} minutes", limit.as_secs() / 60);
    Err(ActivityError::transient("copy-failed", message))
}

fn arguments(transfer: &Transfer, batch: &Batch, scratch: &Path) -> Vec<String> {
    let mut words = Vec::from(["image", "mirror", "--keep-manifest-list=true"].map(str::to_owned));
    let access = &transfer.access;
    words.extend(access.auth_file.iter().map(|file| format!("--registry-config={file}")));
    let authority = access.ca_file.iter().filter(|_| !cfg!(target_os = "linux"));
    words.extend(authority.map(|file| format!("--certificate-authority={file}")));
    words.extend(batch.is_repair.then(|| "--force=true".to_owned()));
    if transfer.from_disk.is_some() {
        words.push(format!("--from-dir={}", scratch.display()));
    } else if matches!(transfer.to, CopyDestination::Disk(_)) {
        words.push(format!("--dir={}", scratch.display()));
    }
    words.extend(batch.images.iter().map(|one| {
        let from = match transfer.from_disk {
            Some(_) => ON_DISK,
            None => one.image.repository.as_str(),
        };
        let to = match &transfer.to {
            CopyDestination::Registry(mirror) => one.repository(mirror).as_str(),
            CopyDestination::Disk(_) => ON_DISK,
        };
        format!("{from}@{}={to}:{}", one.image.digest, one.tag)
    }));
    words
}

/// Quotes oc's first errors. The query of an address may be a signed permit, so it is left out.
fn failure(end: &ProgramEnd) -> ActivityError {
    let errors = end.output.lines().filter_map(|line| line.strip_prefix("error: "));
    let errors: Vec<String> = errors
        .take(2)
        .map(|line| {
            let words = line.split(' ').filter_map(|word| word.split('?').next());
            let line = words.collect::<Vec<_>>().join(" ");
            let clean = scrub_output(&line);
            let shown = clean.chars().filter(|c| !c.is_control());
            shown.take(500).collect()
        })
        .collect();
    let detail = errors.join("; ");
    let message = format!("oc image mirror ended with exit code {}: {detail}", end.code);
    let lower = detail.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    let advice = if has(&["unauthorized", "denied", "authentication required"]) {
        "give --registry-auth a file with the logins for both registries"
    } else if has(&["x509:"]) {
        "give --registry-ca the registry's CA"
    } else if has(&["no space left", "quota"]) {
        "make room there"
    } else {
        return ActivityError::transient("copy-failed", message);
    };
    ActivityError::permanent("copy-refused", format!("{message}; {advice}"))
}

#[cfg(test)]
mod tests {
    use windlass_engine::FailureKind;

    use super::*;

    #[test]
    fn only_errors_are_quoted_and_without_logins_and_permits() {
        let failed = |output: &str| failure(&ProgramEnd { code: 1, output: output.to_owned() });
        let error = failed(
            "uploading: plan\nerror: Get \"https://cdn.example.com/b?Policy=abc&Key=permit\": EOF\n\
             error: proxy https://me:hunter2pass@proxy.example.com \u{1b}[2Jfailed\n",
        );
        assert_eq!(error.kind, FailureKind::Transient);
        assert!(error.message.contains("https://cdn.example.com/b EOF"));
        for hidden in ["uploading", "permit", "hunter2pass", "\u{1b}"] {
            assert!(!error.message.contains(hidden), "{error}");
        }
        let denied = failed("error: unable to push: unauthorized: authentication required");
        assert_eq!(denied.kind, FailureKind::Permanent);
    }
}
