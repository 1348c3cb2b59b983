//! `kuryr-to-ovn`: migrates to OVN-Kubernetes the same way as from OpenShift SDN, then deletes
//! Kuryr's cloud resources by previously recorded ids. Source: the vendor's "Migrating from the
//! Kuryr network plugin"; docs/kuryr-to-ovn.md explains the deviations.

mod clean_up;
pub(crate) mod report;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::kuryr::capture::CaptureKuryr;
use windlass_activities::kuryr::delete::DeleteCloudObject;
use windlass_activities::kuryr::detach::{DetachSubnet, RemoveSubPorts};
use windlass_activities::kuryr::finalizers::{DeleteGatewayService, RemoveFinalizers};
use windlass_activities::kuryr::ports::DeletePorts;
use windlass_activities::kuryr::remains::ReportRemains;
use windlass_activities::kuryr::sweep::SweepKuryr;
use windlass_activities::kuryr::{KuryrInventory, KuryrRemains};
use windlass_activities::network::NetworkPlugin;
use windlass_engine::{Gate, WorkflowContext, WorkflowResult};

use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;
use crate::network_migration::{AdoptionOutcome, MigrationRun, NetworkMigrated, NetworkMigration};
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::{HEALTH_CHECK_ACTIVITIES, TemporaryChanges};
use clean_up::CleanUp;

const ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    CaptureKuryr,
    DeleteCloudObject,
    DeleteGatewayService,
    DeletePorts,
    DetachSubnet,
    RemoveFinalizers,
    RemoveSubPorts,
    ReportRemains,
    SweepKuryr
])];

/// A project with ten thousand ports is listed within minutes.
const CAPTURE_LIMIT: Duration = Duration::from_secs(30 * 60);

/// The key that records Kuryr's cloud clean-up as pending.
pub(crate) const UNFINISHED_KEY: &str = "kuryr-clean-up";

/// The gate before any Kuryr resource is deleted.
const CLEAN_UP_GATE: &str = "clean-up-kuryr";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KuryrMigration {
    /// The cloud's name in `clouds.yaml`; the file itself stays on the machine.
    pub cloud: String,
    #[serde(default)]
    pub migration: NetworkMigration,
}

/// The result of the migration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KuryrMigrated {
    /// As for any other plugin.
    #[serde(flatten)]
    pub migrated: NetworkMigrated,
    /// Service addresses and remaining cloud resources, one line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const KURYR_TO_OVN: Declaration = Declaration {
    name: "kuryr-to-ovn",
    revision: 1,
    summary: "migrate the network from Kuryr to OVN-Kubernetes, and delete Kuryr's objects in the \
         cloud",
    activities: &[
        crate::network_migration::ACTIVITIES,
        HEALTH_CHECK_ACTIVITIES,
        ACTIVITIES,
    ],
    scope: RoleScope::Migration {
        from: NetworkPlugin::Kuryr,
        to: NetworkPlugin::OvnKubernetes,
    },
    options: |input| Ok(input.to::<KuryrMigration>()?.into()),
    register: |declaration, registry| declaration.bind(registry, kuryr_to_ovn),
};

/// Migrates a cluster from Kuryr to OVN-Kubernetes.
pub async fn kuryr_to_ovn(
    ctx: WorkflowContext,
    input: KuryrMigration,
) -> WorkflowResult<KuryrMigrated> {
    let mut changes = TemporaryChanges::default();
    let run = MigrationRun::new(
        &ctx,
        &input.migration,
        NetworkPlugin::Kuryr,
        NetworkPlugin::OvnKubernetes,
    );
    let mut run = run.on_cloud(&input.cloud);
    let done = execute(&ctx, &mut run, &input, &mut changes).await;
    let mut follow_up = Vec::new();
    let migrated = run
        .end(changes, done.map(|lines| follow_up = lines))
        .await?;
    Ok(KuryrMigrated {
        migrated,
        follow_up,
    })
}

async fn execute(
    ctx: &WorkflowContext,
    run: &mut MigrationRun<'_>,
    input: &KuryrMigration,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<Vec<String>> {
    let cloud = &input.cloud;
    // Capture before any change: the cluster objects that reference these resources are eventually
    // deleted.
    let (before, namespace) = if input.migration.adopt {
        let before = capture(ctx, cloud, "before").await?;
        match run.catch_up(changes).await? {
            AdoptionOutcome::Over(namespace) => (before, namespace),
            AdoptionOutcome::Done => (before, None),
        }
    } else {
        let report = run.preflight().await?;
        let before = capture(ctx, cloud, "before").await?;
        run.cut_over(&report, changes).await?;
        (before, report.old_namespace)
    };
    ctx.hold(UNFINISHED_KEY, unfinished_text(cloud), &before.cluster)?;
    run.end_migration().await?;
    // Pods and services have changed since.
    let inventory = before.and(capture(ctx, cloud, "after").await?);
    let approval = ctx
        .gate(Gate::new(
            CLEAN_UP_GATE,
            report::question(cloud, &inventory),
        ))
        .await?;
    let clean_up = CleanUp {
        ctx,
        cloud,
        inventory: &inventory,
        approval: &approval,
    };
    let router = clean_up.execute(run, namespace).await?;
    ctx.mark_reverted(UNFINISHED_KEY);
    let mut follow_up = Vec::new();
    if ctx.patched("kuryr-remains-reported") {
        follow_up = report::follow_up(cloud, &remains(ctx, cloud, &inventory).await?);
    }
    follow_up.extend(router.into_iter().chain(report::left_alone(&inventory)));
    run.healthy("at-the-end").await?;
    Ok(follow_up)
}

async fn remains(
    ctx: &WorkflowContext,
    cloud: &str,
    inventory: &KuryrInventory,
) -> WorkflowResult<KuryrRemains> {
    ctx.status("checking the addresses of services of type LoadBalancer");
    let report = ReportRemains {
        cloud: cloud.to_owned(),
        cluster: inventory.cluster.clone(),
        addresses: inventory.remains.addresses_before(),
        pod_ranges: inventory.pod_ranges.clone(),
    };
    retry_or_ask(ctx, "remains", |_| {
        ctx.run(report.clone())
            .timeout(CAPTURE_LIMIT)
            .retry(WAIT_RETRIES)
    })
    .await
}

async fn capture(ctx: &WorkflowContext, cloud: &str, when: &str) -> WorkflowResult<KuryrInventory> {
    ctx.status(format!("listing what Kuryr has in cloud {cloud}"));
    let capture = CaptureKuryr {
        cloud: cloud.to_owned(),
    };
    retry_or_ask(ctx, &format!("capture-{when}"), |_| {
        ctx.run(capture.clone())
            .timeout(CAPTURE_LIMIT)
            .retry(WAIT_RETRIES)
    })
    .await
}

fn unfinished_text(cloud: &str) -> String {
    format!(
        "what Kuryr created in cloud {cloud} is still there, but no longer needed. To continue \
         deleting it: windlass resume"
    )
}
