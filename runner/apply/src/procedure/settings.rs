//! Command-line settings of an update, other than its target.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use windlass_activities::openshift::health::{HealthProbes, PrometheusProbe};
use windlass_activities::preflight::acceptable;
use windlass_activities::update::canary::CanarySpec;
use windlass_activities::update::credentials::CredentialsSpec;
use windlass_runner::{Failure, FailureClass, refuse_missing_programs};
use windlass_workflows::UpdateSettings;

use super::accept::AcceptArgs;
use super::backup::BackupArgs;
use super::deletion::DeletionArgs;
use super::extras::ExtrasArgs;
use super::operators::OperatorArgs;
use super::pace::PaceArgs;
use super::registry::RegistryArgs;
use super::rhel::RhelArgs;
use super::vsphere::UpdateHardwareArgs;
use super::words::{absolute, listed};
use crate::procedure::calendar::CalendarArgs;
use crate::text_file;

/// The settings of an update.
#[derive(clap::Args, Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub struct UpdateSettingsArgs {
    #[command(flatten)]
    calendar: CalendarArgs,
    /// Longest expected control-plane update, instead of the estimate from history, e.g. 4h
    #[arg(long, value_name = "DURATION")]
    expect_hop: Option<String>,
    #[command(flatten)]
    pace: PaceArgs,
    /// Update the infra and storage pools beside the other pools, so that more nodes are down at once
    #[arg(long)]
    side_by_side: bool,
    /// Nodes to update first and watch: 10%, canary=10%,second=30%, canary=worker-3, or a YAML file
    #[arg(long, value_name = "WAVES|FILE")]
    canary: Option<String>,
    /// Health probes that must pass before each disruptive step: a YAML file of alerts, URLs and
    /// commands
    #[arg(long, value_name = "FILE")]
    probes: Option<PathBuf>,
    /// Insist that the cluster refuses a worker's update that the run has not started [default: from
    /// 4.17]
    #[arg(long)]
    enforce_pause: bool,
    /// Create no admission policies; only their pauses then hold the pools
    #[arg(long, conflicts_with = "enforce_pause")]
    no_enforce_pause: bool,
    /// Accept a risk of a conditional update, by its name; may be repeated
    #[arg(long, value_name = "RISK")]
    accept_risk: Vec<String>,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    extras: ExtrasArgs,
    /// Use this update service instead of the cluster's own
    #[arg(long, value_name = "URL")]
    upstream: Option<String>,
    /// Read the update graph from this file instead of asking the update service; may be repeated,
    /// for several channels
    #[arg(long, value_name = "FILE")]
    graph: Vec<PathBuf>,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Directory with the manifests of manually managed cloud credentials
    #[arg(long, value_name = "DIR")]
    credentials_manifests: Option<PathBuf>,
    /// Let `oc` and `ccoctl` prepare cloud credentials, if they are installed
    #[arg(long)]
    credentials_commands: bool,
    /// Arguments for `ccoctl`, without the directory options: "aws create-iam-roles --name=prod"
    #[arg(long, value_name = "ARGUMENTS", requires = "credentials_commands")]
    ccoctl: Option<String>,
    /// Stop after each hop so that this product can be updated; may be repeated; `none` for no stop
    /// [default: all installed ones]
    #[arg(long, value_name = "PRODUCT")]
    pause_for: Vec<String>,
    #[command(flatten)]
    pub operators: OperatorArgs,
    #[command(flatten)]
    pub backup: BackupArgs,
    /// Pull each release's container images, but not its OS, ahead of its window, where the cluster has
    /// PinnedImageSets
    #[arg(long)]
    prepull: bool,
    #[command(flatten)]
    deletion: DeletionArgs,
    #[command(flatten)]
    pub rhel: RhelArgs,
    #[command(flatten)]
    pub hardware: UpdateHardwareArgs,
    /// In a rehearsal, no probe leaves the simulated cluster.
    #[arg(skip)]
    pub simulated: bool,
}

impl UpdateSettingsArgs {
    /// Whether the user listed the layered products to be prompted about.
    pub fn names_layered(&self) -> bool {
        !self.pause_for.is_empty()
    }

