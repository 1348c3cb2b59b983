//! What the vendor's playbook does to a RHEL node.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;
use windlass_sim_common::controllers::drains::cordon;
use windlass_sim_common::controllers::hosts::Host;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::rhel_boot::RhelPackages;
use windlass_sim_common::controllers::systems::find_release;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{annotation, node_ready, text};
use windlass_sim_common::world::nodes::install;
use windlass_sim_common::world::rhel::{is_rhel, pool_of};

use super::drain::Drain;
use super::update::make_schedulable;
use crate::rhel::{PLAYBOOK, PlaybookEnd, PlaybookFault, RUN, RhelHosts};

/// Gathering facts, and the first hook.
const START_SECONDS: u64 = 30;
const INSTALL_SECONDS: std::ops::Range<u64> = 240..420;
const PULL_SECONDS: u64 = 240;
const POLL_SECONDS: u64 = 20;
/// How long the playbook waits for the host to boot, and then again for its node to be ready.
const PATIENCE: TimeDelta = TimeDelta::minutes(10);
const NO_PACKAGES: PlaybookEnd = PlaybookEnd::Failed("Unable to install the packages");

pub struct Playbooks {
    rng: Rng,
    hosts: RhelHosts,
    running: BTreeMap<String, HostUpgrade>,
}

/// The playbook on one host.
struct HostUpgrade {
    task: PlaybookTask,
    due: DateTime<Utc>,
    fault: Option<PlaybookFault>,
}

#[derive(Clone, Copy)]
enum PlaybookTask {
    Cordon,
    Drain(Drain),
    Install,
    /// Between the packages and the reboot, with a kubelet that has started.
    Pull,
    /// Until when the host may stay off.
    Boot(DateTime<Utc>),
    /// Until when its node may stay not ready.
    Ready(DateTime<Utc>),
}

impl Playbooks {
    pub fn new(rng: Rng, hosts: RhelHosts) -> Self {
        Self { rng, hosts, running: BTreeMap::new() }
    }

    /// Returns the next task and the seconds until it, or how the run ends.
    fn step(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        node: &str,
        upgrade: &HostUpgrade,
    ) -> Result<(PlaybookTask, u64), PlaybookEnd> {
        let object = cx.informer.nodes.get(node);
        let object = object.ok_or(PlaybookEnd::Unreachable)?;
        let is_off = matches!(cx.shared.hosts.get(node), Some(Host::Down(it)) if it.is_off());
        let record = |kind| cx.store.note_disruption(kind, node, pool_of(object), Cause::Playbook);
        match (upgrade.task, upgrade.fault) {
            (PlaybookTask::Cordon | PlaybookTask::Install, _) if is_off => {
                Err(PlaybookEnd::Unreachable)
            }
            (_, Some(PlaybookFault::Unreachable)) => Err(PlaybookEnd::Unreachable),
            (_, Some(PlaybookFault::LocalBecome)) => {
                Err(PlaybookEnd::Failed("'dict object' has no attribute 'stdout'"))
            }
            (_, Some(PlaybookFault::SkipsWork)) => Err(PlaybookEnd::Succeeded),
            (PlaybookTask::Cordon, _) => {
                // A node that is not ready is out of service already.
                if node_ready(object) {
                    record(Kind::Drain);
                }
                cordon(cx, node);
                Ok((PlaybookTask::Drain(Drain::new(cx.now)), 1))
            }
            (PlaybookTask::Drain(mut drain), _) => {
                // It has no time limit to report.
                drain.reported = true;
                if drain.request_evictions(cx, node) {
                    return Ok((PlaybookTask::Install, self.rng.range(INSTALL_SECONDS)));
                }
                let pause = (drain.next - cx.now).num_seconds().unsigned_abs();
                Ok((PlaybookTask::Drain(drain), pause))
            }
            (PlaybookTask::Install, Some(PlaybookFault::EarlyKubelet | PlaybookFault::Pull)) => {
                let release = self.newest_packages(cx, node);
                start_kubelet(cx, node, release.ok_or(NO_PACKAGES)?);
                Ok((PlaybookTask::Pull, PULL_SECONDS))
            }
            (PlaybookTask::Pull, Some(PlaybookFault::Pull)) => {
                Err(PlaybookEnd::Failed("Unable to pull the image"))
            }
            (PlaybookTask::Install | PlaybookTask::Pull, fault) => {
                let release = self
                    .newest_packages(cx, node)
                    .filter(|_| fault != Some(PlaybookFault::Packages))
                    .ok_or(NO_PACKAGES)?;
                record(Kind::Reboot);
                let packages = RhelPackages {
                    release: release.clone(),
                    kubelet_starts: fault != Some(PlaybookFault::Ready),
                };
                cx.shared.rhel.insert(node.to_owned(), packages);
                cx.shared.reboot(node, release, cx.now, &mut self.rng);
                Ok((PlaybookTask::Boot(cx.now + PATIENCE), POLL_SECONDS))
            }
            (PlaybookTask::Boot(_), _) if !is_off => {
                Ok((PlaybookTask::Ready(cx.now + PATIENCE), POLL_SECONDS))
            }
            (PlaybookTask::Ready(_), fault) if node_ready(object) => {
                cx.modify(&NODES, None, node, make_schedulable);
                Err(match fault {
                    Some(PlaybookFault::PostHook) => PlaybookEnd::Failed("The last hook failed"),
                    _ => PlaybookEnd::Succeeded,
                })
            }
            (task @ (PlaybookTask::Boot(limit) | PlaybookTask::Ready(limit)), _)
                if cx.now < limit =>
            {
                Ok((task, POLL_SECONDS))
            }
            (PlaybookTask::Boot(_), _) => Err(PlaybookEnd::Failed("The reboot timed out")),
            (PlaybookTask::Ready(_), _) => Err(PlaybookEnd::Failed("Node failed to report ready")),
        }
    }

