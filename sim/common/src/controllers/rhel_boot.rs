//! The kubelet that a RHEL node boots.

use super::ReconcileContext;
use crate::store::resources::MACHINECONFIGS;
use crate::world::graph::{Release, ordinal, parse};
use crate::world::json::annotation;
use crate::world::pools::mco;
use crate::world::render::RELEASE;
use crate::world::rhel::is_rhel;

/// What a RHEL host has installed.
#[derive(Clone, Debug)]
pub struct RhelPackages {
    pub release: Release,
    pub kubelet_starts: bool,
}

/// What a node boots; `None` unless it runs RHEL. A kubelet refuses the flags of an older minor
/// release.
pub(super) fn rhel_boot(cx: &ReconcileContext<'_>, node: &str) -> Option<RhelPackages> {
    let object = cx.informer.nodes.get(node).filter(|node| is_rhel(node))?;
    let installed = cx.shared.rhel.get(node).cloned();
    let mut packages = installed.unwrap_or_else(|| RhelPackages {
        release: cx.shared.installed(object),
        kubelet_starts: true,
    });
    let config = annotation(object, &mco("desiredConfig"));
    if let Some(config) = cx.store.get(&MACHINECONFIGS, None, config) {
        let flags = ordinal(&parse(annotation(&config, RELEASE)));
        let kubelet = packages.release.ordinal();
        let stalls = cx.shared.shape.add_ons.rhel.stalls;
        packages.kubelet_starts &= kubelet == flags || (kubelet < flags && !stalls);
    }
    Some(packages)
}
