//! Where the databases are on a node: the host path that ovn-central mounts at `/etc/ovn`.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{DeploymentMounts, PodMounts};
use windlass_engine::ActivityError;

use crate::OvnNamespace;
use crate::observe::CENTRAL;

const MOUNT: &str = "/etc/ovn";

/// The absolute path of the databases' directory on a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DatabaseDirectory(String);

impl Default for DatabaseDirectory {
    fn default() -> Self {
        Self("/etc/origin/ovn".to_owned())
    }
}

impl fmt::Display for DatabaseDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl DatabaseDirectory {
    /// Reads it from the Deployment; refuses if another one was planned.
    pub(crate) async fn read(
        cluster: &Cluster,
        namespace: &OvnNamespace,
        planned: Option<&Self>,
    ) -> Result<Self, ActivityError> {
        let deployment: DeploymentMounts =
            cluster.must_get(Some(namespace.as_str()), CENTRAL).await?;
        let why = match (Self::of(&deployment.spec.template.spec), planned) {
            (Ok(found), Some(planned)) if found != *planned => {
                format!("it was {planned} when this was planned and is {found} now")
            }
            (Ok(found), _) => return Ok(found),
            (Err(why), _) => why,
        };
        let message = format!(
            "the directory of ovn-central's databases is unclear: {why}; see `kubectl get \
             deployment -n {namespace} {CENTRAL} -o yaml`"
        );
        Err(ActivityError::permanent("directory-unreadable", message))
    }

    fn of(pod: &PodMounts) -> Result<Self, String> {
        let mut mounts = pod
            .containers
            .iter()
            .filter(|one| one.name == CENTRAL)
            .flat_map(|one| &one.volume_mounts);
        let mount = mounts.find(|mount| mount.mount_path.trim_end_matches('/') == MOUNT);
        let mount = mount.ok_or_else(|| format!("nothing is mounted at {MOUNT}"))?;
        let volume = pod.volumes.iter().find(|volume| volume.name == mount.name);
        let host = volume
            .and_then(|volume| volume.host_path.as_ref())
            .filter(|_| mount.sub_path_expr.is_none());
        let host =
            host.ok_or_else(|| format!("the volume {} is not a fixed hostPath", mount.name))?;
        let path = format!("{}/{}", host.path, mount.sub_path.as_deref().unwrap_or_default());
        let parts: Vec<&str> = path.split('/').filter(|part| !["", "."].contains(part)).collect();
        if !host.path.starts_with('/') || parts.is_empty() || parts.contains(&"..") {
            return Err(format!("{:?} is not a directory that can be moved aside", host.path));
        }
        Ok(Self(format!("/{}", parts.join("/"))))
    }

    /// The parent directory, in which it is renamed.
    pub(super) fn parent(&self) -> &str {
        self.0
            .rsplit_once('/')
            .map(|(parent, _)| parent)
            .filter(|parent| !parent.is_empty())
            .unwrap_or("/")
    }

    pub fn name(&self) -> &str {
        self.0.rsplit('/').next().unwrap_or_default()
    }
}
