use serde_json::{Value, json};
use windlass_cluster::SentRequest;
use windlass_engine::{CommandId, Timestamp};

use super::remains::LastingWrites;
use crate::report::requests::RecordedRequest;

const POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
const MAPS: &str = "/api/v1/namespaces/a/configmaps";
const MAP: &str = "/api/v1/namespaces/a/configmaps/b";
const API: &str = "/apis/apps/v1/namespaces/a/deployments/api";

fn remains(requests: &[(&str, &str, Value)], answer: &str) -> LastingWrites {
    let recorded = |(method, target, body): &(&str, &str, Value)| RecordedRequest {
        at: Timestamp::default(),
        step: Some(CommandId(1)),
        summary: String::new(),
        request: SentRequest {
            method: (*method).to_owned(),
            target: (*target).to_owned(),
            body: Some(body.clone()),
            answer: answer.to_owned(),
        },
    };
    LastingWrites::of(&requests.iter().map(recorded).collect::<Vec<_>>())
}

#[test]
fn only_what_the_run_has_not_taken_back_stays() {
    let create = ("POST", MAPS, json!({"metadata": {"name": "b"}}));
    let delete = ("DELETE", MAP, Value::Null);
    let mark = ("PATCH", POOL, json!({"metadata": {"annotations": {"x/y": "1"}}}));
    let unmark = ("PATCH", POOL, json!([{"op": "remove", "path": "/metadata/annotations/x~1y"}]));
    let spec = |target, spec: Value| ("PATCH", target, json!({"spec": spec}));
    let scale = |replicas: u32| spec(API, json!({"replicas": replicas}));
    let evict = "/api/v1/namespaces/a/pods/b/eviction";
    for (requests, expected) in [
        (vec![create.clone()], "configmaps: a/b | created"),
        (vec![delete.clone()], "configmaps: a/b | deleted"),
        (vec![create.clone(), delete], ""),
        (vec![mark.clone()], "machineconfigpools: worker | annotation `x/y` is `1`"),
        (vec![mark, unmark.clone()], ""),
        (vec![unmark], ""),
        (vec![spec(POOL, json!({"paused": false}))], ""),
        (vec![spec(API, json!({"a": null}))], "deployments: a/api | `spec.a` removed"),
        (vec![spec(API, json!({"a": {"b": 1}})), spec(API, json!({"a": null}))], ""),
        (vec![scale(2), scale(3)], "deployments: a/api | `spec.replicas` is `3`"),
        (vec![scale(0), scale(3)], ""),
        (vec![("POST", evict, json!({"metadata": {"name": "b"}}))], ""),
    ] {
        let rows = remains(&requests, "ok").rows();
        assert_eq!(rows.concat().join(" | "), expected, "{requests:?}");
    }
    let create = [create];
    assert!(remains(&create, "refused: 409").rows().is_empty());
    assert_eq!(remains(&create, "no answer").rows().len(), 1);
    let on_host = remains(&[("SSH", "worker-0", json!(["reboot"]))], "exit 0");
    assert_eq!(on_host.other_steps.len(), 1);
}
