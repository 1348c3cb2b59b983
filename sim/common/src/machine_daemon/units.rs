//! Transient systemd units on the nodes. Only reboot units have any effect.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::containers::Output;

/// The systemd state of every node.
#[derive(Debug, Default)]
pub struct Units {
    armed: Mutex<BTreeMap<String, BTreeMap<String, RebootUnit>>>,
    /// Nodes that are off or booting.
    off: Mutex<BTreeSet<String>>,
    /// Boot time of each host that has rebooted.
    boots: Mutex<BTreeMap<String, DateTime<Utc>>>,
    /// Boot ID of each host whose kubelet has not started, and so has not reported it.
    unreported: Mutex<BTreeMap<String, String>>,
    /// Notified when a timer is armed.
    pub changed: Notify,
}

/// A timer that reboots its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RebootUnit {
    /// When it elapses.
    pub(crate) due: DateTime<Utc>,
    /// The boot it applies to; any if `None`.
    pub(crate) boot_id: Option<String>,
    /// Whether it forces the reboot, bypassing the OS.
    pub(crate) hard: bool,
}

/// A power cycle by the cloud. Unless it is hard, the OS gets a shutdown request first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerCycle {
    pub node: String,
    /// Whether to skip the OS shutdown.
    pub hard: bool,
}

/// The unit representing `shutdown -r`; only one exists at a time.
const SHUTDOWN: &str = "systemd-shutdownd";

/// The unit representing a power cycle by the cloud.
const POWER: &str = "power cycle";

impl Units {
    /// `systemd-run --unit=NAME --on-active=SECONDS … /bin/sh -c SCRIPT`.
    pub(super) fn arm(&self, node: &str, arguments: &[&str], now: DateTime<Utc>) -> Output {
        let option = |name: &str| arguments.iter().find_map(|word| word.strip_prefix(name));
        let seconds =
            option("--on-active=").and_then(|text| text.trim_end_matches('s').parse::<i64>().ok());
        let (Some(unit), Some(seconds), Some(script)) =
            (option("--unit="), seconds, arguments.last())
        else {
            return Output::failed(1, "Command line to execute required.\n");
        };
        if !script.contains("systemctl reboot") {
            return Output::success(format!("Running timer as unit: {unit}.timer\n"));
        }
        let mut armed = self.armed.lock();
        let units = armed.entry(node.to_owned()).or_default();
        if units.contains_key(unit) {
            let text = format!(
                "Failed to start transient timer unit: Unit {unit}.timer was already loaded or \
                 has a fragment file.\n"
            );
            return Output::failed(1, text);
        }
        units.insert(
            unit.to_owned(),
            RebootUnit {
                due: now + TimeDelta::seconds(seconds),
                boot_id: named_boot(script),
                hard: false,
            },
        );
        drop(armed);
        self.changed.notify_one();
        Output {
            stderr: format!(
                "Running timer as unit: {unit}.timer\nWill run service as unit: {unit}.service\n"
            )
            .into_bytes(),
            ..Output::default()
        }
    }

    /// `shutdown -r +1`.
    pub(super) fn schedule_shutdown(&self, node: &str, now: DateTime<Utc>) {
        let unit = RebootUnit { due: now + TimeDelta::seconds(60), boot_id: None, hard: false };
        self.armed.lock().entry(node.to_owned()).or_default().insert(SHUTDOWN.to_owned(), unit);
        self.changed.notify_one();
    }

    /// Reboots a machine through its cloud.
    pub fn power_cycle(&self, cycle: &PowerCycle, now: DateTime<Utc>) {
        let due = now + TimeDelta::seconds(if cycle.hard { 1 } else { 5 });
        let unit = RebootUnit { due, boot_id: None, hard: cycle.hard };
        self.armed.lock().entry(cycle.node.clone()).or_default().insert(POWER.to_owned(), unit);
        self.changed.notify_one();
    }

    /// Whether this timer is pending on a node.
    pub(super) fn is_armed(&self, node: &str, unit: &str) -> bool {
        self.armed
            .lock()
            .get(node)
            .is_some_and(|units| units.contains_key(unit.trim_end_matches(".timer")))
    }

    /// Takes the timers that have elapsed, each with its node.
    pub(crate) fn take_due(&self, now: DateTime<Utc>) -> Vec<(String, RebootUnit)> {
        let mut due = vec![];
        for (node, units) in self.armed.lock().iter_mut() {
            let elapsed: BTreeSet<String> = units
                .iter()
                .filter(|(_, unit)| unit.due <= now)
                .map(|(name, _)| name.clone())
                .collect();
            due.extend(
                elapsed
                    .iter()
                    .filter_map(|name| units.remove(name))
                    .map(|unit| (node.clone(), unit)),
            );
        }
        due
    }

    /// When the next one elapses.
    pub(crate) fn next_due(&self) -> Option<DateTime<Utc>> {
        self.armed.lock().values().flat_map(BTreeMap::values).map(|unit| unit.due).min()
    }

    /// Replaces the set of nodes that are off or booting.
    pub(crate) fn note_off(&self, nodes: BTreeSet<String>) {
        *self.off.lock() = nodes;
    }

    /// Whether a node is off or booting.
    pub fn is_off(&self, node: &str) -> bool {
        self.off.lock().contains(node)
    }

    /// Records a boot, which clears transient units.
    pub(crate) fn boot(&self, node: &str, at: DateTime<Utc>) {
        self.armed.lock().remove(node);
        self.boots.lock().insert(node.to_owned(), at);
    }

    /// Notes the ID of a host's latest boot, or `None` if its node shows it.
    pub(crate) fn set_unreported_boot(&self, node: &str, id: Option<String>) {
        let mut all = self.unreported.lock();
        all.remove(node);
        all.extend(id.map(|id| (node.to_owned(), id)));
    }

    pub fn unreported_boot(&self, node: &str) -> Option<String> {
        let all = self.unreported.lock();
        all.get(node).cloned()
    }

    /// A host's boot time, if it has rebooted.
    pub(super) fn runs_since(&self, node: &str) -> Option<DateTime<Utc>> {
        self.boots.lock().get(node).copied()
    }
}

/// The boot id that a script checks for, if any.
fn named_boot(script: &str) -> Option<String> {
    let is_boot_id =
        |word: &&str| word.len() == 36 && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    script.split(['"', '\'', ' ']).find(is_boot_id).map(str::to_owned)
}
