//! `--rhel-inventory`.

use std::path::PathBuf;

use windlass_activities::update::rhel::RhelSettings;

use super::words::absolute;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct RhelArgs {
    /// Run the vendor's playbook on the RHEL nodes, with this Ansible inventory [default: a gate
    /// asks you to run it]
    #[arg(long, value_name = "FILE")]
    pub rhel_inventory: Option<PathBuf>,
    /// Directory of openshift-ansible [default: /usr/share/ansible/openshift-ansible]
    #[arg(long, value_name = "DIR")]
    pub(super) rhel_playbooks: Option<PathBuf>,
}

impl RhelArgs {
    pub(super) fn settings(&self) -> Option<RhelSettings> {
        let settings = RhelSettings {
            inventory: self.rhel_inventory.as_deref().map(absolute),
            playbooks: self.rhel_playbooks.as_deref().map(absolute),
        };
        (settings != RhelSettings::default()).then_some(settings)
    }
}
