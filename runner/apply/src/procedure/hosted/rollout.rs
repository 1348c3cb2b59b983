//! The options of the workflows that roll node pools one at a time.

use std::path::PathBuf;
use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::pools::PoolChoice;
use windlass_activities::openshift::health::HealthProbes;
use windlass_history::report::format::parse_duration;
use windlass_runner::{Failure, FailureClass, refuse_missing_programs};

use crate::procedure::pace::half_of;
use crate::procedure::settings::{read_probes, rehearsal_probes};
use crate::procedure::words::listed;
use crate::text_file;

#[derive(clap::Args, Clone, Debug)]
pub struct RolloutArgs {
    /// The node pools to roll: all (smallest first), none, or names in this order [default: all]
    #[arg(long, value_name = "all|none|POOL,…")]
    pools: Option<String>,
    /// A new configuration for the nodes: a YAML file with machine configs, kubelet configs, tuning
    /// profiles, their ConfigMaps, or fields of the HostedCluster; may be repeated
    #[arg(long, value_name = "FILE")]
    changes: Vec<PathBuf>,
    /// Take this ConfigMap out of the pools' configuration; may be repeated
    #[arg(long, value_name = "NAME")]
    remove_config: Vec<String>,
    /// Health probes that must pass before each disruptive step: a YAML file of alerts, URLs and
    /// commands
    #[arg(long, value_name = "FILE")]
    probes: Option<PathBuf>,
    /// Wait this long after each node pool before the next one, e.g. 30m
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    soak: Option<Duration>,
    /// Longest expected time for one node to be updated or replaced [default: by platform]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    expect_node: Option<Duration>,
    /// In a rehearsal, no probe leaves the simulated cluster.
    #[arg(skip)]
    pub simulated: bool,
}

impl RolloutArgs {
    pub(super) fn pools(&self) -> Result<PoolChoice, Failure> {
        let typed = self.pools.clone().unwrap_or_else(|| "all".to_owned());
        let names = listed(std::slice::from_ref(&typed));
        let is_odd = |(index, name): (usize, &String)| {
            matches!(name.as_str(), "all" | "none") || names[..index].contains(name)
        };
        match &names[..] {
            [only] if only == "all" => Ok(PoolChoice::All),
            [only] if only == "none" => Ok(PoolChoice::Only(Vec::new())),
            _ if names.is_empty() || names.iter().enumerate().any(is_odd) => Err(Failure::usage(
                format!("{typed:?} is not a choice of node pools"),
                "write all, none, or each name once, as in: --pools canary,workers",
            )),
            _ => Ok(PoolChoice::Only(names)),
        }
    }

    pub(super) fn changes(&self) -> Result<ConfigChanges, Failure> {
        let mut changes = ConfigChanges::default();
        for path in &self.changes {
            let yaml = text_file::read(path, "the changes")?;
            changes.read(&yaml).map_err(|why| text_file::wrong(path, &why))?;
        }
        for name in listed(&self.remove_config) {
            changes.remove(&name).map_err(|why| {
                let cause = format!("--remove-config: {why}");
                Failure::with_advice(FailureClass::Usage, &cause, "correct the name")
            })?;
        }
        Ok(changes)
    }

    pub(super) fn probes(&self) -> Result<HealthProbes, Failure> {
        let probes = self.probes.as_deref().map(read_probes).transpose()?;
        let mut probes = probes.unwrap_or_default();
        if self.simulated {
            probes = rehearsal_probes(probes);
        }
        refuse_missing_programs(&probes)?;
        Ok(probes)
    }

    pub(super) fn soak_seconds(&self) -> Option<u64> {
        self.soak.map(|soak| soak.as_secs())
    }

    pub(super) fn node_time(&self) -> Option<Spread> {
        self.expect_node.map(half_of)
    }
}
