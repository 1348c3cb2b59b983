//! Compares each request of a worker with the roles that `windlass rbac` prints for its run. So
//! every test of a retry, a cancel, a revert or an adoption also tests its permissions.

use std::collections::BTreeSet;
use std::sync::Arc;

use http::{Method, Request, Response, Uri};
use parking_lot::Mutex;
use serde_json::Value;
use tower::util::{MapRequest, MapResponse};
use windlass_activities::drain::PodDeletion;
use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::rbac::Permission;
use windlass_engine::Json;
use windlass_sim::Sim;
use windlass_sim::api::ResponseBody;
use windlass_sim::audit::AuditedAccess;
use windlass_sim::store::resources::{DEPLOYMENTS, NAMESPACES};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::roles::{self, Purpose};
use windlass_workflows::{Extras, options_of};

/// The main role, and those that a run uses if it has them.
const OF_EVERY_RUN: [Purpose; 5] = [
    Purpose::Always,
    Purpose::Secrets,
    Purpose::HostedSecrets,
    Purpose::Disconnected,
    Purpose::EnforcePause,
];

/// The attributes of a request that RBAC decides by.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Access {
    verb: &'static str,
    group: String,
    resource: String,
    namespace: Option<String>,
    name: Option<String>,
    /// A Role exists only with its namespace.
    has_namespace: bool,
    /// Whether it is the command that reads when a host has booted.
    reads_boot_time: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Accesses(Arc<Mutex<BTreeSet<Access>>>);

impl Accesses {
    /// A client whose requests are recorded here.
    pub(crate) fn client(&self, sim: &Sim) -> kube::Client {
        let all = Arc::clone(&self.0);
        let store = sim.store().clone();
        let record = move |request: Request<kube::client::Body>| {
            if let Some(mut access) = Access::of(request.method(), request.uri()) {
                let namespace = access.namespace.as_deref().unwrap_or_default();
                // The lease's namespace comes with the roles.
                access.has_namespace = namespace == windlass_cluster::lease::NAMESPACE
                    || store.get(&NAMESPACES, None, namespace).is_some();
                all.lock().insert(access);
            }
            request
        };
        let all = Arc::clone(&self.0);
        let record_admission = move |response: Response<ResponseBody>| {
            if let Some(needed) = response.extensions().get::<Vec<AuditedAccess>>() {
                all.lock().extend(needed.iter().map(Access::for_owners));
            }
            response
        };
        let service = MapResponse::new(sim.service(), record_admission);
        kube::Client::new(MapRequest::new(service, record), "default")
    }

    pub(crate) fn assert_granted(&self, sim: &Sim, workflow: &str, input: &Json) {
        let Some(granted) = granted(sim, workflow, input) else {
            return;
        };
        let all = self.0.lock();
        // A cloud does not see a reboot from inside. The run also asks the daemon, and does without
        // its answer if it lacks the role for hosts.
        let input = input.to_value();
        let by_cloud = input["reboot_by"]["openstack"].is_object() && input["adopt"] != true;
        let denied: Vec<&Access> = all
            .iter()
            .filter(|access| !access.is_exempt())
            .filter(|access| !(by_cloud && access.reads_boot_time))
            .filter(|access| !granted.iter().any(|it| access.is_within(it)))
            .collect();
        assert!(denied.is_empty(), "the printed roles of {workflow} don't allow {denied:#?}");
    }
}

/// `None` for a workflow without roles, or an input that it can't read.
fn granted(sim: &Sim, workflow: &str, input: &Json) -> Option<Vec<Permission>> {
    let mut purposes = options_of(workflow, input)?.roles;
    purposes.extend(OF_EVERY_RUN);
    let value: Value = input.to().ok()?;
    let settings = value.get("terms").or(value.get("migration")).unwrap_or(&value);
    if settings["adopt"] == true {
        purposes.push(Purpose::AdoptProcedure);
    }
    let extras: Extras = serde_json::from_value(settings["extras"].clone()).unwrap_or_default();
    if extras.alerts.is_some() {
        purposes.extend([Purpose::Alerts, Purpose::Silence]);
    }
    let kube_ovn = kube_ovn_namespace(sim).unwrap_or_default();
    let mut roles = roles::of(workflow, &kube_ovn, hosted_cluster(input).as_ref())?;
    roles.retain(|purpose, _| purposes.contains(purpose));
    let namespaces = settings["delete_blocking_pods"]["namespaces"].clone();
    let namespaces: BTreeSet<String> = serde_json::from_value(namespaces).unwrap_or_default();
    roles.insert(Purpose::DeletePods, PodDeletion::permissions(&namespaces));
    Some(roles.into_values().flatten().chain(extras.hooks.permissions()).collect())
}

