//! The applications of the scenario `busy`: teams that share a cluster, and mind their own business.
//!
//! Some of their workloads are broken from the start, some can't survive the loss of a pod, and some
//! start slowly. The teams deploy, scale and break things at any hour. Nothing here depends on what a
//! node runs, so no failure is the fault of an update. None of these workloads has a PDB, since one
//! that fails under a PDB holds a drain, and does need a person. The shares are a model.

use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

use super::applications::{deploy, redeploy, scale};
use super::informer::ChangeSet;
use super::pod_faults::PodFault;
use super::{Controller, ReconcileContext};
use crate::clock::minutes;
use crate::rng::Rng;
use crate::scenario::{AffectedPods, ContainerProbe, PodFailure};

const WORKERS_PER_TEAM: usize = 3;
const APPLICATIONS: [&str; 6] = ["frontend", "backend", "queue", "reports", "admin", "db"];
/// The one that is a StatefulSet.
const STATEFUL: &str = "db";
/// More than half of all workloads have one pod.
const REPLICAS: [usize; 11] = [1, 1, 1, 1, 1, 1, 2, 2, 2, 3, 6];
/// Minutes between two events of one team.
const GAP: Range<f64> = 120.0..360.0;
/// Minutes between two outages of a service that several teams use.
const SHARED_OUTAGE_GAP: Range<f64> = 720.0..2160.0;
const TEAMS_PER_SHARED_SERVICE: usize = 4;

/// Idle until the fault `busy` wakes it.
pub struct Tenants {
    rng: Rng,
    /// The workloads that are looked after, by team. Empty until it has begun.
    teams: Vec<Vec<Application>>,
    events: Vec<(DateTime<Utc>, TenantEvent)>,
}

#[derive(Clone)]
struct Application {
    workload: String,
    replicas: usize,
    probe: ContainerProbe,
}

enum TenantEvent {
    /// Something happens in the team with this number.
    OfTeam(usize),
    /// A sound revision replaces the broken one of this workload.
    Repair(String),
    SharedOutage,
}

impl Controller for Tenants {
    fn name(&self) -> &'static str {
        "tenants"
    }

    fn concerns(&self, _: &ChangeSet) -> bool {
        false
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if self.teams.is_empty() {
            self.begin(cx);
        }
        for (at, event) in std::mem::take(&mut self.events) {
            match event {
                event if at > cx.now => self.events.push((at, event)),
                TenantEvent::OfTeam(team) => {
                    self.play_event(cx, team);
                    self.plan(cx, GAP, TenantEvent::OfTeam(team));
                }
                TenantEvent::Repair(workload) => redeploy(cx, &workload, None),
                TenantEvent::SharedOutage => {
                    self.lose_shared_service(cx);
                    self.plan(cx, SHARED_OUTAGE_GAP, TenantEvent::SharedOutage);
                }
            }
        }
        self.events.iter().map(|(at, _)| *at).min()
    }
}

impl Tenants {
    pub fn new(rng: Rng) -> Self {
        Self { rng, teams: vec![], events: vec![] }
    }

    fn begin(&mut self, cx: &mut ReconcileContext<'_>) {
        for team in 0..cx.shared.shape.workers().div_ceil(WORKERS_PER_TEAM) {
            let applications = APPLICATIONS
                .iter()
                .filter_map(|name| self.add_application(cx, team, name))
                .collect();
            self.teams.push(applications);
            self.plan(cx, 0.0..GAP.end, TenantEvent::OfTeam(team));
        }
        self.plan(cx, 0.0..SHARED_OUTAGE_GAP.end, TenantEvent::SharedOutage);
    }

