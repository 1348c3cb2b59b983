//! An update's settings other than its target: schedule, safeguards and preparation.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::backup::BackupSettings;
use windlass_activities::drain::PodDeletion;
use windlass_activities::hooks::StageKind;
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::openshift::health::HealthProbes;
use windlass_activities::openshift::max_unavailable::{PoolSizes, resized};
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::operators::OperatorSettings;
use windlass_activities::preflight::{AcceptedCheck, LongestStep, Preflight};
use windlass_activities::registry::RegistryAccess;
use windlass_activities::release::Minor;
use windlass_activities::update::canary::{CanarySpec, Wave};
use windlass_activities::update::credentials::CredentialsSpec;
use windlass_activities::update::prepull::UNPIN_TIME;
use windlass_activities::update::rhel::{RhelSettings, playbook_time};
use windlass_activities::vsphere::HardwareGoal;
use windlass_activities::windows::{Blackout, Calendar};
use windlass_cluster::PoolName;
use windlass_engine::Timestamp;

use crate::run::Extras;
use crate::steps::rounds::RoundNeeds;

/// The settings of an update. An absent one keeps the behaviour from before it existed, so that old
/// runs replay.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub struct UpdateSettings {
    /// When disruptive steps may begin; at any time if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    /// The longest window, as computed by the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_window_seconds: Option<u64>,
    /// Step durations from the plan; the model's defaults if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimates: Option<Estimates>,
    /// The nodes to update and observe first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanarySpec>,
    /// How to prepare cloud credentials before each minor release; not checked if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<CredentialsSpec>,
    /// Extra health checks before each disruptive step.
    #[serde(skip_serializing_if = "HealthProbes::is_empty")]
    pub probes: HealthProbes,
    /// Layered products that the user updates after each hop.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub layered: Vec<String>,
    /// The risks of conditional updates that were accepted, by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
    /// Overrides the cluster's update service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream: Option<String>,
    /// Saved graph files, used instead of the update service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<String>,
    /// How this machine reads the mirror registry.
    #[serde(skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
    /// Whether certificates and pause ages are watched while pools are paused.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deadlines: bool,
    /// Blocking checks that the user accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    /// Pools that an earlier run of the same journal left paused: this run takes them over.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_paused: Vec<PoolName>,
    /// Canary waves that an earlier run left: this run takes them over, and forms no others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_waves: Vec<Wave>,
    /// Whether an earlier run has left its admission policy: this run takes it over.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub left_guard: bool,
    /// Whether the run pauses new pools, accounts for every reboot, and has tickets where it can.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub guards_cluster: bool,
    /// Whether it does without those tickets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_enforce_pause: bool,
    /// Whether an admission policy must hold the pools.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub enforce_pause: bool,
    /// Whether it does so with tickets. Earlier releases refused the unpause instead.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tickets: bool,
    /// Whether pools roll round by round, and health checks work in between. Before 0.8, a run without
    /// windows unpaused each pool as a whole.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rounds: bool,
    /// False in a run that was planned before 0.8, whose plan and hooks say that it unpauses a pool.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub chooses_nodes: bool,
    /// How many nodes of a pool may be down at once during its rollout: `3` or `10%`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub max_unavailable: PoolSizes,
    /// Whether the infra and storage pools roll beside the others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub side_by_side: bool,
    /// Whether the pools stay paused at the end, for the next change. Only with `--to current`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_paused: bool,
    /// What to do about OLM's operators; only `layered` counts if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operators: Option<OperatorSettings>,
    /// The channels and ranges of the operators, as the plan showed them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub planned: BTreeMap<String, String>,
    /// Where etcd is saved before each hop and at the end; nowhere if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_backup: Option<BackupSettings>,
    /// The virtual hardware that the nodes get with their reboots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vsphere_hardware: Option<HardwareGoal>,
    /// Whether the nodes pull the images of each release ahead of its window.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub prepull: bool,
    /// The pods that may be deleted when they block a drain; none if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_blocking_pods: Option<PodDeletion>,
    /// How RHEL nodes get the vendor's playbook; absent if the plan found none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rhel: Option<RhelSettings>,
    #[serde(skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
}

/// An option that a run has taken from the run that it continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InheritedOption {
    Windows,
    Alerts,
    Workloads,
    Probes,
    Waves,
    EtcdBackup,
    Rhel,
    Prepull,
    Operators,
    Hooks,
}

