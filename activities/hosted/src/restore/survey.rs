//! Judges a restore, and says what it would destroy. Reads nothing itself.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use windlass_cluster::UntypedObject;
use windlass_cluster::views::hosted::VeleroBackup;
use windlass_cluster::views::{Status, View as _, timestamp};
use windlass_common::condition::Concern;
use windlass_common::text::list::and_more;
use windlass_common::text::plural::count;
use windlass_common::undone;
use windlass_engine::Timestamp;
use windlass_openshift::preflight::{Check, CheckFindings, PlanFindings};

use super::address::BalancedApi;
use super::hosts::BoundHosts;
use super::remains::{Remains, RemovalProgress};
use super::teardown::KEEP_NAMESPACE;
use crate::backup::PoolPauses;
use crate::backup::binding::LateBinding;
use crate::backup::content::{self, Uncopied, VolumeCopies, utc};
use crate::backup::kept::{FOUND_PAUSED, persons_pause};
use crate::backup::kinds::{self, CLAIMS, HOSTED_CLUSTERS, MACHINES, NODE_POOLS};
use crate::backup::tool::{BackupTool, OADP, RESTORE_LABEL, judge_tool};
use crate::checks;
use crate::target::HostedRef;

/// Makes a deletion remove the hosted cluster's load balancers and persistent volumes too.
const CLEAN_UP_CLOUD: &str = "hypershift.openshift.io/cleanup-cloud-resources";

/// Velero must not delete the backup between the hosted cluster's removal and the restore.
const SHORTEST_LIFE: Duration = Duration::from_mins(45);
const DAY: Duration = Duration::from_hours(24);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreSurvey {
    pub findings: PlanFindings,
    pub removal: HostedRemoval,
    /// What the restore costs, one sentence each.
    pub consequences: Vec<String>,
    /// The workload claims that are newer than the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_claims: Vec<String>,
    /// The AWS instances that may outlive their machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stray_instances: Vec<String>,
    /// On Agent, the address of the load balancer through which the hosts reach the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts_call: Option<String>,
    /// The HostedCluster comes from a restore, and its controllers have not been started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_half_restored: bool,
    #[serde(default, skip_serializing_if = "PoolPauses::is_empty")]
    pub paused_pools: PoolPauses,
    /// A person has paused the HostedCluster, and its hosts outlive the end of that pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_pause: bool,
}

impl RestoreSurvey {
    /// Whether the hosted cluster is removed or half restored, so that no working one is lost.
    pub fn is_unfinished(&self) -> bool {
        let is_gone =
            matches!(self.removal, HostedRemoval::Nothing | HostedRemoval::Teardown { uid: None });
        is_gone || self.is_half_restored
    }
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

#[derive(Default)]
pub(super) struct RestoreFacts {
    pub(super) objects: Remains,
    pub(super) deployments: Vec<UntypedObject>,
    /// The releases that the hosted cluster has had, each with its start.
    pub(super) updates: Vec<(String, DateTime<Utc>)>,
    pub(super) backup: Option<(VeleroBackup, VolumeCopies)>,
    pub(super) tool: BackupTool,
    pub(super) binding: LateBinding,
    pub(super) hosts: Option<BoundHosts>,
    pub(super) api: Option<BalancedApi>,
    pub(super) neighbours: Vec<String>,
}

impl RestoreFacts {
    pub(super) fn survey(&self, cluster: &HostedRef, from: &str, now: Timestamp) -> RestoreSurvey {
        let mut checks = vec![
            self.judge_leftovers(cluster, now),
            self.judge_age(now),
            self.judge_tool(cluster),
            self.judge_content(cluster, from, now),
        ];
        checks.extend(self.hosts.as_ref().map(|hosts| hosts.judge(false)));
        checks.push(self.judge_neighbours());
        checks.extend(self.judge_deletion(now));
        checks.extend(self.api.as_ref().and_then(BalancedApi::judge));
        let state = match self.hosted() {
            Some(hosted) => format!("{cluster} on {}", kinds::platform(hosted)),
            None => format!("{cluster}, which no longer exists"),
        };
        let taken = self.taken().map(|at| format!(", taken at {}", utc(at)));
        let mut findings = PlanFindings::of(checks)
            .fact("hosted cluster", state)
            .fact("backup", format!("{from}{}", taken.unwrap_or_default()))
            .fact("nodes", self.nodes());
        if let Some((backup, _)) = &self.backup {
            findings = findings.pin(&format!("the uid of backup {from}"), backup.uid_text());
        }
        if self.is_by_operator() {
            findings.nodes = self.objects.of(MACHINES).len();
        }
        let api = self.api.as_ref().filter(|_| self.hosts.is_some());
        RestoreSurvey {
            findings,
            removal: self.removal(),
            consequences: self.consequences(now),
            lost_claims: self.uncopied().newer,
            stray_instances: self.stray_instances(),
            hosts_call: api.and_then(BalancedApi::called).map(str::to_owned),
            is_half_restored: self.is_half_restored(),
            paused_pools: self.paused_pools(now),
            ends_pause: self.ends_pause(now),
        }
    }