    /// Returns it unless its team has forgotten it.
    fn add_application(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        team: usize,
        name: &str,
    ) -> Option<Application> {
        let workload = format!("team-{team}/{name}");
        let replicas = *self.pick(&REPLICAS)?;
        let (probe, start) = match self.rng.range(0..100) {
            0..50 => (ContainerProbe::None, None),
            50..80 => (ContainerProbe::Readiness, None),
            80..90 => (ContainerProbe::Readiness, Some(2.0..12.0)),
            _ => (ContainerProbe::Startup, Some(3.0..18.0)),
        };
        deploy(cx, &workload, replicas, name == STATEFUL, probe);
        let now = cx.now;
        // The first pods stand for those that have run for weeks.
        let of_later_pods = |how| PodFault {
            on: AffectedPods::NewPods,
            ..PodFault::new(&workload, how, now + TimeDelta::minutes(1))
        };
        if let Some(start) = start {
            let slow = PodFault {
                pod_age: Some(self.minutes_in(start)),
                ..of_later_pods(PodFailure::Unready)
            };
            slow.begin(cx);
        }
        let defect = match self.rng.range(0..100) {
            0..3 => PodFault::new(&workload, PodFailure::Crash, now),
            3..5 => PodFault::new(&workload, PodFailure::ImagePull, now),
            // Its image, its password or its Secret has gone since its pods started.
            5 => of_later_pods(PodFailure::ImagePull),
            6 => of_later_pods(PodFailure::Crash),
            7 => of_later_pods(PodFailure::NoVolume),
            _ => {
                return Some(Application { workload, replicas, probe });
            }
        };
        defect.begin(cx);
        None
    }

    fn play_event(&mut self, cx: &mut ReconcileContext<'_>, team: usize) {
        let applications = self.teams[team].clone();
        let Some(application) = self.pick(&applications) else {
            return;
        };
        let workload = &application.workload;
        match self.rng.range(0..100) {
            0..50 => redeploy(cx, workload, None),
            50..60 => {
                let failures = [PodFailure::ImagePull, failure_of(application)];
                redeploy(cx, workload, self.pick(&failures).copied());
                self.plan(cx, 10.0..180.0, TenantEvent::Repair(workload.clone()));
            }
            60..78 => {
                let factor = self.pick(&[0, 1, 1, 2]).copied().unwrap_or(1);
                scale(cx, workload, application.replicas * factor);
            }
            // One pod runs out of memory for a while.
            78..90 => {
                let fault = PodFault {
                    pods: Some(1),
                    until: Some(cx.now + self.minutes_in(1.0..30.0)),
                    ..PodFault::new(workload, PodFailure::Crash, cx.now)
                };
                fault.begin(cx);
            }
            // For some hours, each new pod of the team waits for the autoscaler.
            90..96 => {
                let fault = PodFault {
                    pod_age: Some(self.minutes_in(4.0..15.0)),
                    until: Some(cx.now + self.minutes_in(60.0..240.0)),
                    ..PodFault::new(&format!("team-{team}/*"), PodFailure::NoRoom, cx.now)
                };
                fault.begin(cx);
            }
            // The team's database is away.
            _ => {
                let until = cx.now + self.minutes_in(5.0..60.0);
                for application in &applications {
                    lose_dependency(cx, application, until);
                }
            }
        }
    }

    /// One workload in each of several teams fails for the same time.
    fn lose_shared_service(&mut self, cx: &mut ReconcileContext<'_>) {
        let until = cx.now + self.minutes_in(10.0..45.0);
        let teams = self.teams.clone();
        for _ in 0..TEAMS_PER_SHARED_SERVICE {
            if let Some(application) = self.pick(&teams).and_then(|team| self.pick(team)) {
                lose_dependency(cx, application, until);
            }
        }
    }

    fn plan(&mut self, cx: &ReconcileContext<'_>, after: Range<f64>, event: TenantEvent) {
        let at = cx.now + self.minutes_in(after);
        self.events.push((at, event));
    }

    fn minutes_in(&mut self, range: Range<f64>) -> TimeDelta {
        minutes(range.start + self.rng.uniform() * (range.end - range.start))
    }

    fn pick<'a, T>(&mut self, from: &'a [T]) -> Option<&'a T> {
        from.get(usize::try_from(self.rng.range(0..from.len() as u64)).ok()?)
    }
}

fn lose_dependency(cx: &mut ReconcileContext<'_>, application: &Application, until: DateTime<Utc>) {
    let fault = PodFault {
        until: Some(until),
        ..PodFault::new(&application.workload, failure_of(application), cx.now)
    };
    fault.begin(cx);
}

/// An application without a probe can show that it is unwell only by exiting.
fn failure_of(application: &Application) -> PodFailure {
    match application.probe {
        ContainerProbe::None => PodFailure::Crash,
        ContainerProbe::Readiness | ContainerProbe::Startup => PodFailure::Unready,
    }
}
