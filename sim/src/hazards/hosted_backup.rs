//! Hazards of backups, restores and moves of hosted clusters.

use super::Hazard;

pub(super) const ALL: &[Hazard] = &[];
