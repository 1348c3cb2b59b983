//! The command lines of `etcdctl` and `etcdutl`.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::time::Duration;

use windlass_sim_common::containers::Output;
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::disks::MountedPath;

/// The tools' exit code for wrong arguments.
pub(super) const BAD_ARGUMENTS: i32 = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdVerb {
    Version,
    Status,
    Health,
    HashKv,
    MemberList,
    MemberAdd,
    MemberRemove,
    AlarmList,
    AlarmDisarm,
    Save,
    Inspect,
    Restore,
    Get,
    Put,
}

/// Each verb's words, its number of arguments, and its own flags. A flag that takes a value ends in
/// `=`.
const VERBS: [(EtcdVerb, &str, usize, &str); 14] = [
    (EtcdVerb::Version, "version", 0, ""),
    (EtcdVerb::Status, "endpoint status", 0, "cluster"),
    (EtcdVerb::Health, "endpoint health", 0, "cluster"),
    (EtcdVerb::HashKv, "endpoint hashkv", 0, "cluster rev="),
    (EtcdVerb::MemberList, "member list", 0, "consistency="),
    (EtcdVerb::MemberAdd, "member add", 1, "peer-urls="),
    (EtcdVerb::MemberRemove, "member remove", 1, ""),
    (EtcdVerb::AlarmList, "alarm list", 0, ""),
    (EtcdVerb::AlarmDisarm, "alarm disarm", 0, ""),
    (EtcdVerb::Save, "snapshot save", 1, ""),
    (EtcdVerb::Inspect, "snapshot status", 1, ""),
    (
        EtcdVerb::Restore,
        "snapshot restore",
        1,
        "bump-revision= data-dir= initial-advertise-peer-urls= initial-cluster= \
         initial-cluster-token= mark-compacted name= skip-hash-check",
    ),
    (EtcdVerb::Get, "get", 1, "consistency= keys-only limit= prefix print-value-only"),
    (EtcdVerb::Put, "put", 2, ""),
];

/// The global flags that `etcdutl` lacks.
const CLIENT_FLAGS: &str = "cacert= cert= command-timeout= dial-timeout= endpoints= key=";

impl EtcdVerb {
    fn row(self) -> (&'static str, usize, &'static str) {
        let row = VERBS.iter().find(|(verb, ..)| *verb == self);
        row.map_or(("", 0, ""), |(_, words, count, flags)| (words, *count, flags))
    }

    pub(super) fn words(self) -> impl Iterator<Item = &'static str> {
        self.row().0.split(' ')
    }

    /// Whether it works without a server.
    pub(super) fn is_offline(self) -> bool {
        matches!(self, Self::Version | Self::Inspect | Self::Restore)
    }

    pub(super) fn writes(self) -> bool {
        use EtcdVerb::{AlarmDisarm, MemberAdd, MemberRemove, Put, Restore, Save};
        [AlarmDisarm, MemberAdd, MemberRemove, Put, Restore, Save].contains(&self)
    }

    fn flags(self, version: EtcdVersion) -> impl Iterator<Item = &'static str> {
        let own = self.row().2.split_whitespace();
        own.filter(move |flag| match *flag {
            "bump-revision=" | "mark-compacted" => version >= EtcdVersion::V3_5,
            "consistency=" => self == Self::Get || version >= EtcdVersion::V3_6,
            _ => true,
        })
    }
}

