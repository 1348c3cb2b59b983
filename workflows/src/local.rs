//! A run's actions on the local machine. A run's input is effectively a program for that machine.

use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::update::credentials::CredentialsSpec;
use windlass_activities::update::health::HealthProbes;
use windlass_cluster::PlainHttp;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::{join, quote};
use windlass_engine::Json;

use crate::canary::CanaryDrill;
use crate::cluster_update::ClusterUpdate;
use crate::eus_update::EusUpdate;
use crate::fleet::FleetInput;
use crate::hosted;
use crate::kuryr_to_ovn::KuryrMigration;
use crate::network_migration::NetworkMigration;
use crate::ovn_central::{OvnCentralAdd, OvnCentralRemove, OvnCentralReplace};
use crate::terms::Terms;

/// The commands, addresses, files and logins in a run's input.
#[derive(Default)]
pub struct LocalUse {
    probes: Vec<HealthProbes>,
    others: Vec<String>,
}

impl LocalUse {
    /// Extracts them from an input, without running or contacting anything.
    pub fn of(workflow: &str, input: &Json) -> Self {
        let mut found = Self::default();
        let read = match workflow {
            crate::EUS_UPDATE => input
                .to()
                .map(|input: EusUpdate| found.update(input.terms))
                .ok(),
            crate::CLUSTER_UPDATE => input
                .to()
                .map(|input: ClusterUpdate| found.update(input.terms))
                .ok(),
            crate::CANARY_DRILL => input
                .to()
                .map(|input: CanaryDrill| found.probes.push(input.spec.probes))
                .ok(),
            crate::OVN_CENTRAL_ADD => input
                .to()
                .map(|input: OvnCentralAdd| found.disks(input.terms.access))
                .ok(),
            crate::OVN_CENTRAL_REMOVE => input
                .to()
                .map(|input: OvnCentralRemove| found.disks(input.terms.access))
                .ok(),
            crate::OVN_CENTRAL_REPLACE => input
                .to()
                .map(|input: OvnCentralReplace| found.disks(input.terms.access))
                .ok(),
            crate::SDN_TO_OVN | crate::OVN_TO_SDN => input
                .to()
                .map(|input: NetworkMigration| found.reboots(&input))
                .ok(),
            crate::KURYR_TO_OVN => input
                .to()
                .map(|input: KuryrMigration| found.kuryr(&input))
                .ok(),
            crate::HOSTED_BACKUP => input.to::<hosted::backup::HostedBackup>().map(drop).ok(),
            crate::HOSTED_ETCD_REPLACE => input
                .to::<hosted::etcd_replace::HostedEtcdReplace>()
                .map(drop)
                .ok(),
            crate::HOSTED_ETCD_RESTORE => input
                .to::<hosted::etcd_restore::HostedEtcdRestore>()
                .map(|input| found.etcd_snapshot(input.from))
                .ok(),
            crate::HOSTED_MOVE => input
                .to::<hosted::relocate::HostedMove>()
                .map(|input| found.context(&input.to_context))
                .ok(),
            crate::HOSTED_POOL_REPLACE => input
                .to::<hosted::pool_replace::HostedPoolReplace>()
                .map(drop)
                .ok(),
            crate::HOSTED_RESTART => input.to::<hosted::restart::HostedRestart>().map(drop).ok(),
            crate::HOSTED_RESTORE => input.to::<hosted::restore::HostedRestore>().map(drop).ok(),
            crate::HOSTED_UPDATE => input.to().map(|input| found.hosted_update(input)).ok(),
            crate::FLEET => input.to().map(|input| found.fleet(&input)).ok(),
            _ => None,
        };
        if read.is_none() {
            // Another version may drive it later.
            found.others.push(format!(
                "whatever this input of {workflow} names, which this version can't read: {input}"
            ));
        }
        found
    }

    fn fleet(&mut self, input: &FleetInput) {
        for (_, member) in input.members() {
            let Self { probes, others } = Self::of(&input.workflow, &member.input);
            self.probes.extend(probes);
            self.others.extend(others);
        }
    }