    /// The options that only a new release has a use for, each with whether it is given.
    pub(super) fn of_releases(&self) -> [(&'static str, bool); 16] {
        let OperatorArgs { operators, catalog, operator_rules } = &self.operators;
        // A rehearsal fills in an inventory by itself.
        let has_inventory = self.rhel.rhel_inventory.is_some() && !self.simulated;
        [
            ("expect-hop", self.expect_hop.is_some()),
            ("accept-risk", !self.accept_risk.is_empty()),
            ("upstream", self.upstream.is_some()),
            ("graph", !self.graph.is_empty()),
            ("ccoctl", self.ccoctl.is_some()),
            ("credentials-manifests", self.credentials_manifests.is_some()),
            ("credentials-commands", self.credentials_commands),
            ("pause-for", self.names_layered()),
            ("operators", operators.is_some()),
            ("catalog", !catalog.is_empty()),
            ("operator-rules", operator_rules.is_some()),
            ("prepull", self.prepull),
            ("side-by-side", self.side_by_side),
            ("rhel-inventory", has_inventory),
            ("rhel-playbooks", self.rhel.rhel_playbooks.is_some()),
            ("vsphere-hardware", self.hardware.vsphere_hardware.is_some()),
        ]
    }

    /// The settings given on the command line.
    pub fn settings(&self) -> Result<UpdateSettings, Failure> {
        let probes = self
            .effective(self.probes.as_deref().map(read_probes).transpose()?.unwrap_or_default());
        refuse_missing_programs(&probes)?;
        let layered =
            listed(&self.pause_for).into_iter().filter(|product| product != "none").collect();
        let manifests_dir =
            self.credentials_manifests.as_ref().map(|dir| dir.display().to_string());
        let ccoctl_arguments = self
            .ccoctl
            .iter()
            .flat_map(|text| text.split_whitespace())
            .map(str::to_owned)
            .collect();
        let canary = self.canary.as_deref().map(read_canary).transpose()?;
        let canary =
            canary.map(|spec| CanarySpec { probes: self.effective(spec.probes.clone()), ..spec });
        canary.as_ref().map_or(Ok(()), |spec| refuse_missing_programs(&spec.probes))?;
        let mut extras = self.extras.extras()?;
        extras.alerts.get_or_insert_default();
        Ok(UpdateSettings {
            windows: self.calendar.calendar()?,
            longest_window_seconds: None,
            estimates: self.pace.estimates(self.expect_hop.as_deref())?,
            canary,
            credentials: Some(CredentialsSpec {
                manifests_dir,
                use_commands: self.credentials_commands,
                ccoctl_arguments,
            }),
            probes,
            layered,
            accepted_risks: listed(&self.accept_risk),
            upstream: self.upstream.as_deref().map(service).transpose()?,
            graphs: self.graph.iter().map(|path| absolute(path)).collect(),
            registry: self.registry.access()?,
            deadlines: true,
            accepted_checks: self.accept.checks(acceptable)?,
            extras,
            left_paused: Vec::new(),
            left_waves: Vec::new(),
            left_guard: false,
            guards_cluster: true,
            no_enforce_pause: self.no_enforce_pause,
            enforce_pause: self.enforce_pause,
            tickets: self.enforce_pause,
            rounds: false,
            chooses_nodes: false,
            keep_paused: false,
            planned: BTreeMap::new(),
            operators: self.operators.settings()?,
            etcd_backup: self.backup.settings()?,
            prepull: self.prepull,
            delete_blocking_pods: self.deletion.settings()?,
            rhel: self.rhel.settings(),
            vsphere_hardware: self.hardware.goal()?,
            max_unavailable: self.pace.sizes()?,
            side_by_side: self.side_by_side,
        })
    }

    fn effective(&self, probes: HealthProbes) -> HealthProbes {
        if self.simulated { rehearsal_probes(probes) } else { probes }
    }
}

fn service(text: &str) -> Result<String, Failure> {
    let text = text.trim();
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    if host.is_some_and(|host| host.starts_with(char::is_alphanumeric) || host.starts_with('[')) {
        return Ok(text.to_owned());
    }
    let next = "write it as in: --upstream https://updates.example.com/api/upgrades_info/v1/graph";
    Err(Failure::usage(format!("{text:?} is not the address of an update service"), next))
}

/// Waves, or a file of them.
fn read_canary(text: &str) -> Result<CanarySpec, Failure> {
    let path = Path::new(text);
    if path.exists() {
        let yaml = text_file::read(path, "the canary waves")?;
        let spec = CanarySpec::parse(&yaml);
        let mut spec = spec.map_err(|error| text_file::wrong(path, &error.to_string()))?;
        spec.probes = beside(path, spec.probes);
        return Ok(spec);
    }
    if !text.contains(['=', '%']) {
        let next = if text.chars().all(|c| c.is_ascii_digit()) {
            format!("write --canary {text}% for a share of the pool")
        } else {
            format!(
                "name a file, or write waves as in: --canary canary=10%, or --canary \
                 canary={text} for a node"
            )
        };
        return Err(Failure::usage(format!("there is no file {text}"), next));
    }
    let otherwise = "write it as in: --canary canary=10%,second=30%";
    CanarySpec::from_flag(text)
        .map_err(|error| Failure::with_advice(FailureClass::Usage, &error.to_string(), otherwise))
}

pub(super) fn read_probes(path: &Path) -> Result<HealthProbes, Failure> {
    let yaml = text_file::read(path, "the probes")?;
    let probes = HealthProbes::parse(&yaml).map_err(|error| text_file::wrong(path, &error))?;
    Ok(beside(path, probes))
}

/// Finds the probes' files beside `file`. Any other path stays relative to the working directory.
fn beside(file: &Path, mut probes: HealthProbes) -> HealthProbes {
    let programs = probes.commands.iter_mut().map(|probe| &mut probe.program);
    let alerts = probes.prometheus.iter_mut();
    let alerts = alerts.flat_map(|probe| [&mut probe.token_file, &mut probe.ca_file]);
    let http = probes.http.iter_mut();
    let http = http.flat_map(|probe| [&mut probe.url_file, &mut probe.ca_file]);
    let programs = programs.filter(|program| program.contains('/'));
    for path in programs.chain(alerts.chain(http).flatten()) {
        let near = file.parent().unwrap_or(file).join(&*path);
        if Path::new(path).is_relative() && near.is_file() {
            *path = absolute(&near);
        }
    }
    probes
}

/// A rehearsal checks the simulator's alerts. It runs none of the user's commands or HTTP probes.
pub(super) fn rehearsal_probes(probes: HealthProbes) -> HealthProbes {
    let prometheus = probes.prometheus.map(|probe| PrometheusProbe {
        url: "http://simulated/prometheus".to_owned(),
        token_file: None,
        ca_file: None,
        allow: probe.allow,
    });
    HealthProbes { prometheus, ..HealthProbes::default() }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        settings: UpdateSettingsArgs,
    }

