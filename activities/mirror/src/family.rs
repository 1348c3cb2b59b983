//! The checks of `release-mirror`.

use windlass_openshift::preflight::table::families;
use windlass_openshift::preflight::{CheckFamily, shared};

use crate::{check, rules};

/// A paused pool would not get the new mirror mapping. Accept that if its nodes reach the images in
/// another way.
pub(crate) const PAUSED_POOLS: &str = "paused-pools";

pub const MIRROR_CHECKS: CheckFamily = CheckFamily {
    row: families::MIRROR,
    shares: shared::BEFORE_REBOOTS,
    others: &[
        PAUSED_POOLS,
        check::FREE_SPACE,
        check::OTHER_RELEASES,
        rules::TAG_MIRRORS,
        // These never block, but command lines that accept them must stay valid.
        "capacity",
        "out-of-band",
        "signing-requests",
        "single-replicas",
    ],
};
