//! What it takes to end the outage of an offline migration, and whether the outage takes that down.
//!
//! From the switch until the reboots, no pod has a network. A request that needs such a pod fails,
//! and if the reboots need that request, the outage never ends. These are the requests:
//!
//! | Request | Needs pods if | Checked |
//! |---|---|---|
//! | any, with the run's login | the token is from `oc login` | here |
//! | the write to the lease, before each reboot request | a webhook guards it | here |
//! | the writes to a required replica in the cluster | a webhook guards them | here |
//! | `exec` in the machine-config daemon | a webhook guards it | here |
//! | the pull of the new plugin's images | their mirror runs in this cluster | here |
//! | the login over ssh, or to the cloud | never | tried in [`crate::reboot`] |

use std::collections::BTreeMap;

use windlass_cluster::lease;
use windlass_cluster::views::{
    AdmissionRequest, LabelSelector, MutatingWebhooks, Namespace, ObjectReference, Pod, Service,
    ValidatingWebhooks, View as _, Webhook, fail_open_command,
};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_openshift::hosts::daemon;
use windlass_openshift::registry::{MirrorRules, Repository};

const WRITE_LEASE: AdmissionRequest =
    AdmissionRequest::namespaced("UPDATE", "coordination.k8s.io", "leases");
const EXEC: AdmissionRequest = AdmissionRequest::namespaced("CONNECT", "", "pods/exec");
const WRITE_REPLICA: [AdmissionRequest; 2] = [
    AdmissionRequest::namespaced("CREATE", "", "secrets"),
    AdmissionRequest::namespaced("UPDATE", "", "secrets"),
];

/// The repository of a release's components, and so of the network plugins.
const COMPONENTS: &str = "quay.io/openshift-release-dev/ocp-v4.0-art-dev";

pub(super) const LOGIN_NEEDS_PODS: &str = "the kubeconfig has a token from `oc login`, which stops working \
     between the switch and the reboots, because the pods that check it have no network: the \
     hosts could not be rebooted; use the installer's auth/kubeconfig, or a service account's \
     token";

type Labels = BTreeMap<String, String>;

/// A webhook, and the object that defines it: `validatingwebhookconfiguration/policy`.
pub(super) type DefinedWebhook = (String, Webhook);

pub(super) async fn list_webhooks(cluster: &Cluster) -> Result<Vec<DefinedWebhook>, CallError> {
    let all = Query::default();
    let mut found = Vec::new();
    for one in cluster.list_if_served::<ValidatingWebhooks>(&all).await? {
        let object = format!("validatingwebhookconfiguration/{}", one.name());
        found.extend(one.webhooks.into_iter().map(|it| (object.clone(), it)));
    }
    for one in cluster.list_if_served::<MutatingWebhooks>(&all).await? {
        let object = format!("mutatingwebhookconfiguration/{}", one.name());
        found.extend(one.webhooks.into_iter().map(|it| (object.clone(), it)));
    }
    Ok(found)
}

/// The webhooks that fail closed, go down with the pod network, and have a rule for one of the
/// requests.
#[derive(Default)]
pub(super) struct OutageWebhooks {
    pub(super) hooks: Vec<DefinedWebhook>,
    /// The labels of the namespaces, by name.
    pub(super) namespaces: BTreeMap<String, Labels>,
}

impl OutageWebhooks {
    pub(super) async fn among(
        cluster: &Cluster,
        all: &[DefinedWebhook],
    ) -> Result<Self, CallError> {
        let mut found = Self::default();
        for defined in all {
            let (_, hook) = defined;
            let mut requests = [WRITE_LEASE, EXEC].into_iter().chain(WRITE_REPLICA);
            if hook.fails_closed()
                && requests.any(|request| hook.intercepts(request))
                && let Some(service) = &hook.client_config.service
                && needs_pod_network(cluster, service).await?
            {
                found.hooks.push(defined.clone());
            }
        }
        if !found.hooks.is_empty() {
            let all = Query::default();
            for namespace in cluster.list_metadata::<Namespace>(&all).await? {
                let name = namespace.name().to_owned();
                let labels = namespace.metadata.labels.unwrap_or_default();
                found.namespaces.insert(name, labels);
            }
        }
        Ok(found)
    }

    /// Before the first run, the lease's namespace may not exist. It will have its name as a label.
    fn sees(&self, hook: &Webhook, namespace: &str) -> bool {
        let mut labels = self.namespaces.get(namespace).cloned().unwrap_or_default();
        labels.insert("kubernetes.io/metadata.name".to_owned(), namespace.to_owned());
        hook.namespace_selector.selects(Some(&labels))
    }

    fn guards_lease(&self, hook: &Webhook) -> bool {
        hook.intercepts(WRITE_LEASE)
            && self.sees(hook, lease::NAMESPACE)
            && hook.object_selector.selects(None)
    }

    /// upstream: exec-has-no-labels
    fn guards_exec(&self, hook: &Webhook) -> bool {
        hook.intercepts(EXEC)
            && self.sees(hook, daemon::NAMESPACE)
            && hook.object_selector.is_empty()
    }