    /// One line each, as shown for approval.
    pub fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self
            .probes
            .iter()
            .flat_map(HealthProbes::local_uses)
            .chain(self.others.clone())
            .collect();
        let mut seen = std::collections::BTreeSet::new();
        lines.retain(|line| seen.insert(line.clone()));
        lines
    }

    /// Refuses probes that would send credentials unencrypted.
    pub fn check_transport(&self, allowed: &PlainHttp) -> Result<(), String> {
        self.probes
            .iter()
            .try_for_each(|probes| probes.check_transport(allowed))
    }

    fn update(&mut self, terms: Terms) {
        self.probes.push(terms.probes);
        self.probes.extend(terms.canary.map(|canary| canary.probes));
        self.others.extend(
            terms
                .upstream
                .map(|url| format!("request the update graph from {url}")),
        );
        self.graphs(&terms.graphs);
        let Some(CredentialsSpec {
            manifests_dir: Some(dir),
            use_commands,
            ccoctl_arguments,
        }) = terms.credentials
        else {
            return;
        };
        let dir = quote(dir);
        self.others
            .push(format!("read the credential manifests in {dir}"));
        if use_commands {
            self.others
                .push(format!("run oc adm release extract, writing to {dir}"));
        }
        if use_commands && !ccoctl_arguments.is_empty() {
            self.others.push(format!(
                "run ccoctl {} with your cloud login, writing to {dir}",
                join(ccoctl_arguments)
            ));
        }
    }

    fn context(&mut self, name: &str) {
        let name = quote(name);
        self.others
            .push(format!("log in with the kubeconfig's context {name}"));
    }

    fn etcd_snapshot(&mut self, file: Option<String>) {
        let upload = |file| format!("read {} and upload it to the cluster", quote(file));
        self.others.extend(file.map(upload));
    }

    fn hosted_update(&mut self, input: hosted::update::HostedUpdate) {
        self.probes.push(input.probes);
        self.graphs(&input.query.graphs);
    }

    fn graphs(&mut self, files: &[String]) {
        let line = |file: &String| format!("read the update graph in {}", quote(file));
        self.others.extend(files.iter().map(line));
    }

    fn disks(&mut self, access: Option<HostAccess>) {
        if let Some(HostAccess::Ssh { user }) = access {
            self.ssh(&user);
        }
    }

    fn reboots(&mut self, migration: &NetworkMigration) {
        match &migration.reboot_by {
            RebootMethod::Daemon => {}
            RebootMethod::Ssh { user } => self.ssh(user),
            RebootMethod::OpenStack { cloud } => self.cloud(cloud),
        }
    }

    fn kuryr(&mut self, input: &KuryrMigration) {
        self.cloud(&input.cloud);
        self.reboots(&input.migration);
    }

    fn ssh(&mut self, user: &str) {
        self.others.push(format!(
            "log in to the nodes over ssh as {}, with your keys",
            quote(user)
        ));
    }

    fn cloud(&mut self, cloud: &str) {
        self.others.push(format!(
            "log in to cloud {} of your clouds.yaml",
            quote(cloud)
        ));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Catches: a workflow or a field that reaches this machine is left out.
    #[test]
    fn every_command_address_file_and_login_of_every_workflow_is_listed() {
        let terms = json!({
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
            "graphs": ["Xd"],
        });
        let ssh = json!({"ssh": {"user": "X1"}});
        for workflow in crate::CATALOGUE.iter().map(|known| known.name) {
            let input: Value = match workflow {
                crate::EUS_UPDATE => {
                    json!({
                        "channel": "eus-4.18",
                        "target": "4.18",
                        "pause_days": 1,
                        "terms": terms,
                    })
                }
                crate::CLUSTER_UPDATE => {
                    json!({"wanted": "newest", "pause_days": 1, "terms": terms})
                }
                crate::KURYR_TO_OVN => json!({"cloud": "X2", "migration": {"reboot_by": ssh}}),
                crate::SDN_TO_OVN | crate::OVN_TO_SDN => {
                    json!({"reboot_by": {"openstack": {"cloud": "X1"}}})
                }
                crate::OVN_CENTRAL_REPLACE => {
                    json!({"node": "a", "with": "b", "terms": {"access": ssh}})
                }
                hosted if hosted.starts_with("hosted-") => on_hosted_cluster(hosted, &terms),
                _ => json!({"node": "a", "terms": {"access": ssh}}),
            };
            let input = Json::of(&input).unwrap();
            let listed = LocalUse::of(workflow, &input).lines().join("\n");
            assert!(!listed.contains("can't read"), "{listed}");
            for value in input
                .as_str()
                .split('"')
                .filter(|value| value.starts_with('X'))
            {
                assert!(
                    listed.contains(value),
                    "{workflow}: {value} is not in\n{listed}"
                );
            }
        }
    }

    fn on_hosted_cluster(workflow: &str, terms: &Value) -> Value {
        let mut input = match workflow {
            crate::HOSTED_UPDATE => {
                json!({"to": "4.18", "probes": terms["probes"], "graphs": ["X1"]})
            }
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
