//! The checks before a restore, and what it would destroy.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::{HostedCluster, VeleroBackup};
use windlass_cluster::views::{View as _, timestamp};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect, Timestamp};

use super::hosts::BoundHosts;
use super::removal::{self, remains};
use super::teardown::KEEP_NAMESPACE;
use crate::card::{ClusterActivity, Planning, card};
use crate::hosted::backup::content::{self, Uncopied, VolumeCopies, utc};
use crate::hosted::backup::kinds::{
    self, CAPI_CLUSTERS, CAPI_PAUSED, DEPLOYMENTS, MACHINES, NODE_POOLS, grants,
};
use crate::hosted::backup::tool::{BackupTool, OADP, READ_TOOL, RESTORE_LABEL, judge_tool, velero};
use crate::hosted::checks::HostedCheck;
use crate::hosted::rbac::{CONTROL_PLANE, GET_HOSTED};
use crate::hosted::state::{is_paused, unpause_command};
use crate::hosted::target::HostedRef;
use crate::preflight::{Check, CheckFindings, PlanFindings};
use crate::rbac::Permission;
use crate::text::list::and_more;
use crate::text::plural::count;

/// Velero must not delete the backup between the hosted cluster's removal and the restore.
const SHORTEST_LIFE: Duration = Duration::from_secs(45 * 60);
const DAY: Duration = Duration::from_secs(24 * 3600);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRestore {
    pub cluster: HostedRef,
    pub backup: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreSurvey {
    pub findings: PlanFindings,
    pub removal: HostedRemoval,
    /// What the restore costs, one sentence each.
    pub consequences: Vec<String>,
    /// The workload claims that are newer than the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_claims: Vec<String>,
}

/// How what exists of the hosted cluster makes way for the restore.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostedRemoval {
    Nothing,
    /// The HyperShift operator deletes it with its machines.
    ByOperator {
        uid: String,
    },
    /// Its objects are deleted while its controllers are stopped. No uid: the HostedCluster is
    /// gone, but parts of it are left.
    Teardown {
        uid: Option<String>,
    },
}

struct RestoreFacts {
    hosted: Option<UntypedObject>,
    /// The releases that the hosted cluster has had, each with its start.
    updates: Vec<(String, DateTime<Utc>)>,
    backup: Option<(VeleroBackup, VolumeCopies)>,
    uncopied: Uncopied,
    hosts: Option<BoundHosts>,
    capi_clusters: Vec<UntypedObject>,
    pools: Vec<UntypedObject>,
    machines: usize,
    neighbours: Vec<String>,
    removal: HostedRemoval,
}

impl CheckRestore {
    async fn read(&self, management: &Cluster) -> Result<RestoreFacts, ActivityError> {
        let cluster = &self.cluster;
        let name = &cluster.name;
        let hosted = kinds::find_hosted(management, cluster).await?;
        let typed: Option<HostedCluster> =
            management.get(Some(&name.namespace), &name.name).await?;
        let history = typed.into_iter().flat_map(|one| one.status.version.history);
        let backup = match management.get(Some(OADP), &self.backup).await? {
            Some(backup) => {
                let copies = VolumeCopies::uploaded(management, &backup, name).await?;
                Some((backup, copies))
            }
            None => None,
        };
        let hosts = match &hosted {
            Some(hosted) => BoundHosts::read(management, cluster, hosted).await?,
            None => None,
        };
        let neighbours = kinds::neighbours(management, cluster).await?;
        let claims = content::workload_claims(management, cluster).await?;
        let uncopied = |(backup, copies): &(_, _)| Uncopied::of(&claims, backup, copies);
        Ok(RestoreFacts {
            uncopied: backup.as_ref().map(uncopied).unwrap_or_default(),
            capi_clusters: kinds::owned(management, cluster, CAPI_CLUSTERS).await?,
            removal: self.removal(management, hosted.as_ref()).await?,
            hosted,
            updates: history
                .filter_map(|one| Some((one.version, one.started_time?)))
                .collect(),
            backup,
            hosts,
            pools: kinds::owned(management, cluster, NODE_POOLS).await?,
            machines: kinds::owned(management, cluster, MACHINES).await?.len(),
            neighbours: neighbours.iter().map(|one| one.name().to_owned()).collect(),
        })
    }

