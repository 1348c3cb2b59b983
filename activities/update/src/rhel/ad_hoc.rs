//! Runs single Ansible tasks that change nothing, for the hosts of the group `workers`.

use std::path::Path;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::outside::{Program, ProgramEnd};
use windlass_cluster::shell::quote;
use windlass_common::card::minutes;
use windlass_engine::{ActivityError, OrFail as _};

use super::{RhelSettings, variables};

pub(super) const NO_ANSIBLE: &str = "no-ansible";

/// A host may have to download its repositories' metadata.
const LIMIT: Duration = minutes(10);

/// Only a task in a file can be delegated.
const DELEGATED_OC: &str = r#"
- delegate_to: localhost
  ansible.builtin.command:
    argv:
      - oc
      - get
      - clusterversion/version
      - --request-timeout=30s
      - "--kubeconfig={{ openshift_kubeconfig_path | default('~/.kube/config') | expanduser | realpath }}"
"#;

pub(super) async fn run_module(
    cluster: &Cluster,
    settings: &RhelSettings,
    module: &str,
    parameters: &str,
) -> Result<ProgramEnd, ActivityError> {
    let scratch = tempfile::tempdir().transient("scratch")?;
    let inventory = settings.inventory();
    let arguments = ["workers", "-i", inventory, "-m", module, "-a", parameters];
    let mut variables = variables();
    // The playbook's own settings would try a host that is down for ten minutes.
    variables.push(("ANSIBLE_SSH_RETRIES", "1".into()));
    let program = Program {
        name: "ansible",
        arguments: &arguments.map(str::to_owned),
        dir: Some(Path::new(settings.dir())),
        variables: &variables,
        log: &scratch.path().join("hosts.log"),
        effect: CommandEffect::Read,
        outlives: false,
    };
    let mut running = cluster.outside().start(&program).await?;
    running.ended_within(LIMIT).await?.ok_or_else(|| {
        let message = "the hosts of the inventory did not answer in ten minutes; check that ssh \
                       and sudo ask for no password";
        ActivityError::permanent(NO_ANSIBLE, message)
    })
}

/// Runs `oc` on this machine as the playbook does, which may involve `sudo`. Returns the hosts for
/// which that fails.
///
/// upstream: rhel-playbook-delegates
pub(super) async fn hosts_without_oc(
    cluster: &Cluster,
    settings: &RhelSettings,
) -> Result<Vec<String>, ActivityError> {
    let scratch = tempfile::tempdir().transient("scratch")?;
    let tasks = scratch.path().join("tasks.yml");
    std::fs::write(&tasks, DELEGATED_OC).transient("scratch")?;
    let file = format!("file={}", quote(tasks.display().to_string()));
    let end = run_module(cluster, settings, "ansible.builtin.include_tasks", &file).await?;
    let results = end.output.lines().filter_map(|line| line.split_once(" | "));
    let failed: Vec<String> = results
        .filter(|(_, result)| result.starts_with("FAILED") || result.starts_with("UNREACHABLE"))
        .map(|(host, _)| host.to_owned())
        .collect();
    if end.code != 0 && failed.is_empty() {
        let message = format!(
            "ansible ended with exit code {} on a task for this machine; try `ansible localhost \
             -i {} -m ping`",
            end.code,
            quote(settings.inventory())
        );
        return Err(ActivityError::permanent(NO_ANSIBLE, message));
    }
    Ok(failed)
}
