//! The checks of a start, repeated until the first member changes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::NextStep;
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::preflight::RunActivities;
use windlass_openshift::preflight::table::{RECONCILERS, WEBHOOKS};
use windlass_openshift::recheck::{Recheck, RecheckFindings, RecheckSubject};

use crate::check::{CENTRAL_CHECKS, CentralReport, CheckCentral};
use crate::clients::{ListClients, SetDatabaseAddresses};
use crate::interference::FindCentralInterference;
use crate::label::LabelNode;
use crate::rbac::{DELETE_POD, REACH_DISK};
use crate::{Database, OvnNamespace, in_namespace};

pub type FindCentralObstacles = Recheck<CentralChecks>;

/// As hooks name it.
const STEP: &str = "ovn-central-members";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralChecks {
    pub change: CheckCentral,
    pub namespace: OvnNamespace,
    /// The voters of each database at the start.
    pub voters: Vec<(Database, BTreeSet<IpAddr>)>,
    pub labels_nodes: bool,
    /// Whether the run reaches disks through pods of its own.
    pub creates_pods: bool,
}

impl CentralChecks {
    pub fn new(change: CheckCentral, start: &CentralReport, creates_pods: bool) -> Self {
        let installation = start.installation.as_ref();
        Self {
            change,
            namespace: start.namespace(),
            voters: voters(start),
            labels_nodes: installation.is_none_or(|it| it.placement.label().is_some()),
            creates_pods,
        }
    }

    /// Whether others have changed the members, so that waiting would not make the change possible.
    pub fn is_overtaken(&self, now: &CentralReport) -> bool {
        now.is_firmly_blocked() && voters(now).iter().any(|it| !self.voters.contains(it))
    }

    /// What its steps need. The plan has demanded the writes among them.
    pub fn needed_permissions(&self) -> BTreeSet<Permission> {
        let mut needed = BTreeSet::from([DELETE_POD]);
        needed.extend(SetDatabaseAddresses::permissions());
        if self.labels_nodes {
            needed.extend(LabelNode::permissions());
        }
        if self.creates_pods {
            needed.extend(REACH_DISK);
        }
        in_namespace(needed, &self.namespace)
    }

    /// A run that is overtaken has no obstacle: it must wake up, and end.
    pub(crate) fn add_report(&self, found: &mut RecheckFindings, now: &CentralReport) {
        if self.is_overtaken(now) {
            *found = RecheckFindings::default();
        } else {
            found.add_checks(STEP, &now.findings().checks);
        }
    }
}

/// Only a leader's list is certain.
fn voters(report: &CentralReport) -> Vec<(Database, BTreeSet<IpAddr>)> {
    let led = report.central.databases.iter().filter(|raft| raft.leader.is_some());
    led.map(|raft| (raft.database, raft.voters().map(|it| it.address).collect())).collect()
}

impl RecheckSubject for CentralChecks {
    const ACTIVITY: &'static str = "find-central-obstacles";

    fn steps(&self) -> Vec<String> {
        vec![STEP.to_owned()]
    }

    fn watched_step(&self) -> Option<NextStep> {
        None
    }

    fn permissions() -> Vec<Permission> {
        [CheckCentral::permissions(), FindCentralInterference::permissions()].concat()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        _: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let needed = self.needed_permissions();
        let mut found = RecheckFindings::of_access(cx.world(), STEP, needed).await;
        // To a login that can't ask the members, they would all seem dead.
        if !found.obstacles.is_empty() {
            return Ok(found);
        }
        let namespace = self.namespace.clone();
        let others = Box::pin(FindCentralInterference { namespace }.run(cx.clone())).await;
        match others {
            Ok(others) => found.add_checks(STEP, &others.checks),
            Err(_) => found.unread.extend([RECONCILERS.id, WEBHOOKS.id].map(str::to_owned)),
        }
        let now = Box::pin(self.change.clone().run(cx.clone())).await?;
        self.add_report(&mut found, &now);
        if !self.is_overtaken(&now) {
            let lines = Box::pin(check_clients(cx, &now)).await?;
            let blocked = CENTRAL_CHECKS.blocked(CENTRAL_CHECKS.row.id, &lines);
            found.add_checks(STEP, &blocked.checks);
        }
        Ok(found)
    }
}

/// What the start would refuse about the clients. The run would find it only after its first kick.
async fn check_clients(
    cx: &ActivityContext<Cluster>,
    now: &CentralReport,
) -> Result<Vec<String>, ActivityError> {
    let namespace = now.namespace();
    let clients = match (ListClients { namespace }).run(cx.clone()).await {
        Err(error) if error.kind == FailureKind::Permanent => return Ok(vec![error.message]),
        listed => listed?,
    };
    let line = |correction| format!("OVN_DB_IPS and NODE_IPS differ: {correction}");
    Ok(now.corrections(&clients).into_iter().map(line).collect())
}
