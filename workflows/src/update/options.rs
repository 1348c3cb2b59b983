//! What the settings of an update need: its roles, and its use of the local machine.

use windlass_activities::update::credentials::CredentialsSpec;
use windlass_activities::update::rhel::RhelSettings;
use windlass_cluster::shell::{join, quote};

use super::settings::UpdateSettings;
use crate::activities::Purpose;
use crate::options::Options;

impl From<UpdateSettings> for Options {
    fn from(settings: UpdateSettings) -> Self {
        let mut options = Self::new(
            settings.windows.clone(),
            settings.accepted_checks.clone(),
            settings.extras.clone(),
        );
        options.settings = settings.clone();
        if settings.requires_guard() {
            options.roles.push(Purpose::EnforcePause);
        }
        if settings.prepull {
            options.roles.push(Purpose::Prepull);
        }
        options.back_up(settings.etcd_backup.as_ref());
        if let Some(ansible) = settings.rhel.as_ref().and_then(RhelSettings::local_use) {
            options.roles.push(Purpose::Rhel);
            options.local.add(ansible);
        }
        if settings.updates_operators() {
            options.roles.push(Purpose::Operators);
        }
        let local = &mut options.local;
        local.probes.push(settings.probes);
        if let Some(canary) = settings.canary {
            options.roles.push(Purpose::Canary);
            local.probes.push(canary.probes);
        } else if !settings.left_waves.is_empty() {
            options.roles.push(Purpose::Canary);
        }
        if let Some(url) = settings.upstream {
            local.add(format!("request the update graph from {url}"));
        }
        local.graphs(&settings.graphs);
        local.registries(&settings.registry);
        if let Some(goal) = &settings.vsphere_hardware {
            local.vcenters(goal);
        }
        if let Some(CredentialsSpec { manifests_dir: Some(dir), use_commands, ccoctl_arguments }) =
            settings.credentials
        {
            let dir = quote(dir);
            local.add(format!("read the credential manifests in {dir}"));
            if use_commands {
                local.add(format!("run oc adm release extract, writing to {dir}"));
            }
            if use_commands && !ccoctl_arguments.is_empty() {
                let arguments = join(ccoctl_arguments);
                local
                    .add(format!("run ccoctl {arguments} with your cloud login, writing to {dir}"));
            }
        }
        options
    }
}