impl InheritedOption {
    pub fn label(self) -> &'static str {
        match self {
            Self::Windows => "windows",
            Self::Alerts => "alert options",
            Self::Workloads => "workload options",
            Self::Probes => "probes",
            Self::Waves => "waves",
            Self::EtcdBackup => "etcd backups",
            Self::Rhel => "RHEL inventory",
            Self::Prepull => "pre-pull",
            Self::Operators => "operators",
            Self::Hooks => "hooks",
        }
    }
}

impl UpdateSettings {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Fills in what was left out from the update that this one continues. Returns what it took.
    pub fn inherit(&mut self, earlier: &Self) -> Vec<InheritedOption> {
        // Every field is named, so that a new option does not compile until this is decided for it.
        let Self {
            probes,
            canary,
            etcd_backup,
            rhel,
            prepull,
            operators,
            // The runner inherits these, in the same way for all workflows.
            windows: _,
            extras: _,
            // These are given again, or found by the plan.
            longest_window_seconds: _,
            estimates: _,
            credentials: _,
            layered: _,
            accepted_risks: _,
            upstream: _,
            graphs: _,
            registry: _,
            deadlines: _,
            accepted_checks: _,
            delete_blocking_pods: _,
            left_paused: _,
            left_waves: _,
            left_guard: _,
            guards_cluster: _,
            no_enforce_pause: _,
            enforce_pause: _,
            tickets: _,
            rounds: _,
            chooses_nodes: _,
            max_unavailable: _,
            side_by_side: _,
            keep_paused: _,
            planned: _,
            vsphere_hardware: _,
        } = earlier;
        let mut taken = Vec::new();
        if self.probes.is_empty() && !probes.is_empty() {
            self.probes.clone_from(probes);
            taken.push(InheritedOption::Probes);
        }
        if self.canary.is_none() && canary.is_some() {
            self.canary.clone_from(canary);
            taken.push(InheritedOption::Waves);
        }
        if self.etcd_backup.is_none() && etcd_backup.is_some() {
            self.etcd_backup.clone_from(etcd_backup);
            taken.push(InheritedOption::EtcdBackup);
        }
        if self.rhel.is_none() && rhel.iter().any(|it| it.inventory.is_some()) {
            self.rhel.clone_from(rhel);
            taken.push(InheritedOption::Rhel);
        }
        if !self.prepull && *prepull {
            self.prepull = true;
            taken.push(InheritedOption::Prepull);
        }
        if self.operators.is_none() && operators.iter().any(is_chosen) {
            self.operators.clone_from(operators);
            taken.push(InheritedOption::Operators);
        }
        taken
    }

    pub fn updates_operators(&self) -> bool {
        self.operators.as_ref().is_some_and(|it| it.update)
    }

    /// Whether the run can't go on without an admission policy.
    pub(crate) fn requires_guard(&self) -> bool {
        self.enforce_pause || self.left_guard
    }

    /// The checks to run before any change.
    pub fn preflight(&self, target: Minor, pause_days: u32, now: Timestamp) -> Preflight {
        let longest_step = self.windows.as_ref().map(|_| LongestStep {
            name: "update the control plane".to_owned(),
            p90_seconds: self.estimates().hop.p90_seconds + self.hop_lead().as_secs(),
        });
        Preflight {
            accepted_risks: self.accepted_risks.clone(),
            accepted_checks: self.accepted_checks.clone(),
            left_paused: self.left_paused.clone(),
            enforce_pause: self.enforce_pause,
            backs_up: self.etcd_backup.is_some(),
            updates_operators: self.updates_operators(),
            updates_rhel: self.rhel.is_some(),
            max_unavailable: self.max_unavailable.clone(),
            side_by_side: self.side_by_side,
            delete_blocking_pods: self.delete_blocking_pods.clone(),
            window_seconds: self.longest_window_seconds,
            longest_step,
            prometheus: self.probes.prometheus.clone(),
            alerts: self.extras.alerts.clone(),
            blackout: self
                .windows
                .as_ref()
                .and_then(|calendar| calendar.blackout_at(now))
                .map(Blackout::to_string),
            ..Preflight::new(target, pause_days)
        }
    }

    /// What a hop needs of its window before its health check.
    pub(crate) fn hop_lead(&self) -> Duration {
        let backup = self.etcd_backup.as_ref().map(BackupSettings::needs);
        backup.unwrap_or_default() + UNPIN_TIME * u32::from(self.prepull)
    }

    pub(crate) fn estimates(&self) -> Estimates {
        self.estimates.clone().unwrap_or_default()
    }

    /// What must be left of a window for the playbook on one RHEL node.
    pub(crate) fn playbook_needs(&self) -> Duration {
        Duration::from_secs(playbook_time(self.estimates().node).p90_seconds)
    }

