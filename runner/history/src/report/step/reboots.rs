//! Which step began each node's reboot, and who allowed that step.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{Effect, Event, Json, Record, Timestamp};

use super::approvals::approvers_of;
use crate::report::cause::not_started;
use crate::report::cluster_history::{ClusterHistory, Hop, NodeUpdate};

/// The cluster has its own clock, and cordons a node some time after it has chosen it.
const SLACK: Duration = Duration::from_mins(2);

/// The only step that reboots a node twice.
const LIVE_MIGRATION: &str = "start-live-migration";

struct WriteStep<'a> {
    step: &'a StepView,
    activity: &'a str,
    input: Value,
    output: Value,
}

/// A run's [`ClusterHistory`], with the step and the approvers of each node.
pub fn traced_history(records: &[Record]) -> ClusterHistory {
    let mut history = ClusterHistory::of(records);
    if let Some(view) = RunView::fold(records) {
        add_steps(&mut history, &view);
    }
    // Hundreds of rounds share one answer, and it takes a pass over the history to find it.
    let mut known = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        if let Event::ActivityScheduled { command, approval, .. } = &record.event {
            for node in history.nodes.iter_mut().filter(|it| it.step == Some(*command)) {
                let names = known.entry(approval).or_insert_with(|| approvers_of(records, index));
                node.approved_by.clone_from(names);
            }
        } else if matches!(record.event, Event::GateOpened { .. } | Event::GateApproved { .. }) {
            known.clear();
        }
    }
    history
}

fn add_steps(history: &mut ClusterHistory, view: &RunView) {
    let writes: Vec<WriteStep<'_>> = view.steps.iter().filter_map(WriteStep::of).collect();
    let mut used = BTreeSet::new();
    for node in &mut history.nodes {
        if let Some(write) = writes.iter().rfind(|it| it.began(node, &history.hops))
            && (used.insert((write.step.command, node.node.clone()))
                || write.activity == LIVE_MIGRATION)
        {
            node.step = Some(write.step.command);
        }
    }
}

impl<'a> WriteStep<'a> {
    fn of(step: &'a StepView) -> Option<Self> {
        let StepKind::Activity { name, class, input } = &step.kind else {
            return None;
        };
        (*class != Effect::Observe && not_started(step).is_none()).then(|| Self {
            step,
            activity: name,
            input: input.to_value(),
            output: step.output.as_ref().map_or_default(Json::to_value),
        })
    }

    fn began(&self, node: &NodeUpdate, hops: &[Hop]) -> bool {
        let Some(first) = node.moments().next() else {
            return false;
        };
        let reboot = node.down.or(node.back);
        if self.step.started_at > reboot.map_or(first.at.plus(SLACK), |it| it.at) {
            return false;
        }
        let is_during = |from: Timestamp, until: Option<Timestamp>| {
            from <= first.at.plus(SLACK) && until.is_none_or(|end| first.at <= end.plus(SLACK))
        };
        let input = &self.input;
        let name = node.node.as_str();
        let pool = node.pool.as_deref().unwrap_or_default();
        match self.activity {
            "arm-reboot" => input["boot"]["node"] == name,
            "reboot-server" => input["host"]["node"] == name,
            "run-playbook" => input["node"] == name,
            "upgrade-vm" => input["node"]["boot"]["node"] == name,
            // A rollout gives its nodes another configuration, and cordons them first.
            _ if node.keeps_config || node.started.is_none() && node.down.is_some() => false,
            "open-round" if input["under_way"].get(name).is_some() => false,
            // A repeated attempt skips the round, and sees the nodes that the first one has chosen.
            "open-round" if self.output["is_round_skipped"] == true => {
                self.output["under_way"].get(name).is_some()
            }
            "open-round" => {
                self.output["under_way"].get(name).is_some()
                    || input["pool"] == pool && is_during(self.step.started_at, self.step.ended_at)
            }
            "request-update" => {
                matches!(pool, "master" | "arbiter")
                    && hops.iter().any(|it| is_during(it.started_at, it.completed_at))
            }
            "release-pool" => input["pool"] == pool && is_during(self.step.started_at, None),
            "add-mirror-rules"
            | "prepare-network-migration"
            | "end-network-migration"
            | "withdraw-network-migration"
            | LIVE_MIGRATION => is_during(self.step.started_at, None),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::report::cluster_history::Moment;
    use crate::report::scene::{done, minute, records, step};

    #[test]
    fn a_node_belongs_to_the_round_that_chose_it_and_to_no_other() {
        let pool = |under_way: Value| json!({"pool": "worker", "under_way": under_way});
        let round = |command, before| {
            let mut event = step(command, "open-round", &pool(before));
            event["ActivityScheduled"]["class"] = json!("irreversible");
            event
        };
        let events = [
            round(0, json!({})),
            done(0, &pool(json!({"a": 1}))),
            round(1, json!({"a": 1})),
            done(1, &pool(json!({"a": 1, "b": 1}))),
        ];
        let cases = [
            ("a", 31, Some(0)),
            ("b", 32, Some(1)),
            ("done while the round was open", 33, Some(1)),
            ("rolled by hand", 90, None),
            ("a", 95, None),
        ];
        let nodes = cases.map(|(name, at, _)| NodeUpdate {
            node: name.to_owned(),
            pool: Some("worker".to_owned()),
            started: Some(Moment { at: minute(at), is_seen: false }),
            ..NodeUpdate::default()
        });
        let mut history = ClusterHistory { nodes: nodes.into(), ..ClusterHistory::default() };
        let view = RunView::fold(&records("w", &json!({}), &events)).unwrap();
        add_steps(&mut history, &view);
        for (node, (name, _, expected)) in history.nodes.iter().zip(cases) {
            assert_eq!(node.step.map(|it| it.0), expected, "{name}");
        }
    }

    #[test]
    fn only_a_new_configuration_is_credited_to_a_rollout() {
        let opened = json!({"pool": "worker"});
        let skipped = json!({"pool": "worker", "is_round_skipped": true});
        for (activity, output, keeps_config, is_credited) in [
            ("open-round", &opened, false, true),
            ("open-round", &opened, true, false),
            ("open-round", &skipped, false, false),
            ("release-pool", &opened, true, false),
            ("prepare-network-migration", &opened, false, true),
            ("prepare-network-migration", &opened, true, false),
        ] {
            let mut scheduled = step(0, activity, &opened);
            scheduled["ActivityScheduled"]["class"] = json!("irreversible");
            let records = records("w", &json!({}), &[scheduled, done(0, output)]);
            let view = RunView::fold(&records).unwrap();
            let node = NodeUpdate {
                pool: Some("worker".to_owned()),
                back: Some(Moment { at: records.last().unwrap().at, is_seen: true }),
                keeps_config,
                ..NodeUpdate::default()
            };
            let write = WriteStep::of(&view.steps[0]).unwrap();
            assert_eq!(write.began(&node, &[]), is_credited, "{activity} {output}");
        }
    }
}
