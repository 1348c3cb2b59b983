//! Every host is told to reboot once, and is waited for through the time without an API.

use std::time::Duration;

use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, Boot, Boots, HostServer, ReadServers, RebootServer};
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{RetryPolicy, Timestamp, WorkflowResult};

use super::{MigrationRun, OutageState};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;

/// The vendor speaks of 20 minutes without an API; bare metal takes 20 for one boot.
const OUTAGE_MINUTES: u32 = 60;

/// What can't be done while the API is away is done when it is back, without a person: hosts were told already. Two hours.
pub(super) const THROUGH_OUTAGE: RetryPolicy =
    RetryPolicy { initial: Duration::from_secs(2), factor: 2.0, longest: Duration::from_secs(60), attempts: 120 };

/// From the first host that is told to reboot to the first that does, and as much again a node: a second or two to tell each.
const LEAD: Duration = Duration::from_secs(60);
const LEAD_A_NODE: Duration = Duration::from_secs(3);

/// The control plane reboots so long after the others, so that all are told before the API goes.
const CONTROL_PLANE_AFTER: Duration = Duration::from_secs(180);

/// Each host waits for its turn: hundreds are told within minutes.
const REBOOT_REQUEST_LIMIT: Duration = Duration::from_secs(10 * 60);

/// Servers that are told to reboot at a time; the whole control plane, wherever it is not larger than etcd should be.
const SERVERS_AT_A_TIME: usize = 8;

/// A hundred servers are read within seconds. In doubt whether one was told, it is watched for two minutes.
const SERVERS_LIMIT: Duration = Duration::from_secs(15 * 60);

/// All nodes reboot at once.
const REBOOTS_LIMIT: Duration = Duration::from_secs(3 * 3600);

