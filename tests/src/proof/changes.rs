//! The temporary changes that a client has made, read from the simulated clusters themselves.

use std::fmt;

use serde_json::{Value, json};
use windlass_sim::hosted::TARGET_PATH;
use windlass_sim::store::{ResourceType, resources};
use windlass_sim::{ApiService, Sim, Store};

/// The field manager of the actor that undoes changes.
pub(super) const MEDDLER: &str = "meddler";

/// A field that workflows change for a while.
struct Field {
    resources: &'static [&'static ResourceType],
    /// Also a word in every write that sets it.
    name: &'static str,
    is_set: fn(&Value) -> bool,
    /// A merge patch.
    undo: fn() -> Value,
}

const PAUSED: &str = "cluster.x-k8s.io/paused";

static FIELDS: [Field; 7] = [
    Field {
        resources: &[&resources::MACHINECONFIGPOOLS],
        name: "paused",
        is_set: |pool| pool["spec"]["paused"] == true,
        undo: || json!({"spec": {"paused": false}}),
    },
    Field {
        resources: &[&resources::MACHINEHEALTHCHECKS, &resources::CAPI_MACHINEHEALTHCHECKS],
        name: "paused",
        is_set: |check| check["metadata"]["annotations"][PAUSED].is_string(),
        undo: || json!({"metadata": {"annotations": {PAUSED: null}}}),
    },
    Field {
        resources: &[&resources::NODEHEALTHCHECKS],
        name: "pauseRequests",
        is_set: |check| check["spec"]["pauseRequests"][0].is_string(),
        undo: || json!({"spec": {"pauseRequests": null}}),
    },
    Field {
        resources: &[&resources::SUBSCRIPTIONS],
        name: "installPlanApproval",
        is_set: |subscription| subscription["spec"]["installPlanApproval"] == "Manual",
        undo: || json!({"spec": {"installPlanApproval": "Automatic"}}),
    },
    Field {
        resources: &[&resources::NODES],
        name: "unschedulable",
        is_set: |node| node["spec"]["unschedulable"] == true,
        undo: || json!({"spec": {"unschedulable": null}}),
    },
    Field {
        resources: &[&resources::HOSTEDCLUSTERS, &resources::NODEPOOLS],
        name: "pausedUntil",
        is_set: |object| object["spec"]["pausedUntil"].is_string(),
        undo: || json!({"spec": {"pausedUntil": null}}),
    },
    Field {
        resources: &[&resources::DEPLOYMENTS, &resources::STATEFULSETS],
        name: "replicas",
        is_set: |workload| workload["spec"]["replicas"] == 0,
        undo: || json!({"spec": {"replicas": 1}}),
    },
];

/// All clusters of a simulation.
#[derive(Clone)]
pub(super) struct Clusters {
    api: ApiService,
    /// Each with the path prefix of its API.
    stores: Vec<(String, Store)>,
    /// The number of writes before the run.
    earlier: usize,
}

impl Clusters {
    /// Only changes from now on count.
    pub(super) fn of(sim: &Sim) -> Self {
        let mut stores = vec![(String::new(), sim.store().clone())];
        stores.extend(sim.target().map(|target| (TARGET_PATH.to_owned(), target.store().clone())));
        if let Some(hosted) = sim.hosted() {
            let clusters = hosted.clusters().into_iter();
            stores.extend(
                clusters
                    .filter_map(|key| Some((key.path(), hosted.api(&key.name)?.store().clone()))),
            );
        }
        Self { api: sim.service(), stores, earlier: sim.audit().records().len() }
    }

    /// The changes in force.
    pub(super) fn changes(&self) -> Vec<Change> {
        let writes = self.api.audit().records().split_off(self.earlier);
        let mut found = Vec::new();
        for (prefix, store) in &self.stores {
            for field in &FIELDS {
                for resource in field.resources {
                    let mut set = store.list(resource);
                    set.retain(|object| (field.is_set)(object));
                    found.extend(set.iter().map(|object| {
                        let text = |key| object["metadata"][key].as_str().map(str::to_owned);
                        Change {
                            prefix: prefix.clone(),
                            store: store.clone(),
                            resource,
                            namespace: text("namespace"),
                            name: text("name").unwrap_or_default(),
                            field,
                        }
                    }));
                }
            }
        }
        found.retain(|change| {
            let path = change.path();
            writes.iter().any(|write| {
                let rest = write.path.strip_prefix(&path);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['?', '/']))
                    && write.code < 300
                    && write.body.to_string().contains(change.field.name)
            })
        });
        found
    }

    /// Undoes a change as another client. Fails if the API is down.
    pub(super) async fn undo(&self, change: &Change) -> kube::Result<()> {
        let request = http::Request::patch(format!("{}?fieldManager={MEDDLER}", change.path()))
            .header("content-type", "application/merge-patch+json")
            .body((change.field.undo)().to_string().into_bytes())
            .expect("a request");
        let client = kube::Client::new(self.api.clone(), "default");
        client.request_text(request).await.map(drop)
    }
}

#[derive(Clone)]
pub(super) struct Change {
    prefix: String,
    store: Store,
    resource: &'static ResourceType,
    namespace: Option<String>,
    pub(super) name: String,
    field: &'static Field,
}

impl Change {
    fn path(&self) -> String {
        let Self { prefix, resource, name, .. } = self;
        let root = if resource.group.is_empty() { "api" } else { "apis" };
        let version = resource.api_version();
        let namespace = self.namespace.as_ref();
        let namespace = namespace.map_or_else(String::new, |ns| format!("/namespaces/{ns}"));
        format!("{prefix}/{root}/{version}{namespace}/{}/{name}", resource.plural)
    }

    /// The API server records who sets a field, but not who removes one.
    pub(super) fn shows_who_undid_it(&self) -> bool {
        *self.resource == resources::MACHINECONFIGPOOLS
    }

    /// Once the run has reverted it, the meddler's write would be a change of its own.
    pub(super) fn has_other_values(&self) -> bool {
        self.field.name == "replicas"
    }

    /// Returns once the change is in force.
    pub(super) async fn in_force(&self) {
        let is_set = || {
            let object = self.store.get(self.resource, self.namespace.as_deref(), &self.name);
            object.is_some_and(|object| (self.field.is_set)(&object))
        };
        let mut changes = self.store.changes();
        while !is_set() {
            changes.changed().await.expect("the store is alive");
        }
    }
}

impl PartialEq for Change {
    fn eq(&self, other: &Self) -> bool {
        self.path() == other.path()
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.field.name, self.resource.singular, self.name)
    }
}
