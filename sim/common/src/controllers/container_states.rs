//! What a kubelet writes into a pod's status as its containers wait, run, crash and restart.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::clock::rfc3339;
use crate::world::json::{ConditionValue, name, namespace, set_condition, text};

/// Reports a pod that its kubelet has accepted, and whose containers can't be created.
pub(super) fn show_waiting(pod: &mut Value, waiting: &Value, now: DateTime<Utc>) {
    let status = |container: &Value| {
        json!({
            "name": container["name"],
            "image": text(container, "/image"),
            "imageID": "",
            "ready": false,
            "started": false,
            "restartCount": 0,
            "state": { "waiting": waiting },
        })
    };
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    let statuses: Value = containers.map(status).collect();
    pod["status"]["containerStatuses"] = statuses;
    if pod["status"]["startTime"].is_null() {
        pod["status"]["startTime"] = json!(rfc3339(now));
    }
    for kind in ["PodScheduled", "Initialized"] {
        set_condition(pod, kind, &ConditionValue::new("True", "", ""), now);
    }
    show_readiness(pod, false, now);
}

pub(super) fn show_readiness(pod: &mut Value, ready: bool, now: DateTime<Utc>) {
    let value = if ready {
        ConditionValue::new("True", "", "")
    } else {
        let container = text(pod, "/spec/containers/0/name");
        let message = format!("containers with unready status: [{container}]");
        ConditionValue::new("False", "ContainersNotReady", message)
    };
    for kind in ["Ready", "ContainersReady"] {
        set_condition(pod, kind, &value, now);
    }
    for container in statuses(pod) {
        container["ready"] = json!(ready);
        if ready {
            container["started"] = json!(true);
        }
    }
}

/// Reports that the startup probe has not succeeded yet.
pub(super) fn show_starting(pod: &mut Value) {
    for container in statuses(pod) {
        container["started"] = json!(false);
    }
}

/// Reports that the containers have exited, and are restarted after so many seconds.
pub(super) fn show_crash(pod: &mut Value, back_off: i64, now: DateTime<Utc>) {
    let uid = text(pod, "/metadata/uid");
    let full_name = format!("{}_{}({uid})", name(pod), namespace(pod));
    let delay = match (back_off / 60, back_off % 60) {
        (0, seconds) => format!("{seconds}s"),
        (minutes, seconds) => format!("{minutes}m{seconds}s"),
    };
    for container in statuses(pod) {
        end(container, 1, "Error", now);
        let message = format!(
            "back-off {delay} restarting failed container={} pod={full_name}",
            text(container, "/name")
        );
        let waiting = json!({ "reason": "CrashLoopBackOff", "message": message });
        container["state"] = json!({ "waiting": waiting });
        container["started"] = json!(false);
    }
    show_readiness(pod, false, now);
}

/// Reports that the containers were killed for memory. After a long run, the kubelet restarts them
/// without a back-off.
pub(super) fn show_kill(pod: &mut Value, now: DateTime<Utc>) {
    for container in statuses(pod) {
        end(container, 137, "OOMKilled", now);
        container["state"] = Value::Null;
    }
    show_restart(pod, now);
}

/// Reports a pod that its kubelet does not admit. upstream: kubelet-refuses-pods
pub(super) fn show_refusal(pod: &mut Value, now: DateTime<Utc>) {
    let accepted = pod["status"]["startTime"].as_str();
    pod["status"] = json!({
        "phase": "Failed",
        "reason": "SysctlForbidden",
        "message": "Pod was rejected: forbidden sysctl: \"net.core.somaxconn\" not allowlisted",
        "startTime": accepted.map_or_else(|| rfc3339(now), str::to_owned),
    });
}

/// Closes or opens the readiness gate of a VM's pod. upstream: readiness-gates-hold-pods
pub(super) fn show_pause(pod: &mut Value, is_paused: bool, now: DateTime<Utc>) {
    let (gate, ready) = if is_paused {
        (
            ConditionValue::new("False", "Paused", "the virtual machine is paused"),
            ConditionValue::new("False", "ReadinessGatesNotReady", ""),
        )
    } else {
        (ConditionValue::new("True", "NotPaused", ""), ConditionValue::new("True", "", ""))
    };
    set_condition(pod, "kubevirt.io/virtual-machine-unpaused", &gate, now);
    set_condition(pod, "Ready", &ready, now);
}

/// Starts the containers again. One that still counts as running was ended by a reboot.
pub(super) fn show_restart(pod: &mut Value, now: DateTime<Utc>) {
    for container in statuses(pod) {
        if container["state"]["running"].is_object() {
            end(container, 255, "Unknown", now);
        }
        container["restartCount"] = json!(container["restartCount"].as_u64().unwrap_or(0) + 1);
        container["state"] = json!({ "running": { "startedAt": rfc3339(now) } });
        container["started"] = json!(true);
    }
}

/// The reason for which the pod's first container waits; empty if it does not.
pub(super) fn waiting_reason(pod: &Value) -> &str {
    text(pod, "/status/containerStatuses/0/state/waiting/reason")
}

fn end(container: &mut Value, code: u8, reason: &str, now: DateTime<Utc>) {
    let terminated = json!({
        "exitCode": code,
        "reason": reason,
        "startedAt": container["state"]["running"]["startedAt"],
        "finishedAt": rfc3339(now),
    });
    container["lastState"] = json!({ "terminated": terminated });
}

fn statuses(pod: &mut Value) -> impl Iterator<Item = &mut Value> {
    let all = pod.pointer_mut("/status/containerStatuses");
    all.and_then(Value::as_array_mut).into_iter().flatten()
}
