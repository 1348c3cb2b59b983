//! Where a story plays: the workflow with its options, the clusters, and how it is started.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, NaiveDate, NaiveTime, TimeDelta, Utc};
use clap::{FromArgMatches as _, Subcommand as _};
use serde_json::{Map, Value, json};
use windlass_apply::procedure::Procedure;
use windlass_judge::{Hours, Start, Window};
use windlass_rehearsal::sim::workflows::adapt;
use windlass_sim::mirror::MIRROR;
use windlass_sim::shape::Timing;
use windlass_sim::vsphere::SERVER;
use windlass_sim::{ClusterShape, Rng};
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE};

use super::draw::{pick, weighted};
use super::machine::context;

/// A Monday afternoon, so that a blackout of the first day costs only some hours.
pub(super) fn epoch() -> DateTime<Utc> {
    "2025-11-03T16:00:00Z".parse().unwrap()
}

/// The name in the file, and so of the fleet.
pub(super) const NAME: &str = "work";

/// The ConfigMap that the hook `balancer` patches, in the namespace `default`.
pub(super) const BALANCER: &str = "balancer";

/// An option without its dashes, and its value; that of a flag is empty.
type Choice = (&'static str, &'static str);

#[derive(Debug)]
pub(super) struct Workflow {
    pub(super) name: &'static str,
    needed: &'static [Choice],
    optional: &'static [Choice],
}

const fn workflow(
    name: &'static str,
    needed: &'static [Choice],
    optional: &'static [Choice],
) -> Workflow {
    Workflow { name, needed, optional }
}

const OF_UPDATES: &[Choice] =
    &[("alerts", "block"), ("silence", ""), ("max-unavailable", "worker=2"), ("canary", "30%")];
pub(super) const GUARD: Choice = ("enforce-pause", "");
pub(super) const NO_GUARD: Choice = ("no-enforce-pause", "");
/// `Trouble::NewPdb` is in the first of these namespaces.
pub(super) const DELETE_PODS: Choice = ("delete-blocking-pods", "legacy");
pub(super) const DELETE_OTHER_PODS: Choice = (DELETE_PODS.0, "shop");
const SIDE_BY_SIDE: Choice = ("side-by-side", "");
const HOP: Choice = ("expect-hop", "80m");
const SHOP: Choice = ("cluster", "clusters/shop");
const LEAVES: Choice = ("node", "control-plane-2");

/// Every workflow, with how often it is drawn.
#[rustfmt::skip]
pub(super) static WORKFLOWS: &[(u64, Workflow)] = &[
    (26, workflow(CLUSTER_UPDATE, &[("to", "latest"), HOP], OF_UPDATES)),
    (8, workflow(EUS_UPDATE, &[("to", "4.18"), HOP], OF_UPDATES)),
    (4, workflow("vsphere-hardware", &[("to", "19"), ("vcenter", SERVER)], &[])),
    (1, workflow("release-mirror", &[("to", "4.18"), ("registry", MIRROR)], &[])),
    (3, workflow("sdn-to-ovn", &[], &[("live", "")])),
    (2, workflow("ovn-to-sdn", &[], &[("live", "")])),
    (2, workflow("kuryr-to-ovn", &[], &[])),
    (1, workflow("ovn-central-add", &[("node", "worker-0")], &[])),
    (3, workflow("ovn-central-remove", &[LEAVES], &[])),
    (2, workflow("ovn-central-replace", &[LEAVES, ("with", "worker-0")], &[("add-first", "")])),
    (2, workflow("hosted-update", &[SHOP, ("to", "4.18")], &[("pools", "all")])),
    (2, workflow("hosted-config", &[SHOP], &[])),
    (2, workflow("hosted-restart", &[SHOP], &[])),
    (2, workflow("hosted-pool-replace", &[("cluster", "clusters/web"), ("pool", "web-a"), ("upgrade-type", "InPlace")], &[])),
    (2, workflow("hosted-etcd-replace", &[SHOP, ("member", "etcd-2")], &[])),
    (4, workflow("hosted-etcd-restore", &[SHOP], &[])),
    (1, workflow("hosted-backup", &[SHOP], &[])),
    (2, workflow("hosted-restore", &[SHOP, ("from", "nightly")], &[])),
    (3, workflow("hosted-move", &[SHOP, ("to-context", "target")], &[])),
];

