//! Creates a Velero Restore and judges what it brought back.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::hosted::{DataDownload, VeleroRestore};
use windlass_cluster::views::{ConfigMap, View as _};
use windlass_cluster::{Cluster, Patch, UntypedObject};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits,
};
use windlass_common::condition::Verdict;
use windlass_common::poll;
use windlass_common::rbac::{Permission, on, within};
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::remains::Remains;
use super::selection::{HostObjects, RestorePart, RestoredDefinition, references};
use crate::backup::PoolPauses;
use crate::backup::binding::LateBinding;
use crate::backup::content::{self, VolumeCopies, VolumeCopy};
use crate::backup::kinds::{
    self, AGENTS, CLAIMS, CONTROL_PLANES, HOSTED_CLUSTERS, MACHINE_DEPLOYMENTS, MACHINE_SETS,
    NODE_POOLS, PODS, grants,
};
use crate::backup::progress::{self, RestoredClaims};
use crate::backup::tool::{BackupTool, OADP, READ_TOOL, RESTORE_LABEL, RUN_LABEL, in_oadp, velero};
use crate::limits;
use crate::rbac::{CONTROL_PLANE, HOSTED, LIST_NODES, LIST_STORAGE_CLASSES, OWN_MODIFIERS};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateRestore {
    pub cluster: HostedRef,
    pub backup: String,
    /// The start of the Restore's name.
    pub stem: String,
    pub part: RestorePart,
    #[serde(default, skip_serializing_if = "PoolPauses::is_empty")]
    pub paused: PoolPauses,
}

impl CreateRestore {
    fn name(&self) -> String {
        format!("{}-{}", self.stem, self.part.suffix())
    }

    async fn definition(&self, management: &Cluster) -> Result<RestoredDefinition, ActivityError> {
        let mut definition = RestoredDefinition {
            is_moved: self.cluster.on.is_some(),
            paused: self.paused.clone(),
            ..RestoredDefinition::default()
        };
        if self.part != RestorePart::Cluster {
            let hosted = kinds::require_hosted(management, &self.cluster).await?;
            let pools = kinds::owned(management, &self.cluster, NODE_POOLS).await?;
            definition.is_agent = kinds::platform(&hosted) == "Agent";
            for object in pools.iter().chain([&hosted]) {
                references(&object.spec, &mut definition.references);
            }
        }
        Ok(definition)
    }

    async fn create(
        &self,
        management: &Cluster,
        metadata: &Value,
        has_modifiers: bool,
    ) -> Result<VeleroRestore, ActivityError> {
        let definition = self.definition(management).await?;
        if !has_modifiers {
            let modifiers = self.part.modifiers(&self.cluster.name, &definition);
            let map = json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": metadata,
                "data": {"modifiers.json": modifiers.to_string()},
            });
            management.create::<ConfigMap>(Some(OADP), &map).await?;
        }
        let mut spec = self.part.spec(&self.cluster.name, &definition);
        spec["backupName"] = json!(self.backup);
        spec["resourceModifier"] = json!({"kind": "ConfigMap", "name": self.name()});
        let restore = json!({
            "apiVersion": "velero.io/v1",
            "kind": "Restore",
            "metadata": metadata,
            "spec": spec,
        });
        Ok(management.create(Some(OADP), &restore).await?)
    }
}

