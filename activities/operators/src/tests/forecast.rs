use serde_json::json;
use windlass_openshift::preflight::{AcceptChecks as _, AcceptedCheck};

use super::{ChannelText, asking, catalog, cluster, dead_ends, object, serving, table, warnings};
use crate::{Forecast, Pinned};

/// The operator `a` with these rules, and the catalogs of both hops.
fn of_one(channel: &str, version: &str, rules: &str, hops: [&[ChannelText<'_>]; 2]) -> Forecast {
    let state = cluster(&[("ns", "a", channel, version)]);
    let catalogs = vec![catalog("4.17", hops[0]), catalog("4.18", hops[1])];
    asking(rules, catalogs).forecast(&state)
}

const CHAIN: &[ChannelText<'_>] = &[("a", "stable", &["1.0.0", "1.1.0 <1.0.0", "1.2.0 <1.1.0"])];

#[test]
fn a_chain_takes_each_edge_and_a_skip_range_takes_one() {
    let skipping = ["1.2.0", "1.3.0 <1.2.0", "2.0.3-x <1.3.0 ~>=1.2.0"];
    let forecast = of_one("stable", "1.0.0", "{}", [CHAIN, &[("a", "stable", &skipping)]]);
    assert_eq!(table(&forecast), ["a | 1.0.0 stable | - | 1.2.0 (2 edges) | 2.0.3-x"]);
    assert_eq!(forecast.approved(2), ["ns/a: channel stable, 2.0.x"]);
    assert!(forecast.findings.checks.is_empty());
}

#[test]
fn a_channel_changes_only_if_it_is_named_after_the_release_or_must() {
    let both: &[ChannelText<'_>] = &[
        ("a", "v1.0", &["1.0.0 !4.17", "1.0.1 <1.0.0 !4.17"]),
        ("a", "v1.1", &["1.1.0 ~1.0.x !4.18"]),
        ("a", "v1.2", &["1.2.0 ~1.x"]),
    ];
    let lifted = of_one("v1.0", "1.0.0 !4.17", "{}", [both, both]);
    assert_eq!(table(&lifted), ["a | 1.0.0 v1.0 | - | 1.1.0 v1.1 | -"]);

    let first: &[ChannelText<'_>] =
        &[("a", "4.16", &["4.16.0"]), ("a", "4.17", &["4.17.1 ~4.16.x"])];
    let second: &[ChannelText<'_>] = &[("a", "4.17", &["4.17.1"]), ("a", "4.18", &["4.18.0"])];
    let named = of_one("4.16", "4.16.0", "{}", [first, second]);
    assert_eq!(table(&named), ["a | 4.16.0 4.16 | - | 4.17.1 4.17 | -"]);
    assert!(
        warnings(&named).contains("it keeps its channel: channel 4.18 has no edge from 4.17.1")
    );
}

/// Catches: a run that continues at 4.17 skips the updates that its predecessor did not get to.
#[test]
fn between_two_eus_releases_operators_catch_up_before_the_hop() {
    let now: &[ChannelText<'_>] =
        &[("a", "stable-4.16", &["4.16.0"]), ("a", "stable-4.17", &["4.17.0 ~4.16.x"])];
    let next: &[ChannelText<'_>] = &[now[1], ("a", "stable-4.18", &["4.18.0 ~4.17.x"])];
    let state = cluster(&[("ns", "a", "stable-4.16", "4.16.0")]);
    let continued = |rules| {
        let mut ask = asking(rules, vec![catalog("4.17", now), catalog("4.18", next)]);
        ask.from = ask.hops.remove(0);
        ask.forecast(&state)
    };
    assert_eq!(
        table(&continued("{}")),
        ["a | 4.16.0 stable-4.16 | 4.17.0 stable-4.17 | 4.18.0 stable-4.18"]
    );
    let behind = warnings(&continued("operators: {a: {moves: [after]}}"));
    assert!(behind.contains("channel stable-4.18 has no edge from 4.16.0"), "{behind}");
}

#[test]
fn dead_ends_are_named_with_their_slot() {
    let check = |(channel, version), rules, second: &[ChannelText<'_>], expect: &str| {
        assert_eq!(dead_ends(&of_one(channel, version, rules, [CHAIN, second])), [expect]);
    };
    let plain = ("stable", "1.0.0");
    check(
        plain,
        "{}",
        &[("a", "old", &["0.9.0"])],
        "ns/a at 4.18: no channel for 4.18: the catalog has old, but not stable, and channel old \
         has nothing as new as 1.2.0",
    );
    check(
        plain,
        "operators: {a: {channel: {4.18: fast}}}",
        &[("a", "stable", &["1.2.0"]), ("a", "fast", &["3.0.0 <2.0.0"])],
        "ns/a at 4.18: channel fast has no edge from 1.2.0",
    );
    check(
        ("stable", "1.0.0 !4.17"),
        "operators: {a: {version: 1.0.x}}",
        CHAIN,
        "ns/a at 4.17: 1.0.0 supports up to 4.17, and channel stable leads no further within 1.0.x",
    );
    check(
        ("stable", "1.0.0 !4.17"),
        "operators: {a: {leave: true}}",
        CHAIN,
        "ns/a at 4.17: 1.0.0 supports up to 4.17, and the rules leave it alone",
    );
}

#[test]
fn a_limit_on_the_first_hop_moves_its_namespace_before_it() {
    let installed = [
        ("ns", "a", "stable", "1.0.0 !4.19.3"),
        ("ns", "b", "stable", "1.0.0"),
        ("other", "c", "stable", "1.0.0"),
    ];
    let offered = |head| ["a", "b", "c"].map(|package| (package, "stable", head));
    let state = serving(cluster(&installed), &offered(&["1.0.0", "1.0.1"][..]));
    let forecast = asking("{}", Vec::new()).forecast(&state);
    let expect = [
        "a | 1.0.0 stable | 1.0.1 | ? | ?",
        "b | 1.0.0 stable | 1.0.1 | ? | ?",
        "c | 1.0.0 stable | - | ? | ?",
    ];
    assert_eq!(table(&forecast), expect);
    assert!(warnings(&forecast).contains("not known: versions and dead ends at 4.18 of a, b, c"));

    // A new patch release changes the table, but not what is approved.
    let later = serving(cluster(&installed), &offered(&["1.0.0", "1.0.1", "1.0.2"][..]));
    let later = asking("{}", Vec::new()).forecast(&later);
    assert_ne!(table(&later), expect);
    assert_eq!(later.findings.facts, forecast.findings.facts);

    let left = asking("operators: {b: {leave: true}}", Vec::new()).forecast(&state);
    assert!(dead_ends(&left)[0].starts_with("ns/b before 4.17: the rules leave it alone, but"));

    let stuck = serving(cluster(&installed), &offered(&["1.0.0"][..]));
    let mut asked = asking("{}", Vec::new());
    let forecast = asked.forecast(&stuck);
    assert!(dead_ends(&forecast)[0].contains(r#"the invalid olm.maxOpenShiftVersion "4.19.3""#));
    let accepted = AcceptedCheck {
        check: "installed-operators".to_owned(),
        reason: "known".to_owned(),
        by: "me".to_owned(),
    };
    assert!(forecast.findings.blockers(&[accepted]).is_empty());
    asked.settings.update = false;
    assert!(dead_ends(&asked.forecast(&stuck)).is_empty(), "no option, no blocker");
}

#[test]
fn an_own_catalog_keeps_its_content_unless_the_rules_give_its_images() {
    let state = cluster(&[("ns", "a", "stable", "1.0.0 !4.17")]);
    let mut state = serving(state, &[("a", "stable", &["1.0.0 !4.17"])]);
    // It keeps the name and the image of the default catalog.
    state.sources[0].metadata.annotations = None;
    let files = vec![catalog("4.17", CHAIN), catalog("4.18", CHAIN)];
    let fixed = asking("{}", files.clone()).forecast(&state);
    assert!(dead_ends(&fixed)[0].contains("channel stable leads no further"));
    assert!(warnings(&fixed).contains("redhat-operators will not move to 4.17"));

    let rules = "catalogs:\n  redhat-operators: mirror.example.com/index:v{release}\n  typo: x";
    let moved = asking(rules, files).forecast(&state);
    assert_eq!(table(&moved), ["a | 1.0.0 stable | - | 1.2.0 (2 edges) | -"]);
    assert_eq!(warnings(&moved), "operators: the rules name what this cluster does not have: typo");
}

#[test]
fn a_file_is_used_only_for_the_catalog_that_it_fits() {
    let mut state = cluster(&["a", "b", "c"].map(|package| (package, package, "stable", "1.0.0")));
    state.subscriptions[2].spec.source = "community-operators".to_owned();
    let forecast = asking("{}", vec![catalog("4.17", CHAIN)]).forecast(&state);
    assert_eq!(dead_ends(&forecast), ["b/b at 4.17: the catalog for 4.17 lacks the package"]);
    assert_eq!(table(&forecast)[2], "c | 1.0.0 stable | - | ? | ?");
}

#[test]
fn a_package_that_is_installed_twice_is_shown_with_its_namespaces() {
    let state = cluster(&["x", "y"].map(|namespace| (namespace, "a", "stable", "1.0.0")));
    let rows = asking("{}", Vec::new()).forecast(&state).table();
    assert_eq!([&rows[0].title, &rows[1].title], ["x/a", "y/a"]);
}

#[test]
fn shipped_rules_steer_their_products() {
    let state = cluster(&[
        ("acm", "advanced-cluster-management", "release-2.13", "2.13.0"),
        ("logs", "cluster-logging", "stable-5.9", "5.9.0 !4.16"),
        ("odf", "ocs-operator", "stable-4.16", "4.16.0 !4.17"),
        ("odf", "odf-operator", "stable-4.16", "4.16.0"),
    ]);
    let logging: &[ChannelText<'_>] = &[
        ("cluster-logging", "stable-5.9", &["5.9.0 !4.16"]),
        ("cluster-logging", "stable-6.0", &["6.0.0 ~5.x"]),
    ];
    let forecast = asking("{}", Vec::new()).forecast(&serving(state, logging));
    let expect = [
        "advanced-cluster-management | 2.13.0 release-2.13 | - | ? | ?",
        "cluster-logging | 5.9.0 stable-5.9 | dead end | - | -",
        "odf-operator | 4.16.0 stable-4.16 | - | ? stable-4.17 | ? stable-4.18",
    ];
    assert_eq!(table(&forecast), expect);
    let [only] = &dead_ends(&forecast)[..] else { panic!("{forecast:?}") };
    assert!(only.contains("the update to 6.0.0 must be done by hand"), "{only}");
}

/// upstream: engine-version-by-release
#[test]
fn the_engine_follows_its_table_and_is_not_checked_beyond_it() {
    let state = cluster(&[("mce", "multicluster-engine", "stable-2.11", "2.11.0")]);
    let forecast = |rules: &str, hops: &[&str]| {
        let mut asked = asking(rules, Vec::new());
        asked.from = "4.21".parse().unwrap();
        asked.hops = hops.iter().map(|hop| hop.parse().unwrap()).collect();
        asked.forecast(&state)
    };
    let unlisted = |forecast: &Forecast| {
        let mut lines = forecast.findings.checks.iter().flat_map(|it| &it.evidence);
        lines.find(|line| line.contains("the channel of")).cloned()
    };
    let known = forecast("{}", &["4.22"]);
    assert!(table(&known)[0].ends_with("stable-2.17"), "{known:?}");
    assert_eq!(unlisted(&known), None);

    let hops = ["4.22", "5.0", "5.1", "5.2"];
    let line = unlisted(&forecast("{}", &hops)).unwrap();
    assert!(line.contains("multicluster engine for 5.1"), "{line}");
    let rules = "operators: {multicluster-engine: {channel: 'stable-{release}'}}";
    assert_eq!(unlisted(&forecast(rules, &hops)), None);
}

#[test]
fn a_hosted_update_moves_only_the_engine_and_only_as_far_as_needed() {
    const ENGINE: &str = "multicluster-engine";
    let mut installed =
        vec![("mce", ENGINE, "stable-2.7", "2.7.0"), ("ns", "a", "stable", "1.0.0")];
    let channels: &[ChannelText<'_>] =
        &[(ENGINE, "stable-2.7", &["2.7.0", "2.7.1"]), (ENGINE, "stable-2.8", &["2.8.2 ~2.7.x"])];
    let mut asked = asking("{}", Vec::new());
    asked.hosted = true;
    let forecast = asked.forecast(&serving(cluster(&installed), channels));
    assert_eq!(table(&forecast), ["multicluster-engine | 2.7.0 stable-2.7 | - | 2.8.2 stable-2.8"]);
    assert!(dead_ends(&forecast).is_empty());

    installed.push(("acm", "advanced-cluster-management", "release-2.12", "2.12.0"));
    let managed = asked.forecast(&serving(cluster(&installed), channels));
    assert!(dead_ends(&managed)[0].contains("at 4.18: it is too old, and only an update of adv"));
}

#[test]
fn what_may_get_in_the_way_is_reported() {
    let mut state =
        cluster(&[("ns", "a", "stable", "1.0.0"), ("gone", "b", "stable", "1.0.0 !4.17")]);
    state.subscriptions.pop();
    let policy = json!({"operatorpolicy.policy.open-cluster-management.io/managed": ""});
    state.subscriptions[0].metadata.labels = object(&policy);
    state.plans.extend([1, 2].map(|generation| {
        object(&json!({"metadata": {"namespace": "ns", "name": format!("plan-{generation}")},
            "spec": {"generation": generation}, "status": {"phase": "RequiresApproval"}}))
    }));
    let forecast = asking("{}", Vec::new()).forecast(&state);
    assert_eq!(
        dead_ends(&forecast),
        ["gone/b.v1.0.0 supports up to 4.17, and has no subscription; update or remove it by hand"]
    );
    let warnings = warnings(&forecast);
    for expect in [
        "subscription a is managed by an OperatorPolicy",
        "ns/plan-1 is superseded",
        "ns/plan-2 waits for approval",
    ] {
        assert!(warnings.contains(expect), "{warnings}");
    }
}

/// upstream: olm-edge-choice
#[test]
fn a_successor_may_have_a_lower_number() {
    let rebuilt: &[ChannelText<'_>] =
        &[("a", "stable", &["1.0.0", "1.0.1 <1.0.0", "1.0.1-1 <1.0.1"])];
    for (installed, cell) in
        [("1.0.0", "1.0.1-1 (2 edges)"), ("1.0.1", "1.0.1-1"), ("1.0.1-1", "-")]
    {
        let forecast = of_one("stable", installed, "{}", [rebuilt, rebuilt]);
        assert_eq!(table(&forecast), [format!("a | {installed} stable | - | {cell} | -")]);
        assert!(forecast.findings.checks.is_empty());
        let state = serving(cluster(&[("ns", "a", "stable", installed)]), rebuilt);
        let (pinned, falls_short) = forecast.pin(1).pin(&state);
        let target = pinned.targets.first().map(|it| it.to.name.as_str());
        assert_eq!(target, (cell != "-").then_some("a.v1.0.1-1"));
        assert!(pinned.news.is_empty() && !falls_short);
    }
}

#[test]
fn a_missing_edge_in_its_own_channel_is_a_dead_end_with_ways_on() {
    let pruned: &[ChannelText<'_>] = &[("a", "stable", &["1.2.0 <1.1.0"])];
    let forecast = of_one("stable", "1.0.0", "{}", [pruned, pruned]);
    assert_eq!(table(&forecast), ["a | 1.0.0 stable | - | dead end | -"]);
    assert_eq!(dead_ends(&forecast), ["ns/a at 4.17: channel stable has no edge from 1.0.0"]);
    for rules in ["operators: {a: {leave: true}}", "operators: {a: {version: 1.0.x}}"] {
        assert!(dead_ends(&of_one("stable", "1.0.0", rules, [pruned, pruned])).is_empty());
    }
    // Once the check is accepted, no slot waits for an install plan.
    let state = serving(cluster(&[("ns", "a", "stable", "1.0.0")]), pruned);
    for slot in [1, 2] {
        assert_eq!(forecast.pin(slot).pin(&state), (Pinned::default(), false));
    }
}

/// upstream: odf-manages-dependents
#[test]
fn a_product_manages_the_subscriptions_that_it_owns_or_its_rule_lists() {
    let packages = [
        "new-part",
        "odf-operator",
        "ocs-tls-profiles",
        "cnsa-dependencies",
        "ibm-spectrum-scale-operator",
        "tenant",
    ];
    let mut state = cluster(&packages.map(|it| ("odf", it, "stable-4.16", "4.16.0")));
    state.subscriptions[0].metadata.owner_references = object(&json!([{
        "apiVersion": "operators.coreos.com/v1alpha1", "kind": "Subscription",
        "name": "odf-operator", "uid": "u",
    }]));
    let forecast = asking("{}", Vec::new()).forecast(&state);
    let targets = forecast.pin(1).predict().targets;
    let moved: Vec<_> =
        targets.iter().map(|it| (it.id.package.as_str(), it.dependents.len())).collect();
    assert_eq!(moved, [("odf-operator", 4), ("tenant", 0)]);
}

#[test]
fn a_person_who_updates_virtualization_is_told_to_hold_its_vms() {
    let state = cluster(&[("cnv", "kubevirt-hyperconverged", "stable", "4.16.0")]);
    let mut asked = asking("{}", Vec::new());
    assert!(!warnings(&asked.forecast(&state)).contains("workloadUpdateMethods"));
    asked.settings.update = false;
    assert!(warnings(&asked.forecast(&state)).contains("workloadUpdateMethods"));
}
