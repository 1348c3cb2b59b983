//! `hosted-update` takes the multicluster engine along.

use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::shape::managed;

use super::*;
use crate::hosted::roles::assert_within_roles;

#[test]
fn the_engine_is_updated_before_a_hop_that_it_does_not_support() {
    on_paused_time(async {
        let mut shape = ClusterShape::management(HostedShape::only("shop"));
        managed(&mut shape).newest_supported = Some(16);
        let mut trial =
            Trial::new("hosted-update", shape.with_operators([MulticlusterEngine]), json!({}));
        trial.input =
            json!({"terms": {"cluster": "clusters/shop"}, "to": "4.17.11", "pools": {"only": []}});
        trial.cluster.sim.clock().sleep(Duration::from_secs(300)).await;
        let blockers = trial.cluster.blockers(&trial.input).await.unwrap();
        assert_has(&blockers.join("\n"), &["does not support 4.17.11"]);

        trial.input["operators"] = json!({"update": true});
        let gates = trial.start_as_planned().await;
        assert_eq!(gates[0], "operators-before");
        let words = ["channel stable-2.7", "every hosted cluster"];
        assert_has(&trial.cluster.gate_text("operators-before"), &words);
        let report = trial.assert_updated(&[("multicluster-engine", "2.7.0")]).await;
        assert_has(&report, &["4.17.11", "multicluster-engine: stable-2.7"]);
        assert_within_roles(&trial.cluster, "hosted-update", "shop");
    });
}
