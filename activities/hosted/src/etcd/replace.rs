//! Replaces one member. Each change asks the quorum guard again right before it is sent.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::hosted::VolumeClaim;
use windlass_cluster::views::{Pod, View};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};
use windlass_openshift::preflight::{CheckFindings, PlanFindings};

use super::check::{EtcdReport, UNMANAGED, block_on_problems};
use super::container::{COMMAND_FAILED, EtcdContainer, QUICK};
use super::guard::may_discard;
use super::layout::{claim_name, peer_url};
use super::observe::{read_members, read_settled};
use super::rbac::{DELETE_CLAIM, DELETE_POD, GET_CLAIM, GET_POD, READ_ETCD};
use super::status::{EtcdStatus, OperatorRepair};
use crate::target::HostedRef;
use crate::{checks, limits};

/// The member to replace.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberRef {
    pub cluster: HostedRef,
    pub name: String,
}

impl MemberRef {
    fn namespace(&self) -> String {
        self.cluster.name.control_plane_namespace()
    }

    async fn status(&self, cx: &ActivityContext<Cluster>) -> Result<EtcdStatus, ActivityError> {
        read_settled(cx, &self.cluster, &|it| may_discard(it, &self.name).is_ok()).await
    }

    /// The status and the guard's evidence, if the guard agrees.
    async fn guard(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<(EtcdStatus, String), ActivityError> {
        let status = self.status(cx).await?;
        let evidence = may_discard(&status, &self.name).map_err(|objections| {
            let message = format!(
                "{} can't be replaced now: {}; {}",
                self.name,
                objections.join("; "),
                status.remedy(&self.cluster)
            );
            ActivityError::permanent("quorum-guard", message)
        })?;
        Ok((status, evidence))
    }

    /// Whether the object of this uid exists, and is not being deleted.
    async fn is_live<K: View>(
        &self,
        management: &Cluster,
        name: &str,
        uid: &str,
    ) -> Result<bool, ActivityError> {
        let found: Option<K> = management.get(Some(&self.namespace()), name).await?;
        Ok(found.is_some_and(|it| it.uid_text() == uid && it.meta().deletion_timestamp.is_none()))
    }

    async fn delete<K: View>(
        &self,
        management: &Cluster,
        name: &str,
        uid: &str,
    ) -> Result<(), ActivityError> {
        match management.delete::<K>(Some(&self.namespace()), name, uid).await {
            Err(error) if error.is_not_found() || error.is_precondition() => Ok(()),
            outcome => Ok(outcome?),
        }
    }
}

impl EtcdStatus {
    /// Whether another member has it in its list.
    pub fn lists(&self, member: &str) -> bool {
        self.answering().any(|(name, report)| name != member && report.peer(member).is_some())
    }

    pub fn claim_uid(&self, member: &str) -> Option<&str> {
        let claim = self.member(member)?.claim.as_ref();
        claim.map(|claim| claim.uid.as_str())
    }

    /// Whether the member was repaired since `before`, so that nothing is left to delete. The
    /// operator's Job ends before the new pod is ready.
    pub fn has_repaired(&self, member: &str, before: &Self) -> bool {
        let has_new_volume = before.claim_uid(member) != self.claim_uid(member);
        let was_worked_on = has_new_volume || before.repair == OperatorRepair::Running;
        let has_recovered = self.problems().is_empty() && !before.problems().is_empty();
        has_recovered || was_worked_on && self.repair != OperatorRepair::Failed
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckEtcdReplace {
    pub member: MemberRef,
}

impl CheckEtcdReplace {
    pub(super) fn judge(&self, status: &EtcdStatus) -> PlanFindings {
        let MemberRef { cluster, name } = &self.member;
        let mut findings = CheckFindings::default();
        let target = status.member(name);
        let mut remedy = status.remedy(cluster);
        match may_discard(status, name) {
            Err(_) if status.members.is_empty() => findings.block([UNMANAGED.to_owned()]),
            // Anything else that the guard sees may be the repair's doing.
            Err(_) if status.repair == OperatorRepair::Running && target.is_some() => {
                findings.warn(["the operator is repairing etcd (Job etcd-recovery)".to_owned()]);
                "the run waits, and changes nothing if that succeeds".clone_into(&mut remedy);
            }
            Err(objections) => block_on_problems(&mut findings, objections),
            Ok(_) if target.is_some_and(|member| member.claim.is_none()) => {
                findings.block([format!("there is no volume claim {}", claim_name(name))]);
            }
            Ok(_) if status.problems().is_empty() => {
                findings.warn([format!("{name} is healthy")]);
                "replacing it leaves etcd without redundancy for a few minutes"
                    .clone_into(&mut remedy);
            }
            Ok(evidence) => {
                findings.fine(evidence);
                status.problems().into_iter().for_each(|it| findings.fine(it));
            }
        }
        PlanFindings::of(vec![checks::ETCD.judge(findings, &remedy)])
            .fact("member", format!("{name}, and its volume {}", claim_name(name)))
    }
}

impl ClusterActivity for CheckEtcdReplace {
    card!("check-etcd-replace", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|report: &mut EtcdReport| &mut report.findings);
    type Output = EtcdReport;

    fn summary(&self) -> String {
        format!("check that etcd keeps its quorum without {}", self.member.name)
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdReport, ActivityError> {
        let status = self.member.status(&cx).await?;
        Ok(EtcdReport { findings: self.judge(&status), status })
    }
}

/// Adds a member to the list. A pod with an empty volume joins only if it is listed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AddEtcdMember {
    pub member: MemberRef,
}

impl AddEtcdMember {
    fn peer_flag(&self) -> String {
        let url = peer_url(&self.member.namespace(), &self.member.name);
        format!("--peer-urls={url}")
    }

    fn listed(&self) -> String {
        format!("{} is in the member list", self.member.name)
    }
}

impl ClusterActivity for AddEtcdMember {
    card!("add-etcd-member", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("add {} to the member list", self.member.name)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "EXEC {}/etcd-N: etcdctl member add {} {}",
            self.member.namespace(),
            self.member.name,
            self.peer_flag()
        )]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let name = self.member.name.as_str();
        let (status, _) = self.member.guard(&cx).await?;
        let mut others = status.answering().filter(|(other, _)| *other != name);
        if let Some((pod, _)) = others.next().filter(|_| !status.lists(name)) {
            let management = self.member.cluster.management(cx.world()).await?;
            let container =
                EtcdContainer { cluster: &management, namespace: &self.member.namespace(), pod };
            let request = ["member", "add", name, &self.peer_flag()];
            match container.etcdctl(&request, CommandEffect::Write, QUICK).await {
                // etcdctl also fails if it times out on a request that takes effect.
                Err(error) if error.code == COMMAND_FAILED => {
                    return Err(ActivityError::unknown(COMMAND_FAILED, error.message));
                }
                outcome => drop(outcome?),
            }
        }
        Ok(self.listed())
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let MemberRef { cluster, name } = &self.member;
        let management = cluster.management(cx.world()).await?;
        let status = read_members(&management, cluster).await?;
        if status.lists(name) {
            return Ok(OutcomeCheck::Happened { output: self.listed(), evidence: self.listed() });
        }
        // A request that is still in flight is harmless: etcd refuses a peer URL that it has.
        if status.answering().any(|(_, report)| report.leads() && report.peers.is_some()) {
            let evidence = format!("the leader does not list {name}");
            return Ok(OutcomeCheck::DidNotHappen(evidence));
        }
        let message =
            format!("no leader returns the member list: {}", status.describe().join("; "));
        Err(ActivityError::transient("no-leader", message))
    }
}

/// Deletes a member's volume claim. The claim stays until its pod is gone, so this returns the uid
/// of the pod that holds it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteEtcdClaim {
    pub member: MemberRef,
    pub uid: String,
}

