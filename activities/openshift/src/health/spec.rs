use serde::{Deserialize, Serialize};
use windlass_cluster::{PlainHttp, shell};
use windlass_common::local::command::check_program;
use windlass_common::local::url::{check_url, read_url};
use windlass_common::parse::{one_or_many, read_yaml};

/// Probes run concurrently. More than this belong in a monitoring system, as alerts.
const MAX_PROBES: usize = 50;

/// Longer checks also belong in a monitoring system.
const LONGEST_COMMAND_SECONDS: u32 = 600;

const USUAL_COMMAND_SECONDS: u32 = 60;

/// Probes of application health.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HealthProbes {
    /// Fails for any critical alert that is not in `allow`, except
    /// `MachineConfigControllerPausedPoolKubeletCA`. It needs `Watchdog` to fire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<PrometheusProbe>,
    /// URLs that must respond. The probe follows no redirect, and uses no proxy.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub http: Vec<HttpProbe>,
    /// Commands that must succeed. They run without a shell, with `KUBECONFIG`, `WINDLASS_CLUSTER`,
    /// `WINDLASS_RUN` and `WINDLASS_STEP`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub commands: Vec<CommandProbe>,
}

/// Queries a Prometheus-compatible API for firing critical alerts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrometheusProbe {
    /// The base URL, without `/api/v1`.
    pub url: String,
    /// The bearer token file, reread for every request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<String>,
    /// A PEM CA bundle; defaults to the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
    /// Alerts that may fire.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub allow: Vec<String>,
}

/// A URL that must respond.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpProbe {
    /// The address, unless `url_file` has it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// For a URL that contains a secret; reread for every request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_file: Option<String>,
    /// The status that means success; by default 200.
    #[serde(default = "ok_status")]
    pub expect_status: u16,
    /// Text that the response must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contains: Option<String>,
    /// A PEM CA bundle; defaults to the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
}

/// A command that must exit successfully; no shell is involved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandProbe {
    /// Looked up as a shell would.
    pub program: String,
    /// These are journaled, so they must not contain secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub args: Vec<String>,
    /// By default 60, and at most 600. The command and its children are then killed.
    #[serde(default = "usual_command_seconds")]
    pub timeout_seconds: u32,
}

fn ok_status() -> u16 {
    200
}

fn usual_command_seconds() -> u32 {
    USUAL_COMMAND_SECONDS
}

/// The schema of a probes file.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProbesFile {
    #[serde(default)]
    prometheus: Option<PrometheusProbe>,
    #[serde(default, deserialize_with = "one_or_many")]
    http: Vec<HttpProbe>,
    #[serde(default, deserialize_with = "one_or_many")]
    commands: Vec<CommandProbe>,
    #[serde(default)]
    probes: Option<HealthProbes>,
}

impl HealthProbes {
    /// Parses and validates a file in the format of docs/reference/keys.md. Probes may be nested
    /// under `probes`, as in a canary file.
    pub fn parse(yaml: &str) -> Result<Self, String> {
        let is_blank =
            yaml.lines().all(|line| line.trim().is_empty() || line.trim_start().starts_with('#'));
        let ProbesFile { prometheus, http, commands, probes } =
            if is_blank { ProbesFile::default() } else { read_yaml(yaml)? };
        let beside = Self { prometheus, http, commands };
        let probes = match probes {
            Some(_) if !beside.is_empty() => {
                return Err(
                    "it has probes under `probes` and beside it; keep them in one place".to_owned()
                );
            }
            Some(probes) => probes,
            None => beside,
        };
        if probes.is_empty() {
            return Err(
                "there are no probes in it; add prometheus, http or commands, or leave --probes \
                 out"
                .to_owned(),
            );
        }
        probes.check()?;
        Ok(probes)
    }

    /// Rejects missing programs now, rather than in the middle of the night.
    pub fn check_programs(&self) -> Result<(), String> {
        self.commands
            .iter()
            .try_for_each(|probe| check_program(&probe.program))
            .map_err(|why| format!("probe {why}"))
    }

    /// Rejects probes that would send a token or secret URL unencrypted, or whose URL is
    /// unreadable.
    pub fn check_transport(&self, allowed: &PlainHttp) -> Result<(), String> {
        let with_token = self
            .prometheus
            .iter()
            .filter(|probe| probe.token_file.is_some())
            .map(|probe| Ok(probe.url.clone()));
        let secret =
            self.http.iter().filter(|probe| probe.url_file.is_some()).map(HttpProbe::address);
        with_token.chain(secret).try_for_each(|address| allowed.check(&address?))
    }

