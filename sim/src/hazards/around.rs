//! Hazards of what surrounds an update: alerts, the etcd backup and the pre-pull. F62 to F70.

use windlass_sim_common::scenario::{BackupFailure, MonitoringFailure, Scenario, When, WorldFault};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::pools::PINNED_IMAGES_SINCE;

use super::{Hazard, as_usual, of, on};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 62,
        title: "Prometheus evaluates no rules, so not even Watchdog fires",
        apply: as_usual,
        scenario: || monitoring(62, MonitoringFailure::NoAlerts, When::default()),
    },
    Hazard {
        number: 63,
        title: "the monitoring stack is unreachable",
        apply: as_usual,
        scenario: || monitoring(63, MonitoringFailure::Unreachable, When::default()),
    },
    Hazard {
        number: 64,
        title: "Alertmanager restarts and forgets its silences",
        apply: as_usual,
        scenario: || monitoring(64, MonitoringFailure::AlertmanagerRestarts, on(1, 20.0)),
    },
    Hazard {
        number: 65,
        title: "a critical platform alert fires during the rollout",
        apply: as_usual,
        scenario: || {
            let when = When { rollout: true, after_minutes: 5.0, ..When::default() };
            critical(65, "etcdMembersDown", "openshift-etcd", when, Some(90.0))
        },
    },
    Hazard {
        number: 66,
        title: "a tenant's critical alert fires all the time",
        apply: as_usual,
        scenario: || critical(66, "CheckoutDown", "shop-0", When::default(), None),
    },
    Hazard {
        number: 67,
        title: "an etcd snapshot is corrupt, and the backup script succeeds",
        apply: as_usual,
        scenario: || backup(67, BackupFailure::Corrupt, Some(1)),
    },
    Hazard {
        number: 68,
        title: "the control plane's disks have no room for a backup",
        apply: as_usual,
        scenario: || backup(68, BackupFailure::DiskFull, None),
    },
    Hazard {
        number: 69,
        title: "the copy of a backup breaks off",
        apply: as_usual,
        scenario: || backup(69, BackupFailure::ReadBreaksOff, Some(2)),
    },
    Hazard {
        number: 70,
        title: "a pinned image cannot be pulled, which degrades its pool",
        apply: |shape| {
            if ordinal(&parse(&shape.version)) < PINNED_IMAGES_SINCE {
                *shape = shape.clone().with_version("4.20.8");
            }
        },
        scenario: || {
            let fault =
                WorldFault::PullFails { when: When::default(), degrades_pool: true, minutes: None };
            of(70, vec![fault])
        },
    },
];

fn monitoring(number: u8, how: MonitoringFailure, when: When) -> Scenario {
    let minutes = None;
    of(number, vec![WorldFault::MonitoringFails { when, how, minutes }])
}

fn critical(number: u8, name: &str, namespace: &str, when: When, minutes: Option<f64>) -> Scenario {
    let fault = WorldFault::AlertFires {
        when,
        name: name.into(),
        severity: "critical".into(),
        namespace: namespace.into(),
        pending_minutes: 0.0,
        minutes,
    };
    of(number, vec![fault])
}

fn backup(number: u8, how: BackupFailure, times: Option<u32>) -> Scenario {
    let fault =
        WorldFault::BackupFails { when: When::default(), how, node: None, times, minutes: None };
    of(number, vec![fault])
}
