//! Turns a workflow's machine-readable result into a sentence.

use serde_json::Value;
use windlass_activities::alerts::recorded::{STILL_FIRING, after_new_during};
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_cluster::shell;
use windlass_engine::view::RunView;
use windlass_engine::{Json, OpenRun, RunEnd};
use windlass_workflows::fleet::{FLEET, FleetReport};
use windlass_workflows::hosted::etcd_replace::EtcdMemberReplaced;

use super::repeat;
use crate::run::fleet_input::fleet_input;
use crate::run::recorded::{
    after_cancelled, cluster_left_out, release_in_former_result, why_left_out,
};

/// How a run has ended, with the name of that row: its result, its error, or the notes of a cancel.
pub fn end_row(run: &OpenRun) -> Option<(&'static str, String)> {
    Some(match run.ended.as_ref()? {
        RunEnd::Completed(output) => match left_out(run).len() {
            0 => ("result", result(output)?),
            count => ("result", format!("{}; {count} left out", result(output)?)),
        },
        RunEnd::Cancelled(error) => {
            let notes = after_cancelled(error);
            let notes = notes.trim_start_matches([':', ' ', '\n']);
            (!notes.is_empty()).then(|| ("notes", notes.to_owned()))?
        }
        RunEnd::Failed(error) => ("error", error.clone()),
    })
}

/// A line for each blocked cluster that a fleet was started without.
pub fn left_out(run: &OpenRun) -> Vec<String> {
    let mut warnings = fleet_input(run).map_or_default(|input| input.warnings.clone());
    warnings.retain(|warning| cluster_left_out(warning).is_some());
    warnings
}

/// Like [`left_out`], with the person who has decided so.
pub fn left_out_by(view: &RunView) -> Vec<String> {
    let line = |warning: &String| {
        let (cluster, why) = cluster_left_out(warning).zip(why_left_out(warning))?;
        Some(format!("{cluster}, by {} at the start: {why}", view.by))
    };
    left_out(&view.state).iter().filter_map(line).collect()
}

/// Whether it is a fleet that has completed without some of its clusters.
pub fn is_partial(run: &OpenRun) -> bool {
    run.workflow == FLEET
        && matches!(run.ended, Some(RunEnd::Completed(_)))
        && !(reported(run, &["skipped"]).is_empty() && left_out(run).is_empty())
}

/// What a run has done, and how much is worse than before; `None` if there is nothing to show.
pub fn result(output: &Json) -> Option<String> {
    match (work_done(output), worse_summary(output)) {
        (Some(done), Some(worse)) => Some(format!("{done}; {worse}")),
        (done, worse) => done.or(worse),
    }
}

/// `1 node is worse than before`
pub fn worse_summary(output: &Json) -> Option<String> {
    Some(output.to_value().get("worse_summary")?.as_str()?.to_owned())
}

/// `4.16.11 to 4.18.5`, from a report or an earlier build's output. Only for a view that lists what
/// is worse than before right below it.
pub fn work_done(output: &Json) -> Option<String> {
    let report = output.to_value();
    if let Value::String(text) = report.get("summary").unwrap_or(&report) {
        return Some(text.clone());
    }
    if let Ok(FleetReport { done, skipped, worse, .. }) = output.to() {
        let but = match worse.len() {
            0 => String::new(),
            count => format!("; something is worse than before on {count} of them"),
        };
        return Some(format!("{done} of {} clusters done{but}", done + skipped.len()));
    }
    if let Ok(EtcdMemberReplaced { replaced, .. }) = output.to() {
        let untouched = "the member was repaired or recovered, so this run deleted nothing";
        return (!replaced).then(|| untouched.to_owned());
    }
    let from = name(report.get("from")?)?;
    Some(format!("{from} to {}", last_release(&report)?))
}

/// The release at which a completed update has left its cluster.
pub fn release_reached(output: &Json) -> Option<String> {
    let report = output.to_value();
    match report.get("summary").unwrap_or(&report).as_str() {
        Some(sentence) if report.get("through").is_none() => {
            release_in_former_result(sentence).map(str::to_owned)
        }
        Some(_) | None => last_release(&report),
    }
}

fn last_release(report: &Value) -> Option<String> {
    match report.get("through") {
        Some(through) => name(through.as_array()?.last()?),
        None => name(report.get("to")?),
    }
}