    /// The programs, files and URLs that the probes use from this machine, one line each.
    pub fn local_uses(&self) -> Vec<String> {
        let trusting = |file: &Option<String>| {
            file.as_ref().map_or_default(|file| format!(", trusting {}", shell::quote(file)))
        };
        let alerts = self.prometheus.iter().map(|probe| match &probe.token_file {
            Some(file) => format!(
                "send the token in {} to {}{}",
                shell::quote(file),
                probe.url,
                trusting(&probe.ca_file)
            ),
            None => format!("request {}{}", probe.url, trusting(&probe.ca_file)),
        });
        let requests = self
            .http
            .iter()
            .map(|probe| format!("request {}{}", probe.name(), trusting(&probe.ca_file)));
        let commands = self.commands.iter().map(|probe| {
            format!("run {}", shell::join([&probe.program].into_iter().chain(&probe.args)))
        });
        commands.chain(alerts).chain(requests).collect()
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Validates everything that needs no request.
    pub fn check(&self) -> Result<(), String> {
        if self.http.len() + self.commands.len() > MAX_PROBES {
            return Err(format!("there are more than {MAX_PROBES} probes"));
        }
        if let Some(probe) = &self.prometheus {
            check_url(&probe.url)?;
        }
        for probe in &self.http {
            match (probe.url.as_str(), &probe.url_file) {
                ("", Some(_)) => {}
                ("", None) | (_, Some(_)) => {
                    return Err("an http probe needs either url or url_file".to_owned());
                }
                (url, None) => check_url(url)?,
            }
            if !(100..600).contains(&probe.expect_status) {
                return Err(format!(
                    "{} can never answer with status {}",
                    probe.name(),
                    probe.expect_status
                ));
            }
        }
        for probe in &self.commands {
            if probe.program.trim().is_empty() {
                return Err("a command probe names no program".to_owned());
            }
            if !(1..=LONGEST_COMMAND_SECONDS).contains(&probe.timeout_seconds) {
                let seconds = probe.timeout_seconds;
                return Err(format!(
                    "probe {}: timeout_seconds must be 1 to {LONGEST_COMMAND_SECONDS}, not \
                     {seconds}",
                    probe.program
                ));
            }
        }
        Ok(())
    }
}

impl HttpProbe {
    /// The name used in plans and histories.
    pub(super) fn name(&self) -> String {
        self.url_file.as_ref().map_or_else(
            || self.url.clone(),
            |file| format!("the address in {}", shell::quote(file)),
        )
    }

    pub(super) fn address(&self) -> Result<String, String> {
        let file = self.url_file.as_deref();
        file.map_or_else(|| Ok(self.url.clone()), read_url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http(url: &str, expect_status: u16) -> HealthProbes {
        let probe = HttpProbe {
            url: url.to_owned(),
            url_file: None,
            expect_status,
            contains: None,
            ca_file: None,
        };
        HealthProbes { http: vec![probe], ..HealthProbes::default() }
    }

    fn command(program: &str, timeout_seconds: u32) -> HealthProbes {
        let probe = CommandProbe { program: program.to_owned(), args: Vec::new(), timeout_seconds };
        HealthProbes { commands: vec![probe], ..HealthProbes::default() }
    }

    #[test]
    fn probes_that_can_never_pass_are_rejected() {
        let check = |probes: &HealthProbes, expect: &str| {
            let problem = probes.check().err().unwrap_or_default();
            assert!(
                problem.contains(expect) && problem.is_empty() == expect.is_empty(),
                "{problem}"
            );
        };
        check(&HealthProbes::default(), "");
        check(&http("https://shop.example.com/healthz?deep=1", 204), "");
        check(&http("shop.example.com", 200), "neither an http");
        check(&http("/healthz", 200), "not a complete address");
        check(&http("ftp://shop.example.com/", 200), "neither an http");
        check(&http("https://shop.example.com/", 42), "can never answer with status 42");
        check(&command(" ", 5), "names no program");
        check(&command("true", 0), "not 0");
        check(&command("true", 601), "not 601");
        check(
            &HealthProbes {
                commands: vec![command("true", 5).commands[0].clone(); 51],
                ..HealthProbes::default()
            },
            "more than 50",
        );
    }

    #[test]
    fn a_file_without_probes_is_refused() {
        for text in [
            "# commands:\n# - {program: /bin/true}\n",
            "",
            "commands:\n",
            "{}",
            "probes:\n",
            "probes: {http: []}",
        ] {
            let problem = HealthProbes::parse(text).unwrap_err();
            assert_eq!(
                problem,
                "there are no probes in it; add prometheus, http or commands, or leave --probes \
                 out",
                "{text}"
            );
        }
    }

    #[test]
    fn accepts_probes_nested_under_the_probes_key() {
        let plain = HealthProbes::parse("commands:\n- {program: 'true', args: [--all]}\n").unwrap();
        assert_eq!(
            HealthProbes::parse("probes:\n  commands:\n  - {program: 'true', args: [--all]}\n")
                .as_ref(),
            Ok(&plain)
        );
        assert_eq!(
            HealthProbes::parse("commands: {program: 'true', args: --all}").as_ref(),
            Ok(&plain)
        );
        let both = HealthProbes::parse("probes: {commands: {program: a}}\ncommands: {program: b}")
            .unwrap_err();
        assert!(both.contains("keep them in one place"), "{both}");
    }

    #[test]
    fn missing_program_is_detected_up_front() {
        let check = |program: &str, expect: Result<(), &str>| {
            assert_eq!(
                command(program, 5).check_programs(),
                expect.map_err(str::to_owned),
                "{program}"
            );
        };
        check("/bin/sh", Ok(()));
        check("sh", Ok(()));
        check(
            "/nonexistent/check",
            Err("probe \"/nonexistent/check\": this machine has no such program; install it, or \
                 correct its path"),
        );
        check(
            "/bin",
            Err(
                "probe \"/bin\": this machine has no such program; install it, or correct its path",
            ),
        );
        let apart = "probe \"/bin/sh --all -x\" has its arguments in `program`; write {program: \
             /bin/sh, args: [--all, -x]}";
        check("/bin/sh --all -x", Err(apart));
    }

    #[test]
    fn a_password_in_an_address_is_refused_and_not_repeated() {
        let problem = http("https://bob:hunter2@shop.example.com/", 200).check().unwrap_err();
        assert!(problem.contains("shop.example.com") && !problem.contains("hunter2"), "{problem}");
    }
}
