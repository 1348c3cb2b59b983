//! The pools of the offline rollback stay paused until every node has rebooted.
//!
//! Meanwhile only the nodes are checked for health: the machine-config operator is degraded while
//! the control-plane pool is paused with a pending config.

use windlass_activities::network::egress::UNCONVERTIBLE;
use windlass_activities::network::fit::FIRST_NODE_P90;
use windlass_activities::network::infer::Inferred;
use windlass_activities::network::nodes::FindNodesReady;
use windlass_activities::network::operator::POOL_NOT_PAUSED;
use windlass_activities::openshift::pool::{PausePool, PoolState, ReleasePool};
use windlass_activities::overtaken::OVERTAKEN;
use windlass_activities::text::recorded::{pool_state, with_advice};
use windlass_engine::{Approval, WorkflowError, WorkflowResult};

use super::prepare::PREPARE_GATE;
use super::request::request_text;
use super::{Migration, count_nodes};
use crate::network::UNFINISHED_KEY;
use crate::patch::Patch;
use crate::run::{Basis, Clearance, Exception, Rank, Reverted, Run};
use crate::steps::health_checks::{Reboots, pause_health_checks, resume_health_checks};
use crate::steps::pools::{hold_pool, name_unpause, pool_key};

const LEAVE_POOLS: &str = "leave-pools";

impl Migration<'_> {
    /// Runs from earlier builds replay in the forward migration's order, and are stopped before
    /// requesting the rollback.
    pub(crate) fn is_rollback(&self) -> bool {
        self.to.is_prepared_after_switch() && self.run.patched(Patch::PoolsPausedForTheWayBack)
    }

    /// In a window: pauses health checks and pools, requests the migration, and switches. Returns
    /// the pools.
    pub(crate) async fn pause_pools_and_switch_plugin(
        &self,
        approval: &Approval,
    ) -> WorkflowResult<Vec<PoolState>> {
        let run = self.run;
        let outage = self.outage().checking(|_| self.recheck_and_back_up("in-window"));
        let outage = self.await_time_for(outage).await?;
        let pools = self.pause_health_checks_and_list_pools(&outage).await?;
        keep_paused(run, &pools).await?;
        self.record_unfinished()?;
        leave_pools_on_early_end(run);
        let text = request_text("the rollback may be requested, and only the pauses hold it");
        run.name_request("rollback", text)?;
        let requested = run.step(self.request()).await;
        if let Err(WorkflowError::Activity { error, .. }) = &requested
            && [OVERTAKEN, POOL_NOT_PAUSED, UNCONVERTIBLE].contains(&error.code.as_str())
        {
            run.settle(LEAVE_POOLS);
            run.settle_request("rollback");
            run.mark_reverted(UNFINISHED_KEY);
        }
        requested?;
        self.await_request_accepted("accepted").await?;
        run.settle_request("rollback");
        let outage = outage.checking(|_| async {
            await_nodes(run, "in-window").await?;
            self.recheck_end_of_outage().await.map(drop)
        });
        self.switch_plugin(approval, &outage).await?;
        Ok(pools)
    }

    /// The preflight has found no pool paused. One that is paused now is someone's no.
    async fn pause_health_checks_and_list_pools(
        &self,
        outage: &Clearance<'_>,
    ) -> WorkflowResult<Vec<PoolState>> {
        let run = self.run;
        let mut shown = Vec::new();
        loop {
            pause_health_checks(run, Reboots::AtOnce).await?;
            run.status("pausing all pools");
            let pools = self.list_pools().await?;
            let mut news = Vec::new();
            for pool in &pools {
                if pool.paused && !shown.contains(&pool.name) {
                    let name = &pool.name;
                    news.push(format!(
                        "someone else has paused pool {name}; perhaps its nodes must not reboot"
                    ));
                    shown.push(name.clone());
                }
            }
            if news.is_empty() || !run.patched_onward(Patch::ForeignPausesHold) {
                return Ok(pools);
            }
            resume_health_checks(run).await?;
            let question = "Roll the network back although a pool is paused?\nIts nodes reboot \
                            with all others, and the run unpauses it afterwards. Rejecting ends the run.";
            // The gate `paused-pools` opens when someone has paused a pool since the preflight of `ovn-to-sdn`.
            run.ask_with_news("paused-pools", question.to_owned(), &news).await?;
            outage.confirm().await?;
        }
    }

    pub(crate) async fn adopt_paused_pools(
        &self,
        found: &Inferred,
    ) -> WorkflowResult<Vec<PoolState>> {
        let pools = found.paused_pools();
        leave_pools_on_early_end(self.run);
        keep_paused(self.run, &pools).await?;
        Ok(pools)
    }

    /// Leaves the pools that go in rounds to [`Self::roll_paused_pools`].
    pub(crate) async fn approve_and_unpause_pools(
        &self,
        pools: &[PoolState],
    ) -> WorkflowResult<()> {
        let Self { run, from, to, .. } = *self;
        if pools.is_empty() {
            return Ok(());
        }
        let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
        let verb = if self.has_rounds() { "Update" } else { "Unpause" };
        let question = format!(
            "{verb} the pools {}?\nPods run on {to} now. Each of the {} nodes drains and reboots \
             once more, to remove the bridges of {from}; workloads keep running. Until then the \
             machine-config operator is degraded.{} Rejecting ends the run; the pools stay paused.",
            names.join(", "),
            count_nodes(pools),
            self.describe_timing(),
        );
        let stall = self.seen().stall.take();
        let news = stall.map(|cause| {
            format!("pods may lack their egress firewalls, egress IPs and multicast: {cause}")
        });
        let approval = run.ask_with_news(PREPARE_GATE, question, news.as_slice()).await?;
        self.note_approval(approval.clone());
        self.plan_rounds(pools.to_vec());
        let pools: Vec<&PoolState> = pools.iter().filter(|it| !self.is_in_rounds(it)).collect();
        let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
        if pools.is_empty() {
            return self.resize_pools().await;
        }
        let rollouts = run
            .disruption("unpause", "unpause the pools", Exception::Repair)
            .within(self.input.windows.as_ref(), FIRST_NODE_P90)
            .checking(|_| await_nodes(run, "before-unpause"));
        let rollouts = rollouts.ready(Basis::Nothing).await?;
        self.resize_pools().await?;
        run.status(format!("removing the bridges of {from} from all nodes"));
        for (index, pool) in pools.iter().enumerate() {
            let release = run.step(ReleasePool {
                pool: pool.name.clone(),
                was: pool.rolled_out.clone(),
                is_guarded: false,
                max_unavailable: None,
            });
            let release = release.approved(&approval).starts(&rollouts);
            let release = release.ends(pool_key(&pool.name));
            release.or_ask(format!("unpause-{}", pool.name)).await?;
            name_unpause(run, &names[..=index]);
        }
        Ok(())
    }
}

