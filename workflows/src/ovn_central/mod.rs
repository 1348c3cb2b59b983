//! Removes, adds and replaces members of Kube-OVN's ovn-central, one at a time, in both databases
//! and everywhere their addresses are configured. Source: Kube-OVN's "replace ovn-central node";
//! docs/ovn-central.md explains the deviations.

mod add;
mod clients;
mod placement;
mod remove;
mod replace;
mod terms;

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_activities::ovn::backup::BackUpDatabase;
use windlass_activities::ovn::central::{AwaitCentralRollout, RemoveCentralPod, SetCentralMembers};
use windlass_activities::ovn::check::{CentralReport, CheckCentral, Leaving};
use windlass_activities::ovn::clients::{
    AwaitClient, ListClients, ListStalePods, OvnClient, RestartOvsPod, SetDatabaseAddresses,
};
use windlass_activities::ovn::directory::{
    DatabaseDirectory, LookAtDirectory, MoveDirectoryAside, SweepHostPods,
};
use windlass_activities::ovn::kick::KickServer;
use windlass_activities::ovn::label::LabelNode;
use windlass_activities::ovn::members::AwaitMembers;
use windlass_activities::ovn::monitor::MoveMonitor;
use windlass_activities::ovn::{Database, MemberPlacement, OvnNamespace};
use windlass_activities::windows::FindWindow;
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::quote;
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

pub(crate) use add::OVN_CENTRAL_ADD;
pub use add::{OvnCentralAdd, ovn_central_add};
pub(crate) use remove::OVN_CENTRAL_REMOVE;
pub use remove::{OvnCentralRemove, ovn_central_remove};
pub(crate) use replace::OVN_CENTRAL_REPLACE;
pub use replace::{OvnCentralReplace, ovn_central_replace};
pub use terms::{CentralTerms, Pins};

use crate::declaration::{Activities, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::run::window::in_window;

/// Activities used by the three workflows.
const ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    AwaitCentralRollout,
    AwaitClient,
    AwaitMembers,
    BackUpDatabase,
    CheckCentral,
    FindWindow,
    KickServer,
    LabelNode,
    ListClients,
    ListStalePods,
    LookAtDirectory,
    MoveDirectoryAside,
    MoveMonitor,
    RemoveCentralPod,
    RestartOvsPod,
    SetCentralMembers,
    SetDatabaseAddresses,
    SweepHostPods
])];

/// Both pods of a pair restart one after the other, each within a minute or two; images may have to
/// be pulled.
const ROLLOUT_LIMIT: Duration = Duration::from_secs(20 * 60);

/// A new member is sent the whole database first: hundreds of megabytes at most.
const MEMBERS_LIMIT: Duration = Duration::from_secs(15 * 60);

/// Half a gigabyte over a slow link.
const BACKUP_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Inspecting or renaming on a node's disk needs a pod, whose image may have to be pulled.
const DISK_LIMIT: Duration = Duration::from_secs(10 * 60);

/// P90 for a member to leave or join. A plan uses the sum of its steps.
const CHANGE_P90: Duration = Duration::from_secs(45 * 60);

/// P90 per ovs-ovn pod, if they are restarted one by one.
const OVS_POD_P90: Duration = Duration::from_secs(60);

/// The key that records the disk access pods.
const HOST_PODS: &str = "host-pods";

/// The key that records an unfinished change as pending.
pub(crate) const UNFINISHED_KEY: &str = "ovn-central-members";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralChanged {
    /// The members before, in the order of `NODE_IPS`.
    pub from: Vec<IpAddr>,
    /// The members now.
    pub to: Vec<IpAddr>,
    /// The final check's findings and the backup locations, one line each.
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

/// A change in progress: the initial findings and the current members.
struct MembershipChange<'a> {
    ctx: &'a WorkflowContext,
    terms: &'a CentralTerms,
    report: &'a CentralReport,
    placement: MemberPlacement,
    clusters: Vec<(Database, Uuid)>,
    access: HostAccess,
    node_ips: Vec<IpAddr>,
    clients: Vec<OvnClient>,
    evidence: Vec<String>,
    /// Whether our disk access pods may exist.
    reaches_disks: bool,
}

/// Runs all checks before any change, and stops on drift from the plan.
async fn preflight(
    ctx: &WorkflowContext,
    terms: &CentralTerms,
    check: CheckCentral,
) -> WorkflowResult<CentralReport> {
    ctx.status("checking ovn-central before anything is changed");
    let report = ctx.run(check).await?;
    let blockers = report.findings().blockers(&terms.accepted_checks);
    if !blockers.is_empty() {
        return Err(WorkflowError::Failed(format!(
            "ovn-central can't be changed now:\n{}",
            blockers.join("\n")
        )));
    }
    let moved = terms
        .planned
        .as_ref()
        .map(|planned| planned.moved(&Pins::of(&report)))
        .unwrap_or_default();
    if moved.is_empty() {
        return Ok(report);
    }
    Err(WorkflowError::Failed(format!(
        "ovn-central has changed since the plan: {}; plan again",
        moved.join("; ")
    )))
}

