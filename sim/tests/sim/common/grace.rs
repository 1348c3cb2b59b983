//! How long a deleted pod stays.

use serde_json::json;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::PODS;

use crate::support::{small, start, until};

#[tokio::test(start_paused = true)]
async fn a_grace_period_is_a_limit() {
    let ns = Some("openshift-ingress");
    for (needs, stays) in [("", 45), ("600", 600), ("9000", 3600)] {
        let sim = start(small(), vec![]);
        let store = sim.store();
        let pods = store.list(&PODS);
        let router = pods.iter().find(|pod| pod["metadata"]["labels"]["app"] == "router-default");
        let name = router.unwrap()["metadata"]["name"].as_str().unwrap();
        store
            .modify(&PODS, ns, name, |pod| {
                pod["metadata"]["annotations"]["sim.windlass.dev/stops-after"] = json!(needs);
            })
            .unwrap();
        let deleted = sim.clock().now();
        store.delete(&PODS, ns, name, &Preconditions::default()).unwrap();
        let gone = until(&sim, 61, "its end", |_| store.get(&PODS, ns, name).is_none()).await;
        assert_eq!((gone - deleted).num_seconds(), stays);
    }
}
