//! `hosted-restart`: restarts the pods of a hosted control plane, once.

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::hosted::readiness::CheckHostedRestart;
use windlass_activities::hosted::restart::{
    AwaitRestart, RESTART_TIME, ReadRestartValue, RestartControlPlane,
};
use windlass_cluster::HostedName;
use windlass_engine::{WorkflowContext, WorkflowResult};

use super::steps::{CHECKS_LIMIT, agree_on_outage, p90, wait_limit};
use super::terms::HostedTerms;
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestart {
    pub terms: HostedTerms,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestartReport {
    pub cluster: HostedName,
    pub evidence: Vec<String>,
}

pub(super) const RESTART_ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    AwaitRestart,
    ReadRestartValue,
    RestartControlPlane
])];

pub(crate) const HOSTED_RESTART: Declaration = Declaration {
    name: "hosted-restart",
    revision: 1,
    summary: "restart the control plane of a hosted cluster",
    activities: &[
        super::terms::ACTIVITIES,
        RESTART_ACTIVITIES,
        &[Activities::Always(cards![CheckEtcd, CheckHostedRestart])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_restart),
};

async fn hosted_restart(
    ctx: WorkflowContext,
    input: HostedRestart,
) -> WorkflowResult<HostedRestartReport> {
    let terms = &input.terms;
    let cluster = terms.target();
    let single_replica = check(&ctx, terms).await?;
    if single_replica {
        agree_on_outage(&ctx, &cluster, "during the restart").await?;
    }
    // The first checks may be days old by then.
    if single_replica || terms.windows.is_some() {
        let step = ("restart", "restart the control plane");
        terms
            .in_window(&ctx, step, p90(RESTART_TIME), || check(&ctx, terms))
            .await?;
    }
    let evidence = restart_control_plane(&ctx, &cluster).await?;
    Ok(HostedRestartReport {
        cluster: input.terms.cluster,
        evidence: vec![evidence],
    })
}

/// Returns whether the control plane has single replicas.
async fn check(ctx: &WorkflowContext, terms: &HostedTerms) -> WorkflowResult<bool> {
    ctx.status("checking the hosted cluster before anything is changed");
    let cluster = terms.target();
    let check = CheckHostedRestart {
        cluster: cluster.clone(),
    };
    let mut found = ctx.run(check).timeout(CHECKS_LIMIT).await?;
    let etcd = ctx.run(CheckEtcd { cluster }).timeout(CHECKS_LIMIT).await?;
    found.findings.merge(etcd.findings);
    terms.require(&found.findings)?;
    Ok(found.single_replica)
}

/// Restarts the control plane, at most once in a run, and waits until it is back.
pub(super) async fn restart_control_plane(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
) -> WorkflowResult<String> {
    ctx.status("restarting the control plane");
    let cluster = || cluster.clone();
    let restart = |_| async {
        let seen = ctx.run(ReadRestartValue { cluster: cluster() }).await?;
        let cluster = cluster();
        ctx.run(RestartControlPlane { cluster, seen }).await
    };
    retry_or_ask(ctx, "restart", restart).await?;
    let wait = |_| {
        ctx.run(AwaitRestart { cluster: cluster() })
            .timeout(wait_limit(RESTART_TIME))
            .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, "restart", wait).await
}
