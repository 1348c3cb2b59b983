//! Resolves an update, and checks everything that would stop it half-way.

use std::time::Duration;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::NodePool;
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::path::{HostedPath, HostedPathQuery, RETRIEVED, add_retrieval};
use crate::card::{ActivityOptions, ClusterActivity, Planning, card};
use crate::hosted::checks::HostedCheck;
use crate::hosted::health::not_upgradeable;
use crate::hosted::limits;
use crate::hosted::pools::drains::{DrainObstacles, NodeFate};
use crate::hosted::pools::observation::is_held;
use crate::hosted::pools::{HeldPool, NodePoolSummary, RolloutStyle};
use crate::hosted::readiness::cluster::FORCE_UPGRADE;
use crate::hosted::readiness::facts::{MachineFacts, PlaneFacts};
use crate::hosted::readiness::pools::SpareNeed;
use crate::hosted::readiness::{cluster, management, pools};
use crate::hosted::state::HostedObservation;
use crate::hosted::target::HostedRef;
use crate::parse;
use crate::preflight::{Check, CheckFindings, PlanFindings};
use crate::rbac::{Permission, READ_GRAPH, READ_VERSION};
use crate::update::release::{Minor, Release};

/// The API documents two minor releases. Newer operators tolerate a third, without support.
const MAX_SKEW: u64 = 2;

/// A shorter limit cuts off ordinary drains.
const SHORT_DRAIN_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolChoice {
    /// Smallest first.
    #[default]
    All,
    /// In this order; may be empty.
    Only(Vec<String>),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckHostedUpdate {
    pub cluster: HostedRef,
    pub query: HostedPathQuery,
    pub pools: PoolChoice,
    /// Whether the run updates the multicluster engine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub updates_engine: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateFindings {
    pub findings: PlanFindings,
    /// Absent if there is none; a check then says why.
    pub path: Option<HostedPath>,
    /// The release image in the HostedCluster's spec, which may be a tag.
    pub image: String,
    /// The pools to update, in order.
    pub pools: Vec<NodePoolSummary>,
    /// The pools that stay behind the control plane.
    pub left_behind: Vec<String>,
    /// Whether the hosted API answers.
    pub with_api: bool,
    pub single_replica: bool,
    /// The image that a force-upgrade-to annotation names.
    pub forced: Option<String>,
    /// The pools that stay paused until they get their own release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldPool>,
}

impl Activity for CheckHostedUpdate {
    const NAME: ActivityName = ActivityName::new("check-hosted-update");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = UpdateFindings;

    fn summary(&self) -> String {
        format!(
            "check whether {} is ready for the update to {}",
            self.cluster, self.query.to
        )
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateFindings, ActivityError> {
        let mut plane = Box::pin(PlaneFacts::read(&cx, &self.cluster, true)).await?;
        if let Some(guest) = plane.state.guest.objects() {
            add_retrieval(&mut plane.state.hosted, &guest.api).await?;
        }
        let state = &plane.state;
        let chosen = self.chosen(state)?;
        let machines = Box::pin(MachineFacts::read(cx.world(), state)).await?;
        let management = self.cluster.management(cx.world()).await?;
        let path = match HostedPath::current(state) {
            Ok(current) => Box::pin(self.query.resolve(&management, state, current)).await,
            Err(why) => Err(why),
        };
        let scope = UpdateScope::new(&plane, &machines, path, &chosen);
        Ok(UpdateFindings {
            findings: scope.findings(&self),
            image: state.hosted.spec.release.image.clone(),
            pools: scope
                .pools
                .iter()
                .map(|pool| NodePoolSummary::of(pool))
                .collect(),
            left_behind: scope
                .left_behind()
                .map(|pool| pool.name().to_owned())
                .collect(),
            with_api: state.guest.objects().is_some(),
            single_replica: state.hosted.is_single_replica(),
            forced: state.hosted.annotation(FORCE_UPGRADE).map(str::to_owned),
            held: scope.held(),
            path: scope.path.ok(),
        })
    }
}

impl ClusterActivity for CheckHostedUpdate {
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut UpdateFindings| &mut found.findings);
    card!();

    fn permissions() -> Vec<Permission> {
        let mut all = [
            &PlaneFacts::permissions(),
            MachineFacts::PERMISSIONS,
            READ_GRAPH,
        ]
        .concat();
        all.retain(|permission| *permission != READ_VERSION);
        all
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }
}

impl CheckHostedUpdate {
    fn chosen<'a>(&self, state: &'a HostedObservation) -> Result<Vec<&'a NodePool>, ActivityError> {
        let PoolChoice::Only(names) = &self.pools else {
            let mut all: Vec<&NodePool> = state.pools.iter().collect();
            all.sort_by_key(|pool| NodePoolSummary::of(pool).nodes);
            return Ok(all);
        };
        let find = |name: &String| {
            state.pools.iter().find(|pool| pool.name() == name).ok_or_else(|| {
                let known: Vec<&str> = state.pools.iter().map(NodePool::name).collect();
                let message = format!(
                    "hosted cluster {} has no node pool {name}; give --pools all, none, or some of \
                     {}",
                    self.cluster,
                    known.join(",")
                );
                ActivityError::permanent("no-pool", message)
            })
        };
        names.iter().map(find).collect()
    }
}