impl<'a> MembershipChange<'a> {
    /// Gathers what a change needs to know, and gets approval for a new selector.
    async fn begin(
        ctx: &'a WorkflowContext,
        terms: &'a CentralTerms,
        report: &'a CentralReport,
    ) -> WorkflowResult<Self> {
        let central = &report.central;
        let id = |database| {
            central
                .raft(database)
                .and_then(|raft| raft.cluster)
                .map(|cluster| (database, cluster))
        };
        let clusters: Vec<_> = Database::BOTH.into_iter().filter_map(id).collect();
        let access = terms.access.clone().unwrap_or_else(|| HostAccess::Pod {
            image: central.image.clone(),
        });
        let node_ips = central.node_ips.clone();
        let clients = clients::listed(ctx, report.namespace(), &node_ips).await?;
        let placement = report
            .installation
            .as_ref()
            .map(|found| found.placement.clone())
            .unwrap_or_default();
        let change = Self {
            ctx,
            terms,
            report,
            placement,
            clusters,
            access,
            node_ips,
            clients,
            evidence: Vec::new(),
            reaches_disks: false,
        };
        change.approve_switch().await?;
        Ok(change)
    }

    fn namespace(&self) -> OvnNamespace {
        self.report.namespace()
    }

    fn directory(&self) -> Option<DatabaseDirectory> {
        self.report
            .installation
            .as_ref()
            .map(|found| found.directory.clone())
    }

    /// Prepares for the first write: waits for a window that fits the whole change, checks
    /// ovn-central against the plan, then backs up both databases.
    async fn ready(&mut self, check: CheckCentral, what: &str, nodes: u32) -> WorkflowResult<()> {
        if let Some(calendar) = &self.terms.windows {
            let ovs_pods = if self.clients.iter().any(|client| client.on_delete) {
                nodes
            } else {
                0
            };
            let changes = u32::from(check.remove.is_some()) + u32::from(check.add.is_some());
            let needs = (CHANGE_P90 + OVS_POD_P90 * ovs_pods) * changes;
            loop {
                let latest_start =
                    in_window(self.ctx, calendar, UNFINISHED_KEY, what, needs).await?;
                // Days may have passed since planning.
                preflight(self.ctx, self.terms, check.clone()).await?;
                if latest_start.is_none_or(|latest| self.ctx.now() <= latest) {
                    break;
                }
            }
        }
        self.back_up().await?;
        self.record_unfinished()
    }

    /// Between the first and last write, the databases, `NODE_IPS`, labels and clients are
    /// inconsistent.
    fn record_unfinished(&self) -> WorkflowResult<()> {
        let text = "the change of ovn-central's members is not finished: its databases, NODE_IPS, \
             labels and clients may differ. To continue: windlass resume. By hand: see \
             docs/ovn-central.md";
        self.ctx.hold(UNFINISHED_KEY, text, &self.node_ips)
    }

    async fn back_up(&mut self) -> WorkflowResult<()> {
        let folder = self.ctx.run_id().to_string();
        for (database, _) in self.clusters.clone() {
            let copy = BackUpDatabase {
                database,
                folder: folder.clone(),
                namespace: self.namespace(),
            };
            let step = |_| self.ctx.run(copy.clone()).timeout(BACKUP_LIMIT);
            let copy = retry_or_ask(self.ctx, &format!("backup-{database}"), step).await?;
            self.evidence.push(format!(
                "{database} database: {} ({} bytes, sha256 {})",
                copy.path, copy.bytes, copy.sha256
            ));
        }
        Ok(())
    }

    /// Waits until the given databases agree on exactly these members.
    async fn await_members(
        &self,
        name: &str,
        databases: &[Database],
        members: &[IpAddr],
    ) -> WorkflowResult<Vec<String>> {
        let mut evidence = Vec::new();
        for &(database, cluster) in self
            .clusters
            .iter()
            .filter(|(database, _)| databases.contains(database))
        {
            let wait = AwaitMembers {
                database,
                cluster,
                members: members.to_vec(),
                namespace: self.namespace(),
            };
            let step = |_| {
                self.ctx
                    .run(wait.clone())
                    .timeout(MEMBERS_LIMIT)
                    .retry(WAIT_RETRIES)
            };
            let agreed =
                retry_or_ask(self.ctx, &format!("members-{database}-{name}"), step).await?;
            evidence.push(format!("{database} database: {}", agreed.evidence));
        }
        Ok(evidence)
    }

