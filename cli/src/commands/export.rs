//! `windlass export`

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use windlass_apply::text_file;
use windlass_cluster::shell::quote;
use windlass_engine::archive::{Exported, Redactor};
use windlass_engine::journal::refuse_newer;
use windlass_history::report::format;
use windlass_runner::export::{ExportSource, SigningKey, records_in, refused};
use windlass_runner::{Failure, JournalView, no_such_run};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::located::{Located, Purpose};
use crate::output::ui::Ui;

/// Export a run's history to a signed file that anyone can verify: JSON lines, signed with this
/// journal's key.
///
/// `windlass verify FILE` checks it and `windlass replay FILE` replays it, on any machine and
/// without this journal. Values that look like secrets (private keys, tokens, passwords) are
/// replaced by placeholders, the same value by the same placeholder. The export of a fleet includes
/// the runs of its clusters.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name
    run: String,
    /// The file to write [default: stdout]
    file: Option<PathBuf>,
    /// Write the report, timeline and history to this file instead, as one page; not signed
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    html: Option<PathBuf>,
    /// Also redact this value everywhere; may be repeated
    #[arg(long, value_name = "TEXT")]
    redact: Vec<String>,
    /// Also redact each line of this file, which keeps the values out of the shell's history
    #[arg(long, value_name = "FILE")]
    redact_file: Option<PathBuf>,
    /// Keep values that look like secrets
    #[arg(long, conflicts_with_all = ["redact", "redact_file"])]
    no_redact: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let select = |runs: &JournalView| runs.resolve(&args.run);
    let found = Located::find(app, Purpose::Export, Some(&args.run), select).await?;
    let journal = found.app().runs().await?;
    let run = found.run;
    found.print_origin();
    if found.elsewhere().is_some() {
        app.ui.notice(
            "warning: your key signs a copy from the cluster, which its owner has not signed",
        );
    }
    let listed = args
        .redact_file
        .as_deref()
        .map(|path| text_file::read(path, "the values to redact"))
        .transpose()?;
    let listed =
        listed.iter().flat_map(|text| text.lines()).map(str::trim).filter(|line| !line.is_empty());
    let named: Vec<String> = args.redact.iter().cloned().chain(listed.map(str::to_owned)).collect();
    let redactor = if args.no_redact {
        None
    } else {
        Some(Redactor::new(&named).map_err(|e| refused(e, None))?)
    };
    let key = key_of(app, args.html.is_none())?;
    let warn = |line: &str| app.ui.notice(line);
    let source = ExportSource::new(&found.app().runner, &journal, run, &key, &warn)?;
    if let Some(path) = &args.html {
        return write_html(found.app(), &source, redactor.as_ref(), path);
    }
    let Some(path) = &args.file else {
        return conclude(source.write(redactor, &mut Stdout(&app.ui), None)?);
    };
    let mut file = temp_file_beside(path)?;
    let exported = source.write(redactor, &mut file, Some(path))?;
    publish(file, path)?;
    report_written(app, &exported, path);
    app.ui.info(&format!(
        "`windlass verify {} --signer {}` checks it on any machine",
        quote(path.display()),
        key.public()
    ));
    conclude(exported)
}

/// Renders the events of a regular export, so that both kinds hide exactly the same secrets.
fn write_html(
    app: &App,
    source: &ExportSource<'_>,
    redactor: Option<&Redactor>,
    path: &Path,
) -> Outcome {
    let mut file = temp_file_beside(path)?;
    let state = app.runner.first_state(source.run);
    let cluster = state.map_or_default(|state| app.runner.run_label(&state));
    let redacted = redactor.cloned().and_then(|mut one| one.redact_text(&cluster));
    let mut parts = source.parts(redactor, Some(path))?;
    let records = records_in(&parts.texts[0].1)?;
    for (run, text) in &parts.texts[1..] {
        let mut clusters = parts.clusters.iter_mut();
        if let Some(cluster) = clusters.find(|it| it.run == *run) {
            cluster.records = records_in(text)?;
        }
    }
    let page =
        windlass_server::html_export(&redacted.unwrap_or(cluster), &records, &parts.clusters)
            .ok_or_else(|| no_such_run(&format!("{:#}", source.run)))?;
    file.write_all(page.as_bytes()).map_err(|e| Failure::io("writing", path, &e))?;
    publish(file, path)?;
    report_written(app, &parts.total, path);
    conclude(parts.total)
}

fn report_written(app: &App, exported: &Exported, path: &Path) {
    let redacted = match exported.redacted {
        0 => String::new(),
        some => format!(", {some} of them redacted"),
    };
    let events = usize::try_from(exported.events).unwrap_or(usize::MAX);
    app.ui.info(&format!(
        "{} written to {}{redacted}",
        format::count(events, "event"),
        path.display()
    ));
}

/// The journal's signing key. Never created in a newer version's journal, which must not change.
/// A journal that can't take a key gets one for this export alone: no one knows a new key either way.
fn key_of(app: &App, is_signed: bool) -> Result<SigningKey, Failure> {
    let dir = app.journal()?;
    if let Some(key) = SigningKey::known(&dir)? {
        return Ok(key);
    }
    if !is_signed {
        return SigningKey::unsaved();
    }
    refuse_newer(&dir)?;
    SigningKey::of(&dir).or_else(|failure| {
        let key = SigningKey::unsaved()?;
        app.ui.notice(&format!(
            "warning: the journal has no signing key ({}), so a key that is kept nowhere signs \
             this export alone: {}",
            failure.message,
            key.public()
        ));
        Ok(key)
    })
}

/// Creates an owner-only temporary file in the directory of `path`.
pub(super) fn temp_file_beside(path: &Path) -> Result<NamedTempFile, Failure> {
    if path.exists() {
        return Err(exists(path));
    }
    let folder =
        path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    NamedTempFile::new_in(folder).map_err(|e| Failure::io("creating", path, &e))
}

/// Syncs the file and renames it into place. Never overwrites.
pub(super) fn publish(file: NamedTempFile, path: &Path) -> Result<(), Failure> {
    file.as_file().sync_all().map_err(|e| Failure::io("writing", path, &e))?;
    match file.persist_noclobber(path) {
        Ok(_) => Ok(()),
        Err(e) if e.error.kind() == io::ErrorKind::AlreadyExists => Err(exists(path)),
        Err(e) => Err(Failure::io("creating", path, &e.error)),
    }
}

fn exists(path: &Path) -> Failure {
    Failure::usage(
        format!("{} already exists", path.display()),
        "choose another file, or remove this one first",
    )
}

/// Fails if unreadable records are missing from the export.
fn conclude(exported: Exported) -> Outcome {
    exported.damage.map_or(Ok(Exit::Done), |damage| Err(damage.into()))
}

struct Stdout<'a>(&'a Ui);

impl Write for Stdout<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = std::str::from_utf8(bytes).map_err(io::Error::other)?;
        self.0.exact(text).map_err(|failure| io::Error::other(failure.message))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
