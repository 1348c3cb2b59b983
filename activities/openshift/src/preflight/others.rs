//! Checks for other actors (runs, leftover manual changes) and for this login's permissions.

use std::time::Duration;

use windlass_cluster::lease::LeaseRecord;
use windlass_cluster::views::View;
use windlass_common::release::Minor;
use windlass_engine::Timestamp;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};

/// The login has every permission that the run will need.
pub(super) fn access(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    found.block(
        facts.denied.all().iter().map(|permission| format!("permission missing: {permission}")),
    );
    found.unread("the permissions of this login", &facts.denied);
    found.fine("every permission that the run needs is granted");
    let option = match &plan.delete_blocking_pods {
        Some(deletion) => format!(" --delete-blocking-pods {}", deletion.listed()),
        None => String::new(),
    };
    found.conclude(&format!(
        "have what `windlass rbac eus-update{option}` prints applied for this login"
    ))
}

/// A holder that renewed this recently is alive. Otherwise a starting worker finds out by watching.
const LEASE_MARGIN: Duration = Duration::from_secs(60);

/// No other run works on this cluster. Read-only: lease times use the holder's clock, so they never
/// justify a takeover.
pub(super) fn lock(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let held = facts
        .lock
        .seen()
        .map(|lease| (LeaseRecord::of(lease), lease))
        .filter(|(held, _)| !held.is_free());
    let other = held.filter(|(held, _)| !facts.us.as_ref().is_some_and(|us| held.is_of(us)));
    if let Some((held, lease)) = other {
        let holder = &held.owner.who;
        match lease.spec.renew_time.map(Timestamp::from) {
            Some(renewed) if apart(facts.now, renewed) < held.term + LEASE_MARGIN => {
                found.block([format!(
                    "{holder} holds the lease windlass/windlass, renewed at {}",
                    minute(renewed)
                )]);
            }
            Some(renewed) => {
                found.warn([format!(
                    "{holder} left the lease windlass/windlass behind, last renewed at {}",
                    minute(renewed)
                )]);
            }
            None => found
                .warn([format!("{holder} holds the lease windlass/windlass and never renewed it")]),
        }
    }
    found.unread("the lease windlass/windlass", &facts.lock);
    found.fine("no other runner holds the cluster's lease");
    found.conclude(
        "let the other run finish, or cancel it on its machine; if that machine is lost, \
         `windlass adopt --from cluster` takes over its runs; if they have no replica, `windlass \
         start` takes over what they left paused",
    )
}

/// The absolute difference: a clock far ahead does not prove liveness either.
fn apart(one: Timestamp, other: Timestamp) -> Duration {
    one.since(other).max(other.since(one))
}

fn minute(at: Timestamp) -> String {
    at.to_datetime().format("%Y-%m-%d %H:%MZ").to_string()
}

/// Our annotation prefix. One found before a run was left by a run that did not finish cleanly.
const OURS: &str = "windlass";

/// The first minor release that accepts patch updates despite overrides.
const PATCHED_DESPITE_OVERRIDES: Minor = Minor::new(4, 22);

/// Nothing is left of earlier maintenance: overrides (F30), a forced update, annotations of an
/// earlier run.
pub(super) fn leftovers(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let spec = &facts.version.spec;
    let named = |namespace: &str, name: &str| {
        if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
    };
    let overrides = spec.overrides.iter().filter(|one| one.unmanaged);
    let overrides = overrides.map(|one| {
        format!(
            "an override keeps {} {} from being updated",
            one.kind,
            named(&one.namespace, &one.name)
        )
    });
    if plan.rolls_changes
        || !plan.leaves_minor(facts)
            && facts.minor().is_some_and(|here| here >= PATCHED_DESPITE_OVERRIDES)
    {
        found.warn(overrides);
    } else {
        found.block(overrides);
    }
    if spec.desired_update.as_ref().is_some_and(|update| update.force) {
        found.warn([
            "the last update was forced: signature and Upgradeable were not checked".to_owned()
        ]);
    }
    let of_pools = facts.pools.iter().filter_map(|pool| ours(pool, "pool"));
    let of_nodes = facts.nodes.iter().filter_map(|node| ours(node, "node"));
    let marks: Vec<String> = of_pools.chain(of_nodes).collect();
    let migration = facts.network.seen().map(|it| &it.status.migration.network_type);
    let migration = migration.filter(|it| !it.is_empty());
    found.block(
        migration
            .map(|to| format!("a migration of the network to {to} has begun, and has not ended")),
    );
    let remedy = if migration.is_some() {
        "finish the migration first: `windlass adopt-procedure` takes over one that was begun by hand"
    } else if spec.overrides.iter().any(|one| one.unmanaged) {
        "find out why each override was set: without it, the cluster resets that object at once; \
         then `oc patch clusterversion version --type merge -p '{\"spec\":{\"overrides\":null}}'`"
    } else if marks.is_empty() {
        "find out why it was forced; this run forces nothing"
    } else {
        "`windlass leftovers` lists what an earlier run left"
    };
    found.warn(marks);
    found.fine("no overrides, no forced update, no annotations from an earlier run");
    found.conclude(remedy)
}

fn ours<K: View>(object: &K, kind: &str) -> Option<String> {
    let annotations = object.meta().annotations.as_ref()?;
    let (key, value) = annotations
        .iter()
        .find(|(key, value)| key.starts_with(OURS) || value.starts_with("windlass/"))?;
    Some(format!("{kind} {} still has {key}={value} from an earlier run", object.name()))
}