/// Pauses pools, including the control plane's, and keeps them paused.
async fn keep_paused(run: &Run, pools: &[PoolState]) -> WorkflowResult<()> {
    for PoolState { name, paused, .. } in pools {
        let text = with_advice(
            pool_state(name, "is paused"),
            "continue (unpaused before the switch, its nodes lose their network): windlass \
             adopt-procedure ovn-to-sdn",
        );
        hold_pool(run, name, text, *paused)?;
        let pause = PausePool { pool: name.clone(), even_required: true };
        if *paused {
            run.keep(pool_key(name), &pause);
        } else {
            run.make_and_keep(pool_key(name), pause).await?;
        }
    }
    Ok(())
}

/// The new configuration is rendered up to a minute after the request, and a pool looks safe to
/// unpause until then.
fn leave_pools_on_early_end(run: &Run) {
    run.on_end(LEAVE_POOLS, Rank::Rollback, |run| async move {
        run.leave(Rank::Pool);
        Ok(Reverted::Done)
    });
}

pub(super) async fn await_nodes(run: &Run, name: &str) -> WorkflowResult<()> {
    if run.patched_onward(Patch::NodesCheckedWhilePaused) {
        let name = format!("health-{name}");
        run.step(FindNodesReady {}).or_ask(name).await?;
    }
    Ok(())
}
