//! What every activity is made of: its trait, permissions, waits and findings.
//!
//! [`card`] has the trait. [`condition`] has the pure functions that [`wait::wait_for`] evaluates on
//! watched objects, and [`poll`] waits for everything else.

pub mod card;
pub mod check;
pub mod condition;
pub mod drain;
pub mod findings;
pub mod gone;
pub mod helper_pod;
pub mod lasting;
pub mod local;
pub mod meaning;
pub mod overtaken;
pub mod owner;
pub mod parse;
pub mod poll;
pub mod rbac;
pub mod recorder;
pub mod release;
mod seen;
pub mod silent;
pub mod spread;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
pub mod undone;
pub mod wait;
pub mod windows;
