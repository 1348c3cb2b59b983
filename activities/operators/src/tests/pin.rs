use serde_json::json;

use super::{ChannelText, asking, catalog, cluster, object, serving, table};
use crate::{Forecast, Pinned};

const INSTALLED: [(&str, &str, &str, &str); 1] = [("ns", "a", "stable", "1.0.0")];

fn forecast() -> Forecast {
    let file = catalog("4.17", &[("a", "stable", &["1.1.0 ~1.0.x"])]);
    asking("{}", vec![file]).forecast(&cluster(&INSTALLED))
}

fn targets(pinned: &Pinned) -> Vec<String> {
    let targets = pinned.targets.iter();
    targets.map(|it| format!("{} {}", it.to.name, it.channel)).collect()
}

#[test]
fn a_target_outside_the_approval_is_news() {
    let check = |live: ChannelText<'_>, expect: &[&str], news: &[&str], is_short: bool| {
        let (pinned, falls_short) = forecast().pin(1).pin(&serving(cluster(&INSTALLED), &[live]));
        assert_eq!(targets(&pinned), expect);
        assert_eq!(pinned.news, news);
        assert_eq!(falls_short, is_short, "{live:?}");
    };
    check(("a", "stable", &["1.1.0", "1.1.4"]), &["a.v1.1.4 stable"], &[], false);
    check(
        ("a", "stable", &["1.1.0", "1.2.0"]),
        &["a.v1.2.0 stable"],
        &["ns/a at 4.17: it goes to 1.2.0; the plan has 1.1.x"],
        false,
    );
    check(
        ("a", "fast", &["1.1.0"]),
        &["a.v1.1.0 fast"],
        &["ns/a at 4.17: it goes to 1.1.0 in channel fast; the plan has stable"],
        true,
    );
    check(
        ("b", "stable", &["1.1.0"]),
        &[],
        &["ns/a at 4.17: the catalog for 4.17 lacks the package; its catalog has the image \
           registry.redhat.io/redhat/redhat-operator-index:v4.16"],
        true,
    );
    // Never a lower version.
    check(("a", "stable", &["0.9.0"]), &[], &[], true);
}

#[test]
fn a_plan_expects_a_move_wherever_one_is_approved() {
    let predicted = [0, 1, 2].map(|slot| targets(&forecast().pin(slot).predict()).join(""));
    assert_eq!(predicted, ["", "a.v1.1.0 stable", "a.next stable"]);
}

#[test]
fn an_extension_keeps_its_own_range_while_it_is_held() {
    let with = |version: &str| {
        let mut state = cluster(&[]);
        state.extensions.push(object(&json!({
            "metadata": {"name": "e"},
            "spec": {"source": {"catalog": {"packageName": "a", "version": version}}},
            "status": {"install": {"bundle": {"name": "a.v1.0.0", "version": "1.0.0"}}},
        })));
        let image = &state.sources[0].spec.image;
        state.cluster_catalogs.push(object(&json!({
            "metadata": {"name": "openshift-redhat-operators"},
            "spec": {"source": {"image": {"ref": image}}},
        })));
        state
    };
    let offered: &[ChannelText<'_>] =
        &[("a", "stable", &["1.1.0 <1.0.0", "2.0.0 <1.1.0 ~>=1.0.0"])];
    let forecast = asking("{}", vec![catalog("4.17", offered)]).forecast(&with("^1.0"));
    assert_eq!(table(&forecast), ["a | 1.0.0 (default) | - | 1.1.0 | ?"]);
    for state in [serving(with("1.0.0"), offered), with("1.0.0")] {
        let (pinned, _) = forecast.pin(1).pin(&state);
        assert_eq!((targets(&pinned), pinned.news), (vec!["a.v1.1.0 ".to_owned()], vec![]));
    }
}

/// upstream: default-cluster-catalogs
#[test]
fn a_cluster_catalog_follows_if_the_platform_writes_its_image() {
    let platform = "CatalogdClusterCatalogOpenshiftRedhatOperators";
    for (manager, follows) in [(platform, true), ("argocd-controller", false)] {
        let mut state = cluster(&[]);
        state.extensions.push(object(&json!({
            "metadata": {"name": "e"},
            "spec": {"source": {"catalog": {"packageName": "a"}}},
            "status": {"install": {"bundle": {"name": "a.v1.0.0", "version": "1.0.0"}}},
        })));
        let image = json!({"f:spec": {"f:source": {"f:image": {"f:ref": {}}}}});
        state.cluster_catalogs.push(object(&json!({"metadata": {
            "name": "openshift-redhat-operators",
            "managedFields": [{"manager": manager, "fieldsV1": image}],
        }})));
        let forecast = asking("{}", Vec::new()).forecast(&state);
        assert_eq!(forecast.catalogs[0].follows, follows, "{manager}");
    }
}
