//! The scripted faults of a scenario and the state of each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;

use super::host_states::KubeletOutage;
use super::pod_faults::PodFault;
use crate::clock::minutes;
use crate::scenario::{FaultLog, PayloadFailure, When, WorldFault};

/// The file that an added machine config writes.
pub(super) const ADDED_FILE: &str = "/etc/sysctl.d/99-added.conf";

/// A node that a fault has kept down for so long is dead, even if it would return one day.
const GIVEN_UP_AFTER: TimeDelta = TimeDelta::hours(2);

/// All scripted faults and their states.
#[derive(Debug)]
pub struct FaultSchedule {
    pub(super) slots: Vec<(WorldFault, FaultPhase)>,
    pub log: FaultLog,
    pub(super) deleted: BTreeSet<String>,
    /// The nodes that the autoscaler is emptying.
    pub(super) unneeded: BTreeSet<String>,
    /// The names that the next nodes to join take over.
    pub(super) kept_names: VecDeque<String>,
    /// The failures of pods that have begun, oldest first.
    pub(super) of_pods: Vec<PodFault>,
    /// How many reboots each `NodesDie` has seen, by its place in the script.
    reboots_seen: BTreeMap<usize, usize>,
}

/// The scripted outcome of a reboot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScriptedReboot {
    AsUsual,
    BackAt(DateTime<Utc>),
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultPhase {
    Waiting,
    Active { until: Option<DateTime<Utc>> },
    Over,
}

impl FaultSchedule {
    pub(super) fn new(faults: Vec<WorldFault>, log: FaultLog) -> Self {
        Self {
            log,
            slots: faults.into_iter().map(|fault| (fault, FaultPhase::Waiting)).collect(),
            deleted: BTreeSet::new(),
            unneeded: BTreeSet::new(),
            kept_names: VecDeque::new(),
            of_pods: vec![],
            reboots_seen: BTreeMap::new(),
        }
    }

    /// Adds a fault to the initial script.
    pub(super) fn add(&mut self, fault: WorldFault) {
        self.slots.push((fault, FaultPhase::Waiting));
    }

    /// Records a machine that the scenario deleted.
    pub(super) fn note_deleted(&mut self, machine: &str) {
        self.deleted.insert(machine.to_owned());
    }

    /// Whether the scenario deleted this machine.
    pub(super) fn deleted(&self, machine: &str) -> bool {
        self.deleted.contains(machine)
    }

    fn active(&mut self) -> impl Iterator<Item = &mut (WorldFault, FaultPhase)> {
        self.slots.iter_mut().filter(|(_, state)| matches!(state, FaultPhase::Active { .. }))
    }

    /// The scripted outcome of a reboot that starts now.
    pub(super) fn reboot(&mut self, node: &str, now: DateTime<Utc>) -> ScriptedReboot {
        let found = self.active().find_map(|(fault, state)| {
            let WorldFault::NodeStuck { node: stuck, minutes: scripted, .. } = fault else {
                return None;
            };
            (node_name(stuck) == node).then(|| {
                *state = FaultPhase::Over;
                scripted.map_or(ScriptedReboot::Never, |m| ScriptedReboot::BackAt(now + minutes(m)))
            })
        });
        found.unwrap_or(ScriptedReboot::AsUsual)
    }

    /// Schedules the death of a worker that the maintenance has just rebooted, if it is to die.
    /// `elapsed` is the time since the start of the simulation.
    pub(super) fn note_update(&mut self, node: &str, elapsed: TimeDelta) {
        let mut death = None;
        for (index, slot) in self.slots.iter().enumerate() {
            let (
                WorldFault::NodesDie { after_minutes, skip, count, off_minutes, .. },
                FaultPhase::Active { .. },
            ) = slot
            else {
                continue;
            };
            let seen = self.reboots_seen.entry(index).or_default();
            if *seen >= *skip && count.is_none_or(|count| *seen - skip < count) {
                death = Some(WorldFault::NodeOff {
                    when: When {
                        after_minutes: elapsed.as_seconds_f64() / 60.0 + after_minutes,
                        ..When::default()
                    },
                    node: node.to_owned(),
                    minutes: *off_minutes,
                });
            }
            *seen += 1;
        }
        if let Some(death) = death {
            self.add(death);
        }
    }

