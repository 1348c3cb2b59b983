//! For activities whose change a run keeps: who undid it, and when to look again.

use std::ops::RangeInclusive;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use windlass_cluster::views::Conditions as _;
use windlass_cluster::{Cluster, FIELD_MANAGER, Snapshot};
use windlass_engine::ActivityContext;

/// The shortest and the longest time between two checks.
type Spacing = RangeInclusive<Duration>;

/// A pool's controller chooses its first node five seconds after an unpause. The watch shows an
/// unpause, so the timer is only a safety net.
pub const AT_ONCE: Spacing = Duration::from_millis(200)..=Duration::from_secs(3600);

/// A health check acts on a node that has been down for minutes.
const WHILE_NODES_MOVE: Spacing = Duration::from_secs(30)..=Duration::from_mins(10);

/// The field manager that set a field, such as `/f:spec/f:paused`. A removed field has none.
pub fn by(object: &ObjectMeta, field: &str) -> String {
    let owners = others(object).filter(|entry| owns(entry, field));
    latest(owners).map_or_else(|| by_last_writer(object), str::to_owned)
}

/// Whether windlass itself has set the field to what it is.
pub fn is_ours(object: &ObjectMeta, field: &str) -> bool {
    let mut entries = object.managed_fields.iter().flatten();
    entries.any(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER) && owns(entry, field))
}

/// Whether the server has on record that only another client has set the field.
pub fn is_foreign(object: &ObjectMeta, field: &str) -> bool {
    !is_ours(object, field) && others(object).any(|entry| owns(entry, field))
}

pub fn owns(entry: &ManagedFieldsEntry, field: &str) -> bool {
    let fields = entry.fields_v1.as_ref();
    fields.is_some_and(|fields| fields.0.pointer(field).is_some())
}

/// The server does not record who removes a field, so this only names who wrote the object last.
pub fn by_last_writer(object: &ObjectMeta) -> String {
    match latest(others(object)) {
        Some(manager) => format!("another actor (the last other writer on record is {manager})"),
        None => "another actor".to_owned(),
    }
}

fn others(object: &ObjectMeta) -> impl Iterator<Item = &ManagedFieldsEntry> {
    let entries = object.managed_fields.iter().flatten();
    entries.filter(|entry| {
        entry.subresource.is_none() && entry.manager.as_deref() != Some(FIELD_MANAGER)
    })
}

fn latest<'a>(entries: impl Iterator<Item = &'a ManagedFieldsEntry>) -> Option<&'a str> {
    let entry = entries.max_by_key(|entry| entry.time.as_ref())?;
    entry.manager.as_deref()
}

/// Waits until the watches show a sign that a check is due, within the limits of `spacing`.
pub async fn await_sign(
    cx: &ActivityContext<Cluster>,
    spacing: Spacing,
    is_due: &(dyn Fn(&Snapshot) -> bool + Sync),
) {
    cx.sleep(*spacing.start()).await;
    let mut snapshots = cx.world().snapshots_in_background();
    tokio::select! {
        // If the watches have ended, the timer remains.
        true = async { snapshots.wait_for(is_due).await.is_ok() } => {}
        () = cx.sleep(*spacing.end()) => {}
    }
}

/// Roles don't allow a watch on health checks. They are read often while they could do harm.
pub async fn await_health_check(cx: &ActivityContext<Cluster>) {
    let is_busy = |snapshot: &Snapshot| {
        let mut version = snapshot.version().into_iter();
        version.any(|version| version.holds("Progressing").is_some())
            || snapshot.restless_nodes().any(|node| !node.is_windows())
    };
    await_sign(cx, WHILE_NODES_MOVE, &is_busy).await;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: removed-field-has-no-manager
    #[test]
    fn the_owner_of_the_field_is_named_and_a_guess_is_marked() {
        let entry = |manager: &str, minute: u32, field: &str| {
            json!({
                "manager": manager,
                "time": format!("2026-03-02T06:{minute:02}:00Z"),
                "fieldsV1": {"f:spec": {field: {}}},
            })
        };
        let check = |entries: serde_json::Value, expect: &str| {
            let object = serde_json::from_value(json!({"managedFields": entries})).unwrap();
            assert_eq!(by(&object, "/f:spec/f:paused"), expect);
        };
        let renders = entry("machine-config-controller", 9, "f:configuration");
        check(json!([entry("argocd", 1, "f:paused"), renders]), "argocd");
        check(
            json!([renders, entry(FIELD_MANAGER, 10, "f:other")]),
            "another actor (the last other writer on record is machine-config-controller)",
        );
        check(json!([]), "another actor");
    }
}
