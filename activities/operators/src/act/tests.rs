use std::ops::ControlFlow::{Break, Continue};

use serde_json::{Value, from_value, json};
use windlass_cluster::views::View as _;

use super::namespace::OlmNamespace;
use super::next::installed_csvs;
use super::stale::would_stop_olm;
use super::*;
use crate::{Rules, Target};

fn bundle(csv: &str) -> Value {
    json!({"name": csv, "version": csv.split_once(".v").unwrap().1})
}

fn target(namespace: &str, from: &str, expected: &[&str]) -> Target {
    let package = from.split('.').next().unwrap();
    let target = json!({
        "id": {"namespace": namespace, "name": package, "package": package},
        "from": bundle(from),
        "to": bundle(expected.last().unwrap()),
        "old_channel": "stable",
        "channel": "stable",
        "expected": expected.iter().map(|csv| bundle(csv)).collect::<Vec<_>>(),
        "edges": 1,
        "dependents": [],
        "rule": Rules::default().of(package),
    });
    from_value(target).unwrap()
}

/// Each CSV has a subscription, and has succeeded.
fn namespace(name: &str, installed: &[&str]) -> OlmNamespace {
    let mut space = OlmNamespace { name: name.to_owned(), ..OlmNamespace::default() };
    for csv in installed {
        let package = csv.split('.').next().unwrap();
        let subscription = json!({
            "metadata": {"name": package},
            "spec": {"name": package, "channel": "stable"},
            "status": {"installedCSV": csv},
        });
        space.subscriptions.push(from_value(subscription).unwrap());
        add_csv(&mut space, csv, "Succeeded");
    }
    space
}

fn add_csv(space: &mut OlmNamespace, name: &str, phase: &str) {
    let csv = json!({
        "metadata": {"name": name, "creationTimestamp": "2026-03-02T06:00:00Z"},
        "spec": {"version": bundle(name)["version"]},
        "status": {"phase": phase},
    });
    space.csvs.push(from_value(csv).unwrap());
}

fn add_plan(space: &mut OlmNamespace, generation: i64, phase: &str, csvs: &[&str]) -> PlanRef {
    let name = format!("install-{generation}");
    let approved = !["", "RequiresApproval"].contains(&phase);
    let plan = json!({
        "metadata": {"name": name, "uid": name, "namespace": space.name},
        "spec": {"generation": generation, "approved": approved, "clusterServiceVersionNames": csvs},
        "status": {"phase": phase},
    });
    space.plans.push(from_value(plan).unwrap());
    PlanRef::of(space.plans.last().unwrap())
}

/// The next step, or the reasons to wait. OLM has been woken.
fn next(targets: &[Target], spaces: &[OlmNamespace], unready: &[&str]) -> Result<NextStep, String> {
    let find = FindInstallPlan {
        namespace: targets[0].id.namespace.clone(),
        targets: targets.to_vec(),
        allowed: Vec::new(),
        woken: installed_csvs(spaces),
        is_first: false,
        edge_time: windlass_common::card::Spread::ZERO,
    };
    let unready =
        unready.iter().map(|it| windlass_common::condition::Reason::waiting("product", *it));
    match find.judge(spaces, unready.collect()).map_err(|it| it.message)? {
        Break(step) => Ok(step),
        Continue(reasons) => Err(format!("{} {}", reasons[0].subject, reasons[0].what)),
    }
}

fn replace(plan: PlanRef, unexpected: &[&str]) -> NextStep {
    let unexpected = unexpected.iter().map(|it| (*it).to_owned()).collect();
    NextStep::Replace { plan, unexpected }
}

const WAITS: &str = "RequiresApproval";

/// upstream: newest-install-plan
#[test]
fn only_the_newest_plan_is_approved_and_only_once_it_waits() {
    let targets = [target("ops", "a.v1.0.0", &["a.v2.0.0", "a.v3.0.0"])];
    let mut space = namespace("ops", &["a.v1.0.0"]);
    let old = add_plan(&mut space, 1, WAITS, &["a.v2.0.0"]);
    let new = add_plan(&mut space, 2, "", &["a.v3.0.0"]);
    assert!(next(&targets, &[space.clone()], &[]).unwrap_err().contains("no InstallPlan"));
    assert!(!ApproveInstallPlan(new.clone()).is_safe(&space));
    space.plans[1].status.phase = WAITS.to_owned();
    assert!(!ApproveInstallPlan(old).is_safe(&space));
    assert!(ApproveInstallPlan(new.clone()).is_safe(&space));
    assert_eq!(next(&targets, &[space], &[]), Ok(NextStep::Approve(new)));
}

