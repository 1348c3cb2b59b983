//! Workers that run plain RHEL. The machine-config daemon gives them their configuration, but no
//! packages. Those come from the vendor's playbook, which reboots them once more.
//!
//! Source: the vendor's "Updating clusters", chapter 11, and openshift-ansible.

mod ad_hoc;
mod hosts;
mod playbook;
mod return_node;

use std::ffi::OsString;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::{join, quote};

pub use hosts::{FindRhelHost, FindRhelProblems, RhelHost};
pub use playbook::RunPlaybook;
pub use return_node::ReturnRhelNode;
pub use windlass_openshift::rhel::mark::PLAYBOOK_MARK;
pub(crate) use windlass_openshift::rhel::nodes::is_rhel;
pub use windlass_openshift::rhel::nodes::{AwaitPlaybook, FindRhelNodes, RhelNode, playbook_time};

/// Where the RPM installs them.
const PLAYBOOKS: &str = "/usr/share/ansible/openshift-ansible";

/// For both programs. ssh would otherwise open the worker's terminal to ask for a password.
fn variables() -> Vec<(&'static str, OsString)> {
    vec![
        ("ANSIBLE_NOCOLOR", "1".into()),
        ("SSH_ASKPASS_REQUIRE", "force".into()),
        ("SSH_ASKPASS", "false".into()),
    ]
}

/// How a run gets the playbook to its RHEL nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RhelSettings {
    /// Without one, a person runs the playbook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inventory: Option<String>,
    /// The directory of openshift-ansible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub playbooks: Option<String>,
}

impl RhelSettings {
    /// The playbook finds its settings only from here.
    fn dir(&self) -> &str {
        self.playbooks.as_deref().unwrap_or(PLAYBOOKS)
    }

    fn inventory(&self) -> &str {
        self.inventory.as_deref().unwrap_or("INVENTORY")
    }

    fn arguments(&self, hosts: &str) -> [String; 5] {
        let inventory = self.inventory();
        ["-i", inventory, "--limit", hosts, "playbooks/upgrade.yml"].map(str::to_owned)
    }

    /// As a person would type it.
    pub fn command(&self, hosts: &str) -> String {
        let arguments = join(self.arguments(hosts));
        format!("cd {} && ansible-playbook {arguments}", quote(self.dir()))
    }

    /// What it does on this machine, as shown for approval.
    pub fn local_use(&self) -> Option<String> {
        let inventory = quote(self.inventory.as_ref()?);
        Some(format!(
            "run ansible, and the playbook in {}, with the hosts, logins and hooks of {inventory}",
            quote(self.dir())
        ))
    }
}
