//! Reboots every host once, and waits through the API outage.

use std::time::Duration;

use windlass_activities::network::reboot::{
    ArmReboot, AwaitReboots, Boot, Boots, HostServer, ReadServers, RebootServer,
};
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{RetryPolicy, Timestamp, WorkflowResult};

use super::{MigrationRun, OutageState};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;

/// The vendor cites a 20-minute API outage; one bare-metal boot takes 20.
const OUTAGE_MINUTES: u32 = 60;

/// Retries unattended for two hours until the API is back, since reboots were already requested.
pub(super) const THROUGH_OUTAGE: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(2),
    factor: 2.0,
    longest: Duration::from_secs(60),
    attempts: 120,
};

/// Lead time from the first request to the first reboot, plus a per-node allowance: each request
/// takes a second or two.
const LEAD: Duration = Duration::from_secs(60);
const LEAD_A_NODE: Duration = Duration::from_secs(3);

/// Delays the control plane's reboot, so that all requests are sent before the API goes down.
const CONTROL_PLANE_AFTER: Duration = Duration::from_secs(180);

/// Requests queue up; hundreds are sent within minutes.
const REBOOT_REQUEST_LIMIT: Duration = Duration::from_secs(10 * 60);

/// Concurrent reboot requests: enough for any control plane with a sensible etcd size.
const SERVERS_AT_A_TIME: usize = 8;

/// Reading a hundred servers takes seconds. One whose request is in doubt is watched for two
/// minutes.
const SERVERS_LIMIT: Duration = Duration::from_secs(15 * 60);

/// All nodes reboot at once.
const REBOOTS_LIMIT: Duration = Duration::from_secs(3 * 3600);