    /// An earlier run may have paused the object on its way to stop Cluster API.
    fn kept_pause<'a>(&self, object: &'a UntypedObject, now: Timestamp) -> Option<&'a str> {
        let is_suspension = !self.runs_cluster_api()
            && object.annotation(FOUND_PAUSED).is_none()
            && !undone::is_foreign(&object.metadata, "/f:spec/f:pausedUntil");
        persons_pause(object, now).filter(|it| *it != "true" || !is_suspension)
    }

    fn paused_pools(&self, now: Timestamp) -> PoolPauses {
        let pause = |pool: &UntypedObject| {
            let until = self.kept_pause(pool, now)?;
            Some((pool.name().to_owned(), until.to_owned()))
        };
        self.objects.of(NODE_POOLS).iter().filter_map(pause).collect()
    }

    fn ends_pause(&self, now: Timestamp) -> bool {
        let pause = self.hosted().and_then(|it| self.kept_pause(it, now));
        pause.is_some() && self.platform() == "Agent" && !self.is_half_restored()
    }

    fn runs_cluster_api(&self) -> bool {
        let runs = |one: &UntypedObject| one.name() == "cluster-api" && one.spec["replicas"] != 0;
        self.deployments.iter().any(runs)
    }

    fn is_half_restored(&self) -> bool {
        let is_paused_copy = |hosted: &UntypedObject| {
            hosted.label(RESTORE_LABEL).is_some() && !hosted.spec["pausedUntil"].is_null()
        };
        self.hosted().is_some_and(is_paused_copy) && !self.runs_cluster_api()
    }

    pub(super) fn hosted(&self) -> Option<&UntypedObject> {
        self.objects.of(HOSTED_CLUSTERS).first()
    }

    fn platform(&self) -> &str {
        self.hosted().map_or("", kinds::platform)
    }

    fn removal(&self) -> HostedRemoval {
        let Some(hosted) = self.hosted() else {
            return if self.objects.is_empty() {
                HostedRemoval::Nothing
            } else {
                HostedRemoval::Teardown { uid: None }
            };
        };
        let uid = hosted.uid().to_owned();
        // Without Cluster API, as after an interrupted restore, the operator would wait forever.
        if self.platform() != "Agent" && self.runs_cluster_api() {
            return HostedRemoval::ByOperator { uid };
        }
        HostedRemoval::Teardown { uid: Some(uid) }
    }

    fn is_by_operator(&self) -> bool {
        matches!(self.removal(), HostedRemoval::ByOperator { .. })
    }

    fn uncopied(&self) -> Uncopied {
        let of = |(backup, copies): &(_, _)| Uncopied::of(self.objects.of(CLAIMS), backup, copies);
        self.backup.as_ref().map_or_default(of)
    }

    /// P53.
    fn judge_tool(&self, cluster: &HostedRef) -> Check {
        let location = match &self.backup {
            Some((backup, _)) => self.tool.location(&backup.spec.storage_location),
            None => self.tool.default_location(),
        };
        let mut findings = self.tool.findings(location);
        let mut restored = Vec::new();
        for copy in self.backup.iter().flat_map(|(_, copies)| &copies.0) {
            let live = self.objects.of(CLAIMS).iter().find(|one| one.name() == copy.claim);
            let live = live.and_then(|claim| claim.spec["storageClassName"].as_str());
            let recorded = Some(copy.class.as_str()).filter(|class| !class.is_empty());
            restored.push((copy.claim.as_str(), recorded.or(live).unwrap_or_default()));
        }
        self.binding.judge(cluster, &restored, &mut findings);
        judge_tool(findings, location)
    }

    /// P54.
    fn judge_content(&self, cluster: &HostedRef, from: &str, now: Timestamp) -> Check {
        let mut findings = CheckFindings::default();
        let remedy = format!("choose another one from `oc -n {OADP} get backups.velero.io`");
        let Some((backup, copies)) = &self.backup else {
            findings.block([format!("there is no backup {from}")]);
            return checks::BACKUP_CONTENT.judge(findings, &remedy);
        };
        let about = |problem: String| format!("backup {from}: {problem}");
        let problems = content::object_problems(backup, &cluster.name, self.platform());
        findings.block(problems.into_iter().map(about));
        if !backup.spec.includes(&cluster.name.control_plane_namespace()) {
            return checks::BACKUP_CONTENT.judge(findings, &remedy);
        }
        if !backup.spec.snapshot_move_data && copies.0.is_empty() {
            // upstream: schedule-keeps-snapshots
            findings.block([about(
                "it was made without snapshotMoveData, so etcd's volumes are not in the object store, \
                 and windlass can't restore it; the vendor's procedure may still restore its CSI \
                 snapshots; for later backups, give `hcp create oadp-schedule` the option \
                 --snapshot-move-data"
                    .into(),
            )]);
        } else if self.removal() == HostedRemoval::Nothing && copies.0.is_empty() {
            // Velero syncs a backup to other clusters without the record of its volumes.
            findings.warn([about(
                "this cluster has no record of its volumes; they are checked once restored".into(),
            )]);
        } else {
            let volumes = self.hosted().map_or(1, kinds::etcd_volumes);
            findings.block(copies.problems(volumes).into_iter().map(about));
        }
        findings.block(self.uncopied().problem().map(|problem| {
            let oc = cluster.oc();
            about(format!("{problem}; save their data, then `{oc} delete pvc NAME`"))
        }));
        let expiry = backup.status.expiration;
        let too_soon = expiry.filter(|at| Timestamp::from(*at) < now.plus(SHORTEST_LIFE));
        findings.block(too_soon.map(|at| about(format!("Velero deletes it at {}", utc(at)))));
        findings.fine(about(format!(
            "{} items and {}",
            backup.status.progress.items_done,
            copies.summary()
        )));
        checks::BACKUP_CONTENT.judge(findings, &remedy)
    }

    /// What has held up a deletion for longer than one takes, or will hold it indefinitely.
    fn obstacles_to_deletion(&self, cluster: &HostedRef, now: Timestamp) -> Vec<String> {
        let progress = RemovalProgress {
            left: self.objects.clone(),
            deployments: self.deployments.clone(),
            namespace: None,
        };
        let mut lines = Vec::new();
        for reason in progress.reasons(cluster, now) {
            if reason.concern != Concern::Waiting {
                let next = reason.remedy.or(reason.look).unwrap_or_default();
                lines.push(format!(
                    "the deletion may not end by itself: {} {}: `{next}`",
                    reason.subject, reason.what
                ));
            }
        }
        lines
    }

    /// P40: what would make the removal hang, or destroy more than the machines.
    fn judge_leftovers(&self, cluster: &HostedRef, now: Timestamp) -> Check {
        let mut findings = CheckFindings::default();
        if let Some(hosted) = self.hosted() {
            // A deletion that hangs on a pause would never end by itself.
            if hosted.is_terminating() && self.pauses(now).is_none() {
                findings.block(["it is being deleted; wait until it is gone".to_owned()]);
                findings.warn(self.obstacles_to_deletion(cluster, now));
            }
            let harmful = [
                (KEEP_NAMESPACE, "would keep the old etcd volumes"),
                (CLEAN_UP_CLOUD, "would delete its workloads' cloud volumes"),
            ];
            let is_set =
                |key: &str| self.is_by_operator() && hosted.annotation(key) == Some("true");
            let set = harmful.iter().filter(|(key, _)| is_set(key));
            findings.block(set.map(|(key, harm)| format!("the annotation {key} {harm}")));
        }
        findings.fine("nothing is in the way of the restore");
        let remedy = format!(
            "remove an annotation with `{} edit hostedcluster {}`",
            cluster.oc_in(&cluster.name.namespace),
            cluster.name.name
        );
        checks::LEFTOVERS.judge(findings, &remedy)
    }

    /// The pauses that would hold up the operator's deletion.
    fn pauses(&self, now: Timestamp) -> Option<String> {
        let paused = self.objects.paused(now);
        (self.is_by_operator() && !paused.is_empty()).then(|| {
            format!(
                "the run overrides the pause of {} once the deletion has started, and \
                 afterwards sets only those of node pools again",
                and_more(&paused, 10)
            )
        })
    }

    /// On Agent the hosts survive, so a pause that ends can still roll them.
    fn kept_pauses(&self, now: Timestamp) -> Option<String> {
        let ended = if self.ends_pause(now) {
            "; the pause of the HostedCluster ends, and a change that the backup has and running \
             hosts lack then rolls the other pools"
        } else {
            ""
        };
        (self.hosted().is_none() || self.platform() == "Agent").then(|| {
            format!(
                "a node pool on Agent stays paused if it is paused now, or has pausedUntil \"true\" \
                 in the backup{ended}"
            )
        })
    }

    /// Why the AWS instances may outlive their machines. Without a valid identity, the operator
    /// drops the machines' finalizers. The provider gets that identity from the hosted API.
    fn spares_instances(&self) -> Option<String> {
        let hosted = self.hosted().filter(|_| self.platform() == "AWS")?;
        if !self.is_by_operator() {
            return Some("Cluster API does not run".to_owned());
        }
        let conditions = hosted.conditions();
        let needed = ["ValidOIDCConfiguration", "ValidAWSIdentityProvider", "Available"];
        let found = needed.iter().find_map(|kind| {
            conditions.iter().find(|one| one.kind == *kind && one.status != Status::True)
        })?;
        Some(format!("{} is not true ({})", found.kind, found.explanation()))
    }

    fn stray_instances(&self) -> Vec<String> {
        let instance = |machine: &UntypedObject| {
            let id = machine.spec["providerID"].as_str()?.rsplit('/').next()?;
            (!id.is_empty()).then(|| id.to_owned())
        };
        let machines = self.spares_instances().map(|_| self.objects.of(MACHINES));
        machines.into_iter().flatten().filter_map(instance).collect()
    }

    fn strays(&self) -> Option<String> {
        let instances = self.stray_instances();
        let why = self.spares_instances().filter(|_| !instances.is_empty())?;
        Some(format!(
            "{why}, so these instances may keep running, and must then be terminated by hand: {}",
            instances.join(" ")
        ))
    }

    /// P61.
    fn judge_deletion(&self, now: Timestamp) -> Option<Check> {
        let mut findings = CheckFindings::default();
        findings.warn(self.pauses(now).into_iter().chain(self.strays()));
        findings.fine("nothing is paused");
        let remedy = "make sure that its machines serve no other control plane; the run's result \
                      lists any instances to terminate";
        self.is_by_operator().then(|| checks::DELETABLE.judge(findings, remedy))
    }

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
            format!("machine {} came later, so no pool will manage its host", machine.name())
        });
        updated.into_iter().chain(added).collect()
    }

    fn lost_claims(&self) -> Option<String> {
        let newer = self.uncopied().newer;
        (!newer.is_empty()).then(|| {
            format!(
                "the workload claims {} are newer than the backup, and are deleted permanently",
                and_more(&newer, 10)
            )
        })
    }

    /// P43.
    fn judge_age(&self, now: Timestamp) -> Check {
        let mut findings = CheckFindings::default();
        findings.warn(self.lost_claims());
        findings.warn(self.changes());
        if let Some(taken) = self.taken() {
            let days = now.since(taken.into()).as_secs() / DAY.as_secs();
            let days = usize::try_from(days).unwrap_or(usize::MAX);
            findings.warn((days > 0).then(|| format!("the backup is {} old", count(days, "day"))));
            findings.fine(format!("the backup was taken at {}", utc(taken)));
        }
        checks::COPY.judge(findings, "use a newer backup if there is one")
    }

    /// P59. The restore selects one hosted cluster, so sharing a namespace is safe.
    fn judge_neighbours(&self) -> Check {
        let mut findings = CheckFindings::default();
        findings.fine(match &self.neighbours[..] {
            [] => "no other hosted cluster is in the namespace".to_owned(),
            others => format!("the restore leaves out {}", others.join(", ")),
        });
        checks::NAMESPACE_SHARED.judge(findings, "")
    }

    fn nodes(&self) -> String {
        let machines = count(self.objects.of(MACHINES).len(), "machine");
        match (self.removal(), &self.hosts) {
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

    fn consequences(&self, now: Timestamp) -> Vec<String> {
        let taken = self.taken().map_or_else(|| "the backup".to_owned(), utc);
        let mut lines =
            vec![format!("Everything written to its API since {taken} is lost."), self.nodes()];
        if self.platform() != "Agent" {
            lines.push(
                "From OpenShift 4.20 on, unless it is on Agent, HyperShift will probably delete the \
                 volumes in its openshift-monitoring, because Prometheus has no node at first."
                    .to_owned(),
            );
        }
        if self.platform() == "KubeVirt" {
            lines.push(
                "Workload volumes from the KubeVirt CSI driver are deleted too. They return to \
                 their state in the backup."
                    .to_owned(),
            );
        }
        let notes = [
            self.lost_claims(),
            self.pauses(now),
            self.kept_pauses(now),
            self.strays(),
            self.api.as_ref().map(BalancedApi::consequence),
        ];
        let notes = self.changes().into_iter().chain(notes.into_iter().flatten());
        lines.extend(notes.map(|note| format!("Note: {note}.")));
        if !self.neighbours.is_empty() {
            lines.push(format!("Not touched: {}.", self.neighbours.join(", ")));
        }
        lines
    }
}
