//! The changes that other actors make, as the shape scripts them.

use chrono::{DateTime, Utc};

use super::context::HostedContext;
use super::shape::HostedMoment;
use super::state::ClusterKey;
use crate::clock::minutes;
use crate::world::overlays;

pub(super) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let Some(shape) = cx
        .state
        .cluster_shape(&key.name)
        .filter(|_| !cx.warm && cx.site == 0)
    else {
        return;
    };
    for (index, event) in shape.events.iter().enumerate() {
        let is_due = moment(cx, key, event.from)
            .is_some_and(|at| cx.reached(at + minutes(event.after_minutes)));
        if !is_due || !cx.once(format!("event {key} {index}")) {
            continue;
        }
        let store = if event.inside {
            cx.state.guests[key].api.store()
        } else {
            cx.store
        };
        if let Err(error) = overlays::apply(store, &event.object) {
            tracing::error!(%error, "a scripted change of a hosted cluster failed");
        }
    }
}

fn moment(cx: &HostedContext<'_>, key: &ClusterKey, moment: HostedMoment) -> Option<DateTime<Utc>> {
    let of_pool = match moment {
        HostedMoment::Start => return Some(cx.state.started),
        HostedMoment::ControlPlaneUpdate => false,
        HostedMoment::PoolUpdate => true,
    };
    let ledger = cx.state.ledger();
    let mut requests = ledger.requests.iter();
    requests
        .find(|request| request.cluster == key.name && request.pool.is_some() == of_pool)
        .map(|request| request.at)
}
