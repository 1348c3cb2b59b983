//! The decisions that start the target of a move, or delete its copy.

use serde_json::{Value, json};
use windlass_common::card::minutes;
use windlass_common::condition::Verdict;
use windlass_openshift::preflight::CheckVerdict::{Block, Pass, Warn};

use super::check::judge_names;
use super::copy::is_restored_by;
use super::{AwaitTargetAccepts, CheckSourceFence};
use crate::backup::tests::{assert_finds, object, parsed, shop};
use crate::restore::serving::ACCEPTANCE;

#[test]
fn the_target_must_accept_the_copy_in_time() {
    for (statuses, waited, expected) in [
        (["True", "True", "True"], 0, "met"),
        (["True", "True", "True"], 60, "met"),
        (["False", "True", "True"], 0, "failed"),
        (["True", "False", "True"], 1, "waits"),
        (["True", "True", "False"], 1, "waits"),
        (["True", "True", "False"], 10, "failed"),
        (["Unknown", "True", "True"], 1, "waits"),
        (["Unknown", "True", "True"], 10, "failed"),
    ] {
        let condition = |(kind, status)| json!({"type": kind, "status": status});
        let conditions: Vec<Value> = ACCEPTANCE.iter().zip(statuses).map(condition).collect();
        let copy = parsed(json!({"status": {"conditions": conditions}}));
        let found = match (AwaitTargetAccepts { target: shop() }).judge(&copy, minutes(waited)) {
            Verdict::Met { .. } => "met",
            Verdict::NotYet { .. } => "waits",
            Verdict::Failed { .. } => "failed",
        };
        assert_eq!(found, expected, "{statuses:?} after {waited} minutes");
    }
}

#[test]
fn the_api_needs_a_public_name() {
    for (host, access, expected) in [
        ("api.example.com", None, Pass),
        ("api.example.com", Some("PublicAndPrivate"), Warn),
        ("api.example.com", Some("Private"), Block),
        ("192.0.2.1", None, Block),
        ("", Some("PublicAndPrivate"), Block),
    ] {
        let strategy = json!({"type": "LoadBalancer", "loadBalancer": {"hostname": host}});
        let api = json!({"service": "APIServer", "servicePublishingStrategy": strategy});
        let hosted = object("shop", json!({"spec": {"services": [api]}}));
        assert_eq!(judge_names(&hosted, access).verdict, expected, "{host} {access:?}");
    }
}

#[test]
fn the_fence_holds_only_for_a_source_that_never_ran_again() {
    let hosted = |until| object("shop", json!({"spec": {"pausedUntil": until}}));
    let api =
        |generation| [object("kube-apiserver", json!({"metadata": {"generation": generation}}))];
    let mut fence = CheckSourceFence { source: shop(), since: None };
    fence.since = fence.judge(&hosted("true"), true, &api(2)).ok();
    for (until, is_stopped, generation, expected) in [
        ("true", true, 2, ""),
        ("false", true, 2, "is no longer paused"),
        ("2030-01-01T00:00:00Z", true, 2, "is no longer paused"),
        ("true", false, 2, "runs again"),
        ("true", true, 4, "deployment kube-apiserver was changed"),
    ] {
        let breach = fence.judge(&hosted(until), is_stopped, &api(generation)).err();
        assert_finds(&breach.map_or_default(|error| error.message), expected);
    }
}

#[test]
fn only_a_copy_that_the_run_restored_is_discarded() {
    let restores = [parsed(json!({"metadata": {"name": "ours"}}))];
    for (labels, expected) in [
        (json!({"velero.io/restore-name": "ours"}), true),
        (json!({"velero.io/restore-name": "theirs"}), false),
        (json!({}), false),
    ] {
        let hosted = object("shop", json!({"metadata": {"labels": labels}}));
        assert_eq!(is_restored_by(&hosted, &restores), expected, "{labels}");
    }
}