/// The facts, with the releases and pools that the run would change.
struct UpdateScope<'a> {
    plane: &'a PlaneFacts,
    state: &'a HostedObservation,
    machines: &'a MachineFacts,
    path: Result<HostedPath, String>,
    pools: Vec<&'a NodePool>,
}

fn version_of(pool: &NodePool) -> Option<Version> {
    pool.status.version.parse().ok()
}

fn is_behind(pool: &NodePool, target: &Release) -> bool {
    version_of(pool).is_none_or(|version| version < target.version)
}

/// Whether the pool was already asked for the release.
fn is_continued(pool: &NodePool, target: &Release) -> bool {
    pool.spec.release.image == target.image && !is_held(pool)
}

impl<'a> UpdateScope<'a> {
    fn new(
        plane: &'a PlaneFacts,
        machines: &'a MachineFacts,
        path: Result<HostedPath, String>,
        chosen: &[&'a NodePool],
    ) -> Self {
        let state = &plane.state;
        let mut pools = Vec::new();
        // Pools follow a completed release, and without nodes none completes.
        if let (Ok(path), true) = (&path, state.has_nodes()) {
            let target = path.target();
            pools.extend(chosen.iter().copied());
            // On the platform None, the version would change without any node being touched.
            pools.retain(|pool| is_behind(pool, target) && pool.spec.platform.kind != "None");
            pools.sort_by_key(|pool| !is_continued(pool, target));
        }
        Self {
            plane,
            state,
            machines,
            path,
            pools,
        }
    }

    fn is_chosen(&self, pool: &str) -> bool {
        self.pools.iter().any(|one| one.name() == pool)
    }

    fn left_behind(&self) -> impl Iterator<Item = &'a NodePool> {
        self.state.pools.iter().filter(|pool| {
            let path = self.path.as_ref();
            !self.is_chosen(pool.name()) && path.is_ok_and(|path| is_behind(pool, path.target()))
        })
    }

    fn findings(&self, asked: &CheckHostedUpdate) -> PlanFindings {
        let mut findings = PlanFindings::of(self.checks(&asked.query, asked.updates_engine))
            .fact("hosted cluster", self.plane.describe());
        let Ok(path) = &self.path else {
            return findings;
        };
        let releases = path.under_way.iter().chain(&path.hops);
        findings.releases = std::iter::once(&path.from)
            .chain(releases.clone())
            .map(Release::title)
            .collect();
        for release in releases {
            findings = findings.fact("release", format!("{} {}", release.version, release.image));
        }
        if let Some(channel) = &path.new_channel {
            findings = findings.fact("channel", channel.as_str());
        }
        for pool in self.pools.iter().map(|pool| NodePoolSummary::of(pool)) {
            findings.nodes += pool.nodes as usize;
            let text = format!("{} at {}: {}", pool.name, pool.version, pool.describe());
            findings = findings.fact("node pool", text);
        }
        for pool in self.held() {
            let until = if self.is_chosen(&pool.name) {
                "its gate"
            } else {
                "a later run updates it"
            };
            findings = findings.fact("paused", format!("node pool {}, until {until}", pool.name));
        }
        let images: Vec<String> = path
            .hops
            .iter()
            .map(|hop| format!("{} ({})", hop.version, hop.image))
            .collect();
        let names: Vec<&str> = self.pools.iter().map(|pool| pool.name()).collect();
        findings
            .pin("the list of releases", format!("[{}]", images.join(", ")))
            .pin("the list of node pools", format!("[{}]", names.join(", ")))
    }

