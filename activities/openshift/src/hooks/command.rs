//! A command on this machine.

use std::fs::{File, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::command::{make_private, within};
use windlass_cluster::{Cluster, own_secrets, shell};
use windlass_common::local::command::{check_program, run_in_group};
use windlass_common::local::environment::CommandEnvironment;
use windlass_common::parse::one_or_many;
use windlass_engine::{ActivityContext, ActivityError, OrFail as _, OutcomeCheck};

use super::context::{HookContext, HookOutput, NAMES, Variables, placeholders};

/// How much of the end of the output is read.
const READ_BYTES: u64 = 64 * 1024;

/// How often it checks whether a command of an earlier worker has ended.
const LOCK_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookCommand {
    program: String,
    #[serde(default, deserialize_with = "one_or_many")]
    args: Vec<String>,
    /// Where it runs; by default, the directory of the file.
    #[serde(default)]
    directory: PathBuf,
    /// A `program` with `args`. After a crash, it exits with 0 if the command took effect, and with
    /// 1 if it did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    check: Option<CheckCommand>,
    /// Whether it is safe to repeat.
    #[serde(default)]
    pub(super) idempotent: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckCommand {
    program: String,
    #[serde(default, deserialize_with = "one_or_many")]
    args: Vec<String>,
}

impl HookCommand {
    pub(super) fn resolve(&mut self, folder: &Path) {
        self.directory = folder.join(&self.directory).components().collect();
        let check = self.check.iter_mut().map(|check| &mut check.program);
        for program in check.chain([&mut self.program]) {
            if program.contains('/') {
                let full_path: PathBuf = folder.join(&*program).components().collect();
                *program = full_path.display().to_string();
            }
        }
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if self.idempotent && self.check.is_some() {
            return Err("an idempotent command needs no check; remove one of the two".to_owned());
        }
        if !self.directory.is_dir() {
            let directory = self.directory.display();
            return Err(format!("there is no directory {directory}; create it"));
        }
        let check = self.check.iter().map(|it| (&it.program, &it.args));
        for (program, args) in check.chain([(&self.program, &self.args)]) {
            check_program(program)?;
            refuse_placeholders(args)?;
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> String {
        format!("run {}", line(&self.program, &self.args))
    }

    pub(super) fn local_uses(&self) -> Vec<String> {
        let directory = shell::quote(self.directory.display().to_string());
        let check = self.check.iter().map(|it| line(&it.program, &it.args));
        let lines = [line(&self.program, &self.args)].into_iter().chain(check);
        lines.map(|it| format!("run {it} in {directory}")).collect()
    }

    pub(super) async fn run(
        &self,
        cx: &ActivityContext<Cluster>,
        context: &HookContext,
        limit: Duration,
    ) -> Result<HookOutput, ActivityError> {
        let execution = Execution::begin(cx, context, &self.directory, limit).await?;
        cx.world().check_lease(&self.program).await?;
        match execution.run(&self.program, &self.args).await? {
            (Ok(status), output) if status.success() => Ok(output),
            (Ok(status), output) => Err(output.failure(&format!("it ended with {status}"))),
            (Err(why), output) => Err(output.failure(&format!("it {why}"))),
        }
    }

    pub(super) async fn check_outcome(
        &self,
        cx: &ActivityContext<Cluster>,
        context: &HookContext,
        limit: Duration,
    ) -> Result<OutcomeCheck<HookOutput>, ActivityError> {
        let execution = Execution::begin(cx, context, &self.directory, limit).await?;
        let Some(CheckCommand { program, args }) = &self.check else {
            let why = "the command was interrupted, and the hook has no check";
            return Ok(OutcomeCheck::CannotTell(why.to_owned()));
        };
        let (ended, output) = execution.run(program, args).await?;
        let code = ended.as_ref().ok().and_then(ExitStatus::code);
        let ended = ended.map_or_else(|why| why, |status| format!("ended with {status}"));
        let evidence = format!("its check {ended}{}", output.quoted());
        Ok(match code {
            Some(0) => OutcomeCheck::Happened { output: HookOutput::default(), evidence },
            Some(1) => OutcomeCheck::DidNotHappen(evidence),
            Some(_) | None => OutcomeCheck::CannotTell(evidence),
        })
    }
}

/// An argument may be a script, in which foreign text would be code.
pub(super) fn refuse_placeholders(args: &[String]) -> Result<(), String> {
    let mut found = args.iter().flat_map(|arg| placeholders(arg));
    match found.find(|name| NAMES.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => Err(format!(
            "{{{{{name}}}}} is not replaced in a command; read the variable WINDLASS_{}",
            name.to_uppercase()
        )),
    }
}

fn line(program: &str, args: &[String]) -> String {
    shell::join(std::iter::once(program).chain(args.iter().map(String::as_str)))
}

/// The right to run a command or its check. A command survives a killed worker. So its stdin is a
/// locked file, and the lock lasts as long as any process has that file open.
struct Execution<'a> {
    cx: &'a ActivityContext<Cluster>,
    directory: &'a Path,
    limit: Duration,
    variables: Variables,
    input: File,
    path: PathBuf,
}

impl<'a> Execution<'a> {
    /// Waits for the end of a command that an earlier worker on this machine started.
    async fn begin(
        cx: &'a ActivityContext<Cluster>,
        context: &HookContext,
        directory: &'a Path,
        limit: Duration,
    ) -> Result<Self, ActivityError> {
        let variables = context.variables(cx);
        // A worker with a journal in etcd may have no folder of its own.
        let folder = cx.world().files().map_or_else(|_| std::env::temp_dir(), Path::to_owned);
        make_private(&folder).await?;
        let path = folder.join(format!("windlass-hook-{}.json", variables.get("key")));
        let input = open_private(&path).map_err(|error| unwritable(&path, &error))?;
        let mut waited = Duration::ZERO;
        while let Err(refusal) = input.try_lock() {
            if let TryLockError::Error(error) = refusal {
                return Err(unwritable(&path, &error));
            }
            if waited >= limit {
                let message = format!(
                    "the command that an earlier runner started is still running; end it (`fuser \
                     -v {}` names it)",
                    shell::quote(path.display().to_string())
                );
                return Err(ActivityError::permanent("hook-still-running", message));
            }
            cx.progress("waiting for the command that an earlier runner started");
            within(LOCK_INTERVAL, std::future::pending::<()>()).await;
            waited += LOCK_INTERVAL;
        }
        Ok(Self { cx, directory, limit, variables, input, path })
    }

    async fn run(
        &self,
        program: &str,
        args: &[String],
    ) -> Result<(Result<ExitStatus, String>, HookOutput), ActivityError> {
        let environment = CommandEnvironment::new(self.cx.world(), self.cx.attempt().run, "");
        let environment = environment.transient("unwritable")?;
        // Not a pipe: the command would die at its next line if the worker is killed.
        let printed = tempfile::tempfile().transient("unwritable")?;
        let mut command = own_secrets::command(program);
        command
            .args(args)
            .current_dir(self.directory)
            .envs(environment.variables.clone())
            .envs(self.variables.environment())
            .stdin(self.stdin().map_err(|it| unwritable(&self.path, &it))?)
            .stdout(printed.try_clone().transient("unwritable")?)
            .stderr(printed.try_clone().transient("unwritable")?);
        let ended = run_in_group(command, self.limit).await;
        let printed = end_of(printed)
            .unwrap_or_else(|error| format!("(its output can't be read: {error})").into_bytes());
        Ok((ended, HookOutput::of(&printed)))
    }

    fn stdin(&self) -> io::Result<File> {
        let mut input = self.input.try_clone()?;
        input.set_len(0)?;
        serde_json::to_writer(&input, &self.variables)?;
        input.rewind()?;
        Ok(input)
    }
}

impl Drop for Execution<'_> {
    fn drop(&mut self) {
        // A file that stays behind is harmless.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn open_private(path: &Path) -> io::Result<File> {
    let no_links = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    options.mode(0o600).custom_flags(no_links).open(path)
}

fn unwritable(path: &Path, error: &io::Error) -> ActivityError {
    let message = format!("{} can't be written: {error}", path.display());
    ActivityError::transient("unwritable", message)
}

fn end_of(mut file: File) -> io::Result<Vec<u8>> {
    let start = file.metadata()?.len().saturating_sub(READ_BYTES);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(READ_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}
