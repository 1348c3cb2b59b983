//! What `--to current` adds to a run without hops. It rolls the changes that wait in paused pools.
//! No pool is unpaused before the last one is done, so a later change reaches no node unasked.

use std::collections::BTreeSet;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::openshift::pool::{FindPools, PoolState};
use windlass_activities::openshift::return_pool::PoolReturned;
use windlass_activities::openshift::settle_pool::SettlePool;
use windlass_activities::update::canary::{ChooseWaves, Wave};
use windlass_activities::update::waiting_change::{FindWaitingChange, WaitingChange, content_of};
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::WorkflowResult;

use super::canary;
use super::settings::UpdateSettings;
use crate::patch::Patch;
use crate::run::{Rank, Reverted, Run};
use crate::steps::pools::{KEPT_SOURCE, paused_pool, pool_key};

const KEEP_PAUSED: &str = "keep-paused";

/// What becomes of a pool once its nodes have its target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PoolEnding {
    Unpause,
    /// It stays paused until the other pools are done.
    Hold,
    /// Its pause outlasts the run.
    Keep,
}

pub(crate) struct Changes {
    /// What an approval in advance covers.
    planned: Vec<WaitingChange>,
    /// What waited at the start of the run.
    found: Vec<WaitingChange>,
    keeps_paused: bool,
    endings: Mutex<Endings>,
}

#[derive(Default)]
struct Endings {
    held: Vec<PoolName>,
    /// The waves and their sources. Nodes return only to a pool that is open.
    reopened: Vec<PoolName>,
    /// The MachineConfigs that the gates have named.
    sources: BTreeSet<String>,
}

/// What a pool's gate says of the change.
pub(super) struct ChangeAtGate {
    pub(super) lines: String,
    /// How many nodes get it without a reboot.
    pub(super) spared: u32,
    /// Set unless the plan has shown it.
    pub(super) news: Option<String>,
    /// Its MachineConfigs.
    sources: Vec<String>,
}

impl Changes {
    pub(super) fn new(
        planned: Vec<WaitingChange>,
        found: Vec<WaitingChange>,
        settings: &UpdateSettings,
    ) -> Self {
        Self { planned, found, keeps_paused: settings.keep_paused, endings: Mutex::default() }
    }

    /// Whether the run also finishes an update that was stopped.
    pub(super) fn has_release(&self) -> bool {
        self.found.iter().any(|change| change.release.is_some())
    }

    /// A run that continues another may have inherited its waves, and does without them if it is
    /// too late. Any other run is refused then.
    pub(super) async fn form_waves(
        &self,
        run: &Run,
        settings: &UpdateSettings,
    ) -> WorkflowResult<Vec<Wave>> {
        let Some(spec) = &settings.canary else {
            return Ok(Vec::new());
        };
        let is_untouched = |it: &WaitingChange| it.pool == spec.pool && it.waiting == it.nodes;
        if !settings.left_paused.is_empty() && !self.found.iter().any(is_untouched) {
            return Ok(Vec::new());
        }
        let choose = ChooseWaves { spec: spec.clone(), starts_paused: true };
        canary::form(run, choose).await
    }

    /// A pool's status names a configuration that not all of its nodes have, if they have just
    /// joined it, or a change was taken back half-way. So this forgets which one they leave.
    pub(super) fn mark_waiting(&self, listed: &mut [PoolState], formed: &[Wave]) {
        for pool in listed {
            if pool.waits_for_update()
                || pool.paused && self.found.iter().any(|it| it.pool == pool.name)
                || formed.iter().any(|wave| wave.pool == pool.name)
            {
                pool.rolled_out = RenderedConfig::new(String::new());
            }
        }
    }

    /// With `--keep-paused`, no ending of the run leaves a pool unpaused.
    pub(super) fn keep_pauses_at_end(&self, run: &Run, waves: &[Wave]) {
        if !self.keeps_paused {
            return;
        }
        let pools = waves.iter().flat_map(|wave| [&wave.pool, &wave.source]);
        self.endings().reopened = pools.cloned().collect();
        // An early end may leave a wave with its nodes, so only its source is opened then.
        let sources: Vec<PoolName> = waves.iter().map(|wave| wave.source.clone()).collect();
        run.on_end(KEEP_PAUSED, Rank::NewPools, |run| async move {
            for key in run.pending(Rank::Pool) {
                let pool = paused_pool(&key).map(PoolName::new);
                if let Some(pool) = pool.filter(|pool| !sources.contains(pool)) {
                    settle(&run, &pool, PoolEnding::Keep, None).await?;
                }
            }
            Ok(Reverted::Done)
        });
        for wave in waves {
            let pool = wave.source.clone();
            let key = format!("{KEPT_SOURCE}{pool}");
            run.on_end(&key, Rank::Wave, |run| async move {
                let keep = SettlePool { own: run.own_pauses(&pool), pool, is_kept: true };
                run.step(keep).await.map(|_| Reverted::Done)
            });
        }
    }

