//! Reads the file of `--hooks`, in the format of docs/update/hooks.md.

use std::fmt;
use std::path::Path;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_saphyr::Spanned;
use windlass_common::parse::{duration, number, one_or_many, read_yaml};
use windlass_input::limits::HOOKS;

use super::command::HookCommand;
use super::context::{HOOK, HookPoint};
use super::http::HookRequest;
use super::job::HookJob;
use super::patch::HookPatch;
use super::spec::{Hook, HookAction, Hooks, StageKind, TimedAction};
use super::wait::HookWait;

const NOT_A_LINE: &str = "`command` takes `program` and `args`; write it as in \
                          command: {program: ./check.sh, args: [--all]}";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HookFile {
    hooks: Option<Vec<Spanned<HookEntry>>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HookEntry {
    /// The hook's name, in the plan and in its gates.
    name: String,
    /// The kind of stage before which it runs.
    before: Option<StageKind>,
    /// The kind of stage after which it runs.
    after: Option<StageKind>,
    /// With `failure`, it runs when the run has failed or was cancelled.
    on: Option<HookEvent>,
    /// One stage's name or a list, such as `[infra, hop-2]`. The steps of `release-mirror` are
    /// `copy` and `mirror-rules`.
    #[serde(default, deserialize_with = "one_or_many")]
    only: Vec<String>,
    /// Whether a failure only warns.
    #[serde(default)]
    optional: bool,
    /// An action that runs when the stage ends. It may have its own `expect` and `timeout`.
    undo: Option<ActionEntry>,
    // The fields of `ActionEntry`. Flattening it would lose the lines and the unknown keys.
    #[serde(default, deserialize_with = "seconds")]
    expect: Option<u64>,
    #[serde(default, deserialize_with = "seconds")]
    timeout: Option<u64>,
    #[serde(default, deserialize_with = "command")]
    command: Option<HookCommand>,
    http: Option<HookRequest>,
    job: Option<HookJob>,
    patch: Option<HookPatch>,
    wait: Option<HookWait>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum HookEvent {
    Failure,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionEntry {
    /// How long it usually takes: by default `1m`, or `5s` for `http` and `patch`.
    #[serde(default, deserialize_with = "seconds")]
    expect: Option<u64>,
    /// How long it may take, at most `12h`: by default `10m`, or `50s` for `http` and `patch`, or
    /// twice `expect` if that is longer.
    #[serde(default, deserialize_with = "seconds")]
    timeout: Option<u64>,
    /// Runs a program on the runner's machine, without a shell.
    #[serde(default, deserialize_with = "command")]
    command: Option<HookCommand>,
    /// Sends a request with the header `Idempotency-Key`, and follows no redirect.
    http: Option<HookRequest>,
    /// Runs a Job, which is not restarted, and is deleted after a week.
    job: Option<HookJob>,
    /// Applies a merge patch to any object but a Secret.
    patch: Option<HookPatch>,
    /// Waits until an object meets `condition`, `until` and `changes`.
    wait: Option<HookWait>,
}

fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    number(from, duration).map(|it| Some(it.as_secs()))
}

fn command<'de, D: Deserializer<'de>>(from: D) -> Result<Option<HookCommand>, D::Error> {
    from.deserialize_any(CommandFields)
}

/// Other tools take a command as a line or a list, so those get an example.
struct CommandFields;

impl<'de> Visitor<'de> for CommandFields {
    type Value = Option<HookCommand>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`program` and `args`")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self::Value, E> {
        Err(E::custom(NOT_A_LINE))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
        Err(A::Error::custom(NOT_A_LINE))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Self::Value, A::Error> {
        HookCommand::deserialize(MapAccessDeserializer::new(fields)).map(Some)
    }
}

impl Hooks {
    /// Parses and validates a file that is in the absolute `folder`. The error names the line.
    pub fn parse(yaml: &str, folder: &Path) -> Result<Self, String> {
        let entries = read_yaml::<HookFile>(yaml)?.hooks.unwrap_or_default();
        if entries.is_empty() {
            return Err("there are no hooks in it; add one, or leave --hooks out".to_owned());
        }
        let mut hooks = Self::default();
        for entry in entries {
            let line = entry.referenced.line();
            let hook = entry.value.hook(folder).and_then(|hook| {
                if hooks.all.len() == HOOKS {
                    return Err(format!("there are more than {HOOKS} hooks; join some"));
                }
                hook.check(&hooks.all).map(|()| hook)
            });
            hooks.all.push(hook.map_err(|why| format!("line {line}: {why}"))?);
        }
        Ok(hooks)
    }
}

impl HookEntry {
    fn hook(self, folder: &Path) -> Result<Hook, String> {
        let refuse = |why: &str| format!("{HOOK}{}: {why}", self.name);
        let (point, stage) = match (self.before, self.after, self.on) {
            (Some(stage), None, None) => (HookPoint::Before, stage),
            (None, Some(stage), None) => (HookPoint::After, stage),
            (None, None, Some(HookEvent::Failure)) => (HookPoint::Failure, StageKind::Run),
            _ => {
                return Err(refuse("it needs one point; write `before`, `after` or `on`"));
            }
        };
        let work = ActionEntry {
            expect: self.expect,
            timeout: self.timeout,
            command: self.command,
            http: self.http,
            job: self.job,
            patch: self.patch,
            wait: self.wait,
        };
        let undo = self.undo.map(|it| it.timed(folder)).transpose();
        Ok(Hook {
            work: work.timed(folder).map_err(refuse)?,
            undo: undo.map_err(|why| refuse(&format!("undo: {why}")))?,
            name: self.name,
            point,
            stage,
            only: self.only,
            is_optional: self.optional,
        })
    }
}

impl ActionEntry {
    fn timed(mut self, folder: &Path) -> Result<TimedAction, &'static str> {
        self.command.iter_mut().for_each(|it| it.resolve(folder));
        self.http.iter_mut().for_each(|it| it.resolve(folder));
        let given = [
            self.command.map(|it| (HookAction::Command(it), 60)),
            self.http.map(|it| (HookAction::Http(it), 5)),
            self.job.map(|it| (HookAction::Job(it), 60)),
            self.patch.map(|it| (HookAction::Patch(it), 5)),
            self.wait.map(|it| (HookAction::Wait(it), 60)),
        ];
        let mut given = given.into_iter().flatten();
        let (Some((action, usual)), None) = (given.next(), given.next()) else {
            return Err("it needs one action; write `command`, `http`, `job`, `patch` or `wait`");
        };
        let expect_seconds = self.expect.unwrap_or(self.timeout.unwrap_or(usual).min(usual));
        let usual_timeout = expect_seconds.saturating_mul(2).max(10 * usual);
        Ok(TimedAction {
            action,
            expect_seconds,
            timeout_seconds: self.timeout.unwrap_or(usual_timeout),
        })
    }
}