    fn guards_replica(&self, hook: &Webhook) -> bool {
        let label = ("app.kubernetes.io/managed-by", "windlass");
        let labels = Labels::from([(label.0.to_owned(), label.1.to_owned())]);
        WRITE_REPLICA.iter().any(|it| hook.intercepts(*it))
            && self.sees(hook, lease::NAMESPACE)
            && hook.object_selector.selects(Some(&labels))
    }
}

async fn needs_pod_network(cluster: &Cluster, at: &ObjectReference) -> Result<bool, CallError> {
    let within = Query { namespace: Some(at.namespace.clone()), ..Query::default() };
    let services: Vec<Service> = cluster.list(&within).await?;
    let Some(service) = services.iter().find(|it| it.name() == at.name) else {
        return Ok(true);
    };
    let pods: Vec<Pod> = cluster.list(&within).await?;
    Ok(!outlasts_pod_network(service, &pods))
}

/// Whether the service leads out of the cluster, or only to pods on the hosts' network. One without
/// a selector may lead anywhere, and so is in doubt.
pub(super) fn outlasts_pod_network(service: &Service, pods: &[Pod]) -> bool {
    if service.spec.kind == "ExternalName" {
        return true;
    }
    let selector =
        LabelSelector { match_labels: service.spec.selector.clone(), ..LabelSelector::default() };
    let is_behind = |pod: &&Pod| !pod.has_ended() && selector.selects(pod.metadata.labels.as_ref());
    let behind: Vec<&Pod> = pods.iter().filter(is_behind).collect();
    !selector.is_empty() && !behind.is_empty() && behind.iter().all(|pod| pod.spec.host_network)
}

#[derive(Default)]
pub(super) struct WebhookFindings {
    pub(super) blockers: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// `uses_exec` is whether the hosts are rebooted through the machine-config daemon.
pub(super) fn check_webhooks(webhooks: &OutageWebhooks, uses_exec: bool) -> WebhookFindings {
    let mut found = WebhookFindings::default();
    for defined in &webhooks.hooks {
        check_webhook(webhooks, defined, uses_exec, &mut found);
    }
    found
}

fn check_webhook(
    webhooks: &OutageWebhooks,
    (configuration, hook): &DefinedWebhook,
    uses_exec: bool,
    found: &mut WebhookFindings,
) {
    let subject = format!("webhook {} fails closed and runs in pods", hook.name);
    let fail_open = format!(
        "let it fail open until the migration has ended: `{}`",
        fail_open_command(configuration, &hook.name)
    );
    let (own, of_daemon) = (lease::NAMESPACE, daemon::NAMESPACE);
    let guards_exec = uses_exec && webhooks.guards_exec(hook);
    let (refused, otherwise) = match (webhooks.guards_lease(hook), guards_exec) {
        (true, true) => (
            "the writes to the run's lease, and `exec` in the machine-config daemon",
            format!("exempt the namespaces {own} and {of_daemon} from it"),
        ),
        (true, false) => {
            ("the writes to the run's lease", format!("exempt the namespace {own} from it"))
        }
        (false, true) => (
            "`exec` in the machine-config daemon",
            format!("exempt the namespace {of_daemon} from it, start with --reboot-by ssh"),
        ),
        (false, false) => {
            // Only a required replica holds up a step, and that is a setting of the journal.
            if webhooks.guards_replica(hook) {
                found.warnings.push(format!(
                    "{subject}, so a replica in the cluster records nothing during the outage, and \
                     with --replica-required no node would reboot; exempt the namespace {own} from \
                     it, or {fail_open}"
                ));
            }
            return;
        }
    };
    if hook.match_conditions.is_empty() {
        let line = format!(
            "{subject}, so in the outage it would refuse {refused}, and no node would reboot; \
             {otherwise}, or {fail_open}"
        );
        found.blockers.push(line);
    } else {
        found.warnings.push(format!(
            "{subject}, so in the outage it would refuse {refused}, unless its matchConditions \
             leave those requests out; if they don't, {otherwise}, or {fail_open}"
        ));
    }
}

/// Objects if the cluster whose API has this URL is its own only mirror. upstream: routes-under-apps
pub(super) fn own_mirror(rules: &MirrorRules, api_url: &str) -> Option<String> {
    let mirrors = rules.mirrors(&COMPONENTS.parse().ok()?);
    let routes = api_url
        .strip_prefix("https://api.")
        .map(|domain| format!(".apps.{}", without_port(domain)));
    let is_own = |mirror: &Repository| {
        let host = without_port(mirror.host());
        let mut endings = [".svc", ".svc.cluster.local"].into_iter().chain(routes.as_deref());
        endings.any(|ending| host.ends_with(ending))
    };
    let first = mirrors.first()?;
    mirrors.iter().all(is_own).then(|| {
        format!(
            "the release's images are mirrored only by {}, which this cluster serves itself, so \
             in the outage the nodes could not pull the new plugin from it; add a mirror outside \
             the cluster, or accept this if the nodes can pull from quay.io",
            first.host()
        )
    })
}

fn without_port(host: &str) -> &str {
    host.split_once(':').map_or(host, |(name, _)| name)
}
