//! `windlass snapshot`

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use windlass_cluster::views::ApiResource;
use windlass_cluster::{CallError, Cluster};
use windlass_engine::secrets::scrub_value;
use windlass_engine::{ActivityError, Clock, FailureKind};
use windlass_runner::{Failure, FailureClass};
use windlass_snapshot::{
    Capture, CaptureScope, CapturedKind, KINDS, PLAN_KINDS, check_essentials, drop_unused_packages,
};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::progress::ReadProgress;
use crate::output::ui::Format;
use crate::output::ui::NEXT;
use crate::sim;

/// Export the cluster's layout for rehearsals: windlass snapshot > cluster.yaml, then windlass
/// rehearse --from cluster.yaml eus-update --to 4.18
///
/// Changes nothing. Keeps only the fields that affect an update: no secret data, no environment
/// variables, no images of pods, and only the platform's own annotations. It has the network's
/// addresses, and the operators with their catalogs. Prints YAML, or JSON with -o json.
#[derive(clap::Args)]
pub(crate) struct Args {}

/// Without these there is nothing to rehearse on.
const NEEDED: [&str; 4] = ["ClusterVersion", "ClusterOperator", "MachineConfigPool", "Node"];

pub(crate) async fn run(app: &App, _: &Args) -> Outcome {
    let access = app.cluster_access();
    let cluster = app.runner.connect(&access).await?;
    let kinds = [&KINDS[..], &PLAN_KINDS].concat();
    let mut snapshot = capture(app, &cluster, &access.settings.clock, &kinds).await?;
    drop_unused_packages(&mut snapshot.objects);
    write(app, &snapshot)?;
    app.ui.info(&format!(
        "exported {} objects of cluster {}; what looks like a secret is left out",
        snapshot.objects.len(),
        cluster.id()
    ));
    let next = if sim::IS_BUILT {
        "windlass rehearse --from FILE eus-update"
    } else {
        "take the file to a windlass that has the simulator"
    };
    app.ui.info(&format!("{NEXT}{next}"));
    Ok(Exit::Done)
}

/// Reads these kinds of a cluster.
pub(crate) async fn capture(
    app: &App,
    cluster: &Cluster,
    clock: &Arc<dyn Clock>,
    kinds: &[CapturedKind],
) -> Result<Capture, Failure> {
    let mut snapshot = Capture::new(cluster.time().to_datetime());
    for kept in kinds {
        let before = snapshot.objects.len();
        let reading = ReadProgress::of(cluster, &app.ui);
        let read = read_with_retries(cluster, clock, kept).await;
        drop(reading);
        match read {
            Ok(objects) => snapshot.objects.extend(objects),
            Err(SnapshotReadError::Forbidden(permission)) if !NEEDED.contains(&kept.kind) => {
                app.ui.info(&format!("left out: this login may not {permission}"));
                snapshot.unread.push(format!("{} (needs {permission})", kept.plural));
            }
            // A server of its own lists these, and the cluster works without it.
            Err(SnapshotReadError::Failed(error)) if kept.kind == "PackageManifest" => {
                app.ui.info(&format!("left out: {}", error.message));
                snapshot.unread.push(kept.plural.to_owned());
            }
            Err(error) => return Err(unreadable(kept, error)),
        }
        tracing::debug!(kind = kept.kind, objects = snapshot.objects.len() - before, "read");
    }
    // The cluster's time is only known after a response.
    snapshot.taken = cluster.time().to_datetime();
    check_essentials(&snapshot.objects).map_err(|what| {
        Failure::new(FailureClass::Failed, format!("the snapshot is unusable: {what}"), "retry")
    })?;
    Ok(snapshot)
}

fn write(app: &App, snapshot: &Capture) -> Result<(), Failure> {
    if app.ui.format == Format::Json {
        return app.ui.value(snapshot);
    }
    app.ui.data(&format!(
        "# The layout of a cluster, exported by windlass {} on {}. It has names, sizes and \
         conditions; what looks like a secret is left out.\n",
        snapshot.build,
        snapshot.taken.to_rfc3339_opts(chrono::SecondsFormat::Secs, true)
    ))?;
    app.ui.yaml(snapshot)
}

/// Attempts per read. A restarting API server is back within 30 s.
const ATTEMPTS: u32 = 7;

/// Why a kind of object was not read.
enum SnapshotReadError {
    /// Access denied; holds the permission to request.
    Forbidden(String),
    Failed(ActivityError),
}

impl From<CallError> for SnapshotReadError {
    fn from(error: CallError) -> Self {
        if error.is_forbidden() {
            Self::Forbidden(error.call.permission())
        } else {
            Self::Failed(error.into())
        }
    }
}

async fn read_with_retries(
    cluster: &Cluster,
    clock: &Arc<dyn Clock>,
    kept: &CapturedKind,
) -> Result<Vec<Value>, SnapshotReadError> {
    for attempt in 1..ATTEMPTS {
        match read(cluster, kept).await.map_err(SnapshotReadError::from) {
            Err(SnapshotReadError::Failed(error)) if error.kind == FailureKind::Transient => {
                let pause = Duration::from_secs(error.retry_after_seconds.unwrap_or(1))
                    .min(Duration::from_secs(10))
                    * attempt;
                clock.sleep_until(clock.now().plus(pause)).await;
            }
            outcome => return outcome,
        }
    }
    Ok(read(cluster, kept).await?)
}

async fn read(cluster: &Cluster, kept: &CapturedKind) -> Result<Vec<Value>, CallError> {
    let served = ApiResource { api_version: kept.api_version, plural: kept.plural };
    let mut objects = Vec::new();
    let mut take = |object: Value| objects.extend(kept.trim(&named(object, kept)));
    match kept.scope {
        CaptureScope::All => cluster.each_object(served, None, take).await?,
        CaptureScope::Without(label) => {
            cluster.each_object(served, Some(&format!("!{label}")), take).await?;
        }
        CaptureScope::Named(names) | CaptureScope::MetadataOf(names) => {
            for (namespace, name) in names {
                let namespace = Some(*namespace);
                let object = if matches!(kept.scope, CaptureScope::MetadataOf(_)) {
                    cluster.get_value_metadata(served, namespace, name).await?
                } else {
                    cluster.get_value(served, namespace, name).await?
                };
                if let Some(object) = object {
                    take(object);
                }
            }
        }
    }
    for object in &mut objects {
        scrub_value(object);
    }
    Ok(objects)
}

/// Sets the kind: list items lack it, and metadata-only responses use another.
fn named(mut object: Value, kept: &CapturedKind) -> Value {
    object["apiVersion"] = kept.api_version.into();
    object["kind"] = kept.kind.into();
    object
}

fn unreadable(kept: &CapturedKind, error: SnapshotReadError) -> Failure {
    match error {
        SnapshotReadError::Forbidden(permission) => Failure::new(
            FailureClass::Failed,
            format!(
                "a snapshot needs the {} of the cluster, but this login may not {permission}",
                kept.plural
            ),
            "`windlass rbac snapshot` prints the permissions to ask for; nothing was changed",
        ),
        SnapshotReadError::Failed(error) => Failure::with_advice(
            FailureClass::Failed,
            &error.message,
            "fix this and retry; nothing was changed",
        ),
    }
}
