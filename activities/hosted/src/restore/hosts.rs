//! The hosts of a hosted cluster on the Agent platform (P57).

use std::collections::BTreeSet;

use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::rbac::{Permission, on};
use windlass_common::text::plural::count;
use windlass_engine::ActivityError;
use windlass_openshift::preflight::{Check, CheckFindings};

use super::selection::{HostObjects, references};
use crate::backup::kinds::{self, AGENT_MACHINES, AGENTS, INFRA_ENVS, grants};
use crate::checks;
use crate::rbac::CONTROL_PLANE;
use crate::target::HostedRef;

/// Names an agent's InfraEnv.
const INFRA_ENV: &str = "infraenvs.agent-install.openshift.io";

#[derive(Default)]
pub(crate) struct BoundHosts {
    namespace: String,
    pub(super) agents: Vec<UntypedObject>,
    /// The InfraEnvs of those agents.
    pub(super) infra_envs: Vec<UntypedObject>,
    pub(crate) machines: Vec<UntypedObject>,
    /// Whether agents or InfraEnvs live in the control plane's namespace.
    is_inside: bool,
}

impl BoundHosts {
    /// `None` on other platforms.
    pub(crate) async fn read(
        management: &Cluster,
        cluster: &HostedRef,
        hosted: &UntypedObject,
    ) -> Result<Option<Self>, ActivityError> {
        let Some(namespace) = kinds::agent_namespace(hosted) else {
            return Ok(None);
        };
        let plane = cluster.name.control_plane_namespace();
        let mut agents = management.list_untyped(AGENTS, Some(namespace)).await?;
        agents.retain(|agent| agent.spec["clusterDeploymentName"]["namespace"] == plane);
        let mut infra_envs = management.list_untyped(INFRA_ENVS, Some(namespace)).await?;
        infra_envs.retain(|infra_env| {
            agents
                .iter()
                .any(|agent| agent.label(INFRA_ENV).is_none_or(|of| of == infra_env.name()))
        });
        let inside = kinds::owned(management, cluster, INFRA_ENVS).await?;
        Ok(Some(Self {
            namespace: namespace.to_owned(),
            agents,
            infra_envs,
            machines: kinds::owned(management, cluster, AGENT_MACHINES).await?,
            is_inside: namespace == plane || !inside.is_empty(),
        }))
    }

    /// The agents' namespace is known only from the HostedCluster.
    pub(crate) fn permissions() -> Vec<Permission> {
        let mut permissions = grants(CONTROL_PLANE, &["list"], &[AGENT_MACHINES]);
        let anywhere = |kind| on("list", "agent-install.openshift.io", kind);
        permissions.extend(["agents", "infraenvs"].map(anywhere));
        permissions
    }

    pub(crate) fn objects(&self) -> HostObjects {
        let names = |objects: &[UntypedObject]| -> Vec<String> {
            objects.iter().map(|one| one.name().to_owned()).collect()
        };
        let mut secrets = BTreeSet::new();
        for infra_env in &self.infra_envs {
            references(&infra_env.spec, &mut secrets);
        }
        HostObjects {
            namespace: self.namespace.clone(),
            agents: names(&self.agents),
            infra_envs: names(&self.infra_envs),
            secrets,
        }
    }

    /// Why the assisted service would unbind an agent when its ClusterDeployment is deleted, in spite
    /// of `preserveOnDelete`.
    fn unprotected(&self, agent: &UntypedObject) -> Option<String> {
        let mut infra_envs = self.infra_envs.iter();
        let own = infra_envs.find(|one| agent.label(INFRA_ENV) == Some(one.name()));
        let why = match own.map(|own| &own.spec["clusterRef"]) {
            None => format!("has no label {INFRA_ENV} that names an existing InfraEnv"),
            Some(of) if of.is_null() || *of == agent.spec["clusterDeploymentName"] => return None,
            Some(_) => "has an InfraEnv whose clusterRef names another cluster".to_owned(),
        };
        Some(format!("agent {} {why}, so deleting the source would unbind it", agent.name()))
    }

    /// A move deletes the ClusterDeployment that binds the hosts. A restore keeps it.
    pub(crate) fn judge(&self, is_move: bool) -> Check {
        let mut findings = CheckFindings::default();
        let moved = self.agents.iter().filter(|_| is_move);
        findings.block(moved.filter_map(|agent| self.unprotected(agent)));
        if self.is_inside {
            findings.block([
                "the hosts' InfraEnv is in the control plane's namespace, and would be lost with it"
                    .to_owned(),
            ]);
        }
        let unlabelled = self.agents.iter().filter(|one| one.label("agentMachineRef").is_none());
        findings.block(unlabelled.map(|agent| {
            format!(
                "agent {} lacks the label agentMachineRef, by which its machine finds it again",
                agent.name()
            )
        }));
        findings.fine(format!(
            "{} in namespace {}, labelled with their machines",
            count(self.agents.len(), "agent"),
            self.namespace
        ));
        let remedy = format!("see `oc -n {} get infraenvs,agents --show-labels`", self.namespace);
        checks::AGENTS_SEPARATE.judge(findings, &remedy)
    }
}
