//! Extracts a release's credentials requests.

use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_cluster::{Cluster, command};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::manifests;

/// Marker file: the release that a directory's requests belong to.
const MARK: &str = ".windlass-release";

/// Extracts a release's credentials requests with `oc`, by digest, unless the directory already has
/// them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ExtractRequests {
    pub release: Release,
    pub dir: String,
    /// The cloud as `oc` names it: `aws`.
    pub cloud: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestsExtracted {
    /// Whether `oc` was run.
    pub ran: bool,
    /// A summary of the result.
    pub note: String,
    pub requests: usize,
}

impl ClusterActivity for ExtractRequests {
    card!("extract-requests", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = RequestsExtracted;

    fn summary(&self) -> String {
        format!("extract the CredentialsRequests of {} to {}", self.release.title(), self.dir)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("oc {}", windlass_cluster::shell::join(self.arguments()))]
    }

    fn assumed(&self) -> Option<RequestsExtracted> {
        Some(RequestsExtracted { ran: false, note: ASSUMED.to_owned(), requests: 0 })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(2))
    }

    async fn run(self, _: ActivityContext<Cluster>) -> Result<RequestsExtracted, ActivityError> {
        self.extract(command::find("oc").as_deref()).await
    }
}

impl ExtractRequests {
    fn arguments(&self) -> Vec<String> {
        let cloud = format!("--cloud={}", self.cloud);
        let to = format!("--to={}", self.dir);
        ["adm", "release", "extract", "--credentials-requests", &cloud, &to, &self.release.image]
            .map(str::to_owned)
            .to_vec()
    }

    async fn extract(self, oc: Option<&Path>) -> Result<RequestsExtracted, ActivityError> {
        let dir = Path::new(&self.dir);
        let mark = dir.join(MARK);
        let marked = tokio::fs::read_to_string(&mark).await.ok();
        let there = manifests::requests(dir).await?.map_or(0, |requests| requests.len());
        match marked.as_deref().map(str::trim) {
            Some(digest) if digest == self.release.digest() && there > 0 => {
                return Ok(RequestsExtracted {
                    ran: false,
                    note: "they were already extracted".to_owned(),
                    requests: there,
                });
            }
            Some(digest) if digest != self.release.digest() => {
                let message = format!(
                    "directory {} has the CredentialsRequests of another release ({digest}); move \
                     it away, then retry",
                    self.dir
                );
                return Err(ActivityError::permanent("other-release", message));
            }
            None if there > 0 => {
                let note =
                    "they were put there by hand and are assumed to be for this release".to_owned();
                return Ok(RequestsExtracted { ran: false, note, requests: there });
            }
            Some(_) | None => {}
        }
        let Some(oc) = oc else {
            return Ok(RequestsExtracted {
                ran: false,
                note: "oc is not on the PATH".to_owned(),
                requests: 0,
            });
        };
        command::make_private(dir).await?;
        command::run(oc, &self.arguments()).await?;
        // Mark only when complete, so an interrupted extraction is repeated.
        tokio::fs::write(&mark, self.release.digest()).await.map_err(|error| {
            ActivityError::unknown(
                "unwritable-directory",
                format!("file {} can't be written: {error}", mark.display()),
            )
        })?;
        let requests = manifests::requests(dir).await?.map_or(0, |requests| requests.len());
        Ok(RequestsExtracted {
            ran: true,
            note: format!("oc extracted them from {}", self.release.digest()),
            requests,
        })
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::script;
    use windlass_common::testing::release;

    use super::*;

    #[tokio::test]
    async fn a_release_is_extracted_once_by_digest_and_never_over_another() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("requests");
        let input = |version: &str| ExtractRequests {
            release: release(version),
            dir: dir.to_str().unwrap().to_owned(),
            cloud: "aws".to_owned(),
        };
        let absent = input("4.17.9").extract(None).await.unwrap();
        assert_eq!((absent.ran, absent.note.as_str()), (false, "oc is not on the PATH"));
        let log = folder.path().join("log");
        let body = format!(
            "echo \"$@\" >> {}; printf 'kind: CredentialsRequest\\nmetadata: {{name: a}}\\n' > \
             {}/1.yaml",
            log.display(),
            dir.display()
        );
        let oc = script(folder.path(), "oc", &body);
        let first = input("4.17.9").extract(Some(&oc)).await.unwrap();
        assert_eq!((first.ran, first.requests), (true, 1));
        let again = input("4.17.9").extract(Some(&oc)).await.unwrap();
        assert_eq!((again.ran, again.note.as_str()), (false, "they were already extracted"));
        let output = std::fs::read_to_string(&log).unwrap();
        let image = release("4.17.9").image;
        assert_eq!(
            output,
            format!(
                "adm release extract --credentials-requests --cloud=aws --to={} {image}\n",
                dir.display()
            )
        );
        let error = input("4.18.1").extract(Some(&oc)).await.unwrap_err();
        assert_eq!(error.code, "other-release");
        std::fs::remove_file(dir.join(MARK)).unwrap();
        assert!(
            input("4.18.1")
                .extract(Some(&oc))
                .await
                .unwrap()
                .note
                .starts_with("they were put there by hand")
        );
    }
}
