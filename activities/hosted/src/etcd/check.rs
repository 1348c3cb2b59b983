//! P42: etcd is healthy, and has room to grow.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::check::FindingKey;
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{Check, CheckFindings, PlanFindings};

use super::layout::bytes_text;
use super::observe::read_settled;
use super::rbac::READ_ETCD;
use super::status::{EtcdMember, EtcdStatus};
use crate::target::HostedRef;
use crate::{checks, limits};

pub(super) const UNMANAGED: &str = "etcd is unmanaged: it runs outside of the management cluster";

/// The share of its volume that a database may take, in percent.
const WARN_AT: u64 = 50;
const BLOCK_AT: u64 = 80;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckEtcd {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdReport {
    pub findings: PlanFindings,
    pub status: EtcdStatus,
}

impl ClusterActivity for CheckEtcd {
    card!("check-hosted-etcd", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|report: &mut EtcdReport| &mut report.findings);
    type Output = EtcdReport;

    fn summary(&self) -> String {
        format!("check every etcd member of {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdReport, ActivityError> {
        let status = read_settled(&cx, &self.cluster, &|it| it.problems().is_empty()).await?;
        Ok(EtcdReport { findings: PlanFindings::of(vec![status.check(&self.cluster)]), status })
    }
}

impl EtcdStatus {
    /// The verdict of P42.
    pub fn check(&self, cluster: &HostedRef) -> Check {
        let mut findings = CheckFindings::default();
        if self.members.is_empty() {
            findings.unknown(UNMANAGED, "check it with its own tools");
        }
        let problems = self.problems();
        let remedy = if problems.is_empty() {
            "defragment etcd, or expand its volume claims".to_owned()
        } else {
            self.remedy(cluster)
        };
        block_on_problems(&mut findings, problems);
        for (percent, text) in self.members.iter().filter_map(usage) {
            if percent > BLOCK_AT {
                findings.block_on([FindingKey::new(checks::ETCD.id, "etcd", "full")], text);
            } else if percent > WARN_AT {
                findings.warn([text]);
            }
        }
        for line in self.describe() {
            findings.fine(line);
        }
        checks::ETCD.judge(findings, &remedy)
    }
}

/// The problems share a key, since their texts have revisions and sizes, and none can be accepted.
pub(super) fn block_on_problems(findings: &mut CheckFindings, problems: Vec<String>) {
    for line in problems {
        findings.block_on([FindingKey::new(checks::ETCD.id, "etcd", "unhealthy")], line);
    }
}

fn usage(member: &EtcdMember) -> Option<(u64, String)> {
    let used = member.report.as_ref().ok()?.db_bytes;
    let volume = member.volume_bytes?;
    let percent = used.saturating_mul(100).checked_div(volume)?;
    let text = format!(
        "the database of {} takes {percent}% of its volume of {}",
        member.name,
        bytes_text(volume)
    );
    Some((percent, text))
}
