//! `windlass freeze`

use std::path::PathBuf;

use clap::ArgGroup;
use futures::StreamExt as _;
use serde_json::{Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::lease::{Stop, StopKind, StopList};
use windlass_cluster::shell::quote;
use windlass_runner::report::format::count;
use windlass_runner::stops::{self, Freeze, add_freeze, list_stops};
use windlass_runner::{ClusterAccess, Failure, FailureCause, FailureClass, local_time};

use crate::app::App;
use crate::args::freeze::FreezeDates;
use crate::exit::{Exit, Outcome};
use crate::fleet::{FleetFile, discover};
use crate::output::ui::Format;

/// Hold every disruption on a cluster, for the runs of all machines; list or lift such freezes.
///
/// It needs only a login to the cluster. Freezes add up. Each lasts until its end, or until it is
/// lifted; runs then go on by themselves.
#[derive(clap::Args)]
#[command(group = ArgGroup::new("other").conflicts_with_all(["days", "until"]))]
pub(crate) struct Args {
    #[command(flatten)]
    dates: FreezeDates,
    /// Why, for the record
    #[arg(long, value_name = "TEXT", required_unless_present = "other")]
    reason: Option<String>,
    /// Show the cluster's stops: its freezes, and the pauses and cancels of its runs
    #[arg(long, group = "other", conflicts_with = "reason")]
    list: bool,
    /// Lift the freeze with this id, or the pause of a run that is over or lost
    #[arg(long, group = "other", value_name = "ID")]
    lift: Option<String>,
    /// Do it on all clusters of this fleet's file
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// Clusters that are asked at once.
const AT_ONCE: usize = 64;

const CANNOT_STOP: &str = "A freeze does not stop an update of the control plane that has started, a \
     node that is draining or rebooting, a rollout that the cluster drives by itself, work that \
     must be finished, or tools other than windlass.";

const STAYS_PAUSED: &str =
    "if an open run has obeyed that pause already, it stays paused until `windlass unpause`";

enum Task {
    Add(Freeze),
    List,
    Lift(String),
}

/// What was done on one cluster.
#[derive(Default)]
struct Answer {
    /// The freeze that was added or lifted.
    subject: Option<Stop>,
    /// The other stops.
    others: Vec<Stop>,
    warnings: Vec<String>,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let task = match (&args.lift, &args.reason) {
        (Some(id), _) => Task::Lift(id.clone()),
        (None, None) => Task::List,
        (None, Some(reason)) => {
            let (since, until) = args.dates.span(app.clock().now())?;
            Task::Add(Freeze {
                by: app.runner.user_name(),
                reason: reason.clone(),
                dates: args.dates.text(),
                since,
                until,
            })
        }
    };
    let fleet = args.file.as_ref();
    let fleet = fleet.map(|path| FleetFile::read(path, app.global.kubeconfig.as_deref()));
    let answers = match fleet.transpose()?.filter(|file| !file.is_for_one_cluster()) {
        Some(file) => on_fleet(app, &file, &task, args).await?,
        None => vec![on_own_cluster(app, &task, args).await?],
    };
    report(app, args, &task, &answers)
}

type NamedAnswer = (String, Result<Answer, Failure>);

async fn on_own_cluster(app: &App, task: &Task, args: &Args) -> Result<NamedAnswer, Failure> {
    let access = app.cluster_access();
    // Not a look: in an incident the API server may be slow, and a freeze is the last resort.
    let cluster = app.runner.connect(&access).await?;
    let answer = carry_out(app, (&cluster, &access), task, args).await?;
    let name = match app
        .runner
        .cluster_name(cluster.id().as_str(), &access.endpoint)
    {
        Ok(Some(name)) => Some(name),
        // The freeze holds, whatever is wrong with the journal.
        Ok(None) | Err(_) => windlass_cluster::cluster_name(&cluster).await,
    };
    Ok((name.unwrap_or_else(|| cluster.id().to_string()), Ok(answer)))
}

/// A cluster that fails holds up no other.
async fn on_fleet(
    app: &App,
    file: &FleetFile,
    task: &Task,
    args: &Args,
) -> Result<Vec<NamedAnswer>, Failure> {
    let (clusters, _) = discover(app, file).await?;
    let answers = clusters.into_iter().map(async |found| {
        let access = app.access_to(found.endpoint);
        let answer = async {
            let cluster = app.runner.connect(&access).await?;
            carry_out(app, (&cluster, &access), task, args).await
        };
        (found.name, answer.await)
    });
    let answers = futures::stream::iter(answers).buffer_unordered(AT_ONCE);
    let mut answers: Vec<NamedAnswer> = answers.collect().await;
    answers.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(answers)
}

async fn carry_out(
    app: &App,
    (cluster, access): (&Cluster, &ClusterAccess),
    task: &Task,
    args: &Args,
) -> Result<Answer, Failure> {
    let mut answer = Answer::default();
    match task {
        Task::Add(freeze) => {
            // A length of time counts from the cluster's clock.
            let (_, until) = args.dates.span(cluster.time())?;
            let freeze = Freeze {
                until,
                ..freeze.clone()
            };
            let stop = add_freeze(cluster, &freeze).await?;
            answer.warnings = unstoppable(app, cluster, access).await;
            let list = list_stops(cluster).await?;
            answer.warnings.extend(unaware_holder(&list, &stop)?);
            answer.others = list.stops;
            answer.others.retain(|other| other.id != stop.id);
            answer.subject = Some(stop);
        }
        Task::List => answer.others = list_stops(cluster).await?.stops,
        Task::Lift(id) => {
            let reason = args.reason.as_deref();
            answer.subject = app.runner.lift_stop((cluster, access), id, reason).await?;
            if answer
                .subject
                .as_ref()
                .is_some_and(|it| it.kind == StopKind::Pause)
            {
                answer.warnings.push(STAYS_PAUSED.to_owned());
            }
            answer.others = list_stops(cluster).await?.stops;
        }
    }
    Ok(answer)
}

/// Fails if a runner that does not read the list holds the cluster, and warns if one did last.
fn unaware_holder(list: &StopList, stop: &Stop) -> Result<Option<String>, Failure> {
    let Some(who) = &list.unaware_holder else {
        return Ok(None);
    };
    let why = "an earlier release of windlass, which does not obey freezes";
    if !list.is_held {
        return Ok(Some(format!(
            "{who} last worked on this cluster with {why}, and neither do its runbooks"
        )));
    }
    Err(Failure::new(
        FailureClass::Busy,
        format!(
            "stop {} is recorded, but {who} drives the cluster with {why}",
            stop.id
        ),
        "pause that run on its machine, or take it over with `windlass adopt --from cluster --force`",
    ))
}

/// What the open runs of this journal and of the replicas have begun.
async fn unstoppable(app: &App, cluster: &Cluster, access: &ClusterAccess) -> Vec<String> {
    let mut lines = Vec::new();
    let elsewhere = app.runner.runs_elsewhere(access).await;
    // Neither a journal nor the right to read a replica is needed.
    if let Err(failure) = &elsewhere
        && failure.cause != FailureCause::PermissionMissing
    {
        lines.push(format!(
            "what the runs of other machines have started: not checked: {failure}"
        ));
    }
    let elsewhere = elsewhere.unwrap_or_default();
    let elsewhere = elsewhere
        .into_iter()
        .map(|it| (it.driver.is_some(), it.state));
    let mut runs: Vec<_> = elsewhere.collect();
    if let Ok(Some(journal)) = app.runner.view_if_present() {
        let is_driven = app.runner.worker().await.is_some();
        let own = journal.runs_on(cluster.id().as_str()).runs.into_iter();
        runs.extend(
            own.filter(|run| run.ended.is_none())
                .map(|run| (is_driven, run)),
        );
    }
    for (is_driven, run) in &runs {
        let id = run.run;
        let left = stops::unstopped(run, *is_driven).into_iter();
        lines.extend(left.map(|line| format!("run {id:#}: {line}")));
    }
    lines
}

fn report(app: &App, args: &Args, task: &Task, answers: &[NamedAnswer]) -> Outcome {
    let done = || {
        answers
            .iter()
            .filter_map(|(name, it)| Some((name, it.as_ref().ok()?)))
    };
    if app.ui.format == Format::Table {
        let lines = done().flat_map(|(name, answer)| lines(task, name, answer));
        let text: String = lines.map(|line| line + "\n").collect();
        app.ui.data(&local_time::local_times(&text))?;
    } else {
        app.ui
            .value(&answers.iter().map(object).collect::<Vec<_>>())?;
    }
    for (name, answer) in done() {
        for warning in &answer.warnings {
            app.ui.notice(&format!("warning: {name}: {warning}"));
        }
    }
    let failed = answers
        .iter()
        .filter_map(|(name, it)| Some((name, it.as_ref().err()?)));
    let failed: Vec<_> = failed.collect();
    for (name, failure) in &failed {
        app.ui.notice(&format!("{name}: {}", failure.with_next()));
    }
    if let Some((_, first)) = failed.first() {
        let some = failed.len();
        let all = count(answers.len(), "cluster");
        let message = format!("that has failed on {some} of {all}, as printed above");
        return Err(Failure::new(
            first.kind,
            message,
            "repeat the command; that is safe",
        ));
    }
    match task {
        Task::Add(freeze) => {
            app.ui.hint(CANNOT_STOP);
            app.ui.info(&format!(
                "to lift it: {}",
                lift_command(app, args, &freeze.id())
            ));
        }
        Task::Lift(id) if done().all(|(_, answer)| answer.subject.is_none()) => {
            let message = format!("nothing was lifted: there is no freeze {id}");
            return Err(Failure::not_found(message, "windlass freeze --list"));
        }
        Task::Lift(_) | Task::List => {}
    }
    Ok(Exit::Done)
}

/// With the options that have chosen the clusters.
fn lift_command(app: &App, args: &Args, id: &str) -> String {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
    let options = [
        ("--file", path(&args.file)),
        ("--kubeconfig", path(&app.global.kubeconfig)),
        ("--context", app.global.context.clone()),
    ];
    let given = |(name, value): (&str, Option<String>)| Some(format!(" {name} {}", quote(value?)));
    let options: String = options.into_iter().filter_map(given).collect();
    format!("windlass freeze --lift {id}{options}")
}

fn lines(task: &Task, name: &str, answer: &Answer) -> Vec<String> {
    let (subject, other) = match task {
        Task::Add(_) => ("", "also: "),
        Task::List => ("", ""),
        Task::Lift(_) => ("lifted: ", "still: "),
    };
    let line = |word: &str, stop: &Stop| format!("{name}: {word}{}", stops::describe(stop));
    let mut lines: Vec<String> = answer
        .subject
        .iter()
        .map(|stop| line(subject, stop))
        .collect();
    lines.extend(answer.others.iter().map(|stop| line(other, stop)));
    if lines.is_empty() {
        lines.push(format!("{name}: no stop"));
    }
    lines
}

/// A public contract.
fn object((name, answer): &NamedAnswer) -> Value {
    match answer {
        Ok(answer) => json!({
            "cluster": name,
            "freeze": answer.subject.as_ref().map(stops::object),
            "stops": answer.others.iter().map(stops::object).collect::<Vec<_>>(),
            "warnings": answer.warnings,
        }),
        Err(failure) => json!({"cluster": name, "error": failure.message}),
    }
}