/// Manual follow-up tasks of a completed run, line by line.
pub fn follow_up(run: &OpenRun) -> Vec<String> {
    if run.workflow == FLEET {
        return reported(run, &["worse", "skipped", "retried"]);
    }
    let mut lines = reported(run, &["follow_up", "hooks", "notices"]);
    if let Some(options) = repeat::options(run).filter(|_| LeftOutage::of(run).is_none()) {
        let options = shell::join(options);
        lines.push(format!("to repeat this on another cluster: {} {options}", run.workflow));
    }
    lines
}

/// What other actors undid during a completed run, line by line. Other runs have it in their error.
pub fn interference(run: &OpenRun) -> Vec<String> {
    let mut lines = reported(run, &["interference"]);
    lines.dedup();
    lines.into_iter().map(|what| format!("interference: {what}")).collect()
}

/// What the alerts did during a completed run, line by line.
pub fn alerts(run: &OpenRun) -> Vec<String> {
    let lines = reported(run, &["alerts"]).into_iter();
    let line = |what: String| match after_new_during(&what) {
        Some(news) => format!("for information, alerts that began during {news}")
            .replace(STILL_FIRING, ", firing when that step ended"),
        None => format!("alerts: {what}"),
    };
    lines.map(line).collect()
}

fn reported(run: &OpenRun, keys: &[&str]) -> Vec<String> {
    let Some(RunEnd::Completed(output)) = &run.ended else {
        return Vec::new();
    };
    let report = output.to_value();
    let lines =
        keys.iter().filter_map(|key| report[key].as_array()).flatten().filter_map(Value::as_str);
    // Names come from the cloud, and must not start a line that looks like a command.
    lines.map(|line| line.replace('\n', " ")).collect()
}

/// Names a release by version, members by address, and anything else by name.
fn name(value: &Value) -> Option<String> {
    match value {
        Value::String(name) => Some(name.clone()),
        Value::Array(names) => Some(names.iter().filter_map(name).collect::<Vec<_>>().join(", ")),
        Value::Object(release) => name(release.get("version")?),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_reads_as_a_sentence() {
        let check = |report: Value, expect: Option<&str>| {
            assert_eq!(
                result(&Json::of(&report).expect("it is JSON")).as_deref(),
                expect,
                "{report}"
            );
        };
        let release =
            |version: &str| json!({"version": version, "image": "quay.io/release@sha256:0123"});
        check(
            json!({
                "from": release("4.16.11"),
                "through": [release("4.17.11"), release("4.18.5")],
                "pools": ["worker"],
                "evidence": [],
            }),
            Some("4.16.11 to 4.18.5"),
        );
        check(
            json!({"from": "OpenShiftSDN", "to": "OVNKubernetes", "evidence": []}),
            Some("OpenShiftSDN to OVNKubernetes"),
        );
        check(
            json!({"from": ["10.0.0.1", "10.0.0.2"], "to": ["10.0.0.1"], "evidence": []}),
            Some("10.0.0.1, 10.0.0.2 to 10.0.0.1"),
        );
        check(json!("4.18.5"), Some("4.18.5"));
        let worse = "1 node is worse than before";
        check(json!({"worse_summary": worse}), Some(worse));
        check(
            json!({"from": "a", "to": "b", "worse_summary": worse}),
            Some("a to b; 1 node is worse than before"),
        );
        check(
            json!({"replaced": false, "evidence": []}),
            Some("the member was repaired or recovered, so this run deleted nothing"),
        );
        check(json!({"replaced": true, "evidence": []}), None);
        check(json!({"waves": []}), None);
        check(json!(null), None);
    }

    #[test]
    fn the_release_reached_does_not_depend_on_the_summary_of_a_report() {
        for (report, release) in [
            (json!({"through": [{"version": "4.18.5"}]}), Some("4.18.5")),
            (json!({"summary": "applied the change to worker", "through": []}), None),
            (json!("4.16.11 to 4.18.5"), Some("4.18.5")),
            (json!({"summary": "4.16.11 to 4.18.5"}), Some("4.18.5")),
        ] {
            let reached = release_reached(&Json::of(&report).unwrap());
            assert_eq!(reached.as_deref(), release, "{report}");
        }
    }
}
