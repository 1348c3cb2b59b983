//! The run stands still for a day.

use std::time::Duration;

use serde_json::json;
use windlass_workflows::{KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN};

use super::recover::{Fault, FaultyAttempts};
use super::{Proof, assert_completed, assert_rule};
use crate::sample::prove_cases;

const DAY: Duration = Duration::from_hours(24);

/// The worker is away for a day between each decision and its step. If the workflow takes windows,
/// the day ends outside of them. The run still completes, and the rule holds.
pub fn delay_every_step(proof: &Proof) {
    // The other proofs share the baseline, so it has no windows.
    let steps = proof.baseline().activities;
    let proof = with_windows(proof.clone());
    let cases = steps.iter().enumerate();
    let cases = cases.map(|(at, step)| (format!("a day before attempt {at}, {step}"), at));
    prove_cases(cases, async |what, at| {
        let cluster = proof.test_cluster(Vec::new());
        let hook = FaultyAttempts::new(&[Fault::CrashBefore(at)], &cluster);
        proof.begin(&cluster, None, Some(hook)).await;
        cluster.sim.clock().sleep(DAY).await;
        proof.go_on_with_approvals(&cluster).await;
        assert_completed(&cluster, what);
        assert_rule(&cluster, what).await;
        (proof.hooks.after)(&cluster).await;
    });
}

/// A day after any moment in one of these windows, none is open. The runs begin on a Monday.
fn with_windows(mut proof: Proof) -> Proof {
    let place = match proof.workflow {
        "canary-drill" => return proof,
        SDN_TO_OVN | OVN_TO_SDN => &mut proof.input,
        KURYR_TO_OVN => &mut proof.input["migration"],
        _ => &mut proof.input["terms"],
    };
    place["windows"] = json!({
        "zone": "UTC",
        "slots": [{"days": ["mon", "wed", "fri"], "from": "00:00", "until": "24:00"}],
    });
    proof
}
