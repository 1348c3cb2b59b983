//! `notify.targets` in the config file: where `windlass serve` sends notifications.
//!
//! Every command checks the section's form. Only `serve` reads the addresses and keys, and no error
//! quotes one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value, json};
use windlass_cluster::{PlainHttp, own_secrets};
use windlass_engine::secrets::{remember, remember_address};
use windlass_history::report::format;
use windlass_input::limits::LOGIN;
use windlass_runner::Failure;
use windlass_server::notify::{
    CallPolicy, Destination, NotifyEvent, NotifyTarget, QuietHours, SEND_LIMIT, WebhookAddress,
    WebhookKeys,
};

pub(crate) const KEY: &str = "notify.targets";

pub(crate) const TEMPLATE: &str =
    "\n# `windlass serve` can also post to webhooks and chats: see docs/teams/monitoring.md.\n";

const NEXT: &str = "correct the target; docs/teams/monitoring.md has examples";

/// A target sends one message at a time, so a longer wait would hold up the next ones.
const LONGEST_TIMEOUT: Duration = Duration::from_mins(5);

/// Names appear in metrics and logs.
const LONGEST_NAME: usize = 40;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ConfiguredTarget {
    name: String,
    file: PathBuf,
    line: usize,
    kind: TargetKind,
    /// Empty if it names none.
    events: Vec<NotifyEvent>,
    clusters: Vec<String>,
    timeout: Duration,
    /// Its own setting, or else that under `notify`.
    pub(super) group: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum TargetKind {
    Webhook { url: SecretSource, key: Option<SecretSource> },
    Slack { url: SecretSource },
    Command(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum SecretSource {
    Inline(String),
    File(PathBuf),
    Variable(String),
}

/// Reads the section of `file`. `line_of` finds a dotted key.
pub(crate) fn parse(
    file: &Path,
    section: &Value,
    line_of: impl Fn(&str) -> usize,
) -> Result<Vec<ConfiguredTarget>, Failure> {
    let refuse = |fault: &str| {
        let message = format!("{} line {}: {KEY} {fault}", file.display(), line_of(KEY));
        Failure::usage(message, NEXT)
    };
    let Some(section) = section.as_object() else {
        return Err(refuse("must have a name for each target, with its settings below"));
    };
    let target = |(name, settings): (&String, &Value)| {
        if !is_name(name) {
            return Err(refuse(&format!(
                "has a name that is not 1 to {LONGEST_NAME} letters, digits, `-` and `_`"
            )));
        }
        let line = line_of(&format!("targets.{name}"));
        let settings = TargetSettings {
            folder: file.parent().unwrap_or(Path::new("")),
            left: settings.as_object().cloned().unwrap_or_default(),
        };
        settings.into_target(name, file, line).map_err(|fault| refusal(file, line, name, &fault))
    };
    section.iter().map(target).collect()
}

impl ConfiguredTarget {
    /// Reads and checks the address and the key.
    pub(crate) fn resolve(
        &self,
        plain_http: &PlainHttp,
        quiet: QuietHours,
    ) -> Result<NotifyTarget, Failure> {
        let destination = self.kind.resolve(plain_http);
        let destination =
            destination.map_err(|fault| refusal(&self.file, self.line, &self.name, &fault))?;
        Ok(NotifyTarget {
            name: self.name.clone(),
            destination,
            events: self.wanted_events(),
            clusters: self.clusters.clone(),
            timeout: self.timeout,
            policy: CallPolicy { is_grouped: self.is_grouped(), quiet },
        })
    }

    /// A webhook is usually a ticket system, which wants each gate at once.
    fn is_grouped(&self) -> bool {
        self.group.unwrap_or(!matches!(self.kind, TargetKind::Webhook { .. }))
    }

    /// A target that does not group gets `resolved` only if it names that.
    fn wanted_events(&self) -> Vec<NotifyEvent> {
        if !self.events.is_empty() {
            return self.events.clone();
        }
        let mut all = NotifyEvent::ALL.to_vec();
        if !self.is_grouped() {
            all.retain(|event| *event != NotifyEvent::Resolved);
        }
        all
    }

    /// Keeps the address and the key out of all text, and the key from other programs. Only a
    /// server needs them, so only a server reports one that can't be read.
    pub(crate) fn protect_secrets(&self) {
        let (url, key) = match &self.kind {
            TargetKind::Webhook { url, key } => (url, key.as_ref()),
            TargetKind::Slack { url } => (url, None),
            TargetKind::Command(_) => return,
        };
        if let Some(SecretSource::Variable(name)) = key {
            own_secrets::add_variable(name);
        }
        if let Some(url) = url.read_again() {
            remember_address(&url);
        }
        if let Some(keys) = key.and_then(SecretSource::read_again) {
            keys.split_whitespace().for_each(remember);
        }
    }

    /// For `windlass config`, without secrets.
    pub(crate) fn object(&self) -> Value {
        let (kind, url, key) = self.kind.describe();
        json!({
            "name": self.name,
            "type": kind,
            "url_from": url,
            "key_from": key,
            "events": self.wanted_events(),
            "group": self.is_grouped(),
            "clusters": self.clusters,
            "timeout_seconds": self.timeout.as_secs(),
        })
    }

    /// For `windlass config`, without secrets: key, value and line.
    pub(crate) fn row(&self) -> [String; 3] {
        let (kind, url, key) = self.kind.describe();
        let mut parts = vec![kind.to_owned()];
        parts.extend(url.map(|source| format!("url from {source}")));
        parts.extend(key.map(|source| format!("key from {source}")));
        if !self.events.is_empty() {
            parts.push(format!("events {}", event_names(&self.events)));
        }
        if !self.clusters.is_empty() {
            parts.push(format!("clusters {}", self.clusters.join(", ")));
        }
        parts.extend(self.group.map(|group| format!("group {group}")));
        [format!("{KEY}.{}", self.name), parts.join("; "), format!("line {}", self.line)]
    }
}

impl TargetKind {
    fn resolve(&self, plain_http: &PlainHttp) -> Result<Destination, String> {
        let address = |url: &SecretSource| WebhookAddress::parse(&url.read()?, plain_http);
        let keys = |key: &SecretSource| WebhookKeys::parse(&key.read()?);
        Ok(match self {
            Self::Webhook { url, key } => Destination::Webhook {
                address: address(url)?,
                keys: key.as_ref().map(keys).transpose()?,
            },
            Self::Slack { url } => Destination::Slack(address(url)?),
            Self::Command(line) => Destination::Command(line.clone()),
        })
    }

    /// The type, and where the address and the key come from.
    fn describe(&self) -> (&'static str, Option<String>, Option<String>) {
        match self {
            Self::Webhook { url, key } => {
                ("webhook", Some(url.describe()), key.as_ref().map(SecretSource::describe))
            }
            Self::Slack { url } => ("slack", Some(url.describe()), None),
            Self::Command(_) => ("command", None, None),
        }
    }
}

impl SecretSource {
    fn read(&self) -> Result<String, String> {
        let text = match self {
            Self::Inline(text) => text.clone(),
            Self::File(path) => LOGIN
                .text(path)
                .map_err(|error| Failure::io("reading the secret in", path, &error).message)?,
            Self::Variable(name) => std::env::var(name)
                .map_err(|_| format!("the environment variable {name} is not set"))?,
        };
        Ok(text.trim().to_owned())
    }

    /// `None` also for a pipe, which can be read only once.
    fn read_again(&self) -> Option<String> {
        match self {
            Self::File(path) if !path.is_file() => None,
            Self::Inline(_) | Self::File(_) | Self::Variable(_) => self.read().ok(),
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Inline(_) => "this file".to_owned(),
            Self::File(path) => path.display().to_string(),
            Self::Variable(name) => format!("${name}"),
        }
    }
}

/// The settings of one target. Reading one removes it, so what is left at the end is a mistake.
struct TargetSettings<'a> {
    folder: &'a Path,
    left: Map<String, Value>,
}

impl TargetSettings<'_> {
    fn into_target(
        mut self,
        name: &str,
        file: &Path,
        line: usize,
    ) -> Result<ConfiguredTarget, String> {
        let target = ConfiguredTarget {
            name: name.to_owned(),
            file: file.to_owned(),
            line,
            kind: self.kind()?,
            events: self.events()?,
            clusters: self.list("clusters")?,
            timeout: self.timeout()?,
            group: self.group()?,
        };
        let (kind, ..) = target.kind.describe();
        match self.left.keys().next() {
            Some(key) if is_name(key) => Err(format!("a {kind} target has no setting {key}")),
            Some(_) => Err("one of its lines is not a setting".to_owned()),
            None => Ok(target),
        }
    }

    fn kind(&mut self) -> Result<TargetKind, String> {
        let no_url = "it needs url, url-file or url-env";
        Ok(match self.text("type")?.as_deref() {
            Some("webhook") => TargetKind::Webhook {
                url: self.secret("url")?.ok_or(no_url)?,
                key: self.secret("key")?,
            },
            Some("slack") => TargetKind::Slack { url: self.secret("url")?.ok_or(no_url)? },
            Some("command") => {
                TargetKind::Command(self.text("command")?.ok_or("it needs a command")?)
            }
            Some(_) | None => return Err("its type must be webhook, slack or command".to_owned()),
        })
    }

    fn events(&mut self) -> Result<Vec<NotifyEvent>, String> {
        let names = self.list("events")?;
        let event = |name: &String| {
            let found = NotifyEvent::ALL.into_iter().find(|event| event.as_str() == name);
            found.ok_or_else(|| {
                let known = event_names(&NotifyEvent::ALL);
                format!("there is no event {name}; the events are {known}")
            })
        };
        names.iter().map(event).collect()
    }

    fn group(&mut self) -> Result<Option<bool>, String> {
        match self.left.remove("group") {
            None => Ok(None),
            Some(Value::Bool(group)) => Ok(Some(group)),
            Some(other) => match other.as_str().map(str::parse) {
                Some(Ok(group)) => Ok(Some(group)),
                Some(Err(_)) | None => Err("group must be true or false".to_owned()),
            },
        }
    }

    fn timeout(&mut self) -> Result<Duration, String> {
        let Some(text) = self.text("timeout")? else {
            return Ok(SEND_LIMIT);
        };
        let allowed = Duration::from_secs(1)..=LONGEST_TIMEOUT;
        let timeout = format::parse_duration(&text).ok().filter(|time| allowed.contains(time));
        timeout.ok_or_else(|| "timeout must be between 1s and 5m".to_owned())
    }

    /// The one of `KEY`, `KEY-file` and `KEY-env` that is set.
    fn secret(&mut self, key: &str) -> Result<Option<SecretSource>, String> {
        let inline = self.text(key)?;
        let file = self.text(&format!("{key}-file"))?;
        let variable = self.text(&format!("{key}-env"))?;
        // Paths and variable names get printed.
        let is_secret = |text: &String| text.contains("://") || text.starts_with("whsec_");
        if file.iter().chain(&variable).any(is_secret) {
            return Err(format!("{key}-file and {key}-env say where the {key} is; use {key}"));
        }
        match (inline, file, variable) {
            (None, None, None) => Ok(None),
            (Some(text), None, None) => Ok(Some(SecretSource::Inline(text))),
            (None, Some(path), None) => Ok(Some(SecretSource::File(self.folder.join(path)))),
            (None, None, Some(name)) => Ok(Some(SecretSource::Variable(name))),
            _ => Err(format!("it has more than one of {key}, {key}-file and {key}-env")),
        }
    }

    fn text(&mut self, key: &str) -> Result<Option<String>, String> {
        let text = |value| text_of(&value).ok_or_else(|| format!("{key} must be one text"));
        self.left.remove(key).map(text).transpose()
    }

    /// One text or several; empty if the key is absent.
    fn list(&mut self, key: &str) -> Result<Vec<String>, String> {
        let texts = match self.left.remove(key) {
            None => Some(Vec::new()),
            Some(Value::Array(items)) if !items.is_empty() => items.iter().map(text_of).collect(),
            Some(other) => text_of(&other).map(|text| vec![text]),
        };
        texts.ok_or_else(|| format!("{key} must list at least one name; leave it out for all"))
    }
}

fn text_of(value: &Value) -> Option<String> {
    let text = value.as_str()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}

fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    (1..=LONGEST_NAME).contains(&text.len()) && text.chars().all(is_allowed)
}

fn event_names(events: &[NotifyEvent]) -> String {
    let names: Vec<_> = events.iter().map(|event| event.as_str()).collect();
    names.join(", ")
}

fn refusal(file: &Path, line: usize, name: &str, fault: &str) -> Failure {
    Failure::usage(format!("{} line {line}: target {name}: {fault}", file.display()), NEXT)
}
