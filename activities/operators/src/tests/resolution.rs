//! What the forecast makes of OLM's own reports about a namespace.

use std::time::Duration;

use serde_json::json;
use windlass_cluster::views::timestamp;

use super::{ChannelText, asking, catalog, cluster, dead_ends, object, serving, table, warnings};
use crate::survey::OlmState;
use crate::{Forecast, Pinned};

const CHANNELS: &[ChannelText<'_>] =
    &[("a", "stable", &["1.0.0", "1.1.0 <1.0.0"]), ("b", "stable", &["1.0.0", "1.1.0 <1.0.0"])];
const CONSTRAINTS: &str = "ConstraintsNotSatisfiable";
const CATALOG: &str = "ErrorPreventedResolution";

/// Two operators that were installed a day ago, in a namespace that OLM fails to resolve.
fn failing(reason: &str, b: &str) -> OlmState {
    let installed = [("ns", "a", "stable", "1.0.0"), ("ns", "b", "stable", b)];
    let mut state = serving(cluster(&installed), CHANNELS);
    let condition =
        json!([{"type": "ResolutionFailed", "status": "True", "reason": reason, "message": "why"}]);
    for subscription in &mut state.subscriptions {
        subscription.status.conditions = object(&condition);
    }
    let created = object(&json!("2026-03-01T00:00:00Z"));
    state.now = timestamp(&created).plus(Duration::from_hours(24));
    for csv in &mut state.installed {
        csv.metadata.creation_timestamp = Some(created.clone());
    }
    state
}

fn forecast(state: &OlmState) -> Forecast {
    let catalogs = vec![catalog("4.17", CHANNELS), catalog("4.18", CHANNELS)];
    asking("{}", catalogs).forecast(state)
}

fn untie_b(state: &mut OlmState) {
    state.subscriptions[1].status.installed_csv.clear();
}

/// upstream: resolution-failure-lasts
#[test]
fn a_failed_resolution_is_a_dead_end_only_if_it_will_last() {
    let check = |reason: &str, change: fn(&mut OlmState), way_out: Option<&str>| {
        let mut state = failing(reason, "1.0.0");
        change(&mut state);
        let forecast = forecast(&state);
        let message = "subscription ns/a reports ResolutionFailed: why";
        let blockers = dead_ends(&forecast);
        if let Some(way_out) = way_out {
            assert_eq!(table(&forecast)[0], "a | 1.0.0 stable | - | dead end | -");
            assert_eq!(blockers.len(), 1, "{blockers:?}");
            assert!(blockers[0].contains(message), "{blockers:?}");
            assert!(blockers[0].contains(way_out), "{blockers:?}");
        } else {
            assert_eq!(blockers, [""; 0]);
            assert!(warnings(&forecast).contains(message), "{forecast:?}");
        }
    };
    check(CONSTRAINTS, untie_b, Some("`oc -n ns delete csv b.v1.0.0`"));
    check(CONSTRAINTS, |_| {}, Some("correct or remove"));
    let is_down = |it: &mut OlmState| {
        it.sources[0].status.connection_state.last_observed_state = "CONNECTING".to_owned();
    };
    check(CATALOG, is_down, Some("repair or delete"));
    // The catalog has come back.
    check(CATALOG, |_| {}, None);
    // An edge has just ended.
    let is_new = |it: &mut OlmState| {
        it.now = timestamp(it.installed[0].metadata.creation_timestamp.as_ref().unwrap());
    };
    check(CONSTRAINTS, is_new, None);
    // The run will leave the channel that the catalog has dropped.
    let is_dropped = |it: &mut OlmState| it.subscriptions[0].spec.channel = "old".to_owned();
    check(CONSTRAINTS, is_dropped, None);
}

#[test]
fn an_untied_operator_with_a_limit_is_not_sent_to_another_catalog() {
    let mut state = failing(CONSTRAINTS, "1.0.0 !4.17");
    untie_b(&mut state);
    let blockers = dead_ends(&forecast(&state)).join("\n");
    let expect = "ns/b.v1.0.0 supports up to 4.17; b.v1.0.0 is no longer tied to subscription b";
    assert!(blockers.contains(expect), "{blockers}");
    assert!(!blockers.contains("has no subscription"), "{blockers}");
}

#[test]
fn once_that_is_accepted_no_slot_waits_for_the_namespace_until_it_is_repaired() {
    let mut state = failing(CONSTRAINTS, "1.0.0");
    untie_b(&mut state);
    let pin = forecast(&state).pin(1);
    assert_eq!(pin.pin(&state), (Pinned::default(), false));
    for subscription in &mut state.subscriptions {
        subscription.status.conditions.clear();
    }
    let (pinned, _) = pin.pin(&state);
    assert_eq!((pinned.targets.len(), pinned.news.len()), (1, 1));
}

#[test]
fn a_failed_edge_and_a_version_that_can_not_be_read_are_reported() {
    let mut state = cluster(&[("ns", "a", "stable", "1.0.0"), ("ns", "b", "stable", "x")]);
    state.installed[0].status.phase = "Failed".to_owned();
    state.plans.push(object(&json!({
        "metadata": {"namespace": "ns", "name": "plan-1"},
        "spec": {"approved": true, "clusterServiceVersionNames": ["a.v1.1.0"]},
        "status": {"phase": "Failed"},
    })));
    let warnings = warnings(&forecast(&state));
    for expect in [
        "the run may stop at ns: csv ns/a.v1.0.0 is Failed",
        "oc -n ns delete installplan plan-1",
        "ns/b has b.vx, whose version can't be read",
    ] {
        assert!(warnings.contains(expect), "{warnings}");
    }
}

#[test]
fn a_failed_unpack_job_is_named_until_olm_has_made_its_plan() {
    let mut state = serving(cluster(&[("ns", "a", "stable", "1.0.0")]), CHANNELS);
    let status = &mut state.subscriptions[0].status;
    status.conditions = object(&json!([{"type": "BundleUnpackFailed", "status": "True"}]));
    for is_planned in [false, true] {
        if is_planned {
            state.subscriptions[0].status.current_csv = "a.v1.1.0".to_owned();
            state.plans.push(object(&json!({
                "metadata": {"namespace": "ns", "name": "plan-1"},
                "spec": {"clusterServiceVersionNames": ["a.v1.1.0"]},
                "status": {"phase": "RequiresApproval"},
            })));
        }
        for update in [true, false] {
            let mut asked = asking("{}", Vec::new());
            asked.settings.update = update;
            let warnings = warnings(&asked.forecast(&state));
            assert_eq!(warnings.contains("delete the failed Job"), !is_planned, "{warnings}");
        }
    }
}