/// An address in `--endpoints`.
#[derive(Clone, Debug)]
pub(super) struct EtcdEndpoint {
    pub(super) url: String,
    /// The pod that a connection reaches, if any.
    pub(super) member: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct EtcdCommand {
    pub(super) tool: String,
    pub(super) version: EtcdVersion,
    pub(super) verb: EtcdVerb,
    pub(super) arguments: Vec<String>,
    pub(super) flags: BTreeMap<String, String>,
    pub(super) endpoints: Vec<EtcdEndpoint>,
    /// The snapshot file.
    pub(super) file: Option<MountedPath>,
    pub(super) data_dir: Option<MountedPath>,
}

/// How the tools end on an error.
pub(super) fn tool_error(code: i32, error: impl Display) -> Output {
    Output::failed(code, format!("Error: {error}\n"))
}

fn takes_value(flag: &str) -> bool {
    let own = VERBS.iter().flat_map(|(.., flags)| flags.split_whitespace());
    let mut all = own.chain(CLIENT_FLAGS.split(' ')).chain(["write-out="]);
    all.any(|known| known.strip_suffix('=') == Some(flag))
}

/// Separates the flags from the other words.
fn split(words: &[&str]) -> (Vec<String>, BTreeMap<String, String>) {
    let mut plain = vec![];
    let mut flags = BTreeMap::new();
    let mut words = words.iter().copied();
    while let Some(word) = words.next() {
        if word == "--" {
            plain.extend(words.by_ref().map(str::to_owned));
            break;
        }
        if !word.starts_with('-') {
            plain.push(word.to_owned());
            continue;
        }
        let (name, value) = word.split_once('=').unzip();
        let name = match name.unwrap_or(word) {
            "-w" => "write-out",
            "-h" => "help",
            long => long.trim_start_matches('-'),
        };
        let value = value.or_else(|| takes_value(name).then(|| words.next()).flatten());
        flags.insert(name.to_owned(), value.unwrap_or("true").to_owned());
    }
    (plain, flags)
}

fn verb_of(plain: &[String]) -> Option<EtcdVerb> {
    let mut verbs = VERBS.iter().map(|(verb, ..)| *verb);
    verbs.find(|verb| {
        let words = verb.words().count();
        verb.words().eq(plain.iter().take(words))
    })
}

/// Whether a tool's arguments change members, keys or files.
pub(super) fn is_write(words: &[&str]) -> bool {
    let (plain, flags) = split(words);
    !flags.contains_key("help") && verb_of(&plain).is_none_or(EtcdVerb::writes)
}

fn help(command: &str, flags: &[&str]) -> Output {
    let mut text = format!("USAGE:\n\t{command} [flags]\n\nOPTIONS:\n");
    for flag in flags {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "      --{flag}");
    }
    Output::success(text)
}

impl EtcdCommand {
    /// Parses a tool's arguments. `Err` is the output of a tool that ends before it does anything.
    pub(super) fn parse(tool: &str, words: &[&str], version: EtcdVersion) -> Result<Self, Output> {
        let (plain, flags) = split(words);
        let is_client = tool == "etcdctl";
        let verb = verb_of(&plain).filter(|verb| is_client || verb.is_offline());
        let verb = verb.ok_or_else(|| {
            Output::failed(126, format!("the simulated {tool} does not support this command\n"))
        })?;
        let reads_snapshot = matches!(verb, EtcdVerb::Inspect | EtcdVerb::Restore);
        let moved = is_client && reads_snapshot && version.has_etcdutl();
        let mut known = vec!["help", "write-out="];
        known.extend(CLIENT_FLAGS.split(' ').filter(|_| is_client));
        known.extend(verb.flags(version).filter(|_| !moved));
        let is_known = |flag: &str| known.iter().any(|one| one.trim_end_matches('=') == flag);
        if let Some(flag) = flags.keys().find(|flag| !is_known(flag)) {
            return Err(tool_error(1, format!("unknown flag: --{flag}")));
        }
        // An unknown subcommand is no error: its parent prints the usage and exits with 0.
        if moved {
            return Err(help("etcdctl snapshot <subcommand>", &known));
        }
        let (name, count, _) = verb.row();
        if flags.contains_key("help") {
            return Err(help(&format!("{tool} {name}"), &known));
        }
        let arguments = plain[verb.words().count()..].to_vec();
        if arguments.len() != count {
            let why = format!("{name} expects {count} argument(s)");
            return Err(tool_error(BAD_ARGUMENTS, why));
        }
        Ok(Self {
            tool: tool.to_owned(),
            version,
            verb,
            arguments,
            flags,
            endpoints: vec![],
            file: None,
            data_dir: None,
        })
    }

    pub(super) fn flag(&self, name: &str) -> Option<&str> {
        self.flags.get(name).map(String::as_str)
    }

    pub(super) fn is_set(&self, name: &str) -> bool {
        self.flag(name) == Some("true")
    }

    /// A numeric flag; 0 if absent.
    pub(super) fn number(&self, name: &str) -> Result<u64, Output> {
        let text = self.flag(name).unwrap_or("0");
        let invalid = format!("invalid argument {text:?} for \"--{name}\" flag");
        text.parse().map_err(|_| tool_error(1, invalid))
    }

    pub(super) fn argument(&self, position: usize) -> &str {
        self.arguments.get(position).map_or("", String::as_str)
    }

    /// How long it waits for a server that does not answer. By default `snapshot save` waits
    /// indefinitely, for which an hour stands here.
    pub(super) fn timeout(&self) -> Duration {
        let default = if self.verb == EtcdVerb::Save { "1h" } else { "5s" };
        let text = self.flag("command-timeout").unwrap_or(default);
        let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000)];
        let millis = units.iter().find_map(|(unit, millis)| {
            text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*millis)
        });
        Duration::from_millis(millis.unwrap_or(5000))
    }
}
