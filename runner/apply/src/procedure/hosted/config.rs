//! Arguments of `hosted-config`.

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::config::HostedConfig;

use super::rollout::RolloutArgs;
use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedConfigArgs {
    #[command(flatten)]
    pub rollout: RolloutArgs,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
    /// The manifests of a rehearsal that names no change.
    #[arg(skip)]
    pub default_changes: Option<&'static str>,
}

impl HostedArgs for HostedConfigArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_CONFIG
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let rollout = &self.rollout;
        let mut changes = rollout.changes()?;
        let next = "add --changes FILE with the manifests, or --remove-config NAME";
        if changes.is_empty() {
            let missing = || Failure::usage("hosted-config needs a change", next);
            let yaml = self.default_changes.ok_or_else(missing)?;
            changes.read(yaml).map_err(|why| Failure::usage(why, next))?;
        }
        HostedOptions::of(&HostedConfig {
            settings,
            changes,
            pools: rollout.pools()?,
            probes: rollout.probes()?,
            soak_seconds: rollout.soak_seconds(),
            node_time: rollout.node_time(),
        })
    }
}