    fn checks(&self, query: &HostedPathQuery, updates_engine: bool) -> Vec<Check> {
        let state = self.state;
        let path = self.path.as_ref().ok();
        let hops = path.map(|path| path.hops.as_slice()).unwrap_or_default();
        let unheld = self.pools.iter().filter(|pool| !is_held(pool));
        let names: Vec<&str> = unheld.map(|pool| pool.name()).collect();
        let continued: Vec<&str> = self
            .pools
            .iter()
            .filter(|pool| path.is_some_and(|path| is_continued(pool, path.target())))
            .map(|pool| pool.name())
            .collect();
        let is_at_rest = continued.is_empty() && path.is_none_or(|path| path.under_way.is_none());
        let upgradeable = state.hosted.condition("ClusterVersionUpgradeable");
        let is_asked = upgradeable.is_some_and(|one| one.reason == "AdminAckRequired")
            && state.guest.objects().is_some();
        let refusal = not_upgradeable(state)
            .filter(|_| !is_asked && path.is_some_and(HostedPath::leaves_minor));
        let mut checks = vec![
            management::supported(self.plane, hops, updates_engine),
            cluster::access(
                state,
                "if you accept this check, the run confirms no acknowledgements, pauses no node \
                 health checks, and sees no operators, nodes or PDBs",
            ),
            self.path_check(query),
            self.skew(),
            cluster::health(state, is_at_rest, refusal),
            cluster::leftovers(self.plane, &names, !hops.is_empty()),
            cluster::replicas(state),
            management::room(self.plane),
            pools::steady(state, self.machines, &continued),
            pools::drains(self.obstacles()),
            pools::remediation(self.machines),
            self.spare(&continued),
            management::operator(self.plane),
            management::images(state, hops),
            cluster::certificates(self.plane, false),
        ];
        checks.extend(self.proxy());
        checks
    }

    fn has_hops(&self) -> bool {
        self.path.as_ref().is_ok_and(|path| !path.hops.is_empty())
    }

    fn held(&self) -> Vec<HeldPool> {
        let state = self.state;
        let held = |pool| HeldPool::of(&state.hosted, pool, self.has_hops(), state.now);
        state.pools.iter().filter_map(held).collect()
    }

