//! Resolves an update, and checks everything that would stop it half-way.

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::NodePool;
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::meaning::{FieldReading, FieldValue, Meaning};
use windlass_common::rbac::{Permission, READ_GRAPH, READ_VERSION};
use windlass_common::release::{Minor, Release};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::mirrored::MirrorFindings;
use windlass_openshift::preflight::{Check, CheckFindings, PlanFindings};
use windlass_openshift::registry::{READ_RESTRICTIONS, READ_RULES};

use super::mirrored::survey;
use super::path::{HostedPath, HostedPathQuery, RETRIEVED, add_retrieval};
use crate::config::{ConfigChanges, ConfigScope, ConfigWork};
use crate::health::{asks_for_acknowledgement, not_upgradeable};
use crate::pools::observation::{is_held, is_held_for_config};
use crate::pools::{DownMachines, HeldPool, NodePoolSummary, PoolChoice};
use crate::readiness::cluster::{self, FORCE_UPGRADE};
use crate::readiness::facts::{MachineFacts, PlaneFacts};
use crate::readiness::{management, pools};
use crate::state::HostedObservation;
use crate::target::HostedRef;
use crate::{checks, limits, premises};

/// The API documents two minor releases. Newer operators tolerate a third, without support.
const MAX_SKEW: u64 = 2;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckHostedUpdate {
    pub cluster: HostedRef,
    pub query: HostedPathQuery,
    pub pools: PoolChoice,
    /// Whether the run updates the multicluster engine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub updates_engine: bool,
    #[serde(default, skip_serializing_if = "ConfigChanges::is_empty")]
    pub changes: ConfigChanges,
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
    /// Absent if no mirror has a part in the update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorFindings>,
    /// What is left to do of the changes, if any were given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<ConfigWork>,
    #[serde(default, skip_serializing_if = "DownMachines::is_empty")]
    pub down: DownMachines,
}

impl ClusterActivity for CheckHostedUpdate {
    card!("check-hosted-update", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut UpdateFindings| &mut found.findings);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .establishes(|Self { cluster, .. }, found| {
            let pools = found.pools.iter();
            pools
                .map(|it| premises::pool_keeps(&cluster.name, &it.name, it.image.clone()))
                .collect()
        })
        .finds(|_, found| {
            let version = found.path.as_ref().map(|path| path.start().title());
            let release = FieldValue::release(&version.unwrap_or_default(), &found.image);
            Some(FieldReading::first([release]))
        });
    type Output = UpdateFindings;

    fn summary(&self) -> String {
        format!("check whether {} is ready for the update to {}", self.cluster, self.query.to)
    }

    fn permissions() -> Vec<Permission> {
        let mut all = [
            &PlaneFacts::permissions(),
            MachineFacts::PERMISSIONS,
            READ_GRAPH,
            READ_RULES,
            READ_RESTRICTIONS,
        ]
        .concat();
        all.retain(|permission| *permission != READ_VERSION);
        all
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateFindings, ActivityError> {
        let mut plane = Box::pin(PlaneFacts::read(&cx, &self.cluster, true)).await?;
        if let Some(guest) = plane.state.guest.objects() {
            add_retrieval(&mut plane.state.hosted, &guest.api).await?;
        }
        let state = &plane.state;
        let chosen = self.pools.among(state)?;
        let machines = Box::pin(MachineFacts::read(cx.world(), state)).await?;
        let management = self.cluster.management(cx.world()).await?;
        let path = match HostedPath::current(state) {
            Ok(current) => Box::pin(self.query.resolve(&management, state, current)).await,
            Err(why) => Err(why),
        };
        let mut config = None;
        if !self.changes.is_empty() {
            let last = path.iter().flat_map(|path| &path.hops).last();
            let image = last.map_or(&state.hosted.spec.release.image, |hop| &hop.image);
            let read = ConfigScope::read(
                &management,
                state,
                &machines,
                &self.changes,
                &chosen,
                Some(image),
            );
            config = Some(Box::pin(read).await?);
        }
        let scope = UpdateScope::new(&plane, &machines, path, &chosen, config);
        let mut findings = scope.findings(&self);
        let releases = scope.releases_to_pull();
        let asked = survey(&management, &state.hosted, releases, &self.query.registry);
        let mut mirror = Box::pin(asked).await?;
        if let Some(mirror) = &mut mirror {
            let others = std::mem::replace(&mut findings, std::mem::take(&mut mirror.findings));
            findings.merge(others);
        }
        Ok(UpdateFindings {
            findings,
            mirror,
            image: state.hosted.spec.release.image.clone(),
            pools: scope.pools.iter().map(|pool| NodePoolSummary::of(pool)).collect(),
            left_behind: scope.left_behind().map(|pool| pool.name().to_owned()).collect(),
            with_api: state.guest.objects().is_some(),
            single_replica: state.hosted.is_single_replica(),
            forced: state.hosted.annotation(FORCE_UPGRADE).map(str::to_owned),
            down: DownMachines::of(&scope.pools, &machines.machines, &state.guest),
            held: scope.held(),
            config: scope.config.map(|config| config.work),
            path: scope.path.ok(),
        })
    }
}

/// The facts, with the releases and pools that the run would change.
struct UpdateScope<'a> {
    plane: &'a PlaneFacts,
    state: &'a HostedObservation,
    machines: &'a MachineFacts,
    path: Result<HostedPath, String>,
    pools: Vec<&'a NodePool>,
    config: Option<ConfigScope>,
}

