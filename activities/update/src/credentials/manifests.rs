//! Reads requests and secret names from manifest files. Secret contents are discarded.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use windlass_cluster::views::{CredentialsRequest, SecretRef, View as _};
use windlass_engine::ActivityError;
use windlass_input::limits::MANIFEST;
use windlass_input::{InputError, files_in};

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
            named.into_iter().filter(|named| named.kind == "Secret").map(|named| named.metadata),
        );
    }
    Ok(found)
}

async fn files(directory: &Path) -> Result<Option<Vec<PathBuf>>, ActivityError> {
    let is_manifest = |path: &Path| {
        let ending = path.extension().unwrap_or_default();
        matches!(ending.to_str(), Some("yaml" | "yml" | "json"))
    };
    let owned = directory.to_owned();
    let listed = tokio::task::spawn_blocking(move || files_in(&owned, &is_manifest)).await;
    match listed.unwrap_or_else(|error| Err(error.into())) {
        Ok(files) => Ok(Some(files)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => {
            let code =
                InputError::inside(&error).map_or("unreadable-directory", |_| "too-many-files");
            let why = String::from(InputError::from(error));
            let message = format!("directory {} can't be read: {why}", directory.display());
            Err(ActivityError::permanent(code, message))
        }
    }
}

async fn text_of(file: &Path) -> Result<String, ActivityError> {
    let text = MANIFEST.text_async(file).await;
    text.map_err(|error| unreadable(file, &error.into()))
}

fn documents<T: serde::de::DeserializeOwned>(
    file: &Path,
    text: &str,
) -> Result<Vec<T>, ActivityError> {
    MANIFEST.yaml_documents(text).map_err(|error| unreadable(file, &error))
}

fn unreadable(file: &Path, error: &InputError) -> ActivityError {
    let message = format!("file {}; {}", error.of_file(file), error.advice);
    ActivityError::permanent("unreadable-file", message)
}
