//! A child names its fleet as the requester of its start.

pub use crate::run::recorded::fleet_of;
pub(crate) use crate::run::recorded::requester;
