//! Workloads of real weight: pods of 16 kB, and their PDBs and services.
//!
//! The replicas of an application share their settings. Ids, addresses and digests are random, so
//! that the objects compress no better than real ones.

use serde_json::{Map, Value, json};

/// The pods of an application.
pub(super) const REPLICAS: usize = 5;
const APPLICATIONS_PER_NAMESPACE: usize = 3;
const VARIABLES: usize = 45;
const CREATED: &str = "2026-01-05T09:30:00Z";

/// Random hex digits, the same for the same seed.
fn hex(seed: &str, digits: usize) -> String {
    let mut bytes = vec![0; digits / 2];
    let mut hasher = blake3::Hasher::new();
    hasher.update(seed.as_bytes());
    hasher.finalize_xof().fill(&mut bytes);
    let digit = |value: u8| char::from(b"0123456789abcdef"[usize::from(value)]);
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(digit).collect()
}

/// What `managedFields` records for the writer of this value.
fn fields_of(value: &Value) -> Value {
    let mut fields = Map::new();
    for (key, value) in value.as_object().into_iter().flatten() {
        fields.insert(format!("f:{key}"), fields_of(value));
    }
    for item in value.as_array().into_iter().flatten() {
        if let Some(key) = ["name", "type"].into_iter().find(|key| item[key].is_string()) {
            fields.insert(format!("k:{}", json!({key: item[key]})), fields_of(item));
        }
    }
    if !fields.is_empty() {
        fields.insert(".".to_owned(), json!({}));
    }
    Value::Object(fields)
}

/// Adds the field managers of an object's three parts.
fn managed(mut object: Value) -> Value {
    let entry = |part: &str| {
        json!({
            "manager": format!("{part}-controller"),
            "operation": "Update",
            "apiVersion": "v1",
            "time": CREATED,
            "fieldsType": "FieldsV1",
            "fieldsV1": {format!("f:{part}"): fields_of(&object[part])},
        })
    };
    let entries = json!(["metadata", "spec", "status"].map(entry));
    object["metadata"]["managedFields"] = entries;
    object
}

/// The metadata of one of an application's objects.
fn metadata(application: usize, kind: &str) -> Value {
    let name = format!("app-{application}");
    json!({
        "name": name,
        "namespace": format!("team-{}", application / APPLICATIONS_PER_NAMESPACE),
        "uid": hex(&format!("{kind} {application}"), 32),
        "generation": 1,
        "creationTimestamp": CREATED,
        "labels": {
            "app": name,
            "app.kubernetes.io/managed-by": "Helm",
            "app.kubernetes.io/name": name,
            "app.kubernetes.io/version": format!("1.{}.0", application % 40),
        },
    })
}

fn container(application: usize, name: &str, variables: usize) -> Value {
    let random = |what: &str, digits| hex(&format!("{application} {name} {what}"), digits);
    let variable = |number: usize| {
        let id = random(&number.to_string(), 24);
        let value = format!("https://{}.svc.cluster.local:8443/{}", &id[..8], &id[8..]);
        json!({"name": format!("SERVICE_{}_URL", id[..8].to_uppercase()), "value": value})
    };
    let probe = json!({"httpGet": {"path": "/healthz", "port": 8080}, "periodSeconds": 10});
    json!({
        "name": name,
        "image": format!("registry.example.com/{name}@sha256:{}", random("image", 64)),
        "env": (0..variables).map(variable).collect::<Value>(),
        "resources": {
            "requests": {"cpu": "20m", "memory": "64Mi"},
            "limits": {"memory": "512Mi"},
        },
        "livenessProbe": probe,
        "readinessProbe": probe,
        "securityContext": {"capabilities": {"drop": ["ALL"]}, "runAsNonRoot": true},
        "volumeMounts": [{"name": "config", "mountPath": "/etc/config", "readOnly": true}],
        "terminationMessagePath": "/dev/termination-log",
    })
}