    /// Sets replicas and `NODE_IPS`, and waits until every pod has them and both databases are
    /// healthy.
    async fn set_members(&mut self, name: &str, node_ips: Vec<IpAddr>) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let set = SetCentralMembers {
            node_ips: node_ips.clone(),
            was: self.node_ips.clone(),
            namespace: self.namespace(),
            switch_to: self.placement.switch_to().cloned(),
        };
        retry_or_ask(ctx, &format!("set-{name}"), |_| ctx.run(set.clone())).await?;
        let wait = AwaitCentralRollout {
            node_ips: node_ips.clone(),
            namespace: self.namespace(),
        };
        retry_or_ask(ctx, &format!("rollout-{name}"), |_| {
            ctx.run(wait.clone())
                .timeout(ROLLOUT_LIMIT)
                .retry(WAIT_RETRIES)
        })
        .await?;
        let has_left = node_ips.len() < self.node_ips.len();
        self.node_ips = node_ips;
        self.await_members(name, &Database::BOTH, &self.node_ips)
            .await?;
        self.finish_placement(name, has_left).await
    }

    /// Records that disk access pods may exist, before creating the first.
    fn reach_disks(&mut self) -> WorkflowResult<()> {
        if self.reaches_disks || !matches!(self.access, HostAccess::Pod { .. }) {
            return Ok(());
        }
        self.reaches_disks = true;
        let namespace = self.namespace();
        let text = format!(
            "pods windlass-host-… in {namespace} read the disks of nodes, each for one step. To \
             delete them by hand: kubectl delete pod -n {namespace} -l \
             app.kubernetes.io/managed-by=windlass"
        );
        self.ctx.hold(HOST_PODS, &text, &None::<String>)
    }

    /// Deletes our pods on any outcome, including cancellation. A partial membership change stays
    /// pending.
    async fn end(self, outcome: WorkflowResult<CentralChanged>) -> WorkflowResult<CentralChanged> {
        if self.reaches_disks {
            match retry_or_ask(self.ctx, HOST_PODS, |_| {
                self.ctx.run(SweepHostPods {
                    namespace: self.namespace(),
                })
            })
            .await
            {
                Ok(_) => self.ctx.mark_reverted(HOST_PODS),
                Err(left) => return outcome.and(Err(left)),
            }
        }
        outcome
    }

    /// The final check: both databases are healthy, with exactly these members.
    async fn finish(&mut self, from: Vec<IpAddr>) -> WorkflowResult<CentralChanged> {
        self.ctx.status("checking the result");
        let seen = self
            .await_members("at-the-end", &Database::BOTH, &self.node_ips)
            .await?;
        self.evidence.extend(seen);
        self.ctx.mark_reverted(UNFINISHED_KEY);
        Ok(CentralChanged {
            from,
            to: self.node_ips.clone(),
            evidence: self.evidence.clone(),
            follow_up: self.follow_up(),
        })
    }

    fn follow_up(&self) -> Vec<String> {
        let Some(advice) = self.report.upgrade_advice() else {
            return Vec::new();
        };
        let left = self
            .report
            .leaving
            .iter()
            .filter(|left| !left.gone && !self.node_ips.contains(&left.address));
        let retire = left.map(|left| {
            let node = quote(&left.node);
            format!(
                "if {node} should leave the cluster too: `kubectl drain {node} \
                 --ignore-daemonsets`, stop its kubelet and its ovs-ovn container, `kubectl \
                 delete node {node}`, then check that `kubectl ko sbctl show` has no chassis for \
                 it; see \"Taking the node out of the cluster\" in docs/ovn-central.md"
            )
        });
        [advice].into_iter().chain(retire).collect()
    }
}

/// The approval prompt for removing a member.
fn question(leaving: &Leaving, members: usize) -> String {
    let each = leaving.servers.iter().map(|server| {
        let part = if server.leads { ", its leader" } else { "" };
        format!(
            "{} of the {} database{part}",
            server
                .id
                .map_or_else(|| server.short.clone(), |id| id.to_string()),
            server.database
        )
    });
    let each: Vec<String> = each.collect();
    let rest = members.saturating_sub(1);
    let outage = if rest == 2 {
        " Only two members are left: while either of them restarts, the databases are read-only; \
         existing traffic continues."
    } else {
        ""
    };
    format!(
        "Remove {} from ovn-central?\nIt is server {}. A server that was removed can't come back \
         under its old id.{outage}\nRejecting ends the run; nothing was changed yet.",
        leaving.describe(),
        each.join(" and "),
    )
}

/// The gate before a member is removed.
fn kick_gate(node: &NodeName) -> String {
    format!("kick-{node}")
}