impl ClusterActivity for CreateRestore {
    card!("create-velero-restore", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("restore {} of {}", self.part.description(), self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let maps = ConfigMap::RESOURCE.path(Some(OADP));
        let restores = VeleroRestore::RESOURCE.path(Some(OADP));
        let what = self.part.description();
        vec![
            format!("POST {maps}: resource modifiers for {what}"),
            format!("POST {restores}: {what}"),
            format!("PATCH {maps}: make the Restore the owner of its modifiers"),
        ]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let mut permissions = grants(HOSTED, &["list"], &[HOSTED_CLUSTERS, NODE_POOLS]);
        let on_maps = |verb| within(OADP, verb, "", "configmaps");
        permissions.extend(["get", "create", "patch"].map(on_maps));
        permissions.push(OWN_MODIFIERS);
        permissions.extend([velero("get", "restores"), velero("create", "restores")]);
        permissions
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let name = self.name();
        let run = cx.attempt().run.to_string();
        let map: Option<ConfigMap> = management.get(Some(OADP), &name).await?;
        let found: Option<VeleroRestore> = management.get(Some(OADP), &name).await?;
        let mut runs = map
            .iter()
            .map(|one| one.label(RUN_LABEL))
            .chain(found.iter().map(|one| one.label(RUN_LABEL)));
        if runs.any(|label| label != Some(&run)) {
            let message = format!("{OADP}/{name} exists and is not this run's; start a new run");
            return Err(ActivityError::permanent("name-taken", message));
        }
        let restore = if let Some(found) = found {
            found
        } else {
            let metadata = json!({"name": name, "namespace": OADP, "labels": {RUN_LABEL: run}});
            self.create(&management, &metadata, map.is_some()).await?
        };
        // Velero deletes a Restore with its backup, and the modifiers then go too.
        if map.is_none_or(|map| map.metadata.owner_references.is_none()) {
            let owner = json!({
                "apiVersion": "velero.io/v1",
                "kind": "Restore",
                "name": name,
                "uid": restore.uid_text(),
            });
            let patch = Patch::Merge(json!({"metadata": {"ownerReferences": [owner]}}));
            match management.patch::<ConfigMap>(Some(OADP), &name, &patch).await {
                // The hosted cluster is down, and this only tidies up.
                Err(error) if error.is_forbidden() => {
                    return Ok(format!(
                        "restore {name} was requested; its ConfigMap has no owner, so delete that \
                         after the run: {error}"
                    ));
                }
                patched => drop(patched?),
            }
        }
        Ok(format!("restore {name} was requested"))
    }
}

/// Waits until a Restore has ended, and checks the objects rather than its phase: Velero counts
/// each object that it was made to skip as an error.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitRestore {
    pub of: CreateRestore,
}

impl AwaitRestore {
    async fn observe(&self, cx: &ActivityContext<Cluster>) -> Result<Verdict, ActivityError> {
        let CreateRestore { cluster, part, .. } = &self.of;
        let management = cluster.management(cx.world()).await?;
        let name = self.of.name();
        let restore: VeleroRestore = management.must_get(Some(OADP), &name).await?;
        let copies = self.downloads(&management).await?;
        let status = &restore.status;
        let look = format!("velero -n {OADP} restore describe {name}");
        if !status.has_ended() {
            let own = progress::of_request(cluster, "restore", &restore, status, cx.now());
            let restored = self.waiting_claims(&management, &copies).await?;
            let mut reasons = vec![own];
            reasons.extend(progress::on_silent_nodes(cluster, &management, &copies).await);
            reasons.extend(progress::of_copies(cluster, "datadownloads", &copies, &restored));
            return Ok(Verdict::from_reasons(reasons, String::new));
        }
        let skips = !part.shared_kinds().is_empty() && status.phase == "PartiallyFailed";
        let mut problems = Vec::from_iter(content::failure(status).filter(|_| !skips));
        if restore.spec.resource_modifier.is_none() {
            problems.push("this Velero ignores resource modifiers".to_owned());
        }
        problems.extend(match part {
            RestorePart::Cluster => self.cluster_problems(&management).await?,
            RestorePart::References => Vec::new(),
            RestorePart::Hosts(hosts) => self.host_problems(&management, hosts).await?,
            RestorePart::ControlPlane { .. } => self.plane_problems(&management, &copies).await?,
        });
        if !problems.is_empty() {
            return Ok(Verdict::Failed {
                code: "restore-incomplete",
                message: format!("restore {name} failed: {}; see `{look}`", problems.join("; ")),
            });
        }
        let detail = match (skips, &copies.0[..]) {
            (true, _) => format!("; {} skipped", count(status.errors as usize, "other object")),
            (false, []) => String::new(),
            (false, _) => format!(" with {}", copies.summary()),
        };
        let evidence = format!("restore {name} brought back {}{detail}", part.description());
        Ok(Verdict::Met { evidence })
    }

    async fn downloads(&self, management: &Cluster) -> Result<VolumeCopies, ActivityError> {
        let query = in_oadp(Some(format!("{RESTORE_LABEL}={}", self.of.name())));
        let downloads: Vec<DataDownload> = management.list_if_served(&query).await?;
        let copy = |one: DataDownload| VolumeCopy {
            claim: one.spec.target_volume.pvc,
            class: String::new(),
            status: one.status,
        };
        Ok(VolumeCopies(downloads.into_iter().map(copy).collect()))
    }