impl MigrationRun<'_> {
    /// Tells hosts when to reboot, the control plane after the others. All are told side by side: one that can't be holds nobody up.
    pub(super) async fn arm_all(&self, boots: &Boots, way: &HostAccess) -> WorkflowResult<()> {
        let count = u32::try_from(boots.workers.len() + boots.control_plane.len()).unwrap_or(u32::MAX);
        let at = self.ctx.now().plus(LEAD + LEAD_A_NODE * count);
        let workers = boots.workers.iter().map(|boot| (boot, at));
        let control_plane = boots.control_plane.iter().map(|boot| (boot, at.plus(CONTROL_PLANE_AFTER)));
        let in_turn: Vec<_> = workers.chain(control_plane).enumerate().collect();
        let reboots = in_turn.iter().map(|(place, (boot, at))| self.arm(boot, at.plus(self.intervals(*place)), way));
        if self.ctx.patched("hosts-told-side-by-side") {
            return self.ctx.all(reboots).await.into_iter().collect::<WorkflowResult<Vec<()>>>().map(drop);
        }
        for one in reboots {
            one.await?;
        }
        Ok(())
    }

    /// How long so many hosts add when they reboot one after the other.
    pub(super) fn intervals(&self, hosts: usize) -> Duration {
        Duration::from_secs(u64::from(self.input.reboot_interval_seconds.unwrap_or(0)) * hosts as u64)
    }

    async fn arm(&self, boot: &Boot, at: Timestamp, way: &HostAccess) -> WorkflowResult<()> {
        let unit = format!("windlass-reboot-{}-{}", self.ctx.run_id(), boot.node);
        let arm = ArmReboot { boot: boot.clone(), at, unit, way: way.clone() };
        let step = |_| self.ctx.run(arm.clone()).timeout(REBOOT_REQUEST_LIMIT).retry(THROUGH_OUTAGE);
        retry_or_ask(self.ctx, &format!("arm-{}", boot.node), step).await.map(drop)
    }

    /// Has the cloud reboot all nodes, the control plane last and its members side by side: the API goes with the second of them, and with
    /// it the proof that the cluster is still ours, without which nobody is told anything.
    pub(super) async fn reboot_servers(&self, boots: &Boots, cloud: &str) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let read = ReadServers { cloud: cloud.to_owned(), boots: boots.clone() };
        let servers =
            retry_or_ask(ctx, "servers", |_| ctx.run(read.clone()).timeout(SERVERS_LIMIT).retry(THROUGH_OUTAGE)).await?;
        let (workers, control_plane) =
            (servers.workers.chunks(SERVERS_AT_A_TIME), servers.control_plane.chunks(SERVERS_AT_A_TIME));
        for few in workers.chain(control_plane) {
            let reboots = few.iter().map(|host| self.reboot_server(host, cloud));
            ctx.all(reboots).await.into_iter().collect::<WorkflowResult<Vec<()>>>()?;
        }
        Ok(())
    }

    async fn reboot_server(&self, host: &HostServer, cloud: &str) -> WorkflowResult<()> {
        let reboot = RebootServer { cloud: cloud.to_owned(), host: host.clone() };
        let step = |_| self.ctx.run(reboot.clone()).timeout(SERVERS_LIMIT).retry(THROUGH_OUTAGE);
        retry_or_ask(self.ctx, &format!("reboot-{}", host.node), step).await.map(drop)
    }

    /// Waits through the time without an API until every node is in another boot, and the cluster is well.
    pub(super) async fn reboot(&mut self, boots: &[Boot]) -> WorkflowResult<()> {
        self.rebooted(boots).await?;
        // The API may go once more: operators and its own servers settle.
        self.healthy_with(THROUGH_OUTAGE, "after-reboots").await
    }

    /// Waits until every node is in another boot, and runs its pods.
    pub(super) async fn rebooted(&mut self, boots: &[Boot]) -> WorkflowResult<()> {
        self.ctx.status("all nodes are rebooting; the API will be unavailable for a while");
        self.await_reboots(boots).await?;
        if self.ctx.patched("pods-after-reboots") {
            self.reboot_stranded().await?;
        }
        Ok(())
    }

    pub(super) async fn await_reboots(&mut self, boots: &[Boot]) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let wait = self.reboots_of(boots);
        let limit = REBOOTS_LIMIT + self.intervals(boots.len());
        let seen = retry_or_ask(ctx, "reboots", |_| ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES)).await?;
        self.evidence.push(seen.evidence);
        self.outage = OutageState::None;
        Ok(())
    }

    /// A run that ends in the outage gives health checks back only when it has seen every node come back: they would replace nodes that
    /// boot. Nodes that nobody told to reboot are a person's, and the checks with them.
    pub(super) async fn end_outage(&mut self, changes: &mut TemporaryChanges) {
        let boots = match std::mem::replace(&mut self.outage, OutageState::None) {
            OutageState::None => return,
            OutageState::Switched | OutageState::Rolling => return changes.keep_health_checks(&self.still_out()),
            OutageState::RebootsRequested(boots) => boots,
        };
        self.ctx.status("waiting for rebooting nodes before health checks are resumed");
        let wait = self.reboots_of(&boots);
        let limit = REBOOTS_LIMIT + self.intervals(boots.len());
        if self.ctx.run(wait).timeout(limit).retry(WAIT_RETRIES).await.is_err() {
            changes.keep_health_checks(&self.still_out());
        }
    }

    fn reboots_of(&self, boots: &[Boot]) -> AwaitReboots {
        // Runs that read their boots with a build that did not know of servers ask no cloud.
        let cloud = self.cloud.clone().filter(|_| boots.iter().any(|boot| boot.server.is_some()));
        AwaitReboots { boots: boots.to_vec(), outage_minutes: OUTAGE_MINUTES, cloud }
    }

    fn still_out(&self) -> String {
        let (from, to) = (self.from, self.to);
        let state = if self.input.live {
            format!("The network operator continues the live migration to {to} without this run")
        } else {
            format!("The network was switched from {from} to {to}, but not every node has rebooted")
        };
        format!(
            "{state}. To continue: {}. Machine health checks stay paused until then, or they would replace nodes that are booting",
            self.adopt_command()
        )
    }
}
