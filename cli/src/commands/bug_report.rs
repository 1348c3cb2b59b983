//! `windlass bug-report`

use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use windlass_cluster::Cluster;
use windlass_engine::{Event, Record};
use windlass_history::report::format::{PushLine as _, one_line};
use windlass_rehearsal::bug_report::{BugReport, ReplayCheck, ReportSource, compose};
use windlass_runner::{Failure, LATEST, no_such_run};

use super::export::{publish, temp_file_beside};
use super::snapshot;
use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::{Format, NEXT};

/// Write a run's history and its cluster's layout to one file, with private names replaced.
///
/// Changes nothing and sends nothing. `replay`, `history` and `rehearse --from` read the file.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, its cluster's or fleet's name, or `latest`
    #[arg(default_value = LATEST)]
    run: String,
    /// The file to write
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Also write what each pseudonym stands for; keep this file to yourself
    #[arg(long, value_name = "FILE")]
    legend: Option<PathBuf>,
    /// Also replace this word or name everywhere; may be repeated
    #[arg(long, value_name = "TEXT", value_parser = some_word)]
    redact: Vec<String>,
    /// Leave out the layout, and don't read it from the cluster
    #[arg(long)]
    no_layout: bool,
}

/// The file lists all unchanged names.
const NAMES_WIDTH: usize = 160;

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if args.legend.as_ref() == Some(&args.out) {
        let message = "--out and --legend name the same file";
        return Err(Failure::usage(message, "give the legend a file of its own"));
    }
    let journal = app.runs().await?;
    let run = journal.resolve(&args.run)?;
    let file = temp_file_beside(&args.out)?;
    let legend_file = args.legend.as_deref().map(temp_file_beside).transpose()?;
    let mut records: Vec<Record> = Vec::new();
    let mut is_cut_short = false;
    for record in journal.records_of(run) {
        match (record, records.last()) {
            (Ok(record), _) => records.push(record),
            (Err(error), None) => return Err(error.into()),
            (Err(error), Some(last)) => {
                app.ui.notice(&format!("warning: {error}"));
                is_cut_short = !last.event.ends_run();
                break;
            }
        }
    }
    let first = records.first().ok_or_else(|| no_such_run(&args.run))?;
    let (report, legend) = compose(&ReportSource {
        run,
        records: &records,
        is_cut_short,
        layout: layout(app, args, &first.event).await,
        named: &args.redact,
    })?;
    write(file, &args.out, &report)?;
    if let Some((file, path)) = legend_file.zip(args.legend.as_deref()) {
        write(file, path, &legend)?;
    }
    print(app, args, &report)?;
    Ok(Exit::Done)
}

fn some_word(text: &str) -> Result<String, &'static str> {
    if !text.contains(char::is_alphanumeric) {
        return Err("it has no letter or digit");
    }
    Ok(text.to_owned())
}

/// A snapshot of the run's cluster, or why the report goes without one.
async fn layout(app: &App, args: &Args, first: &Event) -> Result<Value, &'static str> {
    if args.no_layout {
        return Err("--no-layout was given");
    }
    if let Event::RunStarted { cluster: Some(id), .. } = first
        && id != Cluster::NONE
    {
        return capture(app, id).await.map_err(|failure| {
            let cause = failure.message;
            app.ui.notice(&format!("warning: the report has no layout: {cause}"));
            "it could not be read from the cluster"
        });
    }
    Err("the run has no cluster of its own")
}

async fn capture(app: &App, id: &str) -> Result<Value, Failure> {
    let cluster = app.runner.connect_to(id).await?;
    let clock = app.runner.clock_of(Some(id));
    let snapshot = snapshot::capture(app, &cluster, &clock, &windlass_snapshot::KINDS).await?;
    Ok(json!(snapshot))
}

fn write(mut file: NamedTempFile, path: &Path, content: &impl Serialize) -> Result<(), Failure> {
    serde_json::to_string_pretty(content)
        .map_err(std::io::Error::from)
        .and_then(|text| writeln!(file, "{text}"))
        .map_err(|error| Failure::io("writing", path, &error))?;
    publish(file, path)
}

fn print(app: &App, args: &Args, report: &BugReport) -> Result<(), Failure> {
    if report.replay != ReplayCheck::Replays {
        app.ui.notice(&format!("warning: {}", report.replay));
    }
    if app.ui.format != Format::Table {
        return app.ui.value(&json!({
            "file": args.out.display().to_string(),
            "contents": report.contents,
            "unchanged_names": report.unchanged_names,
            "replay": report.replay,
        }));
    }
    let mut text = format!("wrote {}; nothing was sent\n", args.out.display());
    for line in &report.contents {
        text.line(format!("  {line}"));
    }
    if !report.unchanged_names.is_empty() {
        let names = one_line(&report.unchanged_names.join(", "), NAMES_WIDTH);
        text.line(format!("  unchanged names: {names}"));
    }
    if report.replay == ReplayCheck::Replays {
        text.line(format!("checked: {}", report.replay));
    }
    if let Some(legend) = &args.legend {
        text.line(format!("{} has the real names: keep it to yourself", legend.display()));
    }
    app.ui.data(&text)?;
    app.ui.info(&format!("{NEXT}read the file before you pass it on; --redact TEXT replaces more"));
    Ok(())
}
