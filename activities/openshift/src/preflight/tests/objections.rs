//! Minor-update blockers, as old and new releases word them.

use windlass_cluster::testing::fixtures::condition;
use windlass_cluster::views::Condition;

use super::*;

fn objection(reason: &str) -> Condition {
    Condition {
        reason: reason.to_owned(),
        ..condition("Upgradeable", Status::False, "think first")
    }
}

/// Sets the blocker on the ClusterVersion and the named operators.
fn objecting(sum: &str, operators: &[(&str, &str)]) -> impl Fn(&mut Facts) {
    let sum = objection(sum);
    let operators = operators.iter().map(|(name, reason)| ((*name).to_owned(), objection(reason)));
    let operators: Vec<(String, Condition)> = operators.collect();
    move |facts| {
        facts.version.status.conditions.push(sum.clone());
        for (name, objection) in &operators {
            let mut operator = facts.operators[0].clone();
            operator.metadata.name = Some(name.clone());
            operator.status.conditions.push(objection.clone());
            facts.operators.push(operator);
        }
    }
}

fn ask_for_acknowledgement(facts: &mut Facts) {
    facts.gates.insert("ack-4.16-x".to_owned(), "Read this.".to_owned());
}

/// upstream: several-objections
#[test]
fn each_objection_is_judged_on_its_own() {
    let check = |sum: &str, operators: &[(&str, &str)], acknowledge: bool, expect: &str| {
        let object = objecting(sum, operators);
        look(
            "upgradeable",
            |facts, _| {
                object(facts);
                if acknowledge {
                    ask_for_acknowledgement(facts);
                }
            },
            expect,
        );
    };
    let credentials = ("cloud-credential", "MissingUpgradeableAnnotation");
    let asked = "acknowledgements missing: 1; the run asks for them before the update";
    let prepared =
        "operator cloud-credential is not upgradeable (MissingUpgradeableAnnotation): think first";
    check("MultipleReasons", &[credentials], true, &format!("warn: {prepared}; {asked}"));
    check("MissingUpgradeableAnnotation", &[credentials], false, &format!("warn: {prepared}"));
    check("RiskNameNotCompatibleWithReasonProperty", &[], true, &format!("warn: {asked}"));
    let refused = "operator olm is not upgradeable (IncompatibleOperatorsInstalled): think first";
    let olm = ("olm", "IncompatibleOperatorsInstalled");
    check(
        "ClusterOperatorsNotUpgradeable",
        &[credentials, olm],
        false,
        &format!("block: {refused}; {prepared}"),
    );
    check("MultipleReasons", &[olm], true, &format!("block: {refused}; {asked}"));
    // Nothing on the cluster explains it.
    check("MultipleReasons", &[], false, "block: MultipleReasons: think first");
    check(
        "ClusterVersionOverridesSet",
        &[],
        false,
        "block: ClusterVersionOverridesSet: think first",
    );
}

/// upstream: patch-ignores-upgradeable
#[test]
fn a_patch_release_is_not_judged_by_rules_for_minor_ones() {
    let olm = [("olm", "IncompatibleOperatorsInstalled")];
    let object = objecting("IncompatibleOperatorsInstalled", &olm);
    let patch = |facts: &mut Facts, plan: &mut Preflight| {
        object(facts);
        ask_for_acknowledgement(facts);
        plan.hops = vec!["4.16".parse().unwrap()];
    };
    look("upgradeable", patch, "pass: IncompatibleOperatorsInstalled only affects minor releases");
    look(
        "upgradeable",
        |facts, plan| {
            patch(facts, plan);
            facts.version.status.conditions.retain(|condition| condition.kind != "Upgradeable");
        },
        "pass: no operator objects",
    );
    look("acknowledgements", patch, "pass: a patch release needs none");
    look(
        "upgradeable",
        |facts, plan| {
            patch(facts, plan);
            plan.releases = vec![windlass_common::release::Release::unnamed(
                "registry.example.com/release@sha256:1",
            )];
        },
        "warn: rejected if this is another minor release (IncompatibleOperatorsInstalled): think \
         first",
    );
    let overridden = |release: &'static str, hop: &'static str| {
        move |facts: &mut Facts, plan: &mut Preflight| {
            facts.version.status.history[0].version = release.to_owned();
            facts.version.spec.overrides = serde_json::from_value(
                json!([{"kind": "Deployment", "name": "console", "unmanaged": true}]),
            )
            .unwrap();
            plan.hops = vec![hop.parse().unwrap()];
        }
    };
    look(
        "leftovers",
        overridden("4.21.3", "4.21"),
        "block: an override keeps Deployment console from being updated",
    );
    look(
        "leftovers",
        overridden("4.22.3", "4.22"),
        "warn: an override keeps Deployment console from being updated",
    );
    look(
        "leftovers",
        overridden("4.21.3", "4.22"),
        "block: an override keeps Deployment console from being updated",
    );
}

/// upstream: upgradeable-during-update
#[test]
fn transient_objection_does_not_block() {
    for reason in ["UpdateInProgress", "ClusterVersionUpdating", "ResourceDeletesInProgress"] {
        let object = objecting(reason, &[]);
        look(
            "upgradeable",
            |facts, _| object(facts),
            &format!("warn: {reason}: think first; this clears by itself within minutes"),
        );
    }
}
