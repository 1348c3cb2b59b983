//! A pool that a runner before 0.8 left open, because it died in a round. The next holder of the
//! lease closes it first. Rounds since then keep their pool paused.

use windlass_activities::meaning::StepRole;
use windlass_cluster::PoolName;
use windlass_engine::{Event, OpenCommand, OpenRun, Record, RunId};
use windlass_workflows::{is_guard, paused_pool};

use super::cards::{has_role, meaning_of};

/// A pool that a round of a run may have left open.
#[derive(Clone, PartialEq, Eq)]
pub struct OpenPool {
    pub run: RunId,
    pub pool: PoolName,
}

impl OpenPool {
    /// A replica may lack the last round. So each pool counts that the run rolls in rounds, and
    /// still keeps paused.
    pub fn of_replica(records: &[Record]) -> Vec<Self> {
        let Some(run) = OpenRun::fold(records) else {
            return Vec::new();
        };
        let mut pools = Vec::from_iter(pool_in_doubt(&run));
        for record in records {
            if let Event::ActivityScheduled { activity, input, .. } = &record.event
                && let Some(pool) = meaning_of(activity).and_then(|it| it.pool_left_open(input))
                && run.held.keys().any(|key| paused_pool(key) == Some(pool.as_str()))
                && !pools.contains(&pool)
            {
                pools.push(pool);
            }
        }
        let of_run = |pool| Self { run: run.run, pool };
        pools.into_iter().map(of_run).collect()
    }
}

/// The pool of a round that may have unpaused it, and has not ended.
pub fn pool_in_doubt(run: &OpenRun) -> Option<PoolName> {
    run.open.values().find_map(|command| {
        let OpenCommand::Activity(activity) = command else {
            return None;
        };
        let meaning =
            meaning_of(&activity.name).filter(|_| has_role(&activity.name, StepRole::OpensRound));
        meaning?.pool_left_open(&activity.input)
    })
}

/// For a run that no worker drives.
pub fn open_pool_warning(run: &OpenRun) -> Option<String> {
    open_pool_advice(run, Some(&format!("windlass resume {:#}", run.run)))
}

/// The same with the command that closes the pool from here, if there is one.
pub(crate) fn open_pool_advice(run: &OpenRun, command: Option<&str>) -> Option<String> {
    let pool = pool_in_doubt(run).filter(|_| run.ended.is_none())?;
    let state = if run.held.keys().any(|key| is_guard(key)) {
        "open, and held only by its admission policy"
    } else {
        "open and rolling"
    };
    let remedy = command.map(|it| format!("; `{it}` pauses it first, also if the run is paused"));
    Some(format!("pool {pool} may be {state}{}", remedy.unwrap_or_default()))
}

pub fn pause_command(pool: &PoolName) -> String {
    windlass_activities::openshift::pause::pause_command(pool.as_str())
}
