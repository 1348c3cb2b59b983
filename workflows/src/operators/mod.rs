//! Updates OLM's operators in slots: before, between and after the hops. In between they are held.
//!
//! Seam: `update` and `hosted` use `forecast`, `Operators` with its `ApprovedSlot`, and the lists of
//! activities.

mod edges;
mod forecast;
mod holds;
mod products;
mod slot;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::operators::act::OperatorHolds;
use windlass_activities::operators::{Forecast, OperatorForecast, OperatorSettings};
use windlass_activities::release::Minor;
use windlass_activities::windows::Calendar;

use crate::activities::{Activities, Purpose, cards};
use crate::run::Run;
pub(crate) use forecast::forecast;
pub(crate) use slot::ApprovedSlot;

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
    pub(crate) forecast: &'a Forecast,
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
        self.0.lock()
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

    /// Whether the control plane was updating when the holds were read.
    pub(crate) fn found_cluster_updating(&self) -> bool {
        self.progress.get().holds.is_updating
    }

    /// Those that the run moves itself.
    fn ours(&self) -> impl Iterator<Item = &'a OperatorForecast> + use<'a> {
        self.all.iter().filter(|it| !it.rule.leave && it.managed_by.is_none())
    }
}
