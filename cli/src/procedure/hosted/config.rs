//! Arguments of `hosted-config`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::config::HostedConfig;

use super::rollout::RolloutArgs;
use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

/// What a rehearsal changes unless it is told.
const EXAMPLE: &str = "\
apiVersion: machineconfiguration.openshift.io/v1
kind: KubeletConfig
metadata: {name: max-pods}
spec: {kubeletConfig: {maxPods: 500}}
---
kind: HostedCluster
spec:
  configuration:
    image: {registrySources: {blockedRegistries: [untrusted.example.com]}}
";

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedConfigArgs {
    #[command(flatten)]
    rollout: RolloutArgs,
    #[command(flatten)]
    settings: HostedSettingsArgs,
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
        if changes.is_empty() && rollout.simulated {
            (changes.read(EXAMPLE)).map_err(|why| Failure::usage(why, next))?;
        } else if changes.is_empty() {
            return Err(Failure::usage("hosted-config needs a change", next));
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

    fn rehearsal_defaults(&mut self) {
        self.settings.rehearse_on("shop");
        self.rollout.simulated = true;
    }

    fn adapt(&self, _: &mut ClusterShape) {}
}
