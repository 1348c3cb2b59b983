//! Tells the states that a cluster leaves by itself from those in which it is stuck.

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::SnapshotFile;
use crate::world::json::{annotation, condition, name, text, time};
use crate::world::pools::mco;

/// The three API servers take a new revision one after the other.
const ROLLOUT: TimeDelta = TimeDelta::minutes(30);
/// Operators complain while a node of theirs drains and reboots.
const DISTURBANCE: TimeDelta = TimeDelta::minutes(15);

/// An operator's conditions, each with its bad and its good status.
const TROUBLES: [(&str, &str, &str); 4] = [
    ("Available", "False", "True"),
    ("Degraded", "True", "False"),
    ("Progressing", "True", "False"),
    ("Upgradeable", "False", "True"),
];

const MESSAGE_CHARACTERS: usize = 200;

impl SnapshotFile {
    /// What keeps the control plane's update from finishing, if one is in progress.
    pub fn stuck(&self) -> Vec<String> {
        let mut stuck = vec![];
        if !self.is_updating() {
            return stuck;
        }
        for node in self.of("Node") {
            if annotation(node, &mco("state")) == "Degraded" {
                let reason = short(annotation(node, &mco("reason")));
                stuck.push(format!("node {} is degraded: {reason}", name(node)));
            }
        }
        for (kind, trouble, bad) in [
            ("ClusterOperator", "Available", "False"),
            ("ClusterOperator", "Degraded", "True"),
            ("ClusterVersion", "Failing", "True"),
        ] {
            for object in self.of(kind) {
                if let Some(found) = condition(object, trouble)
                    && found["status"] == bad
                    && !self.is_younger(found, DISTURBANCE)
                {
                    let message = short(text(found, "/message"));
                    stuck.push(format!("{kind} {}: {message}", state(object, found)));
                }
            }
        }
        stuck
    }

    /// Whether the simulated controllers have pods to start before the cluster is at rest.
    pub fn lacks_replicas(&self) -> bool {
        let sets = self.of("ReplicaSet").chain(self.of("StatefulSet"));
        let wanted = sets.filter_map(|set| set["spec"]["replicas"].as_u64());
        let placed = self.of("Pod").filter(|pod| {
            let owner = text(pod, "/metadata/ownerReferences/0/kind");
            matches!(owner, "ReplicaSet" | "StatefulSet") && !text(pod, "/spec/nodeName").is_empty()
        });
        wanted.fold(0, u64::saturating_add) > placed.count() as u64
    }

    fn is_younger(&self, condition: &Value, limit: TimeDelta) -> bool {
        time(condition, "/lastTransitionTime").is_some_and(|since| self.taken - since < limit)
    }

    /// Each operator's index with a condition that will pass, and the status after that.
    fn passing(&self) -> Vec<(usize, Value, &'static str)> {
        let is_updating = self.is_updating();
        let is_busy = is_updating || !self.moving_nodes().is_empty();
        let mut passing = vec![];
        let all = self.objects.iter().enumerate();
        for (index, operator) in all.filter(|(_, it)| it["kind"] == "ClusterOperator") {
            for (kind, bad, good) in TROUBLES {
                let Some(found) = condition(operator, kind).filter(|it| it["status"] == bad) else {
                    continue;
                };
                let passes = if kind == "Progressing" {
                    is_busy || self.is_younger(found, ROLLOUT)
                } else {
                    is_busy && self.is_younger(found, DISTURBANCE)
                };
                if passes {
                    passing.push((index, found.clone(), good));
                }
            }
        }
        passing
    }

    pub(super) fn rest_operators(&mut self) {
        for (index, passing, good) in self.passing() {
            let conditions = self.objects[index]["status"]["conditions"].as_array_mut();
            for found in conditions.into_iter().flatten().filter(|it| **it == passing) {
                found["status"] = json!(good);
                found["reason"] = json!("AsExpected");
                found["message"] = json!("");
            }
        }
    }

    pub(super) fn passing_note(&self) -> Option<String> {
        let passing = self.passing();
        let states: Vec<String> =
            passing.iter().map(|(index, found, _)| state(&self.objects[*index], found)).collect();
        let states = states.join(", ");
        (!states.is_empty())
            .then(|| format!("the rehearsal assumes that these operators settle: {states}"))
    }
}

/// `dns (Degraded=True since 2026-03-02 06:00 UTC)`
fn state(object: &Value, condition: &Value) -> String {
    let since = time(condition, "/lastTransitionTime");
    let since = since.map(|at| at.format(" since %Y-%m-%d %H:%M UTC").to_string());
    format!(
        "{} ({}={}{})",
        name(object),
        text(condition, "/type"),
        text(condition, "/status"),
        since.unwrap_or_default()
    )
}

fn short(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    match line.char_indices().nth(MESSAGE_CHARACTERS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}
