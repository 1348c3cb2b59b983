//! Updates OLM's operators in slots: before, between and after the hops. In between they are held.

mod edges;
mod holds;
mod products;
mod slot;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use windlass_activities::operators::act::{AwaitOlm, OperatorHolds};
use windlass_activities::operators::{Forecast, OperatorForecast, OperatorSettings};
use windlass_activities::update::pool::PoolState;
use windlass_activities::update::release::Minor;
use windlass_activities::windows::Calendar;
use windlass_engine::WorkflowResult;

use super::control_plane::FirstHop;
use super::pools::{pause_pool, pool_key};
use super::update::Update;
use crate::declaration::{Activities, Purpose, cards};
use crate::run::Run;
use crate::settings::UpdateSettings;
use slot::ApprovedSlot;

pub(crate) const ACTIVITIES: &[Activities] = &[Activities::Optional(
    Purpose::Operators,
    cards! {
        operators::{PinOperators},
        operators::act::{ApproveInstallPlan, AwaitCatalogs, AwaitEdge, DeleteInstallPlans,
            FindInstallPlan, FindOperatorHolds, HoldOperator, ReleaseOperator, SetOperatorChannel,
            WakeOlm},
    },
)];

/// What only an update of the cluster itself does.
pub(crate) const CLUSTER_ACTIVITIES: &[Activities] = &[Activities::Optional(
    Purpose::Operators,
    cards! {
        operators::act::{AwaitExtension, AwaitOlm, AwaitProduct, AwaitVmMigrations, MoveCatalog,
            MoveExtension, PinExtension},
    },
)];

/// The operators of a run. Unless the run updates them, no method does anything.
pub(crate) struct Operators<'a> {
    run: &'a Run,
    pub(super) forecast: &'a Forecast,
    /// Empty unless the run updates them.
    all: &'a [OperatorForecast],
    windows: Option<&'a Calendar>,
    progress: Progress,
}

/// Shared with the reverts.
#[derive(Clone, Default)]
struct Progress(Arc<Mutex<ProgressState>>);

#[derive(Default)]
struct ProgressState {
    holds: OperatorHolds,
    /// The release for whose catalogs the operators are up to date; none during a slot.
    current_at: Option<Minor>,
    /// Whether a catalog has a new image, and OLM may not show its content yet.
    is_catalog_moving: bool,
    wakes: u32,
    /// The changes that stay, by object.
    lasting: BTreeMap<String, String>,
    follow_up: Vec<String>,
}

impl Progress {
    fn get(&self) -> MutexGuard<'_, ProgressState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a> Operators<'a> {
    pub(crate) fn new(
        run: &'a Run,
        settings: Option<&OperatorSettings>,
        forecast: &'a Forecast,
        windows: Option<&'a Calendar>,
    ) -> Self {
        let is_on = settings.is_some_and(|settings| settings.update);
        Self {
            run,
            forecast,
            all: if is_on { &forecast.operators } else { &[] },
            windows,
            progress: Progress::default(),
        }
    }

    pub(crate) fn of_update(
        run: &'a Run,
        settings: &'a UpdateSettings,
        forecast: &'a Forecast,
    ) -> Self {
        Self::new(
            run,
            settings.operators.as_ref(),
            forecast,
            settings.windows.as_ref(),
        )
    }

    /// Those that the run moves itself.
    fn ours(&self) -> impl Iterator<Item = &'a OperatorForecast> + use<'a> {
        (self.all.iter()).filter(|it| !it.rule.leave && it.managed_by.is_none())
    }
}

impl Update<'_> {
    /// Takes over the holds of an earlier run, and asks for the first slot. Changes nothing.
    pub(crate) async fn approve_first_slot(&self) -> WorkflowResult<Option<ApprovedSlot<'_>>> {
        self.operators.take_over().await?;
        // An earlier run has started the first hop, so it is too late.
        if self.operators.progress.get().holds.is_updating {
            return Ok(None);
        }
        self.approve_slot(0).await
    }

    /// Needs the pools paused, or an operator could reboot their nodes. The first hop then looks
    /// for its window again.
    pub(crate) async fn update_operators(
        &self,
        slot: Option<ApprovedSlot<'_>>,
        hop: Option<&mut FirstHop>,
    ) -> WorkflowResult<()> {
        let Some(slot) = slot else {
            return Ok(());
        };
        hop.into_iter().for_each(FirstHop::forget_window);
        slot.await_window().await?;
        self.finish_slot(slot).await
    }

    pub(super) async fn update_operators_after(&self, hop: usize) -> WorkflowResult<()> {
        let slot = self.approve_slot(hop).await?;
        self.update_operators(slot, None).await
    }

    /// The one slot of a run without hops. The pools that are done are paused for it.
    pub(super) async fn finish_operators(&self, pools: &[PoolState]) -> WorkflowResult<()> {
        let run = self.run;
        let Some(slot) = self.approve_first_slot().await? else {
            return Ok(());
        };
        slot.await_window().await?;
        let pools: Vec<&PoolState> = pools.iter().filter(|pool| !pool.paused).collect();
        self.operators.hold().await?;
        for pool in &pools {
            pause_pool(run, pool, false).await?;
        }
        self.finish_slot(slot).await?;
        for pool in &pools {
            run.revert_one(&pool_key(&pool.name)).await?;
        }
        Ok(())
    }

    async fn approve_slot(&self, number: usize) -> WorkflowResult<Option<ApprovedSlot<'_>>> {
        let check = move |name: String| async move {
            self.check_health(&name, false).await?;
            // A run without hops pauses the pools for its one slot by itself.
            if self.has_paused_for_hops() {
                Box::pin(self.pause_other_pools()).await?;
            }
            Ok(())
        };
        self.operators.approve(number, "", check).await
    }

    async fn finish_slot(&self, mut slot: ApprovedSlot<'_>) -> WorkflowResult<()> {
        Box::pin(slot.update()).await?;
        let wait = self.run.step(AwaitOlm { slot: slot.slot });
        wait.or_ask(&slot.name).await?;
        self.run.finish_disruption().await
    }
}