    /// The newest patch of the minor release that the cluster desires, if the host can get it.
    fn newest_packages(&self, cx: &ReconcileContext<'_>, node: &str) -> Option<Release> {
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        let desired = find_release(cx, text(&version, "/status/desired/version"));
        let own = cx.shared.installed(cx.informer.nodes.get(node)?);
        if self.hosts.lacks_packages(node) && own.ordinal() != desired.ordinal() {
            return None;
        }
        let all = cx.shared.graph.releases.iter().chain([&desired]);
        all.filter(|release| release.ordinal() == desired.ordinal())
            .max_by_key(|release| release.semver())
            .cloned()
    }
}

/// systemd keeps restarting a kubelet that fails, so a new one runs without a reboot.
fn start_kubelet(cx: &mut ReconcileContext<'_>, node: &str, release: Release) {
    let boot = cx.shared.units.unreported_boot(node);
    cx.modify(&NODES, None, node, |it| {
        install(it, &release);
        if let Some(boot) = &boot {
            it["status"]["nodeInfo"]["bootID"] = json!(boot);
        }
    });
    let packages = RhelPackages { release, kubelet_starts: true };
    cx.shared.rhel.insert(node.to_owned(), packages);
    let host = Host::Starting { ready_at: cx.now };
    cx.shared.hosts.insert(node.to_owned(), host);
}

impl Controller for Playbooks {
    fn name(&self) -> &'static str {
        "playbooks"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for node in &cx.change_set.nodes {
            let object = cx.informer.nodes.get(node);
            if object.is_some_and(|it| annotation(it, PLAYBOOK) == RUN && is_rhel(it)) {
                self.hosts.show(node, "running");
                let upgrade = HostUpgrade {
                    task: PlaybookTask::Cordon,
                    due: cx.in_seconds(START_SECONDS),
                    fault: self.hosts.begin(node),
                };
                self.running.insert(node.clone(), upgrade);
            }
        }
        for (node, mut upgrade) in std::mem::take(&mut self.running) {
            if upgrade.due <= cx.now {
                match self.step(cx, &node, &upgrade) {
                    Ok((task, seconds)) => {
                        upgrade.task = task;
                        upgrade.due = cx.in_seconds(seconds);
                    }
                    Err(end) => {
                        self.hosts.finish(&node, end);
                        continue;
                    }
                }
            }
            self.running.insert(node, upgrade);
        }
        self.running.values().map(|upgrade| upgrade.due).min()
    }
}