    async fn removal(
        &self,
        management: &Cluster,
        hosted: Option<&UntypedObject>,
    ) -> Result<HostedRemoval, ActivityError> {
        let Some(hosted) = hosted else {
            let is_gone = remains(management, &self.cluster).await?.is_empty();
            return Ok(if is_gone {
                HostedRemoval::Nothing
            } else {
                HostedRemoval::Teardown { uid: None }
            });
        };
        let uid = hosted.uid().to_owned();
        // Without Cluster API, as after an interrupted restore, the operator would wait forever.
        let deployments = kinds::owned(management, &self.cluster, DEPLOYMENTS).await?;
        let runs = |one: &UntypedObject| one.name() == "cluster-api" && one.spec["replicas"] != 0;
        if kinds::platform(hosted) != "Agent" && deployments.iter().any(runs) {
            return Ok(HostedRemoval::ByOperator { uid });
        }
        Ok(HostedRemoval::Teardown { uid: Some(uid) })
    }

    /// P54.
    fn judge_content(&self, facts: &RestoreFacts, now: Timestamp) -> Check {
        let mut findings = CheckFindings::default();
        let remedy = format!("choose another one from `oc -n {OADP} get backups.velero.io`");
        let Some((backup, copies)) = &facts.backup else {
            findings.block([format!("there is no backup {}", self.backup)]);
            return HostedCheck::BACKUP_CONTENT.judge(findings, &remedy);
        };
        let about = |problem: String| format!("backup {}: {problem}", self.backup);
        let hosted = facts.hosted.as_ref();
        let platform = hosted.map_or("", kinds::platform);
        let problems = content::object_problems(backup, &self.cluster.name, platform);
        findings.block(problems.into_iter().map(about));
        if !backup
            .spec
            .includes(&self.cluster.name.control_plane_namespace())
        {
            return HostedCheck::BACKUP_CONTENT.judge(findings, &remedy);
        }
        if facts.removal == HostedRemoval::Nothing && copies.0.is_empty() {
            // Velero syncs a backup to other clusters without the record of its volumes.
            findings.warn([about(
                "this cluster has no record of its volumes; they are checked once restored".into(),
            )]);
        } else {
            let volumes = hosted.map_or(1, kinds::etcd_volumes);
            findings.block(copies.etcd_problems(volumes).into_iter().map(about));
        }
        findings.block(facts.uncopied.problem().map(|problem| {
            let oc = self.cluster.oc();
            about(format!(
                "{problem}; save their data, then `{oc} delete pvc NAME`"
            ))
        }));
        let expiry = backup.status.expiration;
        let too_soon = expiry.filter(|at| Timestamp::from(*at) < now.plus(SHORTEST_LIFE));
        findings.block(too_soon.map(|at| about(format!("Velero deletes it at {}", utc(at)))));
        findings.fine(about(format!(
            "{} items and {}",
            backup.status.progress.items_done,
            copies.summary()
        )));
        HostedCheck::BACKUP_CONTENT.judge(findings, &remedy)
    }

    /// P40: what would make the removal hang, or destroy more than the machines.
    fn judge_leftovers(&self, facts: &RestoreFacts) -> Check {
        let mut findings = CheckFindings::default();
        if let Some(hosted) = &facts.hosted {
            if hosted.is_terminating() {
                findings.block(["it is being deleted; wait until it is gone".to_owned()]);
            }
            let harmful = [
                (KEEP_NAMESPACE, "would keep the old etcd volumes"),
                (
                    removal::CLEAN_UP_CLOUD,
                    "would delete its workloads' cloud volumes",
                ),
            ];
            let is_by_operator = matches!(facts.removal, HostedRemoval::ByOperator { .. });
            let set = harmful
                .iter()
                .filter(|(key, _)| is_by_operator && hosted.annotation(key) == Some("true"));
            findings.block(set.map(|(key, harm)| format!("the annotation {key} {harm}")));
        }
        findings.fine("nothing is in the way of the restore");
        let remedy = format!(
            "remove an annotation with `{} edit`",
            self.cluster.oc_in(&self.cluster.name.namespace)
        );
        HostedCheck::LEFTOVERS.judge(findings, &remedy)
    }