    /// P60. Behind a proxy, a node's configuration names an image of the control plane's release.
    fn proxy(&self) -> Option<Check> {
        let held = self.held();
        if held.is_empty() {
            return None;
        }
        let names = |is_chosen: bool| {
            let pools = held.iter().map(|pool| pool.name.as_str());
            let pools = pools.filter(|pool| self.is_chosen(pool) == is_chosen);
            Some(pools.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
        };
        let mut found = CheckFindings::default();
        found.warn([
            "behind spec.configuration.proxy, a new release of the control plane rolls every node \
             pool that is not paused"
                .to_owned(),
        ]);
        found.warn(names(true).map(|pools| format!("paused until their gates: {pools}")));
        found.warn(names(false).map(|pools| format!("still paused after this run: {pools}")));
        let remedy = "a paused pool does not scale, and a machine that is replaced in that time may \
                      not boot: update it soon. Until then, take no backup in this namespace and \
                      pause its Velero Schedules: OADP's hypershift plugin from before March 2026 \
                      unpauses every pool";
        Some(HostedCheck::POOLS_STAY.judge(found, remedy))
    }

    fn path_check(&self, query: &HostedPathQuery) -> Check {
        let mut found = CheckFindings::default();
        match &self.path {
            Err(why) => found.block([why.clone()]),
            Ok(path) => {
                found.block(self.path_blocker(path, query));
                found.warn(path.risks.clone());
                found.warn(path.under_way.iter().map(|release| {
                    format!(
                        "an update to {} is under way: the run waits for it",
                        release.version
                    )
                }));
                let hops: Vec<String> = path.hops.iter().map(Release::title).collect();
                found.fine(match hops[..] {
                    [] => format!("the control plane is at {} already", path.target().version),
                    _ => format!("{}, according to {}", hops.join(", then "), path.source),
                });
            }
        }
        HostedCheck::PATH.judge(
            found,
            "choose another target with --to, or plan again later",
        )
    }

    fn path_blocker(&self, path: &HostedPath, query: &HostedPathQuery) -> Option<String> {
        let hosted = &self.state.hosted;
        let unreachable = hosted
            .condition(RETRIEVED)
            .filter(|one| one.status == Status::False && one.reason == "RemoteFailed")
            .filter(|_| query.graphs.is_empty() && !path.hops.is_empty());
        if path.hops.is_empty() && path.under_way.is_none() && self.pools.is_empty() {
            Some(format!(
                "the control plane is at {}, no newer release of {} is recommended or wanted, and \
                 no chosen node pool can follow: there is nothing to do",
                path.from.version,
                query.to.minor()
            ))
        } else if path.leaves_minor() && hosted.spec.networking.network_type == "OpenShiftSDN" {
            Some("a hosted cluster with OpenShift SDN gets no minor updates".to_owned())
        } else if path.hops.len() > 1 && !self.state.has_nodes() {
            Some(
                "without nodes the first update never completes, so no second one can follow; \
                 scale a pool up, or update by one minor release"
                    .to_owned(),
            )
        } else {
            unreachable.map(|retrieved| {
                format!(
                    "the hosted cluster can't reach its update service, so it can't confirm the \
                     path ({}); pass a saved graph with --graph FILE",
                    retrieved.explanation()
                )
            })
        }
    }

    fn skew(&self) -> Check {
        let mut found = CheckFindings::default();
        if let Ok(path) = &self.path {
            for pool in &self.state.pools {
                self.pool_skew(pool, path, &mut found);
            }
        }
        found.fine(format!(
            "no node pool gets ahead of the control plane, or over {MAX_SKEW} minor releases behind"
        ));
        HostedCheck::SKEW.judge(
            found,
            "bring the pools to the control plane's version first (--to with that version), or \
             choose another target",
        )
    }

    fn pool_skew(&self, pool: &NodePool, path: &HostedPath, found: &mut CheckFindings) {
        let Some(version) = version_of(pool) else {
            return;
        };
        let target = &path.target().version;
        let at = format!("node pool {} at {version}", pool.name());
        let behind = Minor::of(&version).hops_to(Minor::of(target)).unwrap_or(0);
        let payload = self.state.hosted.status.payload_arch.to_lowercase();
        let arch = &pool.spec.arch;
        if version > *target {
            found.block([format!("{at} is ahead of the target {target}")]);
        } else if behind > MAX_SKEW && !path.hops.is_empty() {
            found.block([format!(
                "{at} would be {behind} minor releases behind {target}"
            )]);
        } else if version > path.start().version {
            found.warn([format!(
                "{at} is ahead of the control plane, which is unsupported"
            )]);
        } else if version < *target && !self.is_chosen(pool.name()) {
            let why = if pool.spec.platform.kind == "None" {
                ": on the platform None its nodes are updated by hand"
            } else if behind >= MAX_SKEW {
                ", so the control plane can't go further until it follows"
            } else {
                ""
            };
            found.warn([format!("{at} stays behind {target}{why}")]);
        }
        let fits = ["", "multi", arch].contains(&payload.as_str()) || arch.is_empty();
        if self.is_chosen(pool.name()) && !fits {
            found.block([format!(
                "{at} is {arch}, but the release is only for {payload}"
            )]);
        }
    }

    fn obstacles(&self) -> Option<DrainObstacles> {
        let mut all = DrainObstacles::default();
        for pool in &self.pools {
            let summary = NodePoolSummary::of(pool);
            let fate = NodeFate::in_update(&summary);
            let forecast = self.machines.forecast.as_ref()?;
            let mut found = forecast.obstacles(&self.machines.machines, pool.name(), fate);
            let timeout = pool.spec.node_drain_timeout.as_deref();
            let limit = timeout.and_then(|text| parse::duration(text).ok());
            if let Some(limit) = limit.filter(|_| !summary.is_in_place())
                && (limit < SHORT_DRAIN_TIMEOUT || !found.hanging.is_empty())
            {
                all.harmful.push(format!(
                    "node pool {} stops draining after {} (nodeDrainTimeout): remaining pods die \
                     with the machine, whatever their PDBs say",
                    pool.name(),
                    timeout.unwrap_or_default()
                ));
                all.harmful.append(&mut found.hanging);
            }
            all.hanging.append(&mut found.hanging);
            all.harmful.append(&mut found.harmful);
        }
        Some(all)
    }

    fn spare(&self, continued: &[&str]) -> Check {
        let needs: Vec<SpareNeed<'_>> = self
            .pools
            .iter()
            .filter(|pool| !continued.contains(&pool.name()))
            .filter_map(|pool| {
                let summary = NodePoolSummary::of(pool);
                let RolloutStyle::Rolling { surge, .. } = summary.style else {
                    return None;
                };
                let machines = surge.min(summary.nodes);
                (machines > 0).then_some(SpareNeed { pool, machines })
            })
            .collect();
        pools::spare(
            self.machines,
            &needs,
            "add a host, or set maxSurge 0 and maxUnavailable 1 in the pool",
        )
    }
}