fn version_of(pool: &NodePool) -> Option<Version> {
    pool.status.version.parse().ok()
}

fn is_behind(pool: &NodePool, target: &Release) -> bool {
    version_of(pool).is_none_or(|version| version < target.version)
}

/// Whether the pool was already asked for all that it gets.
fn is_continued(pool: &NodePool, target: &Release, config: Option<&ConfigScope>) -> bool {
    let work = config.map(|config| &config.work);
    let keeps_release =
        work.and_then(|work| work.pool(pool.name())).is_some_and(|it| it.keeps_release);
    (keeps_release || pool.spec.release.image == target.image)
        && !is_held(pool)
        && work.is_none_or(|work| work.hold(pool.name()).is_none())
}

impl<'a> UpdateScope<'a> {
    fn new(
        plane: &'a PlaneFacts,
        machines: &'a MachineFacts,
        path: Result<HostedPath, String>,
        chosen: &[&'a NodePool],
        mut config: Option<ConfigScope>,
    ) -> Self {
        let state = &plane.state;
        let mut pools = Vec::new();
        if let Ok(path) = &path {
            let target = path.target();
            for pool in chosen.iter().copied() {
                // Pools follow a completed release, and without nodes none completes. On the
                // platform None, the version would change without any node being touched.
                let follows = state.has_nodes()
                    && is_behind(pool, target)
                    && pool.spec.platform.kind != "None";
                let mut changed = config.iter_mut().flat_map(|it| &mut it.work.pools);
                if let Some(changed) = changed.find(|it| it.name == pool.name()) {
                    changed.keeps_release = !follows;
                } else if !follows {
                    continue;
                }
                pools.push(pool);
            }
            pools.sort_by_key(|pool| !is_continued(pool, target, config.as_ref()));
        }
        Self { plane, state, machines, path, pools, config }
    }

    fn releases_to_pull(&self) -> &[Release] {
        match &self.path {
            Ok(path) if path.hops.is_empty() && !self.pools.is_empty() => {
                std::slice::from_ref(path.target())
            }
            Ok(path) => &path.hops,
            Err(_) => &[],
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
        findings.releases =
            std::iter::once(&path.from).chain(releases.clone()).map(Release::title).collect();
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
            let until =
                if self.is_chosen(&pool.name) { "its gate" } else { "a later run updates it" };
            findings = findings.fact("paused", format!("node pool {}, until {until}", pool.name));
        }
        if let Some(config) = &self.config {
            findings = config.work.add_facts(findings);
        }
        let images: Vec<String> =
            path.hops.iter().map(|hop| format!("{} ({})", hop.version, hop.image)).collect();
        let names: Vec<&str> = self.pools.iter().map(|pool| pool.name()).collect();
        findings
            .pin("the list of releases", format!("[{}]", images.join(", ")))
            .pin("the list of node pools", format!("[{}]", names.join(", ")))
    }

    fn checks(&self, query: &HostedPathQuery, updates_engine: bool) -> Vec<Check> {
        let state = self.state;
        let path = self.path.as_ref().ok();
        let hops = path.map_or_default(|path| path.hops.as_slice());
        let unheld = self.pools.iter().filter(|pool| !is_held(pool));
        let names: Vec<&str> = unheld.map(|pool| pool.name()).collect();
        let continued: Vec<&str> = self
            .pools
            .iter()
            .filter(|pool| {
                path.is_some_and(|path| is_continued(pool, path.target(), self.config.as_ref()))
            })
            .map(|pool| pool.name())
            .collect();
        let is_at_rest = continued.is_empty() && path.is_none_or(|path| path.under_way.is_none());
        let is_asked = asks_for_acknowledgement(state);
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
            skew(state, path, &self.pools),
            cluster::health(state, is_at_rest, refusal),
            cluster::leftovers(self.plane, &names, !hops.is_empty()),
            cluster::replicas(state),
            management::room(self.plane),
            pools::steady(state, self.machines, &continued),
            pools::drains(pools::obstacles(self.machines, &self.pools)),
            pools::remediation(self.machines),
            pools::surge(self.machines, &self.pools, &continued),
            management::operator(self.plane),
            management::images(state, hops),
            cluster::certificates(self.plane, false),
        ];
        checks.extend(self.proxy());
        checks.extend(self.config.as_ref().map(|config| config.check(false)));
        checks
    }