    /// Read only while a copy waits for its volume.
    async fn waiting_claims(
        &self,
        management: &Cluster,
        copies: &VolumeCopies,
    ) -> Result<RestoredClaims, ActivityError> {
        if copies.0.iter().all(|copy| copy.status.phase != "Accepted") {
            return Ok(RestoredClaims::default());
        }
        let tool = BackupTool::read(management).await?;
        Ok(RestoredClaims {
            claims: kinds::owned(management, &self.of.cluster, CLAIMS).await?,
            pods: kinds::owned(management, &self.of.cluster, PODS).await?,
            binding: LateBinding::read(management, &tool).await?,
        })
    }

    async fn cluster_problems(&self, management: &Cluster) -> Result<Vec<String>, ActivityError> {
        let name = &self.of.cluster.name;
        let restore = self.of.name();
        let mut problems = Vec::new();
        let mut is_back = false;
        for kind in [HOSTED_CLUSTERS, NODE_POOLS] {
            let objects = management.list_untyped(kind, Some(&name.namespace)).await?;
            for object in objects.iter().filter(|one| one.label(RESTORE_LABEL) == Some(&restore)) {
                let named = kinds::named(kind, object);
                if kinds::cluster_of(object) != name.name {
                    problems.push(format!("it also created {named}, of another hosted cluster"));
                } else if !kinds::is_paused(object) {
                    problems.push(format!("{named} is not paused"));
                } else if kind == HOSTED_CLUSTERS {
                    is_back = true;
                }
            }
        }
        if !is_back {
            problems.push(format!("it did not create HostedCluster {name}"));
        }
        Ok(problems)
    }

    async fn host_problems(
        &self,
        management: &Cluster,
        hosts: &HostObjects,
    ) -> Result<Vec<String>, ActivityError> {
        let HostObjects { namespace, agents, .. } = hosts;
        let plane = self.of.cluster.name.control_plane_namespace();
        let mut found = management.list_untyped(AGENTS, Some(namespace)).await?;
        found.retain(|agent| agent.spec["clusterDeploymentName"]["namespace"] == plane);
        let missing = agents.iter().filter(|name| found.iter().all(|one| one.name() != *name));
        Ok(missing.map(|name| format!("agent {name} is missing or unbound")).collect())
    }

    async fn plane_problems(
        &self,
        management: &Cluster,
        copies: &VolumeCopies,
    ) -> Result<Vec<String>, ActivityError> {
        let cluster = &self.of.cluster;
        let hosted = kinds::require_hosted(management, cluster).await?;
        let wanted = [CONTROL_PLANES, NODE_POOLS, MACHINE_DEPLOYMENTS, MACHINE_SETS];
        let restored = Remains::read(management, cluster, &wanted).await?;
        let problems = copies.problems(kinds::etcd_volumes(&hosted));
        Ok([problems, missing_parts(&restored)].concat())
    }
}

/// What a restored control plane lacks.
pub(super) fn missing_parts(restored: &Remains) -> Vec<String> {
    let plane = restored
        .of(CONTROL_PLANES)
        .is_empty()
        .then(|| "it did not create the HostedControlPlane".to_owned());
    // A pool that failed to restore looks like a skipped one, until its machines are back.
    let sets = restored.of(MACHINE_DEPLOYMENTS).iter().chain(restored.of(MACHINE_SETS));
    let mut pools: BTreeSet<&str> = sets.filter_map(pool_of).collect();
    pools.retain(|name| restored.of(NODE_POOLS).iter().all(|pool| pool.name() != *name));
    let pools = pools.iter().map(|pool| format!("node pool {pool} is missing"));
    plane.into_iter().chain(pools).collect()
}

fn pool_of(set: &UntypedObject) -> Option<&str> {
    let pool = set.annotation("hypershift.openshift.io/nodePool")?;
    Some(pool.split_once('/')?.1)
}

impl ClusterActivity for AwaitRestore {
    card!("await-velero-restore", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait for {}", self.of.part.description())
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(HOSTED, &["list"], &[HOSTED_CLUSTERS, NODE_POOLS]),
            grants(
                CONTROL_PLANE,
                &["list"],
                &[CONTROL_PLANES, MACHINE_DEPLOYMENTS, MACHINE_SETS, CLAIMS, PODS],
            ),
            READ_TOOL.to_vec(),
            vec![velero("get", "restores"), velero("list", "datadownloads")],
            vec![
                on("list", "agent-install.openshift.io", "agents"),
                LIST_NODES,
                LIST_STORAGE_CLASSES,
            ],
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        if self.of.part.shared_kinds().is_empty() { content::TRANSFER } else { Spread::RECONCILE }
    }

    fn limits(&self) -> ActivityOptions {
        waits(limits::VELERO)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(&cx))).await
    }
}
