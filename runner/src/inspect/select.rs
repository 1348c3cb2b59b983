//! A name in place of a run's id: that of a cluster, a hosted cluster or a fleet.

use std::borrow::Borrow;

use windlass_engine::view::RunStatus;
use windlass_engine::{OpenRun, RunId};
use windlass_history::report::list::{short_ids, subject};
use windlass_history::run::kind::is_watch;
use windlass_history::run::labels;
use windlass_workflows::fleet::short_name;
use windlass_workflows::hosted::hosted_cluster;

use crate::failure::{Failure, FailureClass};
use crate::journal::LATEST;

/// No name is taken for a part of an id that is as long as those that we print.
const SHORT_ID: usize = 8;

/// How many runs a refusal offers.
const CHOICES: usize = 8;

/// Whether a run is of the fleet or cluster with this name. A hosted cluster is `NAME` or
/// `NAMESPACE/NAME`, and any cluster's id is a name too.
pub fn is_named(run: &OpenRun, name: &str) -> bool {
    let is_hosted = |hosted: String| hosted == name || hosted.rsplit('/').next() == Some(name);
    labels::name(run).is_some_and(|own| own == name || short_name(&own) == name)
        || run.cluster.as_deref() == Some(name)
        || hosted_name(run).is_some_and(is_hosted)
}

/// The hosted cluster that a run works on, as `NAMESPACE/NAME`.
pub fn hosted_name(run: &OpenRun) -> Option<String> {
    // Spares a list the parsing of every other input.
    let input = run.workflow.starts_with("hosted-").then_some(&run.input)?;
    hosted_cluster(input).map(String::from)
}

/// Takes `text` for a name, unless `by_id`, its meaning as an id, leaves no doubt.
pub fn or_by_name<R: Borrow<OpenRun>>(
    text: &str,
    by_id: Result<RunId, Failure>,
    runs: impl FnOnce() -> Result<Vec<R>, Failure>,
) -> Result<RunId, Failure> {
    let text = text.trim();
    match &by_id {
        Ok(_) if text.len() >= SHORT_ID => return by_id,
        Err(failure) if failure.kind != FailureClass::NotFound => return by_id,
        Ok(_) | Err(_) if text == LATEST => return by_id,
        Ok(_) | Err(_) => {}
    }
    let runs = match runs() {
        Ok(runs) => runs,
        // An id must work in a damaged journal.
        Err(failure) => return by_id.map_err(|_| failure),
    };
    match (by_id, run_named(text, &runs)?) {
        (Ok(one), Some(other)) if one != other => {
            let all = runs.iter().map(Borrow::borrow);
            let both = all.filter(|run: &&OpenRun| [one, other].contains(&run.run));
            let problem = format!("{text} is a name, and also part of the id of run {one:#}");
            Err(ambiguous(&problem, &both.collect::<Vec<_>>()))
        }
        (_, Some(run)) => Ok(run),
        (by_id, None) => by_id,
    }
}

/// The open run with this name, or else the latest.
pub fn run_named<R: Borrow<OpenRun>>(name: &str, runs: &[R]) -> Result<Option<RunId>, Failure> {
    let mut named: Vec<&OpenRun> = runs.iter().map(Borrow::borrow).collect();
    named.retain(|run| is_named(run, name));
    // The open runs, then the ended ones, each newest first.
    named.sort_by_key(|run| std::cmp::Reverse((run.ended.is_none(), run.started_at, run.run)));
    // A management cluster's name covers all of its hosted clusters.
    let owner = |run: &OpenRun| {
        let is_own = labels::cluster(run) == Some(name) || run.cluster.as_deref() == Some(name);
        (run.cluster.clone(), hosted_name(run).filter(|_| !is_own))
    };
    let mut first_of_each: Vec<&OpenRun> = Vec::new();
    for &run in &named {
        if first_of_each.iter().all(|other| owner(other) != owner(run)) {
            first_of_each.push(run);
        }
    }
    let all = first_of_each.clone();
    first_of_each.retain(|old| !all.iter().any(|new| labels::is_rebuilt_as(old, new)));
    if first_of_each.len() > 1 {
        let problem = format!("{} clusters or fleets are named {name}", first_of_each.len());
        return Err(ambiguous(&problem, &first_of_each));
    }
    if named.iter().any(|run| run.ended.is_none() && !is_watch(run)) {
        named.retain(|run| !is_watch(run));
    }
    let first = named.first().map(|run| run.run);
    named.retain(|run| run.ended.is_none());
    if named.len() > 1 {
        let problem = format!("{name} has {} open runs", named.len());
        return Err(ambiguous(&problem, &named));
    }
    Ok(first)
}

