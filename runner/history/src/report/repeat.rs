//! The options that give another cluster the releases of a completed update.

use windlass_activities::release::{Minor, Release};
use windlass_activities::update::target::Wanted;
use windlass_engine::{OpenRun, RunEnd};
use windlass_workflows::update::{ClusterUpdate, EusUpdate, UpdateReport};
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE};

/// `None` for any other run. Accepted risks are left out: each cluster has its own.
pub(super) fn options(run: &OpenRun) -> Option<Vec<String>> {
    let Some(RunEnd::Completed(output)) = &run.ended else {
        return None;
    };
    let report: UpdateReport = output.to().ok()?;
    if report.summary.is_some() {
        // It has rolled changes, and chosen no release.
        return None;
    }
    let target = report.through.last().unwrap_or(&report.from);
    match run.workflow.as_str() {
        EUS_UPDATE => Some(of_eus_update(run.input.to().ok()?, &report)),
        CLUSTER_UPDATE => Some(of_cluster_update(&run.input.to().ok()?, target)),
        _ => None,
    }
}

fn of_eus_update(mut input: EusUpdate, report: &UpdateReport) -> Vec<String> {
    // A run that continues another has begun on the way.
    let start = Minor::of(&report.from.version);
    input.exact.retain(|it| Minor::of(it) < start);
    if !start.is_eus() || start == input.target {
        input.exact.push(report.from.version.clone());
    }
    input.exact.extend(report.through.iter().map(|it| it.version.clone()));
    let mut options = input.release_options();
    if input.channel.as_str() != format!("eus-{}", input.target) {
        options.extend(["--channel".to_owned(), input.channel.to_string()]);
    }
    options
}

fn of_cluster_update(input: &ClusterUpdate, target: &Release) -> Vec<String> {
    let mut options = if let Wanted::Digest(image) = &input.wanted {
        vec!["--to-image".to_owned(), image.clone()]
    } else {
        vec!["--to".to_owned(), target.version.to_string()]
    };
    if let Some(channel) = &input.channel {
        options.extend(["--channel".to_owned(), channel.to_string()]);
    }
    options
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_run_that_continued_another_names_the_whole_path() {
        for path in ["4.16.2 4.17.9 4.18.3", "4.17.9 4.18.3"] {
            let path: Vec<_> =
                path.split(' ').map(|it| json!({"version": it, "image": "r"})).collect();
            let report =
                json!({"from": path[0], "through": path[1..], "pools": [], "evidence": []});
            let input = json!({"channel": "fast-4.18", "target": "4.18", "pause_days": 60});
            let options = of_eus_update(from_value(input).unwrap(), &from_value(report).unwrap());
            assert_eq!(options.join(" "), "--to 4.18.3 --via 4.17.9 --channel fast-4.18");
        }
    }
}
