//! The alerts of a cluster, and silences.

mod find;
pub(crate) mod reading;
mod route;
mod silence;
mod terms;

pub(crate) use find::check;
pub use find::{
    AlertsSeen, Baseline, FindAlerts, FindBlockingAlerts, FindNewAlerts, NOT_CHECKED, Objection,
};
pub use route::service_account_of;
pub use silence::{SilenceAlerts, SilenceGoal};
pub use terms::{AlertMode, AlertNote, AlertTerms, WATCHDOG};
