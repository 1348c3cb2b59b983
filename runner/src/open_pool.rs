//! A pool that a worker left open when it died.

use std::sync::Arc;

use windlass_activities::update::pool::{ListPools, PausePool};
use windlass_activities::update::round::OpenRound;
use windlass_cluster::{Cluster, PoolName};
use windlass_engine::{Activity as _, Clock, OpenCommand, OpenRun};

use crate::failure::Failure;
use crate::plan::Survey;

/// The pool of a round whose opening has not ended.
pub(crate) fn pool_in_doubt(run: &OpenRun) -> Option<PoolName> {
    run.open.values().find_map(|command| {
        let OpenCommand::Activity(activity) = command else {
            return None;
        };
        let is_round = activity.name == OpenRound::NAME.as_str();
        let OpenRound(seen) = is_round.then(|| activity.input.to().ok())??;
        Some(seen.pool)
    })
}

/// For a run that no worker drives.
pub fn open_pool_warning(run: &OpenRun) -> Option<String> {
    let pool = pool_in_doubt(run).filter(|_| run.ended.is_none())?;
    Some(format!(
        "pool {pool} may be open and rolling; `windlass resume {:#}` pauses it first, also if the \
         run is paused",
        run.run
    ))
}

/// Pauses the pool for a run that no worker will drive. Returns whether it was rolling.
pub(crate) async fn close(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    pool: &PoolName,
) -> Result<bool, Failure> {
    let survey = Survey { cluster, clock };
    let pools = survey.read(ListPools {}).await?;
    let is_rolling =
        (pools.iter()).any(|it| it.name == *pool && !it.paused && it.target != it.rolled_out);
    if is_rolling {
        let pause = PausePool {
            pool: pool.clone(),
            even_required: false,
        };
        survey.read(pause).await?;
    }
    Ok(is_rolling)
}