impl ClusterActivity for DeleteEtcdClaim {
    card!("delete-etcd-claim", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("delete the volume claim {}", claim_name(&self.member.name))
    }

    fn requests(&self) -> Vec<String> {
        let claims = VolumeClaim::RESOURCE.path(Some(&self.member.namespace()));
        vec![format!("DELETE {claims}/{}", claim_name(&self.member.name))]
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(Some(String::new()))
    }

    fn permissions() -> Vec<Permission> {
        [READ_ETCD, &[GET_CLAIM, DELETE_CLAIM, GET_POD]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let Self { member, uid } = &self;
        let management = member.cluster.management(cx.world()).await?;
        let claim = claim_name(&member.name);
        if member.is_live::<VolumeClaim>(&management, &claim, uid).await? {
            let (status, evidence) = member.guard(&cx).await?;
            if !status.lists(&member.name) {
                let message = format!(
                    "{} was removed from the member list, so it could not join; end this run and \
                     start a new one, which adds it",
                    member.name
                );
                return Err(ActivityError::permanent("not-listed", message));
            }
            cx.progress(evidence);
            member.delete::<VolumeClaim>(&management, &claim, uid).await?;
        }
        self.holder(&management).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<Option<String>>, ActivityError> {
        let Self { member, uid } = self;
        let management = member.cluster.management(cx.world()).await?;
        let claim = claim_name(&member.name);
        Ok(if member.is_live::<VolumeClaim>(&management, &claim, uid).await? {
            OutcomeCheck::DidNotHappen(format!("claim {claim} still has uid {uid}"))
        } else {
            OutcomeCheck::Happened {
                output: self.holder(&management).await?,
                evidence: format!("the claim with uid {uid} is gone or terminating"),
            }
        })
    }
}

impl DeleteEtcdClaim {
    /// Reads the pod first: if the old claim exists after that, the pod can't be the new member.
    async fn holder(&self, management: &Cluster) -> Result<Option<String>, ActivityError> {
        let namespace = self.member.namespace();
        let name = &self.member.name;
        let pod: Option<Pod> = management.get(Some(&namespace), name).await?;
        let claim: Option<VolumeClaim> =
            management.get(Some(&namespace), &claim_name(name)).await?;
        let is_old = claim.is_some_and(|claim| claim.uid_text() == self.uid);
        Ok(pod.filter(|_| is_old).map(|pod| pod.uid_text().to_owned()))
    }
}

/// Deletes the pod that holds a member's old volume. Without the uid, a repeat would delete the new
/// member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteEtcdPod {
    pub member: MemberRef,
    pub uid: String,
}

impl ClusterActivity for DeleteEtcdPod {
    card!("delete-etcd-pod", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("delete pod {}", self.member.name)
    }

    fn requests(&self) -> Vec<String> {
        let pods = Pod::RESOURCE.path(Some(&self.member.namespace()));
        vec![format!("DELETE {pods}/{}", self.member.name)]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [READ_ETCD, &[GET_POD, DELETE_POD]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let Self { member, uid } = &self;
        let management = member.cluster.management(cx.world()).await?;
        if !member.is_live::<Pod>(&management, &member.name, uid).await? {
            return Ok(format!("the pod with uid {uid} is gone or terminating"));
        }
        let (_, evidence) = member.guard(&cx).await?;
        member.delete::<Pod>(&management, &member.name, uid).await?;
        Ok(evidence)
    }
}
