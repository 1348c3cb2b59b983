//! Checks of what the nodes' operating systems have beyond the release.

use std::collections::BTreeSet;

use super::{CheckFindings, CheckOutcome, Facts, Preflight, named};

/// No pool keeps an image of its own. Within a minor release, its kubelets may stay behind.
pub(super) fn os_images(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let lines = facts.own_images.all().iter().map(|own| {
        let config = own.config.as_ref();
        format!(
            "pool {} boots {}, the osImageURL of {}: its nodes keep their system and kubelet \
             through the update",
            own.pool,
            own.image,
            config.map_or("a MachineConfig".to_owned(), |name| { format!("MachineConfig {name}") })
        )
    });
    if plan.leaves_minor(facts) {
        found.block(lines);
    } else {
        found.warn(lines);
    }
    found.unread("rendered configurations", &facts.own_images);
    found.fine("no MachineConfig overrides osImageURL");
    let remedy = if found.blocks() {
        "a change of that MachineConfig reboots the pool at once, so pause the pool before you \
         delete it; or build the image on the new release's base, and set it once the control \
         plane is updated (--accept-check os-images)"
    } else {
        "build the image on the new release's base, and set it once the control plane is updated, \
         while the pool is still paused"
    };
    found.conclude(remedy)
}

/// Kernel Module Management labels each node with the modules that it has loaded.
pub(super) fn kernel_modules(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let labels = facts.nodes.iter().flat_map(|node| &node.metadata.labels);
    let modules: BTreeSet<&str> = labels
        .flat_map(|labels| labels.keys())
        .filter_map(|key| key.strip_prefix("kmm.node.kubernetes.io/"))
        .filter_map(|key| key.strip_suffix(".ready"))
        .collect();
    found.warn((!modules.is_empty()).then(|| {
        format!(
            "nodes load kernel modules that must be built for the new kernel: {}",
            named(&Vec::from_iter(modules))
        )
    }));
    found.fine("no node has a module of Kernel Module Management");
    found
        .conclude("run the preflight validation of Kernel Module Management for the target release")
}