#[test]
fn a_plan_that_would_downgrade_or_was_made_for_a_predecessor_is_replaced() {
    let targets = [
        target("ops", "a.v1.0.0", &["a.v2.0.0", "a.v3.0.0", "a.v4.0.0"]),
        target("ops", "b.v1.0.0", &["b.v2.0.0"]),
    ];
    for (csv, created) in [("a.v2.0.0", "07"), ("a.v3.0.0", "07"), ("a.v4.0.0", "05")] {
        let mut space = namespace("ops", &["a.v3.0.0", "b.v1.0.0"]);
        let plan = add_plan(&mut space, 1, WAITS, &["b.v2.0.0", csv]);
        let created = json!(format!("2026-03-02T{created}:00:00Z"));
        space.plans[0].metadata.creation_timestamp = from_value(created).unwrap();
        assert!(csv == "a.v2.0.0" || !ApproveInstallPlan(plan.clone()).is_safe(&space));
        assert_eq!(next(&targets, &[space], &[]), Ok(replace(plan, &[])), "{csv}");
    }
}

#[test]
fn what_no_target_expects_is_named_and_a_plan_beyond_the_targets_is_left() {
    let targets = [target("ops", "a.v1.0.0", &["a.v2.0.0"])];
    let mut space = namespace("ops", &["a.v1.0.0", "left.v1.0.0"]);
    let plan = add_plan(&mut space, 1, WAITS, &["new.v1.0.0", "a.v2.0.0", "left.v2.0.0"]);
    let named = replace(plan, &["left.v2.0.0", "new.v1.0.0"]);
    assert_eq!(next(&targets, &[space], &[]), Ok(named));
    let mut space = namespace("ops", &["a.v2.0.0"]);
    add_plan(&mut space, 1, WAITS, &["a.v1.5.0"]);
    add_plan(&mut space, 2, WAITS, &["a.v3.0.0"]);
    let superseded = vec!["ops/install-1".to_owned()];
    assert_eq!(next(&targets, &[space], &[]), Ok(NextStep::Done { superseded }));
}

/// upstream: edge-is-done
#[test]
fn an_edge_needs_all_four_signs() {
    let done = || {
        let mut space = namespace("ops", &["a.v2.0.0"]);
        add_plan(&mut space, 1, "Complete", &["a.v2.0.0"]);
        space
    };
    let wait = AwaitEdge {
        plan: PlanRef::of(&done().plans[0]),
        edge_time: windlass_common::card::Spread::ZERO,
        edges: 1,
    };
    assert!(wait.judge(&done()).unwrap().is_break());
    let flaws: [fn(&mut OlmNamespace); 4] = [
        |space| space.plans[0].status.phase = "Installing".to_owned(),
        |space| space.csvs[0].status.phase = "Failed".to_owned(),
        |space| add_csv(space, "a.v1.0.0", "Deleting"),
        |space| space.subscriptions[0].status.installed_csv = "a.v1.0.0".to_owned(),
    ];
    for (number, flaw) in flaws.into_iter().enumerate() {
        let mut space = done();
        flaw(&mut space);
        assert!(wait.judge(&space).unwrap().is_continue(), "{number}");
    }
    let mut space = done();
    space.plans[0].status.phase = "Failed".to_owned();
    assert_eq!(wait.judge(&space).unwrap_err().code, "install-plan-failed");
    space.csvs[0].status.phase = "Pending".to_owned();
    assert!(wait.judge(&space).unwrap_err().message.contains("reinstall"));
}

/// upstream: operator-veto
#[test]
fn a_veto_holds_the_approval_unless_an_administrator_overrides_it() {
    let targets = [target("ops", "a.v1.0.0", &["a.v2.0.0"])];
    let mut space = namespace("ops", &["a.v1.0.0"]);
    let plan = add_plan(&mut space, 1, WAITS, &["a.v2.0.0"]);
    let says = |status| json!([{"type": "Upgradeable", "status": status, "message": "migrating"}]);
    let veto = json!({"metadata": {"name": "a.v1.0.0"}, "status": {"conditions": says("False")}});
    space.conditions.push(from_value(veto).unwrap());
    let why = next(&targets, &[space.clone()], &[]).unwrap_err();
    assert!(why.ends_with("refuses the update: migrating"), "{why}");
    assert!(!ApproveInstallPlan(plan.clone()).is_safe(&space));
    space.conditions[0].spec.overrides = from_value(says("True")).unwrap();
    assert_eq!(next(&targets, &[space], &[]), Ok(NextStep::Approve(plan)));
}