    fn has_hops(&self) -> bool {
        self.path.as_ref().is_ok_and(|path| !path.hops.is_empty())
    }

    fn held(&self) -> Vec<HeldPool> {
        let state = self.state;
        let held = |pool| HeldPool::of(&state.hosted, pool, self.has_hops(), state.now);
        let held = state.pools.iter().filter_map(held);
        match &self.config {
            Some(config) => held.map(|it| it.with_fingerprint(&config.fingerprint)).collect(),
            None => held.collect(),
        }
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
        let is_proxied = self.state.hosted.has_proxied_nodes();
        let why = if held.iter().all(HeldPool::is_halted) {
            "an earlier run was stopped in the middle of a node pool's rollout"
        } else if !is_proxied && self.state.pools.iter().any(is_held_for_config) {
            "an earlier run has changed the nodes' configuration, which rolls every node pool that \
             is not paused"
        } else {
            "behind spec.configuration.proxy, a new release of the control plane rolls every node \
             pool that is not paused"
        };
        found.warn([why.to_owned()]);
        found.warn(names(true).map(|pools| format!("paused until their gates: {pools}")));
        found.warn(names(false).map(|pools| format!("still paused after this run: {pools}")));
        let remedy = "a paused pool does not scale, and a machine that is replaced in that time may \
                      not boot: update it soon. Until then, take no backup in this namespace and \
                      pause its Velero Schedules: OADP's hypershift plugin from before March 2026 \
                      unpauses every pool";
        Some(checks::POOLS_STAY.judge(found, remedy))
    }

    fn path_check(&self, query: &HostedPathQuery) -> Check {
        let mut found = CheckFindings::default();
        match &self.path {
            Err(why) => found.block([why.clone()]),
            Ok(path) => {
                found.block(self.path_blocker(path, query));
                found.warn(path.risks.clone());
                found.warn(query.to.minor().unknown_warning());
                found.warn(path.under_way.iter().map(|release| {
                    format!("an update to {} is under way: the run waits for it", release.version)
                }));
                let hops: Vec<String> = path.hops.iter().map(Release::title).collect();
                found.fine(match hops[..] {
                    [] => format!("the control plane is at {} already", path.target().version),
                    _ => format!("{}, according to {}", hops.join(", then "), path.source),
                });
            }
        }
        checks::PATH.judge(found, "choose another target with --to, or plan again later")
    }

    fn path_blocker(&self, path: &HostedPath, query: &HostedPathQuery) -> Option<String> {
        let hosted = &self.state.hosted;
        let unreachable = hosted
            .condition(RETRIEVED)
            .filter(|one| one.status == Status::False && one.reason == "RemoteFailed")
            .filter(|_| query.graphs.is_empty() && !path.hops.is_empty());
        let has_changes = self.config.iter().any(|config| !config.work.is_done);
        if path.hops.is_empty() && path.under_way.is_none() && self.pools.is_empty() && !has_changes
        {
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
}

/// P38. `chosen` are the pools that follow the control plane.
pub(crate) fn skew(
    state: &HostedObservation,
    path: Option<&HostedPath>,
    chosen: &[&NodePool],
) -> Check {
    let mut found = CheckFindings::default();
    if let Some(path) = path {
        for pool in &state.pools {
            let is_chosen = chosen.iter().any(|one| one.name() == pool.name());
            pool_skew(state, pool, path, is_chosen, &mut found);
        }
    }
    found.fine(format!(
        "no node pool gets ahead of the control plane, or over {MAX_SKEW} minor releases behind"
    ));
    checks::SKEW.judge(
        found,
        "bring the pools to the control plane's version first (--to with that version), or \
         choose another target",
    )
}

fn pool_skew(
    state: &HostedObservation,
    pool: &NodePool,
    path: &HostedPath,
    is_chosen: bool,
    found: &mut CheckFindings,
) {
    let Some(version) = version_of(pool) else {
        return;
    };
    let target = &path.target().version;
    let at = format!("node pool {} at {version}", pool.name());
    let behind = Minor::of(&version).hops_to(Minor::of(target)).unwrap_or(0);
    let payload = state.hosted.status.payload_arch.to_lowercase();
    let arch = &pool.spec.arch;
    if version > *target {
        found.block([format!("{at} is ahead of the target {target}")]);
    } else if behind > MAX_SKEW && !path.hops.is_empty() {
        found.block([format!("{at} would be {behind} minor releases behind {target}")]);
    } else if version > path.start().version {
        found.warn([format!("{at} is ahead of the control plane, which is unsupported")]);
    } else if version < *target && !is_chosen {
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
    if is_chosen && !fits {
        found.block([format!("{at} is {arch}, but the release is only for {payload}")]);
    }
}