    /// These are the pools that the run is about to roll. A wave is done after its soak.
    pub(super) fn hold_until_all_are_done(&self, run: &Run, pools: &[PoolState], waves: &[Wave]) {
        let is_wave = |pool: &PoolState| waves.iter().any(|wave| wave.pool == pool.name);
        if pools.len() > 1 || pools.iter().any(is_wave) && run.patched(Patch::LoneWavesAreHeld) {
            self.endings().held = pools.iter().map(|pool| pool.name.clone()).collect();
        }
    }

    pub(super) fn holds_lone_wave(&self) -> bool {
        self.endings().held.len() == 1
    }

    pub(super) fn ending(&self, pool: &PoolName) -> PoolEnding {
        let endings = self.endings();
        if self.keeps_paused && !endings.reopened.contains(pool) {
            PoolEnding::Keep
        } else if endings.held.contains(pool) {
            PoolEnding::Hold
        } else {
            PoolEnding::Unpause
        }
    }

    /// A pool that was done, and has got another change since.
    pub(super) async fn find_behind_again(&self, run: &Run) -> WorkflowResult<Vec<PoolState>> {
        if self.endings().held.is_empty() {
            return Ok(Vec::new());
        }
        let mut pools = run.step(FindPools {}).await?;
        pools.retain(|it| self.ending(&it.name) == PoolEnding::Hold && it.waits_for_update());
        Ok(pools)
    }

    /// Returns those of the `pools` that were held.
    pub(super) fn stop_holding<'p>(&self, pools: &'p [PoolState]) -> Vec<&'p PoolState> {
        let is_held = |pool: &&PoolState| self.ending(&pool.name) == PoolEnding::Hold;
        let held = pools.iter().filter(is_held).collect();
        self.endings().held.clear();
        held
    }

    /// The pool may be that of a `wave`, whose change the plan has shown for its source.
    pub(super) async fn at_gate(
        &self,
        run: &Run,
        pool: &PoolName,
        wave: Option<&Wave>,
        target: &RenderedConfig,
    ) -> WorkflowResult<ChangeAtGate> {
        let planned = |name: &PoolName| self.planned.iter().find(|it| it.pool == *name);
        let planned = planned(pool).or_else(|| planned(&wave?.source));
        let find = FindWaitingChange { pool: pool.clone(), target: target.clone() };
        let found = run.step(find).or_ask(format!("rollout-{pool}")).await?;
        // Only a dry run has no target.
        let is_dry_run = target.as_str().is_empty();
        let change = planned.filter(|_| is_dry_run).unwrap_or(&found);
        let is_planned =
            is_dry_run || planned.is_some_and(|it| content_of(&it.target) == content_of(target));
        let release = change.release.iter().map(|it| format!("The nodes get release {it}.\n"));
        let release: String = release.collect();
        // The gate itself counts the nodes that reboot.
        let effect = if change.reboots == 0 || !change.assumes.is_empty() {
            format!("; {}", change.effect())
        } else {
            String::new()
        };
        Ok(ChangeAtGate {
            lines: format!("{release}The change: {}{effect}.\n", change.names()),
            spared: change.waiting.saturating_sub(change.reboots),
            news: (!is_planned).then(|| "the plan did not show this change".to_owned()),
            sources: found.sources.clone(),
        })
    }

    /// A change that is reverted before its approval is not part of the result.
    pub(super) fn note_rolled(&self, change: &ChangeAtGate) {
        self.endings().sources.extend(change.sources.clone());
    }

    /// The result of a run that has rolled these pools: its summary, and what is left to know.
    pub(super) fn report(&self, pools: &[PoolName]) -> (String, Option<String>) {
        let names: Vec<&str> = pools.iter().map(PoolName::as_str).collect();
        let sources = Vec::from_iter(self.endings().sources.clone());
        let of = match sources.as_slice() {
            [] => String::new(),
            [one] => format!(" of MachineConfig {one}"),
            several => format!(" of MachineConfigs {}", several.join(", ")),
        };
        let summary = match names.as_slice() {
            [] => "no change was waiting".to_owned(),
            [one] => format!("pool {one} has its change{of}"),
            several => format!("pools {} have their changes{of}", several.join(", ")),
        };
        let next = if self.keeps_paused {
            "The pools stay paused, and get no change until you roll it: windlass start \
             cluster-update --to current --keep-paused. Do so at least every 60 days"
        } else {
            "The pools that have rolled are no longer paused, so the next change rolls at once"
        };
        (summary, (!names.is_empty()).then(|| next.to_owned()))
    }

    /// Never held across an await.
    fn endings(&self) -> MutexGuard<'_, Endings> {
        self.endings.lock()
    }
}

/// Ends the rollout of a pool that stays paused. A failure opens the `gate`, if there is one.
pub(super) async fn settle(
    run: &Run,
    pool: &PoolName,
    ending: PoolEnding,
    gate: Option<String>,
) -> WorkflowResult<PoolReturned> {
    let key = pool_key(pool);
    let is_kept = ending == PoolEnding::Keep;
    let step = run.step(SettlePool { pool: pool.clone(), is_kept, own: run.own_pauses(pool) });
    let step = step.lifts(key.clone());
    let returned = match gate {
        Some(gate) => step.or_ask(gate).await?,
        None => step.await?,
    };
    if is_kept && !matches!(returned, PoolReturned::Owed { .. }) {
        run.stop_keeping(&key);
        run.settle(&key);
    }
    Ok(returned)
}
