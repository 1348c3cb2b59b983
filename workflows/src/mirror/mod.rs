//! Mirror registries: `release-mirror` fills one.
//!
//! Seam: `update` and `hosted` call `check_again` before a disruption.

mod check;
mod release_mirror;

pub(crate) use check::check_again;
pub(crate) use release_mirror::RELEASE_MIRROR;
pub use release_mirror::{MirrorReport, ReleaseMirror};
