//! Asks the hosts of the inventory who they are, and whether the playbook could work on them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{MachineConfig, MachineConfigPool, Node};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::meaning::{Meaning, ObjectPart};
use windlass_common::rbac::{MACHINE_CONFIG, Permission, on};
use windlass_common::release::Minor;
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityContext, ActivityError, OrFail as _};
use windlass_openshift::preflight::table::options::RHEL_HOSTS;
use windlass_openshift::preflight::{CheckVerdict, PlanFindings};
use windlass_openshift::premises::not_back;
use windlass_openshift::rhel::nodes::{LIST_NODES, RhelNode, Surroundings};

use super::RhelSettings;
use super::ad_hoc::{NO_ANSIBLE, hosts_without_oc, run_module};
use super::playbook::{PLAYBOOK_LIMIT, await_earlier_playbook};
use super::return_node::ReturnRhelNode;
use crate::canary::owner_of;

/// Runs on each host. The lookup runs on this machine, with the kubeconfig that the playbook takes.
const SCRIPT: &str = concat!(
    "echo windlass-host host={{ inventory_hostname | quote }} node=$(uname -n) uid=$(id -u) ",
    "fips=$(cat /proc/sys/crypto/fips_enabled) boot=$(cat /proc/sys/kernel/random/boot_id) ",
    "system=$(. /etc/os-release; echo $ID-$VERSION_ID) ",
    "offers=$(dnf -q repoquery --qf '%{version}' openshift-clients | sort -u | paste -sd,) ",
    "{{ lookup('pipe', 'export KUBECONFIG=' ~ ",
    "(openshift_kubeconfig_path | default('~/.kube/config') | expanduser | quote) ~ ",
    "'; echo cluster=$(oc auth can-i patch nodes --request-timeout=30s >/dev/null && ",
    "oc get clusterversion version --request-timeout=30s -o jsonpath={.spec.clusterID}) ",
    "playbook=$(rpm -qf --qf %{version} playbooks/upgrade.yml | grep ^[0-9]) ",
    "drain=$(! grep -qs delete-local-data roles/openshift_node/tasks/upgrade.yml || ",
    "oc adm drain --delete-local-data --help >/dev/null || echo refused)') | quote }} end",
);

/// A host answers before its kubelet does. If the daemon then finished, it would uncordon the node
/// under the playbook.
const KUBELET_START: Duration = minutes(3);

const READ_CONFIG: Permission = on("get", MACHINE_CONFIG, "machineconfigs");

/// What the hosts of the group `workers` answered.
#[derive(Default)]
struct HostSurvey {
    answers: Vec<HostAnswer>,
    /// Each host that gave none, with the cause.
    silent: Vec<String>,
    /// Each host for which the playbook's `oc` would fail on this machine.
    without_oc: Vec<String>,
}

struct HostAnswer(BTreeMap<String, String>);

impl HostSurvey {
    async fn take(cluster: &Cluster, settings: &RhelSettings) -> Result<Self, ActivityError> {
        let outside = cluster.outside();
        let dir = Path::new(settings.dir());
        let lacking = if !outside.has_program("ansible-playbook") {
            Some("this machine has no ansible-playbook; install openshift-ansible".to_owned())
        } else if !outside.has_file(&dir.join("playbooks/upgrade.yml")) {
            Some(format!(
                "{} has no playbooks/upgrade.yml; install openshift-ansible, or name its \
                 directory with --rhel-playbooks",
                quote(settings.dir())
            ))
        } else if !outside.has_file(Path::new(settings.inventory())) {
            let inventory = quote(settings.inventory());
            Some(format!("there is no {inventory}; correct --rhel-inventory"))
        } else {
            None
        };
        if let Some(lacking) = lacking {
            return Err(ActivityError::permanent(NO_ANSIBLE, lacking));
        }
        let end = run_module(cluster, settings, "ansible.builtin.shell", SCRIPT).await?;
        let mut survey = Self::parse(&end.output);
        if !survey.answers.is_empty() {
            survey.without_oc = hosts_without_oc(cluster, settings).await?;
        }
        Ok(survey)
    }

