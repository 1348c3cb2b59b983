//! A run's actions on the local machine. A run's input is effectively a program for that machine.

use windlass_activities::hooks::Hooks;
use windlass_activities::openshift::health::HealthProbes;
use windlass_activities::registry::RegistryAccess;
use windlass_activities::vsphere::HardwareGoal;
use windlass_cluster::PlainHttp;
use windlass_cluster::shell::quote;

/// The commands, addresses, files and logins in a run's input.
#[derive(Default)]
pub struct LocalUse {
    pub(crate) probes: Vec<HealthProbes>,
    pub(crate) hooks: Vec<Hooks>,
    others: Vec<String>,
    /// The one of `others` that names the directory for etcd backups.
    backups: Option<String>,
}

impl LocalUse {
    /// One line each, as shown for approval.
    pub fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self
            .probes
            .iter()
            .flat_map(HealthProbes::local_uses)
            .chain(self.hooks.iter().flat_map(Hooks::local_uses))
            .chain(self.others.clone())
            .collect();
        let mut seen = std::collections::BTreeSet::new();
        lines.retain(|line| seen.insert(line.clone()));
        lines
    }

    /// Refuses probes and hooks that would send credentials unencrypted.
    pub fn check_transport(&self, allowed: &PlainHttp) -> Result<(), String> {
        self.check_probes(allowed).map_err(|why| format!("probes: {why}"))?;
        self.hooks.iter().try_for_each(|hooks| hooks.check_transport(allowed))
    }

    /// The same for the probes alone.
    pub fn check_probes(&self, allowed: &PlainHttp) -> Result<(), String> {
        self.probes.iter().try_for_each(|probes| probes.check_transport(allowed))
    }

    pub(crate) fn add(&mut self, line: String) {
        self.others.push(line);
    }

    pub(crate) fn extend(&mut self, other: Self) {
        let Self { probes, hooks, others, backups: _ } = other;
        self.probes.extend(probes);
        self.hooks.extend(hooks);
        self.others.extend(others);
    }

    pub(crate) fn backups(&mut self, dir: &str) {
        let line = format!("write etcd backups, with every Secret, to {}", quote(dir));
        self.backups = Some(line.clone());
        self.add(line);
    }

    /// For a run whose etcd backups go to a directory that the user has named instead.
    pub fn leave_out_backup_dir(&mut self) {
        let backups = self.backups.take();
        self.others.retain(|line| Some(line) != backups.as_ref());
    }

    pub(crate) fn graphs(&mut self, files: &[String]) {
        let line = |file: &String| format!("read the update graph in {}", quote(file));
        self.others.extend(files.iter().map(line));
    }

    pub(crate) fn registries(&mut self, access: &RegistryAccess) {
        self.others.extend(access.local_uses());
    }

    pub(crate) fn ssh(&mut self, user: &str) {
        let user = quote(user);
        self.add(format!("log in to the nodes over ssh as {user}, with your keys"));
    }

    pub(crate) fn vcenters(&mut self, goal: &HardwareGoal) {
        let line = |name| format!("log in to vCenter {name} with your GOVC_PASSWORD");
        self.others.extend(goal.vcenters.iter().map(line));
    }

    pub(crate) fn cloud(&mut self, cloud: &str) {
        let cloud = quote(cloud);
        self.add(format!("log in to cloud {cloud} of your clouds.yaml"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::Json;

    use crate::catalogue::local_use_of;

    /// Catches: a workflow or a field that reaches this machine is left out.
    #[test]
    fn every_command_address_file_and_login_of_every_workflow_is_listed() {
        let settings = json!({
            "probes": {
                "prometheus": {"url": "X1", "token_file": "X2", "ca_file": "X3"},
                "http": [{"url": "X4", "ca_file": "X5"}, {"url_file": "X6"}],
                "commands": [{"program": "X7", "args": ["X8"]}],
            },
            "canary": {"waves": [], "probes": {"commands": [{"program": "X9"}]}},
            "credentials": {
                "manifests_dir": "Xa",
                "use_commands": true,
                "ccoctl_arguments": ["Xb"],
            },
            "upstream": "Xc",
            "vsphere_hardware": {"version": 19, "vcenters": ["vcenter.example.com"]},
            "graphs": ["Xd"],
            "rhel": {"inventory": "Xr", "playbooks": "Xs"},
            "registry": {"auth_file": "Xx", "ca_file": "Xy"},
            "etcd_backup": {"dir": "Xm", "upload": "Xn", "access": {"ssh": {"user": "Xo"}}},
        });
        let ssh = json!({"ssh": {"user": "X1"}});
        for workflow in crate::CATALOGUE.iter().map(|known| known.name) {
            let input: Value = match workflow {
                crate::EUS_UPDATE => {
                    json!({
                        "channel": "eus-4.18",
                        "target": "4.18",
                        "pause_days": 1,
                        "terms": settings,
                    })
                }
                crate::CLUSTER_UPDATE => {
                    json!({"wanted": "newest", "pause_days": 1, "terms": settings})
                }
                crate::KURYR_TO_OVN => json!({"cloud": "X2", "migration": {"reboot_by": ssh}}),
                crate::SDN_TO_OVN | crate::OVN_TO_SDN => {
                    json!({"reboot_by": {"openstack": {"cloud": "X1"}}})
                }
                crate::OVN_CENTRAL_REPLACE => {
                    json!({"node": "a", "with": "b", "terms": {"access": ssh}})
                }
                crate::RELEASE_MIRROR => json!({
                    "terms": {},
                    "releases": {"path": {"to": "latest", "upstream": "X1", "graphs": ["X2"]}},
                    "to": {"disk": "X3"},
                    "access": {"auth_file": "X4", "ca_file": "X5"},
                }),
                crate::VSPHERE_HARDWARE => json!({"goal": settings["vsphere_hardware"]}),
                hosted if hosted.starts_with("hosted-") => on_hosted_cluster(hosted, &settings),
                _ => json!({"node": "a", "terms": {"access": ssh}}),
            };
            let input = Json::of(&input).unwrap();
            let listed = local_use_of(workflow, &input).lines().join("\n");
            assert!(!listed.contains("can't read"), "{listed}");
            let has_vcenter = |text: &str| text.contains("vcenter.example.com");
            assert_eq!(has_vcenter(&listed), has_vcenter(input.as_str()));
            for value in input.as_str().split('"').filter(|value| value.starts_with('X')) {
                assert!(listed.contains(value), "{workflow}: {value} is not in\n{listed}");
            }
        }
    }

    fn on_hosted_cluster(workflow: &str, settings: &Value) -> Value {
        let mut input = match workflow {
            crate::HOSTED_UPDATE => {
                json!({"to": "4.18", "probes": settings["probes"], "graphs": ["X1"]})
            }
            crate::HOSTED_CONFIG => json!({"changes": {}, "probes": settings["probes"]}),
            crate::HOSTED_POOL_REPLACE => {
                json!({"pool": "a", "name": "b", "changes": {}, "wave_size": 1})
            }
            crate::HOSTED_ETCD_REPLACE => json!({"member": "etcd-1"}),
            crate::HOSTED_ETCD_RESTORE => json!({"from": "X1"}),
            crate::HOSTED_BACKUP => json!({"keep_seconds": 1}),
            crate::HOSTED_RESTORE => json!({"from": "nightly"}),
            crate::HOSTED_MOVE => json!({"to_context": "X1"}),
            _ => json!({}),
        };
        input["terms"] = json!({"cluster": "clusters/shop"});
        input
    }
}