impl MigrationRun<'_> {
    /// Schedules the reboots, control plane last. Requests run concurrently, so a failing host
    /// delays no others.
    pub(super) async fn arm_all(&self, boots: &Boots, way: &HostAccess) -> WorkflowResult<()> {
        let count =
            u32::try_from(boots.workers.len() + boots.control_plane.len()).unwrap_or(u32::MAX);
        let at = self.ctx.now().plus(LEAD + LEAD_A_NODE * count);
        let workers = boots.workers.iter().map(|boot| (boot, at));
        let control_plane = boots
            .control_plane
            .iter()
            .map(|boot| (boot, at.plus(CONTROL_PLANE_AFTER)));
        let in_turn: Vec<_> = workers.chain(control_plane).enumerate().collect();
        let reboots = in_turn
            .iter()
            .map(|(place, (boot, at))| self.arm(boot, at.plus(self.intervals(*place)), way));
        if self.ctx.patched("hosts-told-side-by-side") {
            return self
                .ctx
                .all(reboots)
                .await
                .into_iter()
                .collect::<WorkflowResult<Vec<()>>>()
                .map(drop);
        }
        for one in reboots {
            one.await?;
        }
        Ok(())
    }

    /// The extra time for this many staggered reboots.
    pub(super) fn intervals(&self, hosts: usize) -> Duration {
        Duration::from_secs(
            u64::from(self.input.reboot_interval_seconds.unwrap_or(0)) * hosts as u64,
        )
    }

    async fn arm(&self, boot: &Boot, at: Timestamp, way: &HostAccess) -> WorkflowResult<()> {
        let unit = format!("windlass-reboot-{}-{}", self.ctx.run_id(), boot.node);
        let arm = ArmReboot {
            boot: boot.clone(),
            at,
            unit,
            way: way.clone(),
        };
        let step = |_| {
            self.ctx
                .run(arm.clone())
                .timeout(REBOOT_REQUEST_LIMIT)
                .retry(THROUGH_OUTAGE)
        };
        retry_or_ask(self.ctx, &format!("arm-{}", boot.node), step)
            .await
            .map(drop)
    }

    /// Reboots all nodes through the cloud. Control-plane nodes go last and concurrently: the
    /// second one takes down the API, and with it the lease check that every request needs.
    pub(super) async fn reboot_servers(&self, boots: &Boots, cloud: &str) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let read = ReadServers {
            cloud: cloud.to_owned(),
            boots: boots.clone(),
        };
        let servers = retry_or_ask(ctx, "servers", |_| {
            ctx.run(read.clone())
                .timeout(SERVERS_LIMIT)
                .retry(THROUGH_OUTAGE)
        })
        .await?;
        let workers = servers.workers.chunks(SERVERS_AT_A_TIME);
        let control_plane = servers.control_plane.chunks(SERVERS_AT_A_TIME);
        for few in workers.chain(control_plane) {
            let reboots = few.iter().map(|host| self.reboot_server(host, cloud));
            ctx.all(reboots)
                .await
                .into_iter()
                .collect::<WorkflowResult<Vec<()>>>()?;
        }
        Ok(())
    }

    async fn reboot_server(&self, host: &HostServer, cloud: &str) -> WorkflowResult<()> {
        let reboot = RebootServer {
            cloud: cloud.to_owned(),
            host: host.clone(),
        };
        let step = |_| {
            self.ctx
                .run(reboot.clone())
                .timeout(SERVERS_LIMIT)
                .retry(THROUGH_OUTAGE)
        };
        retry_or_ask(self.ctx, &format!("reboot-{}", host.node), step)
            .await
            .map(drop)
    }

    /// Waits through the API outage until every node has rebooted and the cluster is healthy.
    pub(super) async fn reboot(&mut self, boots: &[Boot]) -> WorkflowResult<()> {
        self.rebooted(boots).await?;
        // The API may go down again while operators and API servers settle.
        self.healthy_with(THROUGH_OUTAGE, "after-reboots").await
    }

    /// Waits until every node has a new boot id and runs its pods.
    pub(super) async fn rebooted(&mut self, boots: &[Boot]) -> WorkflowResult<()> {
        self.ctx
            .status("all nodes are rebooting; the API will be unavailable for a while");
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
        let seen = retry_or_ask(ctx, "reboots", |_| {
            ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES)
        })
        .await?;
        self.evidence.push(seen.evidence);
        self.outage = OutageState::None;
        Ok(())
    }

    /// A run that ends mid-outage resumes health checks only after every node is back, since they
    /// would replace booting nodes. Nodes with no reboot request are left to the user, along with
    /// the checks.
    pub(super) async fn end_outage(&mut self, changes: &mut TemporaryChanges) {
        let boots = match std::mem::replace(&mut self.outage, OutageState::None) {
            OutageState::None => return,
            OutageState::Switched | OutageState::Rolling => {
                return changes.keep_health_checks(&self.still_out());
            }
            OutageState::RebootsRequested(boots) => boots,
        };
        self.ctx
            .status("waiting for rebooting nodes before health checks are resumed");
        let wait = self.reboots_of(&boots);
        let limit = REBOOTS_LIMIT + self.intervals(boots.len());
        if self
            .ctx
            .run(wait)
            .timeout(limit)
            .retry(WAIT_RETRIES)
            .await
            .is_err()
        {
            changes.keep_health_checks(&self.still_out());
        }
    }

    fn reboots_of(&self, boots: &[Boot]) -> AwaitReboots {
        // Skip the cloud if the boots were read by an older build that recorded no servers.
        let cloud = self
            .cloud
            .clone()
            .filter(|_| boots.iter().any(|boot| boot.server.is_some()));
        AwaitReboots {
            boots: boots.to_vec(),
            outage_minutes: OUTAGE_MINUTES,
            cloud,
        }
    }

    fn still_out(&self) -> String {
        let from = self.from;
        let to = self.to;
        let state = if self.input.live {
            format!("The network operator continues the live migration to {to} without this run")
        } else {
            format!("The network was switched from {from} to {to}, but not every node has rebooted")
        };
        format!(
            "{state}. To continue: {}. Machine health checks stay paused until then, or they \
             would replace nodes that are booting",
            self.adopt_command()
        )
    }
}