    fn settings(words: &[&str]) -> Result<UpdateSettings, (String, String)> {
        let line = std::iter::once("windlass").chain(words.iter().copied());
        Line::try_parse_from(line)
            .unwrap()
            .settings
            .settings()
            .map_err(|failure| (failure.message, failure.next))
    }

    #[test]
    fn lists_and_durations_are_read_as_people_write_them() {
        let settled = settings(&[
            "--accept-risk",
            "A, B",
            "--accept-risk",
            "C",
            "--expect-hop",
            "4 Hours",
            "--canary",
            "10%",
        ])
        .unwrap();
        assert_eq!(settled.accepted_risks, ["A", "B", "C"]);
        assert_eq!(settled.estimates.unwrap().hop.p90_seconds, 4 * 3600);
        assert_eq!(settled.canary, CanarySpec::from_flag("canary=10%").ok());
    }

    #[test]
    fn errors_suggest_the_correct_form() {
        let check = |words: &[&str], message: &str, next: &str| {
            assert_eq!(
                settings(words).err(),
                Some((message.to_owned(), next.to_owned())),
                "{words:?}"
            );
        };
        for (given, why) in [
            ("3", "\"3\" names no pool"),
            ("worker=0", "\"worker=0\" is no number of nodes or share of the pool"),
            ("worker=101%", "\"worker=101%\" is no number of nodes or share of the pool"),
            ("a=2, a=3", "\"a=3\" names its pool a second time"),
        ] {
            let next = "write it as in: --max-unavailable worker=3, or worker=10%";
            check(&["--max-unavailable", given], &format!("--max-unavailable {why}"), next);
        }
        let hour = "write it as in: --expect-hop 4h";
        check(
            &["--expect-hop", "4"],
            "\"4\" has no unit: write 4m for minutes, or 4h for hours",
            hour,
        );
        let named = "name a file, or write waves as in: --canary canary=10%, or --canary \
             canary=worker-3 for a node";
        check(&["--canary", "worker-3"], "there is no file worker-3", named);
        check(
            &["--canary", "10"],
            "there is no file 10",
            "write --canary 10% for a share of the pool",
        );
        let percent = "write canary=10% for a share of the pool";
        check(
            &["--canary", "canary=10"],
            "\"canary=10\" is not a canary wave: 10 is not the name of a node",
            percent,
        );
        let service =
            "write it as in: --upstream https://updates.example.com/api/upgrades_info/v1/graph";
        check(&["--upstream", "foo"], "\"foo\" is not the address of an update service", service);
    }

    /// Catches: a program is found to be missing in the night, after the pools were paused.
    #[test]
    fn probes_that_could_never_pass_are_refused_before_a_plan() {
        let home = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = home.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let missing = file("missing.yaml", "commands:\n- {program: /nonexistent/check}\n");
        let canary = file(
            "canary.yaml",
            "waves: [{name: a, select: {percent: 10}}]\nprobes: {commands: {program: \
             /nonexistent/check}}",
        );
        let said = "probe \"/nonexistent/check\": this machine has no such program".to_owned();
        let next = "install it, or correct its path".to_owned();
        assert_eq!(settings(&["--probes", &missing]).err(), Some((said.clone(), next.clone())));
        assert_eq!(settings(&["--canary", &canary]).err(), Some((said, next)));
        let empty = file("empty.yaml", "# commands:\n");
        assert!(
            settings(&["--probes", &empty]).unwrap_err().0.ends_with("there are no probes in it")
        );
    }
}