/// A part of the runs of `cluster-update`.
static CHANGES: Workflow = workflow(CLUSTER_UPDATE, &[("to", "current")], OF_UPDATES);
const KEEP_PAUSED: Choice = ("keep-paused", "");

const HOSTED_CHANGE: &str = "\
apiVersion: machineconfiguration.openshift.io/v1
kind: KubeletConfig
metadata: {name: max-pods}
spec: {kubeletConfig: {maxPods: 500}}
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Launch {
    Start,
    /// `apply`, with a file for one cluster.
    File,
    /// `apply`, with a file for this many clusters.
    Fleet(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replica {
    InCluster,
    InDirectory { is_required: bool },
}

/// Hooks that act in the cluster, since a program would run on real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hook {
    /// A Job before the run.
    Ticket,
    /// A patch for each window.
    Balancer,
    /// A Job before each disruptive step.
    Announce,
}

/// Windows in UTC, several each day.
#[derive(Clone, Copy, Debug)]
pub(super) struct Windows {
    pub(super) first_hour: u32,
    pub(super) every: u32,
    pub(super) hours: u32,
}

impl Windows {
    fn each(self) -> impl Iterator<Item = (NaiveTime, NaiveTime)> {
        let time = |hour: u32| NaiveTime::from_hms_opt(hour % 24, 0, 0).unwrap();
        let opens = (0..24 / self.every).map(move |nth| self.first_hour + nth * self.every);
        opens.map(move |hour| (time(hour), time(hour + self.hours)))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) workflow: &'static Workflow,
    pub(super) options: Vec<Choice>,
    pub(super) begins_at: DateTime<Utc>,
    pub(super) launch: Launch,
    pub(super) is_served: bool,
    /// Whether the start approves all gates of the plan.
    pub(super) approves_all: bool,
    pub(super) windows: Option<Windows>,
    pub(super) hooks: Vec<Hook>,
    pub(super) replica: Replica,
    /// As for `--pools`.
    pub(super) pools: &'static str,
    /// Whether there is also a pool without nodes.
    pub(super) has_empty_pool: bool,
}

pub(super) const SIMPLEST_POOLS: &str = "worker=3";
const WITH_SIDE_POOL: &str = "worker=2,infra=1";

impl Setting {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let workflows: Vec<_> = WORKFLOWS.iter().map(|(share, it)| (*share, it)).collect();
        let mut workflow = weighted(rng, &workflows);
        // With numbers of their own, the other seeds keep their stories.
        let mut own = rng.fork("changes");
        let rolls_changes = workflow.name == CLUSTER_UPDATE && own.chance(0.15);
        if rolls_changes {
            workflow = &CHANGES;
        }
        let is_update = is_update(workflow);
        let fleets = if is_update { 3 } else { 1 };
        let launches = [
            (4, Launch::Start),
            (3, Launch::File),
            (fleets, Launch::Fleet(1)),
            (1, Launch::Fleet(2)),
        ];
        let (every, hours) = if is_update { pick(rng, &[(3, 2), (4, 2), (6, 3)]) } else { (8, 6) };
        let windows = Windows { first_hour: pick(rng, &[15, 16, 17, 17, 18]), every, hours };
        let mut options = workflow.optional.to_vec();
        options.retain(|_| rng.chance(0.15));
        options.extend((rolls_changes && own.chance(0.3)).then_some(KEEP_PAUSED));
        let mut hooks = vec![Hook::Ticket, Hook::Balancer, Hook::Announce];
        let share = pick(rng, &[0.0, 0.6, 1.0]);
        hooks.retain(|_| rng.chance(share));
        let replicas = [
            (6, Replica::InCluster),
            (1, Replica::InDirectory { is_required: false }),
            (1, Replica::InDirectory { is_required: true }),
        ];
        let pools = [SIMPLEST_POOLS, SIMPLEST_POOLS, WITH_SIDE_POOL];
        Self {
            workflow,
            options,
            begins_at: epoch(),
            launch: weighted(rng, &launches),
            is_served: rng.chance(if is_update { 0.5 } else { 0.3 }),
            approves_all: rng.chance(if is_update { 0.35 } else { 0.15 }),
            windows: rng.chance(if is_update { 0.8 } else { 0.4 }).then_some(windows),
            hooks,
            replica: weighted(rng, &replicas),
            pools: pick(rng, if is_update { &pools } else { &pools[..1] }),
            has_empty_pool: is_update && rng.chance(0.5),
        }
    }

    /// Gives some updates with a side pool two lanes. This comes after all other options and hooks
    /// are drawn, since some of them refuse the switch.
    pub(super) fn draw_lanes(&mut self, rng: &Rng) {
        let is_refused = self.rolls_changes()
            || self.hooks.contains(&Hook::Announce)
            || self.options.iter().any(|it| it.0 == DELETE_PODS.0);
        if self.pools == WITH_SIDE_POOL && !is_refused && rng.fork("lanes").chance(0.7) {
            self.options.push(SIDE_BY_SIDE);
        }
    }

    pub(super) fn has_lanes(&self) -> bool {
        self.options.contains(&SIDE_BY_SIDE)
    }

    pub(super) fn is_update(&self) -> bool {
        is_update(self.workflow)
    }

    pub(super) fn rolls_changes(&self) -> bool {
        self.workflow.needed == CHANGES.needed
    }

    pub(super) fn is_fleet(&self) -> bool {
        matches!(self.launch, Launch::Fleet(_))
    }

    pub(super) fn clusters(&self) -> usize {
        match self.launch {
            Launch::Start | Launch::File => 1,
            Launch::Fleet(clusters) => clusters,
        }
    }

    /// A small, quick cluster for the workflow.
    pub(super) fn shape(&self, seed: u64) -> ClusterShape {
        let shape = ClusterShape {
            seed,
            workloads_per_node: 0,
            // Only a dead node stays away for so long. With less, a slow boot would cost a machine.
            health_check_minutes: Some(600),
            timing: Timing {
                operators_minutes: 8.0,
                write_minutes: 1.0,
                reboot_minutes: 2.0,
                ..Timing::default()
            },
            ..ClusterShape::default()
        };
        let mut shape = shape.with_pools(self.pools).unwrap();
        // An EUS update starts without admission policies, and gets them with its first hop.
        if self.workflow.name == CLUSTER_UPDATE && self.options.contains(&GUARD) {
            shape = shape.with_version("4.18.4");
        }
        let needed = self.workflow.needed.iter();
        let words = needed.map(|(name, value)| format!("--{name}={value}"));
        let words = ["windlass", self.workflow.name].map(str::to_owned).into_iter().chain(words);
        let parser = Procedure::augment_subcommands(clap::Command::new("windlass"));
        let matches = parser.try_get_matches_from(words).unwrap();
        adapt(&Procedure::from_arg_matches(&matches).unwrap(), &mut shape);
        shape
    }

    /// The calendar as the person means it.
    pub(super) fn hours(&self, blackouts: &[NaiveDate]) -> Option<Hours> {
        let windows = self.windows?.each();
        let mut hours = Hours::utc(windows.map(|(from, to)| Window::daily(from, to)).collect());
        hours.blackouts = blackouts.iter().map(|day| (*day, *day)).collect();
        Some(hours)
    }

    pub(super) fn start(&self, blackouts: &[NaiveDate]) -> Start {
        let hosted = self.workflow.needed.iter().find(|(name, _)| *name == "cluster");
        let mut deletes_pods = BTreeMap::new();
        if let Some((_, namespace)) = self.options.iter().find(|it| it.0 == DELETE_PODS.0) {
            deletes_pods.insert((*namespace).to_owned(), TimeDelta::minutes(30));
        }
        Start {
            deletes_pods,
            hosted: hosted.map(|(_, name)| name.trim_start_matches("clusters/").to_owned()),
            hours: self.hours(blackouts),
            rounds: self.is_update(),
            side_by_side: self.has_lanes(),
            ..Start::of(self.workflow.name)
        }
    }

    /// The files that the options name.
    pub(super) fn files(&self) -> Vec<(&'static str, String)> {
        let hook = |hook: &Hook| {
            let job = json!({"namespace": "default", "image": "registry.example.com/tools"});
            match hook {
                Hook::Ticket => json!({"name": "ticket", "before": "run", "job": job}),
                Hook::Announce => json!({"name": "announce", "before": "step", "job": job}),
                Hook::Balancer => json!({"name": BALANCER, "before": "window", "patch": {
                    "api_version": "v1", "resource": "configmaps", "namespace": "default",
                    "name": BALANCER, "set": {"data": {"member": "out"}},
                }}),
            }
        };
        let mut files = Vec::new();
        if !self.hooks.is_empty() {
            let hooks: Vec<Value> = self.hooks.iter().map(hook).collect();
            files.push(("hooks", json!({"hooks": hooks}).to_string()));
        }
        if self.workflow.name == windlass_workflows::HOSTED_CONFIG {
            files.push(("changes", HOSTED_CHANGE.to_owned()));
        }
        files
    }

    fn all_options(&self, dir: &Path, blackouts: &[NaiveDate]) -> Vec<(&'static str, String)> {
        let chosen = self.workflow.needed.iter().chain(&self.options);
        let mut all: Vec<_> = chosen.map(|(name, it)| (*name, (*it).to_owned())).collect();
        for (from, to) in self.windows.into_iter().flat_map(Windows::each) {
            let [from, to] = [from, to].map(|time| time.format("%H:%M"));
            all.push(("window", format!("daily {from}-{to} UTC")));
        }
        all.extend(blackouts.iter().map(|day| ("blackout", blackout(*day))));
        for (name, _) in self.files() {
            all.push((name, format!("{}/{name}.yaml", dir.display())));
        }
        all
    }

    /// The workflow and its options on a command line.
    pub(super) fn arguments(&self, dir: &Path, blackouts: &[NaiveDate]) -> Vec<String> {
        let mut words = vec![self.workflow.name.to_owned()];
        for (name, value) in self.all_options(dir, blackouts) {
            words.push(format!("--{name}"));
            if !value.is_empty() {
                words.push(value);
            }
        }
        words
    }

    /// The file for `apply`.
    pub(super) fn file(&self, dir: &Path, blackouts: &[NaiveDate]) -> String {
        let mut options = Map::new();
        for (name, value) in self.all_options(dir, blackouts) {
            if ["window", "blackout"].contains(&name) {
                let list = options.entry(name).or_insert_with(|| json!([]));
                list.as_array_mut().unwrap().push(value.into());
            } else if value.is_empty() {
                options.insert(name.to_owned(), true.into());
            } else {
                options.insert(name.to_owned(), value.into());
            }
        }
        let workflow = self.workflow.name;
        let mut file = json!({"name": NAME, "reason": "CHG-1", "workflow": workflow});
        file["options"] = options.into();
        if self.approves_all {
            file["approve"] = json!(["*"]);
        }
        if self.is_fleet() {
            let contexts: Vec<String> = (0..self.clusters()).map(context).collect();
            file["clusters"] = json!([{"contexts": contexts}]);
            file["strategy"] = json!({"maxFailures": 1});
        }
        file.to_string()
    }
}

pub(super) fn blackout(day: NaiveDate) -> String {
    format!("{day}..{day} freeze")
}

fn is_update(workflow: &Workflow) -> bool {
    [CLUSTER_UPDATE, EUS_UPDATE].contains(&workflow.name)
}
