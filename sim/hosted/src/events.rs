//! The changes that other actors make, as the shape scripts them.

use chrono::{DateTime, Utc};
use windlass_sim_common::clock::minutes;
use windlass_sim_common::world::overlays;
use windlass_sim_common::world::shape::hosted::HostedMoment;

use crate::context::HostedContext;
use crate::state::ClusterKey;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let Some(shape) = cx.state.cluster_shape(&key.name).filter(|_| !cx.warm && cx.site == 0) else {
        return;
    };
    for (index, event) in shape.events.iter().enumerate() {
        let is_due = moment(cx, key, event.from)
            .is_some_and(|at| cx.reached(at + minutes(event.after_minutes)));
        if !is_due || !cx.once(format!("event {key} {index}")) {
            continue;
        }
        let store = if event.inside { cx.state.guests[key].api.store() } else { cx.store };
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