fn kube_ovn_namespace(sim: &Sim) -> Option<OvnNamespace> {
    let all = sim.store().list(&DEPLOYMENTS);
    let central = all.iter().find(|it| it["metadata"]["name"] == "ovn-central")?;
    central["metadata"]["namespace"].as_str()?.parse().ok()
}

impl Access {
    /// `None` if every login may send it, or if it goes to another server.
    fn of(method: &Method, uri: &Uri) -> Option<Self> {
        let path: Vec<&str> = uri.path().trim_matches('/').split('/').collect();
        let (group, path) = match path.as_slice() {
            ["api", "v1", rest @ ..] => ("", rest),
            ["apis", group, _, rest @ ..] => (*group, rest),
            _ => return None,
        };
        let (namespace, path) = match path {
            ["namespaces", name, rest @ ..] if !rest.is_empty() => (Some(*name), rest),
            _ => (None, path),
        };
        let (resource, name) = match path {
            [] => return None,
            [plural] if plural.starts_with("selfsubject") => return None,
            [plural] => ((*plural).to_owned(), None),
            [plural, name] => ((*plural).to_owned(), Some(*name)),
            [plural, name, part, ..] => (format!("{plural}/{part}"), Some(*name)),
        };
        let query = uri.query().unwrap_or_default();
        let selected = form_urlencoded::parse(query.as_bytes())
            .find_map(|(_, value)| value.strip_prefix("metadata.name=").map(str::to_owned));
        let verb = match method.as_str() {
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" => "delete",
            _ if query.contains("watch=") => "watch",
            _ if name.is_some() => "get",
            _ => "list",
        };
        Some(Self {
            verb,
            group: group.to_owned(),
            resource,
            namespace: namespace.map(str::to_owned),
            name: name.map(str::to_owned).or(selected),
            has_namespace: false,
            reads_boot_time: form_urlencoded::parse(query.as_bytes())
                .any(|(_, word)| word == "/proc/stat"),
        })
    }

    /// What OpenShift's admission asks for when a write changes an object's owners.
    fn for_owners(needed: &AuditedAccess) -> Self {
        let (verb, kind, part) = match needed.resource.strip_suffix("/finalizers") {
            Some(kind) => ("update", kind, "/finalizers"),
            None => ("delete", needed.resource.as_str(), ""),
        };
        let (plural, group) = kind.split_once('.').unwrap_or((kind, ""));
        Self {
            verb,
            group: group.to_owned(),
            resource: format!("{plural}{part}"),
            namespace: needed.namespace.clone(),
            name: needed.name.clone(),
            has_namespace: true,
            reads_boot_time: false,
        }
    }

    fn is_exempt(&self) -> bool {
        let namespace = self.namespace.as_deref();
        // Monitoring and the tests' HTTP hooks share the simulator's client.
        let is_other_server = matches!(&*self.resource, "alerts" | "query")
            || (self.verb, namespace) == ("create", Some("default"))
                && self.resource == "configmaps";
        // No role can name the Secrets that objects refer to; the checks do without them.
        let is_optional = self.verb == "get" && self.resource == "secrets";
        // The run is refused either way.
        let lacks_oadp = namespace == Some("openshift-adp")
            && !self.has_namespace
            && matches!(&*self.resource, "dataprotectionapplications" | "backupstoragelocations");
        // Kube-OVN's usual namespace is tried first, and may be forbidden.
        let is_search = (self.verb, namespace, self.name.as_deref())
            == ("get", Some("kube-system"), Some("ovn-central"));
        is_other_server || is_optional || lacks_oadp || is_search
    }

    fn is_within(&self, grant: &Permission) -> bool {
        let is_in_role = self.has_namespace && grant.namespace == self.namespace.as_deref();
        (grant.verb, grant.group, grant.resource) == (self.verb, &*self.group, &*self.resource)
            && (grant.namespace.is_none() || is_in_role)
            && (grant.name.is_none() || grant.name == self.name.as_deref())
    }
}
