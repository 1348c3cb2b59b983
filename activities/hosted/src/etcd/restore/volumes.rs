//! The members' volumes while etcd is stopped: what they hold, and our pods on them.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, DryRunWrite, HostedName};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::pod::{VolumePod, VolumePodTemplate, volume_pod_name};
use crate::etcd::container::COMMAND_FAILED;
use crate::etcd::file::{EtcdFile, download};
use crate::etcd::layout::{POD_SELECTOR, STATEFUL_SET};
use crate::etcd::rbac::{CREATE_CLAIM, CREATE_POD, DELETE_POD, EXEC, GET_CLAIM, GET_POD};
use crate::limits;
use crate::rbac::LIST_EVENTS;
use crate::scale::PlaneWorkload;
use crate::silent::FIND_STRANDED;
use crate::target::HostedRef;

const DATABASE: &str = "/var/lib/data/member/snap/db";

/// The volumes of a hosted etcd on the run's own management cluster, and how to reach them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdVolumes {
    pub cluster: HostedName,
    pub members: Vec<String>,
    pub template: VolumePodTemplate,
}

impl EtcdVolumes {
    pub(super) fn permissions() -> Vec<Permission> {
        let pods = [CREATE_POD, DELETE_POD, GET_POD];
        [EXEC, &pods, &FIND_STRANDED, &[CREATE_CLAIM, GET_CLAIM, LIST_EVENTS]].concat()
    }

    /// Our running pod on a member's volume. Fails if a member runs: both could mount the volume.
    pub(super) async fn open<'a>(
        &self,
        cx: &'a ActivityContext<Cluster>,
        member: &'a str,
    ) -> Result<VolumePod<'a>, ActivityError> {
        self.require_stopped(cx.world()).await?;
        let pod = VolumePod::new(cx, &self.cluster, member);
        if !pod.has_volume().await? {
            // A new volume must not take the only place where an existing one can be used.
            for other in self.with_volumes(cx).await? {
                other.open(&self.template).await?;
            }
        }
        pod.open(&self.template).await?;
        self.require_stopped(cx.world()).await?;
        Ok(pod)
    }

    async fn with_volumes<'a>(
        &'a self,
        cx: &'a ActivityContext<Cluster>,
    ) -> Result<Vec<VolumePod<'a>>, ActivityError> {
        let mut pods = Vec::new();
        for member in &self.members {
            let pod = VolumePod::new(cx, &self.cluster, member);
            if pod.has_volume().await? {
                pods.push(pod);
            }
        }
        Ok(pods)
    }

    async fn require_stopped(&self, cluster: &Cluster) -> Result<(), ActivityError> {
        let hosted = HostedRef::from(self.cluster.clone());
        let members = hosted.in_control_plane(Some(POD_SELECTOR));
        let pods: Vec<Pod> = cluster.list(&members).await?;
        let Some(pod) = pods.iter().find(|pod| !pod.has_ended()) else {
            return Ok(());
        };
        let message = format!(
            "pod {} exists, but etcd must be stopped; check that {} is still paused, then run `{}`",
            pod.name(),
            self.cluster,
            PlaneWorkload::StatefulSet(STATEFUL_SET.to_owned()).scale_command(&hosted, 0)
        );
        Err(ActivityError::permanent("etcd-running", message))
    }

    /// A line for a plan.
    pub(super) fn exec_line(&self, member: &str, command: &str) -> String {
        let namespace = self.cluster.control_plane_namespace();
        format!("EXEC {namespace}/{}: {command}", volume_pod_name(member))
    }
}

/// Starts our pod on each volume, and reads the revision of its database.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InspectEtcdVolumes {
    pub volumes: EtcdVolumes,
    /// The highest revision that a running member reported, which a plan expects to find.
    pub reported: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberVolume {
    pub member: String,
    /// The last revision of its database, or why it has no usable one.
    pub revision: Result<u64, String>,
}

impl MemberVolume {
    /// The first of those with the highest revision.
    pub fn best(all: &[Self]) -> Option<&Self> {
        let usable = all.iter().rev().filter(|volume| volume.revision.is_ok());
        usable.max_by_key(|volume| volume.revision.as_ref().ok())
    }

    pub fn describe(&self) -> String {
        match &self.revision {
            Ok(revision) => format!("{} had revision {revision}", self.member),
            Err(why) => format!("{} had no usable data: {why}", self.member),
        }
    }
}

