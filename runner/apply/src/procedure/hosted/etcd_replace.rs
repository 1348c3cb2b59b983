//! Arguments of `hosted-etcd-replace`.

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::etcd_replace::HostedEtcdReplace;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedEtcdReplaceArgs {
    /// The member to replace, named as its pod
    #[arg(long, value_name = "etcd-N", value_parser = ["etcd-0", "etcd-1", "etcd-2"])]
    pub member: Option<String>,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedEtcdReplaceArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_ETCD_REPLACE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let member = self.member.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-etcd-replace needs the member to replace",
                "add --member etcd-N; `oc get pods -A -l app=etcd` shows which one fails",
            )
        })?;
        HostedOptions::of(&HostedEtcdReplace { settings, member })
    }
}
