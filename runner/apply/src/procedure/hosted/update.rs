//! Arguments of `hosted-update`.

use std::path::PathBuf;
use std::time::Duration;

use windlass_activities::hosted::update::{HostedPathQuery, HostedTarget};
use windlass_activities::operators::MULTICLUSTER_ENGINE;
use windlass_cluster::Channel;
use windlass_history::report::format::parse_duration;
use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::update::HostedUpdate;

use super::rollout::RolloutArgs;
use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};
use crate::procedure::operators::OperatorArgs;
use crate::procedure::pace::half_of;
use crate::procedure::registry::RegistryArgs;
use crate::procedure::words::{absolute, listed};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedUpdateArgs {
    /// Target release: 4.18 for the newest that is recommended, or 4.18.9
    #[arg(long, value_name = "RELEASE", value_parser = |text: &str| HostedTarget::try_from(text.to_owned()))]
    pub to: Option<HostedTarget>,
    /// The update channel [default: the cluster's, or its counterpart for the target]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// Accept a risk of a conditional update, by its name; may be repeated
    #[arg(long, value_name = "RISK")]
    accept_risk: Vec<String>,
    /// Read the update graph from this file instead of asking the update service; may be repeated
    #[arg(long, value_name = "FILE")]
    graph: Vec<PathBuf>,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Save a snapshot of etcd beside the journal before each update of the control plane
    #[arg(long)]
    snapshot: bool,
    /// Longest expected control-plane update [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    expect_hop: Option<Duration>,
    #[command(flatten)]
    pub rollout: RolloutArgs,
    #[command(flatten)]
    operators: OperatorArgs,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedUpdateArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_UPDATE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let to = self.to.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-update needs the target release",
                "add --to, for instance: --to 4.18, or --to 4.18.9",
            )
        })?;
        let mut operators = self.operators.settings()?;
        if let Some(operators) = &mut operators {
            operators.keep_packages(&[MULTICLUSTER_ENGINE.to_owned()]);
        }
        HostedOptions::of(&HostedUpdate {
            settings,
            query: HostedPathQuery {
                to,
                channel: self.channel.clone().map(Channel::new),
                accepted_risks: listed(&self.accept_risk),
                graphs: self.graph.iter().map(|path| absolute(path)).collect(),
                registry: self.registry.access()?,
            },
            pools: self.rollout.pools()?,
            changes: self.rollout.changes()?,
            probes: self.rollout.probes()?,
            soak_seconds: self.rollout.soak_seconds(),
            snapshot: self.snapshot,
            hop_time: self.expect_hop.map(half_of),
            node_time: self.rollout.node_time(),
            operators,
        })
    }
}