    fn parse(output: &str) -> Self {
        let mut survey = Self::default();
        let mut failed = None;
        for line in output.lines().map(str::trim) {
            if let Some(words) = line.strip_prefix("windlass-host ") {
                let pairs = words.split(' ').map_while(|word| word.split_once('='));
                let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
                survey.answers.push(HostAnswer(pairs.collect()));
            } else if let Some((host, _)) = line.split_once("! => {") {
                failed = host.split(" | ").next();
            } else if let Some(cause) = line.strip_prefix("\"msg\": ")
                && let Some(host) = failed.take()
            {
                let cause: String = cause.trim_matches(['"', ',']).chars().take(200).collect();
                survey.silent.push(format!("{host} ({cause})"));
            } else if line.starts_with("ERROR!") || line.starts_with("[ERROR]") {
                survey.silent.push(line.chars().take(200).collect());
            }
        }
        survey
    }

    /// The host of a node, unless the playbook can't work on it.
    fn host_of(
        &self,
        node: &NodeName,
        cluster: &str,
        is_fips: bool,
    ) -> Result<&HostAnswer, String> {
        let is_it = |it: &&HostAnswer| it.get("node").to_lowercase() == node.as_str();
        let answer = match self.answers.iter().filter(is_it).collect::<Vec<_>>()[..] {
            [answer] => answer,
            [] if self.silent.is_empty() => {
                return Err(format!(
                    "no host in the inventory's group workers calls itself {node} (uname -n); add \
                     it there"
                ));
            }
            [] => {
                return Err(format!(
                    "no host in the inventory's group workers answers as {node}; check these: {}",
                    and_more(&self.silent, 3)
                ));
            }
            [first, second, ..] => {
                let [first, second] = [first, second].map(|it| it.get("host"));
                return Err(format!(
                    "hosts {first} and {second} both call themselves {node}; remove one from the \
                     inventory"
                ));
            }
        };
        let why = if answer.get("uid") != "0" {
            "ansible is not root there; set ansible_become=True under [workers:vars] in the inventory"
        } else if answer.is_too_old() {
            "the playbook refuses RHEL below 8.4; update RHEL 8, or replace a host with RHEL 7"
        } else if (answer.get("fips") == "1") != is_fips {
            "its FIPS mode differs from the cluster's, which the playbook refuses; correct it"
        } else if answer.get("cluster").is_empty() {
            "oc can't change nodes with its openshift_kubeconfig_path; install oc, or log in"
        } else if answer.get("cluster") != cluster {
            "its openshift_kubeconfig_path leads to another cluster; correct the inventory"
        } else if self.without_oc.iter().any(|it| it == answer.get("host")) {
            "the playbook can't run oc on this machine; if the inventory has ansible_become under \
             [all:vars], that needs sudo here too, so move it to [workers:vars]"
        } else {
            return Ok(answer);
        };
        Err(format!("host {}: {why}", answer.get("host")))
    }
}

impl HostAnswer {
    fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    fn is_too_old(&self) -> bool {
        let system = self.get("system");
        system.starts_with("rhel-7.")
            || matches!(system, "rhel-8.0" | "rhel-8.1" | "rhel-8.2" | "rhel-8.3")
    }

    /// Whether the playbook is certain to fail, after its drain.
    fn is_hopeless(&self, target: Minor) -> bool {
        self.get("drain") == "refused" || !self.get("offers").is_empty() && !self.offers(target)
    }

    fn offers(&self, target: Minor) -> bool {
        let prefix = format!("{target}.");
        self.get("offers").split(',').any(|it| it.starts_with(&prefix))
    }

