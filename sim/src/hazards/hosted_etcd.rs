//! Hazards of a hosted cluster's etcd.

use super::Hazard;

pub(super) const ALL: &[Hazard] = &[];