#[test]
fn a_dependent_in_another_namespace_goes_on_while_its_product_waits_for_it() {
    let csv = |version: &str| format!("advanced-cluster-management.v{version}");
    let targets = [target("acm", &csv("2.11.0"), &[&csv("2.12.0"), &csv("2.12.1")])];
    let mut hub = namespace("acm", &[&csv("2.12.0")]);
    add_plan(&mut hub, 2, WAITS, &[&csv("2.12.1")]);
    let mut engine = namespace("mce", &["multicluster-engine.v2.6.0"]);
    let why = next(&targets, &[engine.clone(), hub.clone()], &["is updating"]);
    assert_eq!(why, Err("product is updating".to_owned()));
    let plan = add_plan(&mut engine, 1, WAITS, &["multicluster-engine.v2.7.0"]);
    assert_eq!(next(&targets, &[engine, hub], &["is updating"]), Ok(NextStep::Approve(plan)));
}

/// upstream: generated-by-plan
#[test]
fn older_plans_are_deleted_too_and_no_dependency_is_left_without_its_origin() {
    let mut space = namespace("ops", &["a.v1.0.0"]);
    add_plan(&mut space, 1, "Complete", &["a.v1.0.0"]);
    add_plan(&mut space, 2, WAITS, &["a.v1.1.0"]);
    let stale = add_plan(&mut space, 3, WAITS, &["a.v1.2.0"]);
    add_plan(&mut space, 4, WAITS, &["a.v2.0.0"]);
    let doomed = DeleteInstallPlans(stale).doomed(&space);
    let names: Vec<&str> = doomed.iter().map(|plan| plan.name()).collect();
    assert_eq!(names, ["install-2", "install-3"]);
    for (origin, stops) in [("install-1", false), ("install-3", true), ("pruned", true)] {
        let dependency = json!({"metadata": {"annotations": {"olm.generated-by": origin}}});
        assert_eq!(would_stop_olm(&space, &from_value(dependency).unwrap(), &doomed), stops);
    }
}

#[test]
fn a_rebuild_is_newer_than_its_original() {
    let version = |csv| super::namespace::version_in(csv).unwrap();
    assert!(version("a.v1.11.1-0.1747215995.p") > version("a.v1.11.1"));
    assert!(version("a.v1.11.1-0.rc") < version("a.v1.11.1"));
}

#[test]
fn a_successor_with_a_lower_number_is_awaited_and_approved() {
    for way in [&["a.v1.0.1-1"][..], &["a.v1.0.1-1", "a.v1.0.2"], &["a.v0.9.0"]] {
        let targets = [target("ops", "a.v1.0.1", way)];
        let mut space = namespace("ops", &["a.v1.0.1"]);
        assert!(next(&targets, &[space.clone()], &[]).is_err(), "{way:?}");
        let plan = add_plan(&mut space, 1, WAITS, &way[..1]);
        assert_eq!(next(&targets, &[space], &[]), Ok(NextStep::Approve(plan)));
        let arrived = namespace("ops", &way[way.len() - 1..]);
        assert!(matches!(next(&targets, &[arrived], &[]), Ok(NextStep::Done { .. })));
    }
}

/// Catches: the end of a hold starts an update that no one has approved.
#[test]
fn a_head_with_a_lower_number_is_a_pending_update() {
    let channel = json!({
        "currentCSV": "a.v1.0.1-1",
        "currentCSVDesc": {"version": "1.0.1-1"},
        "entries": [bundle("a.v1.0.1"), bundle("a.v1.0.1-1")],
    });
    let channel = from_value(channel).unwrap();
    for (csv, is_pending) in [("a.v1.0.1", true), ("a.v1.0.1-1", false), ("a.v2.0.0", false)] {
        let head = super::namespace::head_beyond(&channel, &namespace("ops", &[csv]).csvs[0]);
        assert_eq!(head.is_some(), is_pending, "{csv}");
    }
}

/// Catches: a subscription is released to automatic updates, because its channel looks up to date.
#[test]
fn a_head_whose_version_can_not_be_read_may_be_an_update() {
    let space = namespace("ns", &["a.v1.0.0"]);
    let head = |csv: &str| {
        let channel = from_value(json!({"name": "stable", "currentCSV": csv})).unwrap();
        super::namespace::head_beyond(&channel, &space.csvs[0])
    };
    assert_eq!(head("a.next").as_deref(), Some("a.next"));
    assert_eq!(head("a.v1.0.0"), None);
}