    /// Whether a fault has killed the node, so that a health check is right to replace it. A node
    /// that is only slow to boot is not dead, and neither is one that the maintenance keeps down.
    pub(super) fn has_killed(
        &self,
        node: &str,
        outage: &KubeletOutage,
        now: DateTime<Utc>,
    ) -> bool {
        let is_long = now - outage.since >= GIVEN_UP_AFTER;
        let is_reboot = outage.reboot_began().is_some();
        self.slots.iter().any(|(fault, state)| {
            if fault.parameters().node.is_none_or(|it| node_name(it) != node) {
                return false;
            }
            if matches!(fault, WorldFault::NodeStuck { .. }) {
                return *state == FaultPhase::Over && is_reboot && is_long;
            }
            let is_outage = matches!(
                fault,
                WorldFault::NodeOff { .. }
                    | WorldFault::NodeSilent { .. }
                    | WorldFault::KubeletDown { .. }
            );
            is_outage
                && matches!(state, FaultPhase::Active { .. })
                && !is_reboot
                && (is_long || outage.back_at.is_none())
        })
    }

    /// The slowdown of an operator update that starts now.
    pub fn slowness(&mut self, operator: &str) -> (f64, TimeDelta) {
        let mut factor = 1.0;
        let mut extra = TimeDelta::zero();
        for (fault, state) in self.active() {
            if let WorldFault::EtcdSlow { factor: slow, .. } = fault {
                factor *= slow.max(1.0);
            } else if let WorldFault::OperatorSlow { operator: slow, minutes: more, .. } = fault
                && slow == operator
            {
                extra += minutes(*more);
                *state = FaultPhase::Over;
            }
        }
        (factor, extra)
    }

    /// Why a release cannot be loaded now.
    pub fn refusal(&mut self, version: &str, now: DateTime<Utc>) -> Option<PayloadFailure> {
        self.active().find_map(|(fault, state)| {
            let WorldFault::UpdateRefused { reason, version: only, minutes: scripted, .. } = fault
            else {
                return None;
            };
            if only.as_ref().is_some_and(|v| v != version) {
                return None;
            }
            // The first attempt starts the timer; a later one may find it expired.
            match (*state, *scripted) {
                (FaultPhase::Active { until: Some(until) }, _) if until <= now => {
                    *state = FaultPhase::Over;
                    return None;
                }
                (FaultPhase::Active { until: None }, Some(m)) => {
                    *state = FaultPhase::Active { until: Some(now + minutes(m)) }
                }
                (FaultPhase::Waiting | FaultPhase::Active { .. } | FaultPhase::Over, _) => {}
            }
            Some(*reason)
        })
    }

    /// Whether a freshly booted node is scripted to reboot again. Consumes the fault.
    pub(super) fn boots_again(&mut self, node: &str) -> bool {
        let found = self
            .active()
            .find(|(fault, _)| matches!(fault, WorldFault::NodeRebootsTwice { node: twice, .. } if node_name(twice) == node));
        found.map(|(_, state)| *state = FaultPhase::Over).is_some()
    }

    /// Whether the pods of a node freshly booted into another plugin are scripted to have no
    /// network. Consumes the fault.
    pub(super) fn strands_pods(&mut self, node: &str) -> bool {
        let found = self
            .active()
            .find(|(fault, _)| matches!(fault, WorldFault::PodsStranded { node: named, .. } if node_name(named) == node));
        found.map(|(_, state)| *state = FaultPhase::Over).is_some()
    }

    /// Whether the API server is scripted to be down now.
    pub(super) fn api_away(&self) -> bool {
        self.slots.iter().any(|(fault, state)| {
            matches!((fault, state), (WorldFault::ApiAway { .. }, FaultPhase::Active { .. }))
        })
    }

    /// Whether a service on this node is scripted to fail now when it is restarted.
    pub fn fails_service(&self, node: &str) -> bool {
        self.slots.iter().any(|(fault, state)| {
            matches!(state, FaultPhase::Active { .. })
                && matches!(fault, WorldFault::ServiceFails { node: named, .. } if node_name(named) == node)
        })
    }

    /// Whether an operator is scripted to be degraded now.
    pub fn degraded(&self, operator: &str) -> bool {
        self.slots.iter().any(|(fault, state)| {
            matches!(state, FaultPhase::Active { .. })
                && matches!(fault, WorldFault::OperatorDegraded { operator: o, .. } if o == operator)
        })
    }
}

/// Whether two rendered configs differ only in files from machine configs that a scenario added.
pub fn differ_by_script(old: &Value, new: &Value) -> bool {
    let without = |rendered: &Value| {
        let mut spec = rendered["spec"].clone();
        if let Some(files) = spec.pointer_mut("/config/storage/files").and_then(Value::as_array_mut)
        {
            files.retain(|file| file["path"] != ADDED_FILE);
        }
        spec
    };
    old["spec"] != new["spec"] && without(old) == without(new)
}

/// Resolves a script's node reference: `worker/0` is the pool's first node.
pub(super) fn node_name(text: &str) -> String {
    text.replacen('/', "-", 1)
}
