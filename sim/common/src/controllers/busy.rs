//! The scenario `busy`: ordinary life, none of which needs a person.
//!
//! Nodes come and go, and a run may take weeks. So its faults are drawn while the cluster runs.

use std::collections::BTreeSet;
use std::ops::Range;

use chrono::{DateTime, Utc};

use super::informer::ChangeSet;
use super::node_facts::NodeFacts;
use super::{Controller, ReconcileContext};
use crate::clock::minutes;
use crate::rng::Rng;
use crate::scenario::{MonitoringFailure, Pressure, When, WorldFault};
use crate::store::resources::{CLUSTERVERSIONS, MACHINECONFIGPOOLS};
use crate::world::json::text;
use crate::world::shape::{ARBITER, PoolShape};

/// A time that has passed.
const NOW: When =
    When { update: None, switched: false, rollout: false, changed: false, after_minutes: 0.0 };

/// Minutes between two events, so that each kind comes about three times a day.
const GAP: Range<f64> = 20.0..60.0;
/// Minutes that a large server takes to boot.
const MASTER_BOOT: Range<f64> = 14.0..19.0;
/// Minutes of a blip. A health check replaces a node after five.
const BLIP: Range<f64> = 1.0..4.0;
const WORKERS_PER_VM_HOST: usize = 15;
/// They take about 20 minutes to leave.
const VMS_PER_HOST: u8 = 18;
/// Minutes that the cluster's one large VM takes to migrate.
const LARGE_VM_MIGRATION: Range<f64> = 12.0..20.0;
/// A smaller pool has no room for the pods of another node.
const ROOMY_POOL: usize = 3;

#[derive(Clone, Copy)]
enum Event {
    ScaleUp,
    ScaleDown,
    MachineVanishes,
    NodeBlip,
    PassingPods,
    MemoryPressure,
    OperatorBlip(&'static str),
    PatchRelease,
    TenantAlert,
    MonitoringOutage,
    ApiOutage,
}

const EVENTS: [Event; 13] = [
    Event::ScaleUp,
    Event::ScaleDown,
    Event::MachineVanishes,
    Event::NodeBlip,
    Event::PassingPods,
    Event::MemoryPressure,
    Event::OperatorBlip("authentication"),
    Event::OperatorBlip("console"),
    Event::OperatorBlip("monitoring"),
    Event::PatchRelease,
    Event::TenantAlert,
    Event::MonitoringOutage,
    Event::ApiOutage,
];

/// Idle until the fault `busy` wakes it.
pub struct Busy {
    rng: Rng,
    next_at: Option<DateTime<Utc>>,
    /// Each event happens once before any is repeated.
    deck: Vec<Event>,
    /// The updates whose control-plane nodes have been slowed.
    hops: usize,
    /// The nodes that are leaving, or have something lasting; no event picks them.
    taken: BTreeSet<String>,
    /// The pools that have their strict PDB.
    guarded: BTreeSet<String>,
    has_cordoned: bool,
}

impl Controller for Busy {
    fn name(&self) -> &'static str {
        "busy"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        self.next_at.is_some()
            && (change_set.of(&MACHINECONFIGPOOLS) || change_set.of(&CLUSTERVERSIONS))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let mut faults = match self.next_at {
            None => self.begin(cx),
            Some(at) if at <= cx.now => self.next_event(cx).unwrap_or_default(),
            Some(_) => vec![],
        };
        let is_due = self.next_at.is_none_or(|at| at <= cx.now);
        if is_due {
            self.next_at = Some(cx.now + minutes(self.between(GAP)));
        }
        faults.extend(self.slow_masters(cx));
        for pool in worker_pools(cx) {
            // The PDB comes at once, and the cordon with a later event.
            if is_due || !self.guarded.contains(&pool.name) {
                faults.extend(self.on_finished_node(cx, &pool.name));
            }
        }
        for fault in faults {
            cx.shared.faults.add(fault);
            cx.shared.wake("disruptions");
        }
        self.next_at
    }
}

