//! The alerts of a cluster, and silences.

mod before_hop;
mod find;
pub mod reading;
pub mod recorded;
mod route;
mod settings;
mod silence;
mod watched;

pub use before_hop::{AlertsBeforeHop, NewAlert};
pub use find::{
    AlertsSeen, Baseline, FindAlerts, FindBlockingAlerts, FindNewAlerts, NOT_CHECKED, Objection,
};
pub use find::{check, check_saved};
pub use route::service_account_of;
pub use settings::{AlertMode, AlertNote, AlertSettings, WATCHDOG};
pub use silence::{SilenceAlerts, SilenceGoal};
pub use watched::WatchedAlert;