impl InspectEtcdVolumes {
    /// The creation of its first pod, for a dry run. Its requests only describe that.
    pub fn pod_creation(&self) -> Option<DryRunWrite> {
        let volumes = &self.volumes;
        let namespace = volumes.cluster.control_plane_namespace();
        let member = volumes.members.first()?;
        let pod = volumes.template.manifest(&namespace, member, "plan");
        let pods = Pod::RESOURCE.path(Some(&namespace));
        DryRunWrite::parse(&format!("POST {pods} {pod}"))
    }
}

impl ClusterActivity for InspectEtcdVolumes {
    card!("inspect-etcd-volumes", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<MemberVolume>;

    fn summary(&self) -> String {
        "start a pod on each etcd volume and read its revision".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let pods = Pod::RESOURCE.path(Some(&self.volumes.cluster.control_plane_namespace()));
        let line = |member: &String| format!("POST {pods} {}", volume_pod_name(member));
        self.volumes.members.iter().map(line).collect()
    }

    fn assumed(&self) -> Option<Vec<MemberVolume>> {
        let unknown = |member: &String| MemberVolume {
            member: member.clone(),
            revision: Ok(self.reported.unwrap_or_default()),
        };
        Some(self.volumes.members.iter().map(unknown).collect())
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

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let volumes = &self.volumes;
        volumes.require_stopped(cx.world()).await?;
        for pod in volumes.with_volumes(&cx).await? {
            pod.create(&volumes.template).await?;
        }
        let mut found = Vec::new();
        for member in &volumes.members {
            let pod = volumes.open(&cx, member).await?;
            let revision = if pod.container().test("-e", DATABASE).await? {
                match pod.container().revision_of(DATABASE).await {
                    Err(error) if error.code == COMMAND_FAILED => Err(error.message),
                    outcome => Ok(outcome?),
                }
            } else {
                Err("its volume has no database".to_owned())
            };
            found.push(MemberVolume { member: member.clone(), revision });
        }
        Ok(found)
    }
}

/// Copies a stopped member's database into the run's folder beside the journal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CopyEtcdDatabase {
    pub volumes: EtcdVolumes,
    pub member: String,
}

impl ClusterActivity for CopyEtcdDatabase {
    card!("copy-etcd-database", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = EtcdFile;

    fn summary(&self) -> String {
        "copy the database with the highest revision to this machine".to_owned()
    }

    fn assumed(&self) -> Option<EtcdFile> {
        Some(EtcdFile::default())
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

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdFile, ActivityError> {
        let run = cx.attempt().run.to_string();
        let folder = cx.world().make_folder(&run).await?;
        let pod = self.volumes.open(&cx, &self.member).await?;
        cx.progress(format!("copying the database of {}", self.member));
        let stem = format!("{}-{}", self.volumes.cluster.control_plane_namespace(), self.member);
        download(pod.container(), DATABASE, &folder, &stem).await
    }
}

/// Deletes our pods, and waits until they have released the volumes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveEtcdVolumePods {
    pub cluster: HostedName,
    pub members: Vec<String>,
}

impl ClusterActivity for RemoveEtcdVolumePods {
    card!("remove-etcd-volume-pods", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "delete the pods on the etcd volumes".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let pods = Pod::RESOURCE.path(Some(&self.cluster.control_plane_namespace()));
        let line = |member: &String| format!("DELETE {pods}/{}", volume_pod_name(member));
        self.members.iter().map(line).collect()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        [&[DELETE_POD, GET_POD][..], &FIND_STRANDED].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let pod = |member| VolumePod::new(&cx, &self.cluster, member);
        for member in &self.members {
            pod(member).delete().await?;
        }
        for member in &self.members {
            pod(member).remove().await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_is_the_readable_volume_with_the_highest_revision() {
        let cases = [
            ([Some(5), Some(9), Some(7)], Some("1")),
            ([Some(9), Some(9), Some(9)], Some("0")),
            ([None, None, Some(1)], Some("2")),
            ([None, None, None], None),
        ];
        for (revisions, expected) in cases {
            let volume = |(index, revision): (usize, Option<u64>)| MemberVolume {
                member: index.to_string(),
                revision: revision.ok_or_else(String::new),
            };
            let all: Vec<MemberVolume> = revisions.into_iter().enumerate().map(volume).collect();
            assert_eq!(MemberVolume::best(&all).map(|it| &*it.member), expected);
        }
    }
}