impl Busy {
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            next_at: None,
            deck: vec![],
            hops: 0,
            taken: BTreeSet::new(),
            guarded: BTreeSet::new(),
            has_cordoned: false,
        }
    }

    /// What is there from the start.
    fn begin(&mut self, cx: &ReconcileContext<'_>) -> Vec<WorldFault> {
        let mut faults = vec![alert(
            "AlertmanagerReceiversNotConfigured",
            "warning",
            "openshift-monitoring",
            None,
        )];
        for _ in 0..cx.shared.shape.workers().div_ceil(WORKERS_PER_VM_HOST) {
            if let Some(node) = self.idle_worker(cx, ROOMY_POOL) {
                self.taken.insert(node.clone());
                faults.push(WorldFault::VmsStarted {
                    when: NOW,
                    node,
                    count: VMS_PER_HOST,
                    migration_minutes: None,
                });
            }
        }
        if let Some(node) = self.idle_worker(cx, ROOMY_POOL) {
            self.taken.insert(node.clone());
            faults.push(WorldFault::VmsStarted {
                when: NOW,
                node,
                count: 1,
                migration_minutes: Some(self.between(LARGE_VM_MIGRATION)),
            });
        }
        faults
    }

    /// `None` if the cluster has nothing that the event could happen to.
    fn next_event(&mut self, cx: &ReconcileContext<'_>) -> Option<Vec<WorldFault>> {
        if self.deck.is_empty() {
            self.deck = EVENTS.to_vec();
        }
        let when = NOW;
        let fault = match draw(&mut self.rng, &mut self.deck)? {
            Event::ScaleUp => WorldFault::ScaledUp { when, node: self.idle_worker(cx, 1)? },
            Event::ScaleDown => WorldFault::ScaledDown { when, node: self.leaving_worker(cx)? },
            Event::MachineVanishes => {
                WorldFault::MachineDeleted { when, node: self.leaving_worker(cx)? }
            }
            Event::NodeBlip => WorldFault::NodeSilent {
                when,
                node: self.idle_worker(cx, 1)?,
                minutes: Some(self.between(BLIP)),
            },
            Event::PassingPods => WorldFault::PodsStarted {
                when,
                node: self.idle_worker(cx, 1)?,
                minutes: Some(self.between(60.0..480.0)),
            },
            Event::MemoryPressure => return self.memory_pressure(cx),
            Event::OperatorBlip(operator) => WorldFault::OperatorDegraded {
                when,
                operator: operator.to_owned(),
                reason: "UnavailablePod".to_owned(),
                message: "one of its pods is not ready".to_owned(),
                minutes: Some(self.between(BLIP)),
            },
            Event::PatchRelease => {
                WorldFault::ReleasePublished { when, version: self.next_patch(cx)? }
            }
            Event::TenantAlert => {
                alert("CheckoutErrors", "critical", "shop-0", Some(self.between(30.0..240.0)))
            }
            Event::MonitoringOutage => WorldFault::MonitoringFails {
                when,
                how: MonitoringFailure::Unreachable,
                minutes: Some(self.between(BLIP)),
            },
            Event::ApiOutage => WorldFault::ApiAway { when, minutes: self.between(0.5..2.0) },
        };
        Some(vec![fault])
    }

    fn memory_pressure(&mut self, cx: &ReconcileContext<'_>) -> Option<Vec<WorldFault>> {
        let node = self.idle_worker(cx, 1)?;
        let minutes = Some(self.between(10.0..40.0));
        Some(vec![
            WorldFault::NodePressure {
                when: NOW,
                node: node.clone(),
                of: Pressure::Memory,
                minutes,
            },
            WorldFault::SigningRequestPending { when: NOW, node, minutes },
        ])
    }

    fn next_patch(&mut self, cx: &ReconcileContext<'_>) -> Option<String> {
        let releases = &cx.shared.graph.releases;
        let minor = draw(&mut self.rng, &mut releases.iter().collect())?.ordinal();
        let family = releases.iter().filter(|it| it.ordinal() == minor);
        let mut version = family.max_by_key(|it| it.semver())?.semver();
        version.patch += 1;
        Some(version.to_string())
    }

    fn slow_masters(&mut self, cx: &ReconcileContext<'_>) -> Vec<WorldFault> {
        if self.hops == cx.shared.accepted.len() {
            return vec![];
        }
        self.hops = cx.shared.accepted.len();
        let masters = cx.informer.masters.iter();
        masters
            .map(|node| WorldFault::NodeStuck {
                when: NOW,
                node: node.clone(),
                minutes: Some(self.between(MASTER_BOOT)),
            })
            .collect()
    }

    /// A strict PDB on a pool's first updated node, and a cordon in the first updated pool. An earlier
    /// cordon would take a slot that the pool needs.
    fn on_finished_node(&mut self, cx: &ReconcileContext<'_>, pool: &str) -> Option<WorldFault> {
        if self.hops == 0 || (self.has_cordoned && self.guarded.contains(pool)) {
            return None;
        }
        if !cx.shared.ledger().pool_loads.iter().any(|it| it.pool == pool) {
            return None;
        }
        let object = cx.store.get(&MACHINECONFIGPOOLS, None, pool)?;
        let target = text(&object, "/spec/configuration/name");
        if self.guarded.contains(pool) && text(&object, "/status/configuration/name") != target {
            return None;
        }
        let mut finished = self.idle_nodes(cx, pool);
        // The playbook drains a RHEL node again.
        finished.retain(|node| *node.current_config == *target && !node.is_rhel);
        let node = draw(&mut self.rng, &mut finished)?.name.clone();
        self.taken.insert(node.clone());
        if self.guarded.insert(pool.to_owned()) {
            return Some(WorldFault::DrainBlocked { when: NOW, node, minutes: None });
        }
        self.has_cordoned = true;
        Some(WorldFault::NodeCordoned { when: NOW, node, minutes: None })
    }

    fn leaving_worker(&mut self, cx: &ReconcileContext<'_>) -> Option<String> {
        let node = self.idle_worker(cx, ROOMY_POOL)?;
        self.taken.insert(node.clone());
        Some(node)
    }

    /// A node of the largest pool, if that has so many to choose from.
    fn idle_worker(&mut self, cx: &ReconcileContext<'_>, least: usize) -> Option<String> {
        let pool = worker_pools(cx).max_by_key(|pool| pool.nodes)?;
        let mut nodes = self.idle_nodes(cx, &pool.name);
        if nodes.len() < least {
            return None;
        }
        draw(&mut self.rng, &mut nodes).map(|node| node.name.clone())
    }

    fn idle_nodes<'a>(&self, cx: &ReconcileContext<'a>, pool: &str) -> Vec<&'a NodeFacts> {
        let stem = format!("rendered-{pool}");
        let nodes = cx.informer.facts.values().map(AsRef::<NodeFacts>::as_ref);
        nodes
            .filter(|node| node.current_config.rsplit_once('-').is_some_and(|(it, _)| it == stem))
            .filter(|node| {
                node.is_available()
                    && cx.shared.is_up(&node.name)
                    && !self.taken.contains(&node.name)
            })
            .collect()
    }

    fn between(&mut self, range: Range<f64>) -> f64 {
        range.start + self.rng.uniform() * (range.end - range.start)
    }
}

fn worker_pools<'a>(cx: &'a ReconcileContext<'_>) -> impl Iterator<Item = &'a PoolShape> {
    cx.shared.shape.pools.iter().filter(|it| it.name != ARBITER)
}

fn draw<T>(rng: &mut Rng, from: &mut Vec<T>) -> Option<T> {
    let index = usize::try_from(rng.range(0..from.len() as u64)).ok()?;
    (index < from.len()).then(|| from.swap_remove(index))
}

fn alert(name: &str, severity: &str, namespace: &str, minutes: Option<f64>) -> WorldFault {
    WorldFault::AlertFires {
        when: NOW,
        name: name.to_owned(),
        severity: severity.to_owned(),
        namespace: namespace.to_owned(),
        pending_minutes: 0.0,
        minutes,
    }
}