    /// P61. Cluster API finalizes nothing that is paused, and no unpause reaches it once the
    /// deletion has begun.
    fn judge_pauses(&self, facts: &RestoreFacts, now: Timestamp) -> Option<Check> {
        let (HostedRemoval::ByOperator { .. }, Some(hosted)) = (&facts.removal, &facts.hosted)
        else {
            return None;
        };
        let cluster = &self.cluster;
        let paused = |label: &str, kind: &str, object: &UntypedObject| {
            let name = object.name();
            is_paused(object.spec["pausedUntil"].as_str(), now).then(|| {
                format!(
                    "{label} {name} is paused: {}",
                    unpause_command(cluster, kind, name)
                )
            })
        };
        let mut own = Vec::from_iter(paused("hosted cluster", "hostedcluster", hosted));
        for capi in &facts.capi_clusters {
            let oc = cluster.oc();
            let name = capi.name();
            if capi.annotation(CAPI_PAUSED).is_some() {
                own.push(format!(
                    "Cluster API's cluster {name} is paused: {oc} annotate \
                     clusters.cluster.x-k8s.io {name} {CAPI_PAUSED}-"
                ));
            } else if capi.spec["paused"] == true && own.is_empty() {
                own.push(format!(
                    "Cluster API's cluster {name} is still paused: wait for the HyperShift \
                     operator, and see {oc} describe clusters.cluster.x-k8s.io {name}"
                ));
            }
        }
        let mut findings = CheckFindings::default();
        findings.block(own);
        let pools = facts.pools.iter();
        findings.block(pools.filter_map(|pool| paused("node pool", "nodepool", pool)));
        findings.fine("nothing is paused");
        let remedy = "the deletion would hang; end every one of these pauses first";
        Some(HostedCheck::DELETABLE.judge(findings, remedy))
    }
}

impl RestoreFacts {
    fn taken(&self) -> Option<DateTime<Utc>> {
        self.backup.as_ref()?.0.status.start_timestamp
    }

    /// What has changed since the backup that a restore does not set back.
    fn changes(&self) -> Vec<String> {
        let Some(taken) = self.taken() else {
            return Vec::new();
        };
        let updated = self.updates.first().filter(|(_, started)| *started > taken);
        let updated = updated.map(|(version, _)| {
            format!("the update to {version} came later, so the control plane goes back a release")
        });
        let is_newer = |machine: &&UntypedObject| {
            let created = machine.metadata.creation_timestamp.as_ref();
            machine.label(RESTORE_LABEL).is_none()
                && created.is_some_and(|created| timestamp(created) > taken.into())
        };
        let machines = self.hosts.iter().flat_map(|hosts| &hosts.machines);
        let added = machines.filter(is_newer).map(|machine| {
            format!(
                "machine {} came later, so no pool will manage its host",
                machine.name()
            )
        });
        updated.into_iter().chain(added).collect()
    }

    fn lost_claims(&self) -> Option<String> {
        let newer = &self.uncopied.newer;
        (!newer.is_empty()).then(|| {
            format!(
                "the workload claims {} are newer than the backup, and are deleted permanently",
                and_more(newer, 10)
            )
        })
    }

    /// P43.
    fn judge_age(&self, now: Timestamp) -> Check {
        let mut findings = CheckFindings::default();
        findings.block(self.lost_claims().map(|lost| {
            format!("{lost}; to give them up, add --accept-check hosted-copy --reason TEXT")
        }));
        findings.warn(self.changes());
        if let Some(taken) = self.taken() {
            let days = now.since(taken.into()).as_secs() / DAY.as_secs();
            let days = usize::try_from(days).unwrap_or(usize::MAX);
            findings.warn((days > 0).then(|| format!("the backup is {} old", count(days, "day"))));
            findings.fine(format!("the backup was taken at {}", utc(taken)));
        }
        HostedCheck::COPY.judge(findings, "use a newer backup if there is one")
    }

    /// P59. The restore selects one hosted cluster, so sharing a namespace is safe.
    fn judge_neighbours(&self) -> Check {
        let mut findings = CheckFindings::default();
        findings.fine(match &self.neighbours[..] {
            [] => "no other hosted cluster is in the namespace".to_owned(),
            others => format!("the restore leaves out {}", others.join(", ")),
        });
        HostedCheck::NAMESPACE_SHARED.judge(findings, "")
    }