    /// The pools as they will be during their rollouts.
    pub(crate) fn resized(&self, pools: Vec<PoolState>) -> Vec<PoolState> {
        resized(&self.max_unavailable, pools)
    }

    /// What must be left of a window for a round in a pool of so many nodes.
    pub(crate) fn round_needs(&self, nodes: u32) -> RoundNeeds {
        RoundNeeds::new(&self.estimates(), self.longest_window_seconds, nodes)
    }

    /// What rules out `--side-by-side`, if anything does. Each of these follows one pool at a time.
    pub fn needs_one_pool(&self) -> Option<&'static str> {
        let mut hooks = self.extras.hooks.all.iter();
        let has_hooks = hooks.any(|it| [StageKind::Pool, StageKind::Step].contains(&it.stage));
        [
            (has_hooks, "hooks around a pool or a step"),
            (!self.probes.is_empty(), "--probes"),
            (self.rhel.is_some(), "RHEL nodes"),
            (self.vsphere_hardware.is_some(), "--vsphere-hardware"),
            (self.delete_blocking_pods.is_some(), "--delete-blocking-pods"),
        ]
        .into_iter()
        .find_map(|(applies, what)| applies.then_some(what))
    }

    /// What a pool's rollout is called, as in "the window to …".
    pub(crate) fn rollout_of(&self, pool: &PoolName) -> String {
        let verb = if self.chooses_nodes { "update" } else { "unpause" };
        format!("{verb} pool {pool}")
    }
}

/// A plan fills in the default settings by itself, so only others are a person's choice.
fn is_chosen(operators: &OperatorSettings) -> bool {
    *operators != OperatorSettings::default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_update_inherits_only_what_it_leaves_out_and_no_acceptance() {
        let earlier = json!({
            "prepull": true,
            "etcd_backup": {"dir": "old"},
            "operators": {},
            "accepted_risks": ["SlowDrains"],
        });
        let earlier: UpdateSettings = serde_json::from_value(earlier).unwrap();
        let given = json!({"etcd_backup": {"dir": "new"}});
        let mut settings: UpdateSettings = serde_json::from_value(given).unwrap();
        let expected = UpdateSettings { prepull: true, ..settings.clone() };
        assert_eq!(settings.inherit(&earlier), [InheritedOption::Prepull]);
        assert_eq!(settings, expected);
    }

    #[test]
    fn what_follows_one_pool_rules_out_two_lanes() {
        let hook = |stage| {
            let work = json!({"action": {"command": {"program": "true"}},
                "expect_seconds": 1, "timeout_seconds": 1});
            let hook = json!({"name": "a", "point": "before", "stage": stage, "work": work});
            json!({"extras": {"hooks": {"all": [hook]}}})
        };
        for (given, refused) in [
            (json!({"prepull": true}), None),
            (hook("window"), None),
            (hook("pool"), Some("hooks around a pool or a step")),
            (hook("step"), Some("hooks around a pool or a step")),
            (json!({"probes": {"prometheus": {"url": "https://a"}}}), Some("--probes")),
            (json!({"rhel": {}}), Some("RHEL nodes")),
        ] {
            let settings: UpdateSettings = serde_json::from_value(given).unwrap();
            assert_eq!(settings.needs_one_pool(), refused);
        }
    }

    #[test]
    fn preflight_includes_alerts_windows_and_blackout() {
        let windows = json!({
            "zone": "UTC",
            "slots": [{"days": ["sat"], "from": "22:00", "until": "06:00"}],
            "blackouts": [{"day": "2026-12-24", "reason": "shops"}],
        });
        let settings: UpdateSettings =
            serde_json::from_value(json!({"windows": windows, "longest_window_seconds": 28800,
            "probes": {"prometheus": {"url": "https://prometheus.example.com"}}}))
            .unwrap();
        // Noon of 24 December 2026, and of the day before.
        let noon = 1_798_113_600;
        let day_before = 1_798_027_200;
        let check = |settings: &UpdateSettings, seconds: i64| {
            settings.preflight(
                "4.18".parse().unwrap(),
                14,
                Timestamp::from_micros(seconds * 1_000_000),
            )
        };
        let before = check(&settings, day_before);
        assert_eq!(before.prometheus.as_ref(), settings.probes.prometheus.as_ref());
        assert!(before.prometheus.is_some() && before.longest_step.is_some());
        assert_eq!((before.window_seconds, before.blackout.as_deref()), (Some(28800), None));
        assert_eq!(check(&settings, noon).blackout.as_deref(), Some("2026-12-24 (shops)"));
        let plain = check(&UpdateSettings::default(), noon);
        assert_eq!(plain, Preflight::new("4.18".parse().unwrap(), 14));
    }
}
