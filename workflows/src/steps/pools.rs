//! Pools are paused so that their nodes reboot only after an approval, and then unpaused.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use windlass_activities::drain::{CheckDrains, FindBlockedDrains};
use windlass_activities::update::pool::{
    AwaitPool, PausePool, PoolPause, PoolReturned, PoolState, ReleasePool, ReturnPool,
    rollout_limit,
};
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::{Approval, WorkflowResult};

use super::enforce_pause::allow_unpause;
use super::update::Update;
use crate::duration::format_duration;
use crate::run::{Change, Disruption, Rank, Reverted, Run};

/// The pool of the control plane.
const MASTER: &str = "master";

/// Records that a pool is paused, or is about to be. On every ending it is unpaused, unless its
/// nodes would reboot or it was `found_paused`.
pub(crate) fn hold_pool(
    run: &Run,
    pool: &PoolName,
    text: String,
    found_paused: bool,
) -> WorkflowResult<()> {
    let change = Change {
        key: pool_key(pool),
        text,
        prior: found_paused,
        rank: Rank::Pool,
    };
    let pool = pool.clone();
    run.change(change, move |run| async move {
        if found_paused && run.patched("found-paused-stays-paused") {
            run.settle(&pool_key(&pool));
            run.note(format!(
                "Pool {pool} is still paused, as it was before this run."
            ));
            return Ok(Reverted::Left);
        }
        Ok(match run.step(ReturnPool { pool }).await? {
            PoolReturned::Returned | PoolReturned::AlreadyReturned | PoolReturned::Gone => {
                Reverted::Done
            }
            PoolReturned::Owed { .. } => Reverted::Left,
        })
    })
}

/// Pauses a pool for an update, and keeps it paused.
pub(super) async fn pause_pool(run: &Run, pool: &PoolState, is_ours: bool) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), pool.paused && !is_ours)?;
    run.make_and_keep(pool_key(&pool.name), pause(pool)).await
}

/// Takes over a paused pool, whoever paused it. Does not change the cluster.
pub(super) fn adopt_pool(run: &Run, pool: &PoolState) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), false)?;
    run.keep(pool_key(&pool.name), &pause(pool));
    Ok(())
}

fn pause(pool: &PoolState) -> PausePool {
    PausePool {
        pool: pool.name.clone(),
        even_required: false,
    }
}

/// A pool that has its approval, its window and a healthy cluster.
pub(super) struct Rollout<'a> {
    run: &'a Run,
    pool: &'a PoolState,
    approval: Approval,
    disruption: Disruption<'a>,
}

impl<'a> Rollout<'a> {
    pub(super) async fn approve(
        update: &'a Update<'a>,
        pool: &'a PoolState,
    ) -> WorkflowResult<Self> {
        let Update { run, terms, .. } = *update;
        run.status(format!("pool {}", pool.name));
        let gate = Arc::new(PoolGate {
            update,
            pool,
            approved: Mutex::default(),
        });
        let name = format!("pool-{}", pool.name);
        let needs = terms.estimates().pool(pool.nodes, &pool.max_unavailable);
        let checked = gate.clone();
        let disruption = run
            .disruption(&name, format!("unpause pool {}", pool.name))
            .within(
                terms.windows.as_ref(),
                Duration::from_secs(needs.p90_seconds),
            )
            .checking(move |_| {
                let (gate, name) = (checked.clone(), name.clone());
                async move {
                    gate.ask_again_if_drains_hang().await?;
                    update.check_health(&name, false).await
                }
            });
        // With windows, the approval comes first, in working hours.
        if terms.windows.is_none() {
            disruption.ready().await?;
        }
        let approval = gate.ask().await?;
        if terms.windows.is_some() {
            disruption.ready().await?;
        }
        Ok(Self {
            run,
            pool,
            approval,
            disruption,
        })
    }

    /// Unpauses the pool, and waits until its nodes have another configuration than `was`.
    pub(super) async fn run(self, was: &RenderedConfig) -> WorkflowResult<()> {
        let Self { run, pool, .. } = self;
        allow_unpause(run, &pool.name).await?;
        let release = ReleasePool {
            pool: pool.name.clone(),
            was: was.clone(),
        };
        let step = run.step(release).approved(&self.approval);
        step.starts(&self.disruption)
            .ends(pool_key(&pool.name))
            .await?;
        await_pool(run, pool, Some(was), &format!("rollout-{}", pool.name)).await
    }
}

/// Waits until every node of a pool is back, with another configuration than `was`.
pub(crate) async fn await_pool(
    run: &Run,
    pool: &PoolState,
    was: Option<&RenderedConfig>,
    name: &str,
) -> WorkflowResult<()> {
    let wait = AwaitPool {
        pool: pool.name.clone(),
        was: was.cloned(),
    };
    let step = run.step(wait).timeout(rollout_limit(pool.nodes));
    step.or_ask(name).await.map(drop)
}

/// A paused pool is easily forgotten and gets no updates, but unpausing reboots every node. So each
/// needs approval.
struct PoolGate<'a> {
    update: &'a Update<'a>,
    pool: &'a PoolState,
    /// The drains that hung when it was last approved; `None` before that.
    approved: Mutex<Option<String>>,
}

