//! Whether a run's admission policy holds an open pool. The cluster shows such a refusal only in the
//! controller's log.

use std::convert::Infallible;
use std::time::Duration;

use windlass_cluster::views::{Conditions as _, MachineConfigPool, View as _};
use windlass_cluster::{Cluster, PoolName, Snapshot};
use windlass_common::condition::Round;
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, Observer, Timestamp};
use windlass_openshift::guard::policy::{TICKETS, VERSION, lift_command};
use windlass_openshift::guard::{GUARDED, Grants, HELD};
use windlass_openshift::rendering::target;

use super::log::{Warning, WarningKind};

const POLL: Duration = Duration::from_secs(30);

/// A run that lives pauses a pool again within seconds.
const GRACE: Duration = Duration::from_secs(20);

/// A run that lives keeps a pool open for seconds, and for minutes only if it has hundreds of nodes.
const LONGER_THAN_A_ROUND: Duration = Duration::from_mins(15);

/// What the last read found. It is kept in the run's memory, beside the wait's snapshots.
#[derive(Clone, Default)]
pub(super) enum PolicyState {
    /// The policy has not been read yet, or the read has failed.
    #[default]
    Unread,
    Absent,
    InForce {
        grants: Grants,
        at: Timestamp,
    },
}

impl PolicyState {
    pub(super) fn permission() -> Permission {
        on("get", "admissionregistration.k8s.io", "validatingadmissionpolicies").named(TICKETS)
    }

    pub(super) async fn read(cluster: &Cluster) {
        let at = cluster.time();
        let state = match Grants::read(cluster).await {
            Ok(Some(grants)) => Self::InForce { grants, at },
            Ok(None) => Self::Absent,
            Err(_) => Self::Unread,
        };
        if let Some(observer) = Observer::current() {
            observer.with_memory(|known: &mut Self| *known = state);
        }
    }

    pub(super) async fn keep_reading(cx: &ActivityContext<Cluster>) -> Infallible {
        let snapshots = cx.world().snapshots();
        loop {
            cx.sleep(POLL).await;
            // An idle cluster is not asked.
            let is_any_open = {
                let snapshot = snapshots.borrow();
                snapshot.pools.values().any(|it| it.holds("Updating").is_some())
            };
            if is_any_open {
                Self::read(cx.world()).await;
            }
        }
    }

    pub(super) fn warning(&self, snapshot: &Snapshot, pool: &MachineConfigPool) -> Option<Warning> {
        let opened = pool.holds("Updating")?.since()?;
        let name = PoolName::new(pool.name());
        let (is_held, holds) = match self {
            Self::Absent => return None,
            Self::Unread => {
                let has_waited = snapshot.now.since(opened) >= LONGER_THAN_A_ROUND;
                (has_waited && pool.annotation(HELD).is_some(), "probably holds")
            }
            Self::InForce { grants, at } => {
                let has_ticket = grants.tickets.iter().any(|(config, until)| {
                    config.as_str() == target(pool) && *until > at.to_datetime()
                });
                let may_roll = has_ticket || grants.released.contains(&name);
                (!may_roll && at.since(opened) >= GRACE, "holds")
            }
        };
        if !is_held || Round::of(snapshot, pool).waiting == 0 {
            return None;
        }
        Some(Warning {
            kind: WarningKind::HeldByPolicy,
            text: format!(
                "pool {name} is not paused, but admission policy {TICKETS} of a windlass run {holds} \
                 its nodes; if that run is lost, they wait indefinitely"
            ),
            remedy: format!(
                "{} {VERSION} --ignore-not-found && oc annotate mcp --all {HELD}- {GUARDED}-",
                lift_command(TICKETS)
            ),
            pool: Some(name),
        })
    }
}
