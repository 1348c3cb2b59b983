//! Waits on a hosted etcd.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::Pod;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Concern, Reason, Verdict, unschedulable};
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::check::UNMANAGED;
use super::guard::may_discard;
use super::layout::RECOVERY_JOB;
use super::next::NextRepair;
use super::observe::{add_hashes, member_pods, read_members, read_repair};
use super::rbac::{GET_JOB, READ_ETCD};
use super::restore::DisarmEtcdAlarm;
use super::status::{EtcdStatus, OperatorRepair};
use crate::pods::{stuck_members, stuck_pods};
use crate::rbac::{GET_HOSTED, LIST_EVENTS};
use crate::silent::FIND_STRANDED;
use crate::target::HostedRef;

/// The operator looks for a crash loop every 10 s, unless its repair is switched off.
const REPAIR_STARTS_WITHIN: Duration = Duration::from_secs(120);

/// For a new member to get its volume and its data.
const USUAL_JOIN: Duration = Duration::from_mins(5);

/// Waits until all members agree on their list, their leader and their keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEtcdHealthy {
    pub cluster: HostedRef,
    /// A lower revision means that they agree on the wrong data. It is 0 unless etcd was restored
    /// from a file.
    pub min_revision: u64,
}

impl AwaitEtcdHealthy {
    pub fn of(cluster: &HostedRef) -> Self {
        Self { cluster: cluster.clone(), min_revision: 0 }
    }

    pub(super) async fn observe(
        &self,
        world: &Cluster,
        waited: Duration,
    ) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let mut status = read_members(&management, &self.cluster).await?;
        if status.members.is_empty() {
            let evidence = UNMANAGED.to_owned();
            return Ok(Verdict::Met { evidence });
        }
        let is_late = waited >= USUAL_JOIN;
        let mut problems = status.membership_problems();
        let pods: Vec<Pod> = if problems.is_empty() {
            Vec::new()
        } else {
            member_pods(&management, &self.cluster).await?
        };
        // Each remedy depends on the hashes too.
        let may_need_person = is_late
            || !status.alarms().is_empty()
            || pods.iter().any(|pod| unschedulable(pod).is_some());
        if problems.is_empty() || may_need_person {
            add_hashes(&management, &self.cluster, &mut status).await?;
            problems = status.problems();
        }
        let found = problems.join("; ");
        let revision = status.revision().unwrap_or_default();
        Ok(if status.is_split() {
            Verdict::Failed {
                code: "etcd-split",
                message: format!("{found}; {}", status.remedy(&self.cluster)),
            }
        } else if (1..=revision).contains(&self.min_revision) && status.has_only_stale_alarm() {
            Verdict::Failed {
                code: DisarmEtcdAlarm::NEEDED,
                message: format!(
                    "{found}; the members' data is equal, so the alarm is stale, and the run disarms it"
                ),
            }
        } else if !problems.is_empty() {
            let mut discardable = status.names();
            discardable.retain(|member| may_discard(&status, member).is_ok());
            let mut reasons =
                stuck_members(&self.cluster, &management, &pods, &discardable).await?;
            // The remedy for a silent node ends this wait, and that for etcd starts another run.
            let has_remedy = reasons.iter().any(|reason| reason.remedy.is_some());
            reasons.push(self.unhealthy(&status, &found, is_late && !has_remedy));
            Verdict::from_reasons(reasons, String::new)
        } else if revision < self.min_revision {
            Verdict::Failed {
                code: "etcd-behind",
                message: format!(
                    "etcd is at revision {revision}, but the restored data has {}: its members \
                     did not start from that data",
                    self.min_revision
                ),
            }
        } else {
            let evidence = status.describe().join("; ");
            Verdict::Met { evidence }
        })
    }

    fn unhealthy(&self, status: &EtcdStatus, found: &str, is_late: bool) -> Reason {
        let look = format!("{} get pods -l app=etcd", self.cluster.oc());
        let reason = Reason::waiting("etcd", format!("is not healthy: {found}")).look(look);
        // An alarm never ends by itself.
        let concern = if matches!(status.next_repair(), NextRepair::Defragment | NextRepair::Disarm)
        {
            Concern::Broken
        } else if is_late {
            Concern::Slow
        } else {
            return reason;
        };
        reason.graded(concern).remedy(status.remedy(&self.cluster))
    }
}

impl ClusterActivity for AwaitEtcdHealthy {
    card!("await-hosted-etcd", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::AwaitsEnd(Harm::EtcdQuorum)]);
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until all etcd members of {} have the same data", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [READ_ETCD, &FIND_STRANDED, &[LIST_EVENTS]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// A new volume is provisioned, and the leader sends up to 8 GiB.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(20))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world(), cx.now().since(began)))).await
    }
}

/// Waits until the operator's own repair has ended, or has not started in time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEtcdRepair {
    pub cluster: HostedRef,
}

impl AwaitEtcdRepair {
    async fn observe(
        &self,
        cx: &ActivityContext<Cluster>,
        began: Timestamp,
    ) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        let pods = member_pods(&management, &self.cluster).await?;
        let about = |what: &str| {
            let look = format!("{} logs job/etcd-recovery", self.cluster.oc());
            Reason::waiting("the HyperShift operator", what).look(look)
        };
        let met = |evidence: &str| Verdict::Met { evidence: evidence.to_owned() };
        let repair = read_repair(&management, &self.cluster, &hosted, &pods).await?;
        Ok(match repair {
            OperatorRepair::Running => {
                let of_job = format!("job-name={RECOVERY_JOB}");
                let query = self.cluster.in_control_plane(Some(&of_job));
                let all = [pods, management.list(&query).await?].concat();
                let mut reasons = stuck_pods(&self.cluster, &management, &all).await?;
                reasons.insert(0, about("is repairing etcd (Job etcd-recovery)"));
                Verdict::from_reasons(reasons, String::new)
            }
            OperatorRepair::Expected if cx.now().since(began) < REPAIR_STARTS_WITHIN => {
                Verdict::not_yet(about("may start its own repair of etcd within two minutes"))
            }
            OperatorRepair::Failed => met("the operator's repair has failed"),
            OperatorRepair::Expected | OperatorRepair::Idle => met("the operator is not repairing"),
        })
    }
}

impl ClusterActivity for AwaitEtcdRepair {
    card!("await-etcd-repair", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until the operator is not repairing etcd".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [[GET_HOSTED, GET_JOB, LIST_EVENTS], FIND_STRANDED].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    /// The operator's Job waits five minutes for the new member.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(&cx, began))).await
    }
}
