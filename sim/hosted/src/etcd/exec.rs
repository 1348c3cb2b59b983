//! Commands in the containers of etcd pods, and of other pods that mount their volumes.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

use serde_json::Value;
use windlass_sim_common::containers::Output;
use windlass_sim_common::world::json::{name, text};

use super::backend::DATABASE_FILE;
use super::command::{BAD_ARGUMENTS, EtcdCommand, EtcdEndpoint, EtcdVerb, is_write, tool_error};
use super::coreutils;
use super::disks::ContainerFiles;
use super::objects::{is_member, member_at, named};
use super::plane::{EtcdPlane, succeeded};

const TLS_FLAGS: [&str; 3] = ["cacert", "cert", "key"];

/// Variables that `etcdctl` takes as flags, by flag name.
type ToolVariables = BTreeMap<String, String>;

fn as_flag(variable: &str) -> Option<String> {
    let flag = variable.strip_prefix("ETCDCTL_").filter(|flag| *flag != "API")?;
    Some(flag.to_lowercase().replace('_', "-"))
}

/// Strips a shell that only passes on an exit code, a leading `env NAME=VALUE`, and the program's
/// directory.
pub(super) fn unwrap_command(command: &[String]) -> (ToolVariables, Vec<&str>) {
    let mut words: Vec<&str> = command.iter().map(String::as_str).collect();
    if let ["sh", "-c", script] = words[..]
        && let Some(line) = script.strip_suffix("; exit $?")
    {
        words = line.split_whitespace().collect();
    }
    let mut variables = ToolVariables::new();
    if matches!(words.first(), Some(&("env" | "/usr/bin/env"))) {
        let assigned = words.iter().skip(1).map_while(|word| word.split_once('='));
        let assigned: Vec<(&str, &str)> = assigned.collect();
        for (variable, value) in &assigned {
            variables.extend(as_flag(variable).map(|flag| (flag, (*value).to_owned())));
        }
        words.drain(..=assigned.len());
    }
    if let Some(program) = words.first_mut() {
        *program = program.trim_start_matches("/usr").trim_start_matches("/bin/");
    }
    (variables, words)
}

/// Whether a command changes anything; `None` if it is not one of an etcd image.
pub(super) fn changes_state(words: &[&str]) -> Option<bool> {
    match words {
        ["etcdctl" | "etcdutl", rest @ ..] => Some(is_write(rest)),
        [program, ..] if coreutils::READERS.contains(program) => Some(false),
        ["dd" | "mkdir" | "mv" | "rm" | "touch", ..] => Some(true),
        _ => None,
    }
}

fn not_installed(program: &str) -> Output {
    let why =
        format!("executable file `{program}` not found in $PATH: No such file or directory\n");
    Output::failed(255, why)
}

impl EtcdPlane {
    /// Runs a command; also returns the virtual time that it takes.
    pub(super) fn exec(
        &mut self,
        pod: &Value,
        container: &str,
        command: &[String],
        input: &[u8],
    ) -> io::Result<Option<(Output, Duration)>> {
        self.follow_guest();
        let files = self.files(pod, container)?;
        let (mut variables, words) = unwrap_command(command);
        let spec = named(&pod["spec"]["containers"], container);
        for entry in spec.and_then(|spec| spec["env"].as_array()).into_iter().flatten() {
            if let Some(flag) = as_flag(text(entry, "/name")) {
                let value = text(entry, "/value").to_owned();
                variables.entry(flag).or_insert(value);
            }
        }
        let had_quorum = !self.healthy().is_empty();
        let result = match words.as_slice() {
            ["etcdctl" | "etcdutl", ..] => {
                let own = is_member(pod).then(|| name(pod));
                Some(self.run_tool(own, &files, &words, variables)?)
            }
            ["sleep", seconds] => {
                let seconds = seconds.parse().ok().map(Duration::from_secs);
                seconds.map(|time| (Output::default(), time))
            }
            _ => {
                self.backend.flush()?;
                coreutils::run(&words, input, &files).map(|output| (output, Duration::ZERO))
            }
        };
        if let Some((output, _)) = &result
            && changes_state(&words) != Some(false)
        {
            self.assess(pod, &words, output, had_quorum)?;
        }
        Ok(result)
    }

    /// Applies and records the harm that a command did to running members.
    fn assess(
        &mut self,
        pod: &Value,
        words: &[&str],
        output: &Output,
        had_quorum: bool,
    ) -> io::Result<()> {
        let command = words.join(" ");
        if had_quorum && self.healthy().is_empty() {
            self.violate(&format!("`{command}` cost the quorum"));
        }
        let is_full = String::from_utf8_lossy(&output.stderr).contains("space left on device");
        let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
        for claim in volumes.map(|volume| text(volume, "/persistentVolumeClaim/claimName")) {
            let Some(member) = claim.strip_prefix("data-").filter(|m| self.is_up(m)) else {
                continue;
            };
            if is_full {
                // A failed write to the write-ahead log is fatal. It raises no alarm.
                self.violate(&format!("`{command}` filled the volume of {member}"));
                self.backend.stop(member)?;
            } else if !self.data_dir(member)?.join(DATABASE_FILE).exists() {
                self.violate(&format!("`{command}` took the data of running {member}"));
            }
        }
        Ok(())
    }