fn ambiguous(problem: &str, runs: &[&OpenRun]) -> Failure {
    let ids = short_ids(&runs.iter().map(|run| run.run).collect::<Vec<_>>());
    let choice = |(run, id): (&&OpenRun, String)| {
        let on = run.cluster.as_ref().map(|id| format!(", cluster {id}"));
        let state = RunStatus::of(run);
        format!("{id} ({}, {state}{})", subject(run), on.unwrap_or_default())
    };
    let mut choices: Vec<String> = runs.iter().zip(ids).take(CHOICES).map(choice).collect();
    if runs.len() > CHOICES {
        choices.push(format!("and {} more", runs.len() - CHOICES));
    }
    Failure::usage(format!("{problem}: {}", choices.join(", ")), "use one of these ids")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::Json;

    use super::*;
    use crate::inspect::labels::tests::{ended, open};
    use crate::journal::no_such_run;

    /// The number of the run, or the refusal.
    fn select(name: &str, runs: &[OpenRun]) -> String {
        match run_named(name, runs) {
            Ok(run) => run.map_or("none".to_owned(), |run| run.as_bytes()[15].to_string()),
            Err(failure) => failure.message,
        }
    }

    #[test]
    fn a_name_means_the_open_run_or_else_the_latest() {
        let mut runs = vec![ended(1, "a", "east"), open(2, "a", "east"), ended(3, "a", "east")];
        assert_eq!(select("east", &runs), "2");
        runs.remove(1);
        assert_eq!(select("east", &runs), "3");
        assert_eq!(select("a", &runs), "3");
        assert_eq!(select("eas", &runs), "none");
    }

    /// Catches: `cancel east` takes the one that happens to be open.
    #[test]
    fn two_clusters_with_one_name_are_refused_unless_one_replaced_the_other() {
        let mut runs = [ended(1, "a", "east"), open(2, "b", "east")];
        let refusal = "2 clusters or fleets are named east: 02020202 (eus-update, running, \
                       cluster b), 01010101 (eus-update, cancelled, cluster a)";
        assert_eq!(select("east", &runs), refusal);
        for run in &mut runs {
            run.labels.insert("address".to_owned(), "same".to_owned());
        }
        assert_eq!(select("east", &runs), "2");
        runs[0].ended = None;
        assert!(select("east", &runs).starts_with("2 clusters"));
    }

    #[test]
    fn a_hosted_cluster_is_selected_by_its_own_name() {
        let hosted = |number, name: &str| {
            let mut run = open(number, "a", "hub");
            run.workflow = "hosted-restart".to_owned();
            run.input = Json::of(&json!({"terms": {"cluster": name}})).expect("it is JSON");
            run
        };
        let runs = [hosted(1, "eu/shop"), hosted(2, "us/shop"), hosted(3, "eu/bank")];
        assert_eq!(select("bank", &runs), "3");
        assert_eq!(select("us/shop", &runs), "2");
        assert!(select("shop", &runs).starts_with("2 clusters"));
        assert!(
            select("hub", &runs)
                .starts_with("hub has 3 open runs: 03030303 (hosted-restart of eu/bank")
        );
    }

    #[test]
    fn a_name_that_is_also_part_of_an_id_is_refused() {
        let runs = [open(1, "a", "0202"), open(2, "b", "west")];
        let select = |by_id| or_by_name("0202", by_id, || Ok(runs.to_vec()));
        let refusal = select(Ok(runs[1].run)).expect_err("it has two meanings").message;
        assert!(refusal.contains("01010101 (") && refusal.contains("02020202 ("));
        assert_eq!(select(Err(no_such_run("0202"))), Ok(runs[0].run));
    }
}
