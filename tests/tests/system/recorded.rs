//! Snapshots of each workflow's roles, plan and digests. People have installed these roles and
//! approved these digests, so a change to one must be deliberate.

use std::time::Duration;

use windlass_activities::ovn_central::OvnNamespace;
use windlass_tests::migration::{from_kuryr, live, to_ovn, to_sdn};
use windlass_tests::{Proof, on_paused_time};
use windlass_workflows::{CATALOGUE, Plan, PlannedStep, roles};

/// Compares the plan of a proof's run with the snapshot `name`. Call it beside the proof.
pub(crate) fn assert_plan(name: &str, proof: &Proof) {
    on_paused_time(async {
        // A recorded digest belongs to its recorded input.
        let cluster = proof.cluster().without_defaults();
        (proof.hooks.before)(&cluster).await;
        // The operators take a minute for their first reconcile.
        tokio::time::sleep(Duration::from_secs(120)).await;
        let plan = crate::dry_runs::checked_plan(&cluster, &proof.input).await;
        insta::assert_snapshot!(name, describe(&plan));
        assert_read_alike_without_activities(&plan);
    });
}

/// Catches: a step of a plan of 0.6, which has only its summary, is taken for another kind of step.
fn assert_read_alike_without_activities(plan: &Plan) {
    let mut stored = serde_json::to_value(plan).unwrap();
    for step in stored["steps"].as_array_mut().unwrap() {
        let fields = step.as_object_mut().unwrap();
        fields.retain(|name, _| !["activity", "pool", "window_to"].contains(&name.as_str()));
    }
    let old: Plan = serde_json::from_value(stored).unwrap();
    let meaning = |step: &PlannedStep| {
        let kinds = [step.is_gate(), step.is_hop(), step.is_in_rounds(), step.is_of_hook()];
        (kinds, step.pool.clone(), step.window_to.clone())
    };
    for (old, new) in old.steps.iter().zip(&plan.steps) {
        assert_eq!(meaning(old), meaning(new), "{}", new.summary);
    }
}

/// The exact digest stands for the facts, the requests and the reverts.
fn describe(plan: &Plan) -> String {
    let mut lines = vec![
        format!("digest {}", plan.digest),
        format!("exact digest {}", plan.exact_digest()),
        format!("options {}", plan.scope.options),
        format!("gates [{}]", plan.gates().join(", ")),
    ];
    for blocker in &plan.blockers {
        lines.push(format!("blocker: {blocker}"));
    }
    for step in &plan.steps {
        lines.push(format!("{}: {}", step.class, step.summary));
    }
    lines.join("\n")
}

/// `windlass rbac WORKFLOW` prints the permissions behind a hash.
#[test]
fn the_roles_are_as_recorded() {
    let mut lines = Vec::new();
    for workflow in CATALOGUE {
        let name = workflow.name;
        let roles = roles::of(name, &OvnNamespace::default(), None).expect("it has roles");
        for (purpose, permissions) in roles {
            let (suffix, _) = purpose.described();
            let count = permissions.len();
            let hash = blake3::hash(format!("{permissions:?}").as_bytes()).to_string();
            lines.push(format!("{name}{suffix}: {count} permissions, {hash:.16}"));
        }
    }
    insta::assert_snapshot!("roles", lines.join("\n"));
}

#[test]
fn the_plans_of_migrations_are_as_recorded() {
    assert_plan("sdn_to_ovn", &to_ovn());
    assert_plan("sdn_to_ovn_live", &live(to_ovn()));
    assert_plan("ovn_to_sdn", &to_sdn());
    assert_plan("kuryr_to_ovn", &from_kuryr());
}