impl PoolGate<'_> {
    async fn ask(&self) -> WorkflowResult<Approval> {
        let run = self.update.run;
        if !run.patched("drains-before-release") {
            return self.ask_about(&[], &[]).await;
        }
        let drains = run.step(self.check()).await?;
        let news = drains.beyond(&self.update.shown);
        self.ask_about(&drains.blocked, &news).await
    }

    /// Days may pass between the approval and the window.
    async fn ask_again_if_drains_hang(&self) -> WorkflowResult<()> {
        let run = self.update.run;
        let approved = self
            .approved
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some(approved) = approved.filter(|_| run.patched_onward("drains-after-approval")) {
            let drains = run.step(FindBlockedDrains(self.check())).await?;
            let news = drains.beyond(&format!("{approved} {}", self.update.shown));
            if !news.is_empty() {
                self.ask_about(&drains.blocked, &news).await?;
            }
        }
        Ok(())
    }

    fn check(&self) -> CheckDrains {
        CheckDrains {
            pool: self.pool.name.clone(),
        }
    }

    async fn ask_about(&self, blocked: &[String], news: &[String]) -> WorkflowResult<Approval> {
        let Update { run, terms, .. } = *self.update;
        let PoolState {
            name,
            nodes,
            max_unavailable,
            ..
        } = self.pool;
        let its_nodes = if *nodes == 1 {
            "Its node drains and reboots".to_owned()
        } else {
            format!("Its {nodes} nodes drain and reboot, {max_unavailable} at a time")
        };
        let hang = match blocked.join("\n- ").as_str() {
            "" => String::new(),
            lines => format!("These drains hang until someone fixes the cause:\n- {lines}\n"),
        };
        let when = match terms.windows {
            Some(_) => " in the next maintenance window that is long enough",
            None => "",
        };
        let about = terms.estimates().pool(*nodes, max_unavailable).p50_seconds;
        let question = format!(
            "Unpause pool {name}?\n{its_nodes}; this takes about {}.\n{hang}Approve to start{when}. \
             Rejecting ends the run; the pool stays paused.",
            format_duration(Duration::from_secs(about))
        );
        let gate = format!("release-pool-{name}");
        let approval = run.ask_with_news(&gate, question, news).await?;
        *self.approved.lock().unwrap_or_else(PoisonError::into_inner) = Some(hang);
        Ok(approval)
    }
}

/// The pools that an update pauses, in release order: smallest first, to limit the impact of a bad
/// release.
pub(crate) fn pools_to_pause(mut pools: Vec<PoolState>) -> Vec<PoolState> {
    pools.retain(|pool| pool.name.as_str() != MASTER && !pool.required && pool.nodes > 0);
    pools.sort_by(|a, b| (a.nodes, &a.name).cmp(&(b.nodes, &b.name)));
    pools
}

/// Whether the only node is a control-plane node.
pub(super) fn is_single_node(pools: &[PoolState]) -> bool {
    let mut with_nodes = pools.iter().filter(|pool| pool.nodes > 0);
    with_nodes
        .next()
        .is_some_and(|pool| pool.name.as_str() == MASTER && pool.nodes == 1)
        && with_nodes.next().is_none()
}

pub(crate) fn pool_key(pool: &PoolName) -> String {
    format!("pool/{pool}/paused")
}

/// The pool that a pause key refers to. Keys are persisted, and other programs read them.
pub fn paused_pool(key: &str) -> Option<&str> {
    key.strip_prefix("pool/")?.strip_suffix("/paused")
}

fn pool_text(pool: &PoolState) -> String {
    let PoolState { name, pause, .. } = pool;
    let found = match pause {
        Some(PoolPause { by, since }) => format!(
            " (by {by} since {})",
            since.to_datetime().format("%Y-%m-%d %H:%M UTC")
        ),
        None if pool.paused => " (since before this run)".to_owned(),
        None => String::new(),
    };
    format!(
        "pool {name} is paused{found}. To unpause it by hand, which reboots its nodes if an \
         update is waiting: oc patch mcp/{name} --type=merge -p \
         '{{\"spec\":{{\"paused\":false}}}}'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(name: &str, nodes: u32, required: bool) -> PoolState {
        let config = RenderedConfig::new(format!("rendered-{name}-1"));
        PoolState {
            name: name.into(),
            paused: false,
            target: config.clone(),
            rolled_out: config,
            nodes,
            max_unavailable: "1".to_owned(),
            required,
            pause: None,
        }
    }

    /// upstream: arbiter-required-for-upgrade
    #[test]
    fn pools_required_by_the_control_plane_are_not_paused() {
        let pools = vec![
            pool("arbiter", 1, true),
            // Recorded before pools had the required flag.
            pool("master", 2, false),
            pool("worker", 5, false),
            pool("infra", 3, false),
            pool("empty", 0, false),
        ];
        let changes: Vec<PoolName> = pools_to_pause(pools)
            .into_iter()
            .map(|pool| pool.name)
            .collect();
        assert_eq!(changes, ["infra".into(), "worker".into()]);
    }
}
