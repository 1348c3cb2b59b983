//! Connects virtual machines and nodes: power goes one way, boots and restarts the other.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::hosts::Host;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{MACHINES, MACHINESETS, NODES};
use windlass_sim_common::world::json::{annotate, name, text};
use windlass_sim_common::world::nodes::MACHINE_API;

use crate::objects::{INSTANCE_STATE, adopt_machine, adopt_node, machine_of};
use crate::{Power, Vcenter, Vm};

pub struct VirtualPower {
    vcenter: Vcenter,
    rng: Rng,
    /// By node.
    seen: BTreeMap<String, PowerSeen>,
}

#[derive(Default)]
struct PowerSeen {
    power_ons: u32,
    is_off: bool,
    /// The start of the node's last reboot.
    reboot: Option<DateTime<Utc>>,
}

impl VirtualPower {
    pub fn new(vcenter: Vcenter, rng: Rng) -> Self {
        Self { vcenter, rng, seen: BTreeMap::new() }
    }

    /// Returns whether the guest has restarted by itself.
    fn follow(&mut self, cx: &mut ReconcileContext<'_>, node: &Value, vm: &Vm) -> bool {
        let seen = self.seen.entry(vm.node.clone()).or_default();
        // Both ends of a power cycle may have passed since the last look.
        let was_started = std::mem::replace(&mut seen.power_ons, vm.power_ons) != vm.power_ons;
        let was_off = std::mem::replace(&mut seen.is_off, !vm.stays_on());
        let is_affected = seen.is_off || was_off || was_started;
        if is_affected {
            let rng = vm.stays_on().then_some(&mut self.rng);
            cx.shared.switch_power(node, cx.now, rng);
            let state = if vm.power == Power::On { "poweredOn" } else { "poweredOff" };
            cx.modify(&MACHINES, Some(MACHINE_API), &vm.name, |machine| {
                annotate(machine, INSTANCE_STATE, state);
            });
        }
        let reboot = match cx.shared.hosts.get(&vm.node) {
            Some(Host::Down(outage)) => outage.reboot_began(),
            Some(Host::Up | Host::Stranded | Host::Starting { .. }) | None => None,
        };
        std::mem::replace(&mut seen.reboot, reboot) != reboot && reboot.is_some() && !is_affected
    }
}

/// Gives the machines that a set has created its provider spec.
fn adopt_machines(cx: &ReconcileContext<'_>) {
    for machine in cx.store.list(&MACHINES) {
        let owner = text(&machine, "/metadata/ownerReferences/0/name");
        if machine["spec"]["providerSpec"].is_null()
            && let Some(set) = cx.store.get(&MACHINESETS, Some(MACHINE_API), owner)
        {
            let spec = set["spec"]["template"]["spec"]["providerSpec"].clone();
            cx.modify(&MACHINES, Some(MACHINE_API), name(&machine), |machine| {
                adopt_machine(machine, spec);
            });
        }
    }
}

impl Controller for VirtualPower {
    fn name(&self) -> &'static str {
        "power"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty() || change_set.of(&MACHINES)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if cx.change_set.of(&MACHINES) {
            adopt_machines(cx);
        }
        let vcenter = self.vcenter.clone();
        let mut state = vcenter.lock();
        let informer = cx.informer;
        for gone in cx.change_set.nodes.iter().filter(|it| !informer.nodes.contains_key(*it)) {
            state.remove_node(gone);
            self.seen.remove(gone);
        }
        for (node, object) in &informer.nodes {
            let Some(vm) = state.of_node(node) else {
                state.add_node(machine_of(object), node);
                cx.modify(&NODES, None, node, adopt_node);
                continue;
            };
            if self.follow(cx, object, vm) {
                state.note_restart(node);
            }
            let is_off = matches!(cx.shared.hosts.get(node), Some(Host::Down(it)) if it.is_off());
            state.note_guest(node, !is_off);
        }
        state.next_due()
    }
}
