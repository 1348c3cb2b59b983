//! Arguments of `hosted-pool-replace`.

use std::num::NonZeroUsize;

use serde_json::Value;
use windlass_activities::hosted::replace::{PoolChanges, successor_name};
use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::pool_replace::HostedPoolReplace;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedPoolReplaceArgs {
    /// The node pool to replace
    #[arg(long, value_name = "POOL", value_parser = pool_name)]
    pub pool: Option<String>,
    /// The new pool's name [default: POOL-2, or the next number]
    #[arg(long, value_name = "NAME", value_parser = pool_name)]
    name: Option<String>,
    /// How the new pool's nodes are updated
    #[arg(long, value_name = "TYPE", value_parser = ["Replace", "InPlace"])]
    pub upgrade_type: Option<String>,
    /// The new pool's processor architecture
    #[arg(long, value_name = "ARCH", value_parser = ["amd64", "arm64", "ppc64le", "s390x"])]
    arch: Option<String>,
    /// The new pool's AWS instance type, e.g. m6i.2xlarge
    #[arg(long, value_name = "TYPE")]
    instance_type: Option<String>,
    /// Any other field below the new pool's spec, e.g. platform.kubevirt.compute.memory=16Gi; the
    /// value may be JSON, and null removes the field; may be repeated
    #[arg(long, value_name = "FIELD=VALUE", value_parser = change)]
    set: Vec<(String, Value)>,
    /// How many old nodes are drained at a time
    #[arg(long, value_name = "NODES", default_value = "1")]
    wave_size: NonZeroUsize,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

/// The name goes into request paths and suggested commands.
fn pool_name(text: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_name = text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || "-.".contains(c));
    is_name
        .then(|| text.to_owned())
        .ok_or_else(|| format!("{text:?} is not a node pool's name, as in workers-a"))
}

fn change(text: &str) -> Result<(String, Value), String> {
    let (path, value) = text
        .split_once('=')
        .filter(|(path, _)| path.split('.').all(|field| !field.is_empty()))
        .ok_or_else(|| {
            format!("{text:?} is not a change, as in platform.aws.rootVolume.size=200")
        })?;
    let path = path.strip_prefix("spec.").unwrap_or(path);
    let value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
    Ok((path.to_owned(), value))
}

impl HostedPoolReplaceArgs {
    pub fn changes(&self) -> PoolChanges {
        let named = [
            ("management.upgradeType", &self.upgrade_type),
            ("arch", &self.arch),
            ("platform.aws.instanceType", &self.instance_type),
        ];
        let named = named
            .into_iter()
            .filter_map(|(path, value)| Some((path.to_owned(), value.as_deref()?.into())));
        PoolChanges(self.set.iter().cloned().chain(named).collect())
    }
}

impl HostedArgs for HostedPoolReplaceArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_POOL_REPLACE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let pool = self.pool.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-pool-replace needs a node pool",
                "add --pool, as `oc get nodepools -A` names it: --pool POOL",
            )
        })?;
        let changes = self.changes();
        if changes.0.is_empty() {
            return Err(Failure::usage(
                "hosted-pool-replace needs a change",
                "add --upgrade-type, --arch, --instance-type or --set; to only add a pool, use `hcp \
                 create nodepool`",
            ));
        }
        HostedOptions::of(&HostedPoolReplace {
            settings,
            name: self.name.clone().unwrap_or_else(|| successor_name(&pool)),
            pool,
            changes,
            wave_size: self.wave_size,
        })
    }
}
