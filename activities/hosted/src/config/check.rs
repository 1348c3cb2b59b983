//! The checks before a change of the nodes' configuration.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::PlanFindings;

use super::changes::ConfigChanges;
use super::work::{ConfigScope, ConfigWork, PoolConfig};
use crate::limits;
use crate::pools::observation::{READ_POOL, is_held};
use crate::pools::{DownMachines, NodePoolSummary, PoolChoice};
use crate::readiness::facts::{MachineFacts, PlaneFacts};
use crate::readiness::{cluster, management, pools};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckHostedConfig {
    pub cluster: HostedRef,
    pub changes: ConfigChanges,
    pub pools: PoolChoice,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfigFindings {
    pub findings: PlanFindings,
    pub work: ConfigWork,
    /// The pools to roll, in order.
    pub pools: Vec<NodePoolSummary>,
    /// Whether the hosted API answers.
    pub with_api: bool,
    pub single_replica: bool,
    #[serde(default, skip_serializing_if = "DownMachines::is_empty")]
    pub down: DownMachines,
}

impl ClusterActivity for CheckHostedConfig {
    card!("check-hosted-config", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut ConfigFindings| &mut found.findings);
    type Output = ConfigFindings;

    fn summary(&self) -> String {
        format!("check whether {} is ready for the changes", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        [&PlaneFacts::permissions(), MachineFacts::PERMISSIONS, READ_POOL].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ConfigFindings, ActivityError> {
        let plane = Box::pin(PlaneFacts::read(&cx, &self.cluster, true)).await?;
        let state = &plane.state;
        let mut chosen = self.pools.among(state)?;
        let machines = Box::pin(MachineFacts::read(cx.world(), state)).await?;
        let api = self.cluster.management(cx.world()).await?;
        let scope = ConfigScope::read(&api, state, &machines, &self.changes, &chosen, None);
        let scope = Box::pin(scope).await?;
        let work = scope.work.clone();
        chosen.retain(|pool| work.pool(pool.name()).is_some());
        let is_continued = |name: &str| {
            work.hold(name).is_none() || work.pool(name).is_some_and(PoolConfig::is_rolling)
        };
        if self.pools == PoolChoice::All {
            // A pool without nodes makes no canary.
            chosen.sort_by_key(|pool| NodePoolSummary::of(pool).nodes == 0);
        }
        chosen.sort_by_key(|pool| !is_continued(pool.name()));
        let names: Vec<&str> = chosen.iter().map(|pool| pool.name()).collect();
        let mut continued = names.clone();
        continued.retain(|name| is_continued(name));
        let unheld = chosen.iter().filter(|pool| !is_held(pool));
        let unheld: Vec<&str> = unheld.map(|pool| pool.name()).collect();
        let mut checks = vec![
            scope.check(true),
            cluster::access(
                state,
                "if you accept this check, the run pauses no node health checks, and sees no \
                 operators, nodes or PDBs",
            ),
            cluster::health(state, continued.is_empty(), None),
            cluster::leftovers(&plane, &unheld, false),
            pools::steady(state, &machines, &continued),
            pools::drains(pools::obstacles(&machines, &chosen)),
            pools::remediation(&machines),
            pools::surge(&machines, &chosen, &continued),
            management::operator(&plane),
            management::images(state, &[]),
        ];
        if !work.spec.is_empty() {
            checks.extend([
                cluster::replicas(state),
                management::room(&plane),
                cluster::certificates(&plane, false),
            ]);
        }
        let mut findings = PlanFindings::of(checks)
            .fact("hosted cluster", plane.describe())
            .pin("the list of node pools", format!("[{}]", names.join(", ")));
        let pools: Vec<_> = chosen.iter().map(|it| NodePoolSummary::of(it)).collect();
        for pool in &pools {
            findings.nodes += pool.nodes as usize;
            findings = findings.fact("node pool", format!("{}: {}", pool.name, pool.describe()));
        }
        Ok(ConfigFindings {
            findings: work.add_facts(findings),
            work,
            pools,
            down: DownMachines::of(&chosen, &machines.machines, &state.guest),
            with_api: state.guest.objects().is_some(),
            single_replica: state.hosted.is_single_replica(),
        })
    }
}