    /// Runs `etcdctl` or `etcdutl`. `own` is the member at `localhost`.
    fn run_tool(
        &mut self,
        own: Option<&str>,
        files: &ContainerFiles,
        words: &[&str],
        variables: ToolVariables,
    ) -> io::Result<(Output, Duration)> {
        let tool = words[0];
        let version = files.tools.filter(|v| tool == "etcdctl" || v.has_etcdutl());
        let parsed = version
            .ok_or_else(|| not_installed(tool))
            .and_then(|version| EtcdCommand::parse(tool, &words[1..], version))
            .and_then(|command| self.connect(command, own, files, variables));
        let mut command = match parsed {
            Ok(command) => command,
            Err(early) => return Ok((early, Duration::ZERO)),
        };
        if [EtcdVerb::Save, EtcdVerb::Inspect, EtcdVerb::Restore].contains(&command.verb) {
            self.backend.flush()?;
            command.file = Some(files.find(command.argument(0)));
        }
        if command.verb == EtcdVerb::Restore {
            let default = format!("{}.etcd", command.flag("name").unwrap_or("default"));
            command.data_dir = Some(files.find(command.flag("data-dir").unwrap_or(&default)));
        }
        Ok(self.backend.run(&command))
    }

    /// Resolves the endpoints. Without client certificates, or under a name that the server's
    /// certificate lacks, no connection comes about.
    fn connect(
        &mut self,
        mut command: EtcdCommand,
        own: Option<&str>,
        files: &ContainerFiles,
        variables: ToolVariables,
    ) -> Result<EtcdCommand, Output> {
        if command.verb.is_offline() {
            return Ok(command);
        }
        for (flag, value) in variables {
            if command.flags.insert(flag.clone(), value).is_some() {
                let why = "is shadowed by corresponding command-line flag";
                return Err(tool_error(1, format!("the variable for --{flag} {why}")));
            }
        }
        let given: Vec<&str> = TLS_FLAGS.iter().filter_map(|f| command.flag(f)).collect();
        if let Some(path) = given.iter().find(|path| !files.find(path).local.is_file()) {
            let why = format!("open {path}: no such file or directory");
            return Err(tool_error(BAD_ARGUMENTS, why));
        }
        let is_trusted = given.len() == TLS_FLAGS.len();
        let urls = command.flag("endpoints").unwrap_or("127.0.0.1:2379");
        let endpoint = |url: &str| EtcdEndpoint {
            url: url.to_owned(),
            member: self.resolve(url, own).filter(|_| is_trusted),
        };
        command.endpoints = urls.split(',').map(endpoint).collect();
        Ok(command)
    }

    fn resolve(&mut self, url: &str, own: Option<&str>) -> Option<String> {
        let host = url.trim_start_matches("https://").strip_suffix(":2379")?;
        let host = host.trim_end_matches(".cluster.local");
        if host == "localhost" {
            own.map(str::to_owned)
        } else if host == "etcd-client" || host == format!("etcd-client.{}.svc", self.namespace) {
            self.through_service()
        } else {
            member_at(url, &self.namespace).map(str::to_owned)
        }
    }

    /// Takes a snapshot of a member.
    pub(super) fn snapshot(&mut self, member: &str) -> io::Result<Vec<u8>> {
        let files = self.member_files(member)?;
        let path = files.find("/tmp/.snapshot");
        let words = [
            "etcdctl",
            "snapshot",
            "save",
            &path.shown,
            "--command-timeout=30s",
            "--endpoints=https://localhost:2379",
            "--cacert=/etc/etcd/tls/etcd-ca/ca.crt",
            "--cert=/etc/etcd/tls/client/etcd-client.crt",
            "--key=/etc/etcd/tls/client/etcd-client.key",
        ];
        succeeded(&self.run_tool(Some(member), &files, &words, ToolVariables::new())?.0)?;
        let snapshot = fs::read(&path.local)?;
        fs::remove_file(&path.local)?;
        Ok(snapshot)
    }

    /// Replaces a stopped member's data with a snapshot.
    pub(super) fn restore(
        &mut self,
        member: &str,
        snapshot: &[u8],
        flags: &[&str],
    ) -> io::Result<()> {
        let files = self.member_files(member)?;
        let file = files.find("/tmp/.snapshot");
        let staging = files.find("/var/lib/restore");
        fs::write(&file.local, snapshot)?;
        if staging.local.exists() {
            fs::remove_dir_all(&staging.local)?;
        }
        let has_etcdutl = self.version(member).has_etcdutl();
        let tool = if has_etcdutl { "etcdutl" } else { "etcdctl" };
        let start = [tool, "snapshot", "restore", &file.shown, "--data-dir", &staging.shown];
        let words = [&start, flags].concat();
        let (output, _) = self.run_tool(None, &files, &words, ToolVariables::new())?;
        fs::remove_file(&file.local)?;
        succeeded(&output)?;
        self.wipe(member)?;
        fs::rename(staging.local, self.data_dir(member)?)
    }

    /// Removes a stopped member's data.
    pub(super) fn wipe(&mut self, member: &str) -> io::Result<()> {
        let data_dir = self.data_dir(member)?;
        if data_dir.exists() {
            fs::remove_dir_all(data_dir)?;
        }
        Ok(())
    }
}
