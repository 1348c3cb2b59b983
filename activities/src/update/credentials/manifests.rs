//! Reads requests and secret names from manifest files. Secret contents are discarded.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use windlass_cluster::views::{CredentialsRequest, SecretRef, View as _};
use windlass_engine::ActivityError;

/// A release has about ten requests per cloud; hundreds of files mean the wrong directory.
const MAX_FILES: usize = 500;
/// A manifest is a few kilobytes.
const LARGEST: u64 = 1 << 20;

/// A manifest's kind and name.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ManifestId {
    kind: String,
    metadata: SecretRef,
}

/// Reads the credentials requests in a directory; `None` if it does not exist.
pub(super) async fn requests(
    directory: &Path,
) -> Result<Option<Vec<CredentialsRequest>>, ActivityError> {
    let Some(files) = files(directory).await? else {
        return Ok(None);
    };
    let mut found = Vec::new();
    for file in files {
        let text = text_of(&file).await?;
        let kinds: Vec<ManifestId> = documents(&file, &text)?;
        if kinds.iter().any(|named| named.kind == "CredentialsRequest") {
            let requests: Vec<CredentialsRequest> = documents(&file, &text)?;
            found.extend(
                kinds
                    .iter()
                    .zip(requests)
                    .filter(|(named, _)| named.kind == "CredentialsRequest")
                    .map(|(_, request)| request),
            );
        }
    }
    found.retain(is_wanted);
    found.sort_by(|a, b| a.name().cmp(b.name()));
    Ok(Some(found))
}

/// Excludes requests that the release deletes, and those of non-default feature sets.
fn is_wanted(request: &CredentialsRequest) -> bool {
    let deleted = request.annotation("release.openshift.io/delete") == Some("true");
    let sets = request.annotation("release.openshift.io/feature-set");
    !deleted && sets.is_none_or(|sets| sets.split(',').any(|set| set.trim() == "Default"))
}

/// The secrets defined by a directory's manifests; empty if it does not exist.
pub(super) async fn secrets(directory: &Path) -> Result<BTreeSet<SecretRef>, ActivityError> {
    let mut found = BTreeSet::new();
    for file in files(directory).await?.unwrap_or_default() {
        let text = text_of(&file).await?;
        let named: Vec<ManifestId> = documents(&file, &text)?;
        found.extend(
            named
                .into_iter()
                .filter(|named| named.kind == "Secret")
                .map(|named| named.metadata),
        );
    }
    Ok(found)
}

async fn files(directory: &Path) -> Result<Option<Vec<PathBuf>>, ActivityError> {
    let failed = |error: std::io::Error| {
        ActivityError::permanent(
            "unreadable-directory",
            format!("directory {} can't be read: {error}", directory.display()),
        )
    };
    let mut entries = match tokio::fs::read_dir(directory).await {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let mut files = Vec::new();
    while let Some(entry) = entries.next_entry().await.map_err(failed)? {
        let path = entry.path();
        if path
            .extension()
            .is_some_and(|extension| matches!(extension.to_str(), Some("yaml" | "yml" | "json")))
        {
            files.push(path);
        }
        if files.len() > MAX_FILES {
            let message = format!(
                "directory {} has more than {MAX_FILES} manifests; check that it is the right one",
                directory.display()
            );
            return Err(ActivityError::permanent("too-many-files", message));
        }
    }
    files.sort();
    Ok(Some(files))
}

async fn text_of(file: &Path) -> Result<String, ActivityError> {
    let failed = |why: String| {
        ActivityError::permanent(
            "unreadable-file",
            format!("file {} can't be read: {why}", file.display()),
        )
    };
    let size = tokio::fs::metadata(file)
        .await
        .map_err(|error| failed(error.to_string()))?
        .len();
    if size > LARGEST {
        return Err(failed(format!(
            "it has {size} bytes, too many for a manifest"
        )));
    }
    tokio::fs::read_to_string(file)
        .await
        .map_err(|error| failed(error.to_string()))
}

/// Drops the parser's error: it may quote the file, which may contain a secret.
fn documents<T: serde::de::DeserializeOwned>(
    file: &Path,
    text: &str,
) -> Result<Vec<T>, ActivityError> {
    serde_saphyr::from_multiple(text).map_err(|_| {
        let message = format!(
            "file {} is not the YAML expected here; correct or remove it",
            file.display()
        );
        ActivityError::permanent("unreadable-file", message)
    })
}