/// The text of an application's pods. `^NAME^` stands for what differs between them.
fn pod_template(application: usize) -> String {
    let mut metadata = metadata(application, "pod");
    let revision = hex(&format!("revision {application}"), 10);
    let set = format!("app-{application}-{revision}");
    metadata["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set, "uid": metadata["uid"],
        "controller": true,
    }]);
    metadata["name"] = json!(format!("{set}-^SUFFIX^"));
    metadata["uid"] = json!("^UID^");
    metadata["labels"]["pod-template-hash"] = json!(revision);
    let network = json!({
        "ip_addresses": ["^IP^/23"], "mac_address": "^MAC^", "gateway_ips": ["10.128.0.1"],
        "routes": vec![json!({"dest": "172.30.0.0/16", "nextHop": "10.128.0.1"}); 4],
    });
    metadata["annotations"] = json!({
        "k8s.ovn.org/pod-networks": network.to_string(),
        "k8s.v1.cni.cncf.io/network-status": format!("{network:#}"),
        "openshift.io/scc": "restricted-v2",
    });
    let containers = [container(application, "app", VARIABLES), container(application, "proxy", 4)];
    let state = |container: &Value| {
        json!({
            "name": container["name"], "image": container["image"], "imageID": container["image"],
            "containerID": format!("cri-o://^ID-{}^", container["name"].as_str().unwrap_or("")),
            "ready": true, "restartCount": 0, "state": {"running": {"startedAt": CREATED}},
        })
    };
    let toleration = |taint| json!({"key": format!("node.kubernetes.io/{taint}"), "operator": "Exists", "effect": "NoExecute"});
    let condition = |kind| json!({"type": kind, "status": "True", "lastTransitionTime": CREATED});
    let conditions = ["Initialized", "Ready", "ContainersReady", "PodScheduled"];
    let pod = json!({
        "metadata": metadata,
        "spec": {
            "nodeName": "^NODE^",
            "containers": containers,
            "tolerations": (["not-ready", "unreachable", "memory-pressure"].map(toleration)),
            "volumes": [{"name": "config", "configMap": {"name": set}}],
            "terminationGracePeriodSeconds": 30,
        },
        "status": {
            "phase": "Running",
            "podIP": "^IP^",
            "conditions": conditions.map(condition),
            "containerStatuses": containers.each_ref().map(state),
        },
    });
    managed(pod).to_string()
}

/// The pods of an application, as a part of a JSON list. They go round the nodes.
pub(super) fn pods(application: usize, nodes: &[String]) -> String {
    let template = pod_template(application);
    let pod = |number: usize| {
        let id = hex(&format!("pod {number}"), 178);
        let address = format!("10.128.{}.{}", number / 250, number % 250);
        let parts = template.split('^').map(|part| match part {
            "SUFFIX" => &id[..6],
            "UID" => &id[6..38],
            "MAC" => &id[38..50],
            "ID-app" => &id[50..114],
            "ID-proxy" => &id[114..],
            "IP" => &address,
            "NODE" => &nodes[number % nodes.len()],
            text => text,
        });
        parts.collect::<String>()
    };
    let first = application * REPLICAS;
    let pods: Vec<String> = (first..first + REPLICAS).map(pod).collect();
    pods.join(",")
}

pub(super) fn budget(application: usize) -> Value {
    let selector = json!({"matchLabels": {"app": format!("app-{application}")}});
    managed(json!({
        "metadata": metadata(application, "budget"),
        "spec": {"maxUnavailable": 1, "selector": selector},
        "status": {
            "currentHealthy": REPLICAS, "desiredHealthy": REPLICAS - 1, "expectedPods": REPLICAS,
            "disruptionsAllowed": 1, "observedGeneration": 1,
            "conditions": [{"type": "DisruptionAllowed", "status": "True", "reason": "SufficientPods"}],
        },
    }))
}

pub(super) fn service(application: usize) -> Value {
    managed(json!({
        "metadata": metadata(application, "service"),
        "spec": {
            "type": "ClusterIP",
            "selector": {"app": format!("app-{application}")},
            "ports": [{"name": "https", "port": 8443, "protocol": "TCP", "targetPort": 8443}],
        },
        "status": {"loadBalancer": {}},
    }))
}

/// The metadata of an operator's CSV, copied into an application's namespace: 20 kB.
pub(super) fn copied_csv(application: usize) -> Value {
    let operator = application % APPLICATIONS_PER_NAMESPACE;
    let mut metadata = metadata(application, "csv");
    metadata["name"] = json!(format!("operator-{operator}.v1.0.0"));
    metadata["labels"] = json!({"olm.copiedFrom": "openshift-operators"});
    metadata["annotations"] = json!({"alm-examples": hex(&operator.to_string(), 20_000)});
    json!({"metadata": metadata})
}

/// Adds what a simulated node lacks: its list of images, and its field managers.
pub(super) fn weighty_node(mut node: Value) -> Value {
    let image = |number: usize| {
        let digest = hex(&format!("{} {number}", node["metadata"]["name"]), 64);
        let name = format!("registry.example.com/platform/component@sha256:{digest}");
        json!({"names": [name], "sizeBytes": 400_000_000 + number})
    };
    let images: Value = (0..50).map(image).collect();
    node["status"]["images"] = images;
    managed(node)
}
