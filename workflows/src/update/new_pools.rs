//! The worker pauses a pool as soon as it is created. The run takes it over when it next lists the
//! pools, or when it ends.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::openshift::pool::{FindPools, PoolState};
use windlass_activities::update::new_pools::{PauseNewPools, WatchNewPools};
use windlass_cluster::PoolName;
use windlass_engine::WorkflowResult;

use crate::run::{Rank, Reverted, Run};
use crate::steps::pools::{hold_pool, pool_text};

const KEY: &str = "new-pools";

/// Has the state of a pool that was created.
pub const NEW_POOL_SIGNAL: &str = "new-pool";

/// The pools that are not new. `None` while the run does not watch for others.
#[derive(Clone, Default)]
pub(crate) struct KnownPools(Arc<Mutex<Option<BTreeSet<PoolName>>>>);

impl KnownPools {
    pub(super) fn watch_for_others(&self, run: &Run, listed: &[PoolState]) {
        *self.get() = Some(BTreeSet::new());
        self.add(run, listed);
        let known = self.clone();
        run.on_end(KEY, Rank::NewPools, |run| async move {
            for pool in run.step(FindPools {}).await? {
                if known.lacks(&pool) && pool.is_paused_by_us() {
                    hold_pool(&run, &pool.name, pool_text(&pool), false)?;
                }
            }
            *known.get() = None;
            run.stop_keeping(NEW_POOL_SIGNAL);
            Ok(Reverted::Done)
        });
    }

    pub(super) fn add(&self, run: &Run, pools: &[PoolState]) {
        if let Some(known) = &mut *self.get() {
            known.extend(pools.iter().map(|pool| pool.name.clone()));
            run.keep(KEY, &PauseNewPools { known: known.clone() });
        }
    }

    /// Puts each of those pauses on record at once. Use it only beside other work.
    pub(super) async fn record_others(&self, run: &Run) -> WorkflowResult<()> {
        let seen = self.get().clone().unwrap_or_default();
        let mut watch = WatchNewPools { seen };
        let mut answered = 0;
        while self.is_watching() {
            run.watch(NEW_POOL_SIGNAL, &watch);
            run.more_unread(NEW_POOL_SIGNAL, answered).await;
            if let Ok(pool) = run.unread(NEW_POOL_SIGNAL)[answered].to::<PoolState>() {
                let is_ours = !pool.required && (!pool.paused || pool.is_paused_by_us());
                if is_ours && self.lacks(&pool) {
                    hold_pool(run, &pool.name, pool_text(&pool), false)?;
                }
                watch.seen.insert(pool.name);
            }
            answered += 1;
        }
        Ok(())
    }

    pub(super) fn is_watching(&self) -> bool {
        self.get().is_some()
    }

    pub(super) fn lacks(&self, pool: &PoolState) -> bool {
        self.get().as_ref().is_some_and(|known| !known.contains(&pool.name))
    }

    fn get(&self) -> MutexGuard<'_, Option<BTreeSet<PoolName>>> {
        self.0.lock()
    }
}