    fn nodes(&self) -> String {
        let machines = count(self.machines, "machine");
        match (&self.removal, &self.hosts) {
            (HostedRemoval::ByOperator { .. }, _) => format!(
                "The operator destroys its {machines}, with their pods and local disks. The pools \
                 then make new nodes."
            ),
            (_, Some(_)) => format!("The hosts of its {machines} keep running, and rejoin."),
            (HostedRemoval::Nothing | HostedRemoval::Teardown { .. }, None) => {
                "On Agent, hosts that are still bound rejoin. Elsewhere the pools make new nodes, \
                 and old instances must be removed by hand."
                    .to_owned()
            }
        }
    }

    fn consequences(&self) -> Vec<String> {
        let taken = self.taken().map_or_else(|| "the backup".to_owned(), utc);
        let mut lines = vec![
            format!("Everything written to its API since {taken} is lost."),
            self.nodes(),
            "If Prometheus does not start afterwards, HyperShift deletes the volumes in the hosted \
             cluster's openshift-monitoring."
                .to_owned(),
        ];
        if self.hosted.as_ref().map(kinds::platform) == Some("KubeVirt") {
            lines.push(
                "Workload volumes from the KubeVirt CSI driver are deleted too. They return to \
                 their state in the backup, and newer ones are lost."
                    .to_owned(),
            );
        }
        lines.extend(
            (self.changes().into_iter().chain(self.lost_claims()))
                .map(|change| format!("Note: {change}.")),
        );
        if !self.neighbours.is_empty() {
            lines.push(format!("Not touched: {}.", self.neighbours.join(", ")));
        }
        lines
    }
}

impl Activity for CheckRestore {
    const NAME: ActivityName = ActivityName::new("check-hosted-restore");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = RestoreSurvey;

    fn summary(&self) -> String {
        format!(
            "check that {} can be restored from {}",
            self.cluster, self.backup
        )
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RestoreSurvey, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let facts = self.read(&management).await?;
        let tool = BackupTool::read(&management).await?;
        let location = match &facts.backup {
            Some((backup, _)) => tool.location(&backup.spec.storage_location),
            None => tool.default_location(),
        };
        let mut checks = vec![
            self.judge_leftovers(&facts),
            facts.judge_age(cx.now()),
            judge_tool(tool.problems(location), location),
            self.judge_content(&facts, cx.now()),
        ];
        checks.extend(facts.hosts.as_ref().map(BoundHosts::judge));
        checks.push(facts.judge_neighbours());
        checks.extend(self.judge_pauses(&facts, cx.now()));
        let state = match &facts.hosted {
            Some(hosted) => format!("{} on {}", self.cluster, kinds::platform(hosted)),
            None => format!("{}, which no longer exists", self.cluster),
        };
        let taken = facts
            .taken()
            .map(|taken| format!(", taken at {}", utc(taken)));
        let mut findings = PlanFindings::of(checks)
            .fact("hosted cluster", state)
            .fact(
                "backup",
                format!("{}{}", self.backup, taken.unwrap_or_default()),
            )
            .fact("nodes", facts.nodes());
        if let Some((backup, _)) = &facts.backup {
            let pin = format!("the uid of backup {}", self.backup);
            findings.pins.insert(pin, backup.uid_text().to_owned());
        }
        if matches!(facts.removal, HostedRemoval::ByOperator { .. }) {
            findings.nodes = facts.machines;
        }
        Ok(RestoreSurvey {
            findings,
            consequences: facts.consequences(),
            lost_claims: facts.uncopied.newer,
            removal: facts.removal,
        })
    }
}

impl ClusterActivity for CheckRestore {
    const PLANNING: Planning<Self> =
        Planning::Report(|survey: &mut RestoreSurvey| &mut survey.findings);
    card!();

    fn permissions() -> Vec<Permission> {
        [
            vec![
                GET_HOSTED,
                velero("get", "backups"),
                velero("list", "datauploads"),
            ],
            READ_TOOL.to_vec(),
            grants(CONTROL_PLANE, &["list"], &[DEPLOYMENTS]),
            removal::read_remains(),
            BoundHosts::permissions(),
        ]
        .concat()
    }
}
