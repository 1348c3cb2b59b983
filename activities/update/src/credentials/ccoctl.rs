//! Creates cloud credentials with the vendor's `ccoctl`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_cluster::{Cluster, command};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::manifests;

/// Marker file: `ccoctl` was started for this directory.
const MARK: &str = ".windlass-ccoctl-begun";

/// Runs `ccoctl` on extracted requests to create cloud roles and secret manifests.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RunCcoctl {
    /// Excludes the directories. `ccoctl` reads the cloud login from its environment.
    pub arguments: Vec<String>,
    pub requests_dir: String,
    /// Manifests go into its `manifests` subdirectory.
    pub output_dir: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CcoctlRan {
    pub ran: bool,
    /// A summary of the result.
    pub note: String,
    /// Number of secrets that have a manifest.
    pub manifests: usize,
}

impl ClusterActivity for RunCcoctl {
    card!("run-ccoctl", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = CcoctlRan;

    fn summary(&self) -> String {
        format!(
            "create credentials with ccoctl {}",
            self.arguments.iter().take(2).cloned().collect::<Vec<_>>().join(" ")
        )
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("ccoctl {}", windlass_cluster::shell::join(self.whole()))]
    }

    fn assumed(&self) -> Option<CcoctlRan> {
        Some(CcoctlRan { ran: false, note: ASSUMED.to_owned(), manifests: 0 })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CcoctlRan, ActivityError> {
        // `ccoctl` changes nothing in the cluster, so no API call would check the lease.
        cx.world().check_lease("ccoctl").await?;
        self.make(command::find("ccoctl").as_deref()).await
    }

    async fn check_outcome(
        &self,
        _: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<CcoctlRan>, ActivityError> {
        self.look().await
    }
}

impl RunCcoctl {
    fn whole(&self) -> Vec<String> {
        let mut arguments = self.arguments.clone();
        arguments.push(format!("--credentials-requests-dir={}", self.requests_dir));
        arguments.push(format!("--output-dir={}", self.output_dir));
        arguments
    }

    fn mark(&self) -> PathBuf {
        Path::new(&self.output_dir).join(MARK)
    }

    async fn make(self, ccoctl: Option<&Path>) -> Result<CcoctlRan, ActivityError> {
        if let Some(argument) = self.arguments.iter().find(|argument| argument.contains("-dir")) {
            let message = format!(
                "{argument:?} sets a directory, which windlass does itself; remove it from the \
                 arguments"
            );
            return Err(ActivityError::permanent("bad-arguments", message));
        }
        let (missing, made) = self.missing().await?;
        if missing.is_empty() && made > 0 {
            return Ok(CcoctlRan {
                ran: false,
                note: "every CredentialsRequest already has its manifest".to_owned(),
                manifests: made,
            });
        }
        let Some(ccoctl) = ccoctl else {
            return Ok(CcoctlRan {
                ran: false,
                note: "ccoctl is not on the PATH".to_owned(),
                manifests: made,
            });
        };
        command::make_private(Path::new(&self.output_dir)).await?;
        // Persist before the first cloud change, so a later crash is not mistaken for nothing done.
        begin(&self.mark()).await?;
        command::run(ccoctl, &self.whole()).await?;
        let (missing, made) = self.missing().await?;
        if missing.is_empty() {
            return Ok(CcoctlRan {
                ran: true,
                note: "ccoctl created a manifest for every CredentialsRequest".to_owned(),
                manifests: made,
            });
        }
        let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
        let message = format!(
            "ccoctl succeeded, but there is still no manifest for {}; use the ccoctl of the \
             new release",
            missing.join(", ")
        );
        Err(ActivityError::permanent("incomplete", message))
    }

    /// The secrets that have no manifest yet, and the manifest count.
    async fn missing(
        &self,
    ) -> Result<(BTreeSet<windlass_cluster::views::SecretRef>, usize), ActivityError> {
        let requests =
            manifests::requests(Path::new(&self.requests_dir)).await?.unwrap_or_default();
        let made = manifests::secrets(&Path::new(&self.output_dir).join("manifests")).await?;
        let wanted: BTreeSet<_> =
            requests.into_iter().map(|request| request.spec.secret_ref).collect();
        Ok((wanted.difference(&made).cloned().collect(), made.len()))
    }

    async fn look(&self) -> Result<OutcomeCheck<CcoctlRan>, ActivityError> {
        let (missing, made) = self.missing().await?;
        if missing.is_empty() && made > 0 {
            let evidence = format!("{made} manifests are there, one for every CredentialsRequest");
            let output = CcoctlRan { ran: true, note: evidence.clone(), manifests: made };
            return Ok(OutcomeCheck::Happened { output, evidence });
        }
        if !self.mark().exists() {
            return Ok(OutcomeCheck::DidNotHappen(format!("{} was not started", self.output_dir)));
        }
        Ok(OutcomeCheck::CannotTell(format!(
            "ccoctl was interrupted and {} of its manifests are missing: check in the cloud which \
             roles it created, then run it by hand, or remove {} to have it run again",
            missing.len(),
            self.mark().display()
        )))
    }
}

async fn begin(mark: &Path) -> Result<(), ActivityError> {
    let written = async {
        let file = tokio::fs::File::create(mark).await?;
        file.sync_all().await
    };
    written.await.map_err(|error| {
        ActivityError::permanent(
            "unwritable-directory",
            format!("file {} can't be written: {error}", mark.display()),
        )
    })
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::script;

    use super::*;

    fn input(folder: &Path) -> RunCcoctl {
        std::fs::create_dir_all(folder.join("requests")).unwrap();
        let request = "kind: CredentialsRequest\nmetadata: {name: a}\nspec: {secretRef: \
             {namespace: n, name: s}}\n";
        std::fs::write(folder.join("requests/1.yaml"), request).unwrap();
        let path = |name: &str| folder.join(name).to_str().unwrap().to_owned();
        RunCcoctl {
            arguments: vec!["aws".to_owned(), "create-iam-roles".to_owned()],
            requests_dir: path("requests"),
            output_dir: path("out"),
        }
    }

    fn making(folder: &Path) -> PathBuf {
        let out = folder.join("out/manifests");
        let secret = "kind: Secret\\nmetadata: {namespace: n, name: s}\\n";
        script(
            folder,
            "ccoctl",
            &format!("mkdir -p {0}; printf '{secret}' > {0}/1.yaml", out.display()),
        )
    }

    #[tokio::test]
    async fn ccoctl_runs_once_and_a_rerun_reuses_its_output() {
        let folder = tempfile::tempdir().unwrap();
        let input = input(folder.path());
        let absent = input.clone().make(None).await.unwrap();
        assert_eq!((absent.ran, absent.note.as_str()), (false, "ccoctl is not on the PATH"));
        assert!(matches!(input.look().await.unwrap(), OutcomeCheck::DidNotHappen(_)));
        let ran = input.clone().make(Some(&making(folder.path()))).await.unwrap();
        assert_eq!((ran.ran, ran.manifests), (true, 1));
        assert!(matches!(input.look().await.unwrap(), OutcomeCheck::Happened { .. }));
        assert!(!input.make(Some(Path::new("/nowhere/ccoctl"))).await.unwrap().ran);
    }

    #[tokio::test]
    async fn interrupted_ccoctl_run_is_left_undecided() {
        let folder = tempfile::tempdir().unwrap();
        let input = input(folder.path());
        let failing = script(folder.path(), "ccoctl", "echo throttled >&2; exit 1");
        let error = input.clone().make(Some(&failing)).await.unwrap_err();
        assert_eq!(error.kind, windlass_engine::FailureKind::Unknown);
        assert!(matches!(input.look().await.unwrap(), OutcomeCheck::CannotTell(_)));
        let idle = script(folder.path(), "ccoctl", "exit 0");
        assert_eq!(input.clone().make(Some(&idle)).await.unwrap_err().code, "incomplete");
        let named = RunCcoctl { arguments: vec!["--output-dir=/x".to_owned()], ..input };
        assert_eq!(named.make(None).await.unwrap_err().code, "bad-arguments");
    }
}