    /// What the vendor has a person prepare, which may be done after the hops.
    fn unprepared(&self, target: Minor) -> Vec<String> {
        let mut found = Vec::new();
        if !self.offers(target) {
            found.push(format!(
                "the repositories of host {} lack OpenShift {target}; enable it before its pool's \
                 turn",
                self.get("host")
            ));
        }
        let playbook = self.get("playbook");
        if !playbook.is_empty() && !playbook.starts_with(&format!("{target}.")) {
            found.push(format!(
                "openshift-ansible is {playbook}; update it to {target} before the first pool"
            ));
        }
        if self.get("drain") == "refused" {
            found.push(format!(
                "this machine's oc refuses the playbook's --delete-local-data; install the oc of \
                 {target}"
            ));
        }
        found
    }
}

async fn is_fips(cluster: &Cluster, pool: &MachineConfigPool) -> Result<bool, ActivityError> {
    let name = &pool.spec.configuration.name;
    let config: MachineConfig = cluster.must_get(None, name).await?;
    Ok(config.spec.fips)
}

/// Finds what would stop the playbook on these nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRhelProblems {
    #[serde(rename = "terms")]
    pub settings: RhelSettings,
    pub nodes: Vec<NodeName>,
    pub target: Minor,
}

impl ClusterActivity for FindRhelProblems {
    card!("find-rhel-problems", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|findings| findings);
    type Output = PlanFindings;

    fn summary(&self) -> String {
        "check that the playbook can update the RHEL nodes".to_owned()
    }

    fn assumed(&self) -> Option<PlanFindings> {
        Some(PlanFindings::default())
    }

