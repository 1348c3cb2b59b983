//! User-facing text about Kuryr's resources: in the plan, at the gate, and at the end.

use windlass_activities::kuryr::exposed::{AddressSource, ExposedService};
use windlass_activities::kuryr::{CloudObjectRef, KuryrInventory, KuryrRemains};
use windlass_cluster::shell::{join, quote};

use super::CLEAN_UP_GATE;

const PREVIEW: &str = "the migration from Kuryr is a technology preview: the vendor does not \
     support or recommend it for production, and there is no way back";

const HOW_TO_KEEP: &str = "to keep a service's address, set it as spec.loadBalancerIP before the \
     switch; the service is then unreachable until the clean-up";

/// The plan's warnings. They include no delete commands, because Kuryr still needs everything.
pub(crate) fn warnings(inventory: &KuryrInventory) -> Vec<String> {
    let remains = &inventory.remains;
    let mut lines = vec![PREVIEW.to_owned()];
    lines.extend(remains.exposed.iter().map(ToString::to_string));
    let will_move = |one: &ExposedService| {
        one.source == AddressSource::Allocated && one.before.is_some() && one.after.is_none()
    };
    lines.extend(remains.exposed.iter().any(will_move).then(|| HOW_TO_KEEP.to_owned()));
    lines.push(format!(
        "Kuryr has {} with the tag {}; the gate {CLEAN_UP_GATE} lists them again before they are \
         deleted",
        inventory.describe(),
        inventory.tag()
    ));
    lines.extend(not_deleted(inventory));
    lines
}

/// The text of the gate before the clean-up.
pub(super) fn question(cloud: &str, inventory: &KuryrInventory) -> String {
    let router = router_to_delete(inventory).map(|CloudObjectRef { id, name }| {
        format!(", and router {id} ({name}) unless it is in use")
    });
    let mut lines = vec![format!(
        "Delete what Kuryr created in cloud {cloud}?\nThese are {}{}. Each is deleted by its id, \
         and only if it has the tag {}, so no other cluster in the project is affected. This \
         can't be undone. Rejecting ends the run.",
        inventory.describe(),
        router.unwrap_or_default(),
        inventory.tag()
    )];
    lines.extend(inventory.remains.exposed.iter().map(ToString::to_string));
    lines.extend(not_deleted(inventory));
    lines.join("\n- ")
}

/// Manual tasks after the clean-up. Each command gets its own indented line.
pub(super) fn follow_up(cloud: &str, remains: &KuryrRemains) -> Vec<String> {
    let openstack = format!("  openstack --os-cloud {}", quote(cloud));
    let mut lines = Vec::new();
    for service in &remains.exposed {
        if service.after.is_some() {
            lines.push(service.to_string());
            continue;
        }
        let had = service.before.as_ref().map_or_default(|address| format!(" (it had {address})"));
        lines.push(format!(
            "service {} has no working external address{had}. To see why:",
            service.name
        ));
        lines.push(format!("  oc describe service -n {}", join(service.name.split('/'))));
    }
    for ip in &remains.floating_ips {
        lines.push(format!(
            "floating IP {} is unused but still allocated. To release it, once no DNS record \
             points to it:",
            ip.name
        ));
        lines.push(format!("{openstack} floating ip delete {}", quote(&ip.id)));
    }
    for (group, rules) in &remains.rules {
        lines.push(format!(
            "security group {group} still admits Kuryr's address ranges. To remove those rules:"
        ));
        lines.push(format!("{openstack} security group rule delete {}", join(rules)));
    }
    lines
}

fn not_deleted(inventory: &KuryrInventory) -> Vec<String> {
    let KuryrRemains { floating_ips, rules, .. } = &inventory.remains;
    let mut lines: Vec<String> = floating_ips
        .iter()
        .map(|ip| format!("floating IP {} ({}) stays allocated", ip.id, ip.name))
        .collect();
    if !rules.is_empty() {
        let groups: Vec<String> =
            rules.iter().map(|(group, rules)| format!("{} in {group}", rules.len())).collect();
        lines.push(format!(
            "Kuryr's security group rules stay ({}); the run ends with the commands to remove them",
            groups.join(", ")
        ));
    }
    lines.extend(router_stays(inventory).into_iter().chain(left_alone(inventory)));
    lines
}

/// The router, if only Kuryr uses it.
pub(super) fn router_to_delete(inventory: &KuryrInventory) -> Option<CloudObjectRef> {
    let router = inventory.router.as_ref()?;
    router
        .stays
        .is_none()
        .then(|| CloudObjectRef { id: router.id.clone(), name: router.name.clone() })
}

pub(super) fn router_stays(inventory: &KuryrInventory) -> Option<String> {
    let router = inventory.router.as_ref()?;
    Some(format!("router {} ({}) stays: {}", router.id, router.name, router.stays.as_ref()?))
}

pub(super) fn left_alone(inventory: &KuryrInventory) -> impl Iterator<Item = String> {
    inventory.not_ours.iter().map(|line| format!("{line}; it is not deleted"))
}
