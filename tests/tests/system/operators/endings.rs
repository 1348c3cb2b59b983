//! What an early ending reverts, what it leaves on record, and how the next run goes on.

use windlass_sim::shape::AdminGate;

use super::*;

const BEACON: &str = "subscription/beacon-system/beacon-operator/held";
const SETTING: &str =
    "setting/hyperconvergeds/spec.workloadUpdateStrategy.workloadUpdateMethods/held";

#[test]
fn a_hold_is_released_if_no_update_is_pending() {
    on_paused_time(async {
        let mut shape = shape(&[Beacon]);
        shape.admin_gates.push(AdminGate::api_removals(16));
        let trial = Trial::one_hop(shape);
        trial.start(&[]).await;
        trial.assert_at_gate("ack-hop-1", &[]);
        assert!(trial.held().contains(&BEACON.to_owned()));
        trial.reject("ack-hop-1").await;
        assert_eq!(trial.held(), [""; 0]);
        assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
    });
}

#[test]
fn a_cancel_lets_no_update_loose_and_the_next_run_takes_the_holds_over() {
    on_paused_time(async {
        let mut trial = Trial::one_hop(shape(&[Beacon, Virtualization]));
        let cancel = async {
            until(&trial.cluster.sim, || trial.has_reached("await-control-plane")).await;
            trial.send(Action::Cancel).await;
        };
        tokio::join!(trial.start(&GATES), cancel);
        assert_has(&trial.error(), &["beacon-system/beacon-operator stays held"]);
        let held = trial.held();
        assert!([BEACON, SETTING].iter().all(|key| held.contains(&(*key).to_owned())), "{held:?}");
        assert_rule(&trial.cluster, "a day later").await;
        let old = [("beacon-operator", "2.0.0"), ("kubevirt-hyperconverged", "4.16.0")];
        trial.assert_versions(&old);

        trial.cluster = trial.cluster.next_run("cluster-update");
        trial.start_as_planned().await;
        let new = [("beacon-operator", "2.1.2"), ("kubevirt-hyperconverged", "4.17.1")];
        trial.assert_updated(&new).await;
    });
}

#[test]
fn a_rejected_slot_leaves_only_what_has_an_update_pending() {
    on_paused_time(async {
        // Gantry's catalog stays as it is.
        let trial = Trial::one_hop(shape(&[Beacon, Gantry]));
        trial.start(&["ack-hop-1"]).await;
        trial.assert_at_gate("operators-hop-1", &["2.0.0 to 2.1.2"]);
        let error = trial.reject("operators-hop-1").await;
        assert_has(&error, &["waits with beacon-operator.v2.1.2"]);
        assert_eq!(trial.held(), ["pool/worker/paused", BEACON]);
        assert_rule(&trial.cluster, "a day later").await;
        trial.assert_versions(&[("beacon-operator", "2.0.0")]);
    });
}

#[test]
fn a_hold_that_another_actor_undoes_is_restored_and_reported() {
    on_paused_time(async {
        let trial = Trial::one_hop(shape(&[Beacon]));
        let sim = &trial.cluster.sim;
        let meddle = async {
            until(sim, || trial.has_reached("await-control-plane")).await;
            let sync = |it: &mut Value| it["spec"]["installPlanApproval"] = json!("Automatic");
            let store = sim.store();
            store.modify(&SUBSCRIPTIONS, Some("beacon-system"), "beacon-operator", sync).unwrap();
        };
        tokio::join!(trial.start(&GATES), meddle);
        let report = trial.assert_updated(&[("beacon-operator", "2.1.2")]).await;
        assert_has(&report, &["subscription beacon-system/beacon-operator was released by"]);
        assert_eq!(trial.approved(), ["beacon-operator.v2.1.2"]);
    });
}