    fn permissions() -> Vec<Permission> {
        [LIST_NODES, &[READ_CONFIG]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        waits(PLAYBOOK_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let cluster = cx.world();
        let survey = match HostSurvey::take(cluster, &self.settings).await {
            Err(error) if error.code == NO_ANSIBLE => {
                let blocker = RHEL_HOSTS.line(CheckVerdict::Block, error.message);
                return Ok(PlanFindings::of(vec![blocker]));
            }
            survey => survey?,
        };
        let mut findings = PlanFindings::default();
        for node in &self.nodes {
            let Some(found) = Surroundings::read(cluster, node).await? else {
                continue;
            };
            let is_fips = is_fips(cluster, &found.pool).await?;
            let checks = match survey.host_of(node, cluster.id().as_str(), is_fips) {
                Ok(host) => host
                    .unprepared(self.target)
                    .into_iter()
                    .map(|text| RHEL_HOSTS.line(CheckVerdict::Warn, text))
                    .collect(),
                Err(text) => vec![RHEL_HOSTS.line(CheckVerdict::Block, text)],
            };
            findings.merge(PlanFindings::of(checks));
        }
        Ok(findings)
    }
}

/// Finds a node's host, and fails if the playbook could not start on it. So no node is drained in
/// vain. `None` if it no longer needs the playbook.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRhelHost {
    #[serde(rename = "terms")]
    pub settings: RhelSettings,
    /// As it was last seen.
    pub node: RhelNode,
    pub target: Minor,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RhelHost {
    /// In the inventory.
    pub name: String,
    /// See [`RhelNode::is_down`].
    pub is_down: bool,
    /// Its boot ID, if its node is not ready: then that still shows an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
}

impl ClusterActivity for FindRhelHost {
    card!("find-rhel-host", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// The node's turn begins, and no one else runs the playbook on it.
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .releases(|step| ObjectPart::of::<Node>(None, step.node.name.as_str(), "spec"))
        .establishes(|Self { node, .. }, host| {
            let is_due = host.as_ref().is_some_and(|it| !it.is_down) && !node.boot.is_empty();
            let due = is_due.then(|| not_back(&node.name, &node.boot));
            Vec::from_iter(due.map(|it| it.also_until(ReturnRhelNode::NAME)))
        });
    type Output = Option<RhelHost>;

    fn summary(&self) -> String {
        format!("find the host of node {} in the inventory", self.node.name)
    }

    fn assumed(&self) -> Option<Option<RhelHost>> {
        Some(Some(RhelHost {
            name: self.node.name.to_string(),
            is_down: self.node.is_down,
            boot: None,
        }))
    }

    fn permissions() -> Vec<Permission> {
        FindRhelProblems::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        waits(PLAYBOOK_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<RhelHost>, ActivityError> {
        let cluster = cx.world();
        let node = &self.node.name;
        await_earlier_playbook(&cx, node).await?;
        let survey = HostSurvey::take(cluster, &self.settings).await?;
        let Some(found) = self.read_if_due(cluster).await? else {
            return Ok(None);
        };
        let is_fips = is_fips(cluster, &found.pool).await?;
        let host = survey.host_of(node, cluster.id().as_str(), is_fips);
        let host = host.transient("no-host")?;
        if host.is_hopeless(self.target) {
            let message = host.unprepared(self.target).join("; ");
            return Err(ActivityError::permanent("unprepared", message));
        }
        if found.state.is_down && !found.state.is_marked {
            cx.progress(format!("the host of node {node} answers; its kubelet may follow"));
            cx.sleep(KUBELET_START).await;
        }
        let Some(found) = self.read_if_due(cluster).await? else {
            return Ok(None);
        };
        let is_down = found.state.is_down;
        // One that has come back by itself takes its turn later.
        let is_its_turn = is_down || !self.node.is_down;
        if let Some(objection) = found.objection(&owner_of(cx.attempt().run))
            && is_its_turn
        {
            return Err(objection);
        }
        let name = host.get("host").to_owned();
        let boot = Some(host.get("boot").to_owned());
        let boot = boot.filter(|it| !it.is_empty() && !found.state.is_ready);
        Ok(Some(RhelHost { name, is_down, boot }))
    }
}

impl FindRhelHost {
    async fn read_if_due(&self, cluster: &Cluster) -> Result<Option<Surroundings>, ActivityError> {
        let found = Surroundings::read(cluster, &self.node.name).await?;
        Ok(found.filter(|found| {
            let now = &found.state;
            !found.has_succeeded() && (now.is_behind || now.kubelet == self.node.kubelet)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIT: &str = "h1 | CHANGED | rc=0 >>\nwindlass-host host=h1 node=W-1 uid=0 fips=0 \
                       offers=4.17.0,4.18.0 cluster=c playbook=4.18.0 drain= end\n";

    /// upstream: rhel-playbook-checks
    #[test]
    fn each_obstacle_is_named() {
        let check = |output: &str, expect: &str| {
            let outcome = match HostSurvey::parse(output).host_of(&"w-1".into(), "c", false) {
                Ok(host) => format!("{:?}", host.unprepared(Minor::new(4, 18))),
                Err(why) => why,
            };
            assert!(outcome.contains(expect), "{outcome}");
        };
        check(FIT, "[]");
        check("", "calls itself w-1");
        check(&(FIT.to_owned() + &FIT.replace("h1", "h2")), "h1 and h2 both");
        let unreachable =
            "h1 | UNREACHABLE! => {\n  \"changed\": false,\n  \"msg\": \"no route\",\n}";
        check(unreachable, "check these: h1 (no route)");
        check(&format!("{}\n{FIT}", unreachable.replace("h1", "h2")), "[]");
        for (from, to, expect) in [
            ("uid=0", "uid=1000", "[workers:vars]"),
            ("uid=0", "uid=0 system=rhel-8.1", "below 8.4"),
            ("uid=0", "uid=0 system=rhel-8.10", "[]"),
            ("fips=0", "fips=1", "FIPS"),
            ("cluster=c", "cluster=", "log in"),
            ("cluster=c", "cluster=d", "another cluster"),
            (",4.18.0", ",4.180.0", "lack OpenShift 4.18"),
            ("playbook=4.18.0", "playbook=4.16.0", "update it to 4.18"),
            ("playbook=4.18.0", "playbook=", "[]"),
            ("drain=", "drain=refused", "--delete-local-data"),
        ] {
            check(&FIT.replace(from, to), expect);
        }
    }
}
