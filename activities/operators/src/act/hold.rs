//! Keeps operators from updating, and products from acting, until their turn. The object itself says
//! what the value was, so any run can put it back.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{
    ApiResource, ClusterExtension, ClusterVersion, Subscription, View as _,
};
use windlass_cluster::{Cluster, Patch, UntypedObject, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card, minutes};
use windlass_common::lasting::{LastingWrite, WriteTarget};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_common::text::recorded::revert_with_caveat;
use windlass_common::text::requests::patch_line;
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pending::pending_update;

use super::{LIST_EXTENSIONS, LIST_SUBSCRIPTIONS, PATCH_EXTENSIONS, PATCH_SUBSCRIPTIONS};
use crate::rules::shipped_holds;
use crate::{HeldSetting, OperatorId, hold_permissions};

/// The annotation of an object that a run holds.
pub const HELD: &str = "windlass.dev/held";

/// The value of [`HELD`]. Null stands for an absent field.
#[derive(Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) from: Value,
    pub(super) to: Value,
}

impl Mark {
    pub(super) fn parse(annotation: Option<&str>) -> Option<Self> {
        serde_json::from_str(annotation?).ok()
    }
}

/// One field that a run changes for a while.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OperatorHold {
    /// Approval is manual.
    Subscription(OperatorId),
    /// The version is the installed one.
    Extension(OperatorId),
    /// On every object of its kind.
    Setting(HeldSetting),
}

impl fmt::Display for OperatorHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subscription(id) => write!(f, "subscription {id}"),
            Self::Extension(id) => write!(f, "extension {}", id.name),
            Self::Setting(it) => write!(f, "{} of {}", it.field, it.resource),
        }
    }
}

impl OperatorHold {
    /// Persisted, and read by other programs.
    pub fn key(&self) -> String {
        match self {
            Self::Subscription(id) => format!("subscription/{}/{}/held", id.namespace, id.name),
            Self::Extension(id) => format!("extension/{}/held", id.name),
            Self::Setting(it) => format!("setting/{}/{}/held", it.resource, it.field),
        }
    }

    /// Enough of a hold to find its objects. Of the settings, it knows those of the shipped rules.
    pub fn of_key(key: &str) -> Option<Self> {
        let id = |namespace: &str, name: &str| OperatorId {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            package: String::new(),
        };
        match key.split('/').collect::<Vec<_>>()[..] {
            ["subscription", namespace, name, "held"] => {
                Some(Self::Subscription(id(namespace, name)))
            }
            ["extension", name, "held"] => Some(Self::Extension(id("", name))),
            _ => shipped_holds().cloned().map(Self::Setting).find(|hold| hold.key() == key),
        }
    }

    /// Whether an object still has the value that a run gave it.
    pub async fn is_in_force(&self, cluster: &Cluster) -> Result<bool, ActivityError> {
        let objects = self.objects(cluster).await?;
        Ok(objects.iter().any(|object| self.mark(object).is_some()))
    }

    /// The change, and how to revert it by hand.
    pub fn describe(&self) -> String {
        let caveat = match self {
            Self::Subscription(_) | Self::Extension(_) => "which starts a pending update",
            Self::Setting(_) => "which may restart workloads",
        };
        let command = match self {
            Self::Subscription(id) => format!(
                "oc -n {} patch subscriptions.operators.coreos.com {} --type=merge -p '{}'",
                quote(&id.namespace),
                quote(&id.name),
                self.change(json!("Automatic"), None)
            ),
            Self::Extension(id) => format!(
                "oc edit clusterextension {}; its annotation {HELD} has the earlier version",
                quote(&id.name)
            ),
            Self::Setting(it) => format!(
                "oc edit {} -A; the annotation {HELD} has the earlier value",
                quote(&it.resource)
            ),
        };
        revert_with_caveat(format!("{self} is held"), "release it", caveat, command)
    }

    fn resource(&self) -> ApiResource<'_> {
        match self {
            Self::Subscription(_) => Subscription::RESOURCE,
            Self::Extension(_) => ClusterExtension::RESOURCE,
            Self::Setting(it) => ApiResource { api_version: &it.api_version, plural: &it.resource },
        }
    }

    fn field(&self) -> &str {
        match self {
            Self::Subscription(_) => "spec.installPlanApproval",
            Self::Extension(_) => "spec.source.catalog.version",
            Self::Setting(it) => &it.field,
        }
    }

    fn wanted(&self, object: &UntypedObject) -> Value {
        match self {
            Self::Subscription(_) => json!("Manual"),
            Self::Extension(_) => object.status["install"]["bundle"]["version"].clone(),
            Self::Setting(it) => it.value.clone(),
        }
    }

    fn value(&self, object: &UntypedObject) -> Value {
        let path = self.field().split('.').skip(1);
        path.fold(&object.spec, |value, key| &value[key]).clone()
    }

    /// The mark, if the field still has the value that a run gave it.
    pub(super) fn mark(&self, object: &UntypedObject) -> Option<Mark> {
        Mark::parse(object.annotation(HELD)).filter(|mark| mark.to == self.value(object))
    }

    /// An object that has the value by itself needs no hold.
    fn is_loose(&self, object: &UntypedObject) -> bool {
        let wanted = self.wanted(object);
        self.mark(object).is_none() && !wanted.is_null() && self.value(object) != wanted
    }

    pub(super) async fn objects(
        &self,
        cluster: &Cluster,
    ) -> Result<Vec<UntypedObject>, ActivityError> {
        let id = match self {
            Self::Subscription(id) | Self::Extension(id) => Some(id),
            Self::Setting(_) => None,
        };
        let namespace = id.map(|id| id.namespace.as_str()).filter(|it| !it.is_empty());
        let mut objects = cluster.list_untyped(self.resource(), namespace).await?;
        objects.retain(|object| id.is_none_or(|id| object.name() == id.name));
        Ok(objects)
    }

    fn change(&self, value: Value, mark: Option<&str>) -> Value {
        let keys = self.field().rsplit('.');
        let mut patch = keys.fold(value, |value, key| json!({key: value}));
        patch["metadata"] = json!({"annotations": {HELD: mark}});
        patch
    }

    /// Sets the field and the mark, unless the object has changed. `None` leaves the field alone.
    pub(super) async fn write(
        &self,
        cluster: &Cluster,
        object: &UntypedObject,
        value: Option<Value>,
        mark: Option<Mark>,
    ) -> Result<(), ActivityError> {
        let mark = mark.map(|mark| json!(mark).to_string());
        let mut patch = self.change(value.unwrap_or_else(|| self.value(object)), mark.as_deref());
        patch["metadata"]["resourceVersion"] = json!(object.metadata.resource_version);
        let patch = Patch::Merge(patch);
        let patched = cluster.patch_untyped(self.resource(), object, &patch);
        patched.await.map_err(retry_on_conflict)
    }

    pub(super) fn request(&self, value: &str) -> String {
        format!("PATCH {self}: {} {value}, and the annotation {HELD}", self.field())
    }

    pub(super) fn permissions() -> Vec<Permission> {
        let operators =
            [LIST_SUBSCRIPTIONS, PATCH_SUBSCRIPTIONS, LIST_EXTENSIONS, PATCH_EXTENSIONS];
        [operators.to_vec(), hold_permissions()].concat()
    }
}

/// Sorts the holds that a run may need.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindOperatorHolds(pub Vec<OperatorHold>);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct OperatorHolds {
    /// Those that an earlier run has left.
    pub left: Vec<OperatorHold>,
    pub needed: Vec<OperatorHold>,
    /// Whether the control plane is being updated.
    pub is_updating: bool,
}

impl ClusterActivity for FindOperatorHolds {
    card!("find-operator-holds", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = OperatorHolds;

    fn summary(&self) -> String {
        "find the operators that update by themselves, or are still held".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        let mut all = OperatorHold::permissions();
        all.retain(|permission| permission.verb == "list");
        [all, vec![READ_VERSION]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<OperatorHolds, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let mut found = OperatorHolds {
            is_updating: pending_update(&version).is_some(),
            ..OperatorHolds::default()
        };
        for hold in self.0 {
            let objects = hold.objects(cx.world()).await?;
            if objects.iter().any(|object| hold.is_loose(object)) {
                found.needed.push(hold);
            } else if objects.iter().any(|object| hold.mark(object).is_some()) {
                found.left.push(hold);
            }
        }
        Ok(found)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HoldOperator {
    pub hold: OperatorHold,
    /// Whether the run updates this cluster, and so may watch it.
    pub has_hops: bool,
}

impl ClusterActivity for HoldOperator {
    card!("hold-operator", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("hold {}", self.hold)
    }

    fn requests(&self) -> Vec<String> {
        vec![match &self.hold {
            OperatorHold::Subscription(id) => {
                let patch = Patch::Merge(self.hold.change(json!("Manual"), Some("BOTH VALUES")));
                patch_line::<Subscription>(Some(&id.namespace), &id.name, &patch)
            }
            OperatorHold::Extension(_) => self.hold.request("the installed one"),
            OperatorHold::Setting(it) => self.hold.request(&it.value.to_string()),
        }]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let kind = self.hold.resource();
        let field = self.hold.field();
        super::found_by_list(vec![match &self.hold {
            OperatorHold::Subscription(id) => {
                let subscription = WriteTarget::named(kind, Some(&id.namespace), &id.name);
                subscription.set(field, Some(json!("Manual")))
            }
            OperatorHold::Extension(id) => {
                WriteTarget::named(kind, None, &id.name).set(field, None)
            }
            OperatorHold::Setting(it) => {
                WriteTarget::matching(kind, None, |_| true).set(field, Some(it.value.clone()))
            }
        }])
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        OperatorHold::permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let hold = &self.hold;
        let objects = hold.objects(cx.world()).await?;
        for object in objects.iter().filter(|object| hold.is_loose(object)) {
            let mark = Mark { from: hold.value(object), to: hold.wanted(object) };
            hold.write(cx.world(), object, Some(mark.to.clone()), Some(mark)).await?;
        }
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let hold = &self.hold;
        let objects = hold.objects(cx.world()).await?;
        Ok(objects.iter().find(|object| hold.is_loose(object)).map(|object| {
            let field = format!("/f:{}", hold.field().replace('.', "/f:"));
            format!("{hold} was released by {}", undone::by(&object.metadata, &field))
        }))
    }

    /// Catalogs change during a hop, so that is when a hold matters most.
    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        if self.has_hops {
            undone::await_health_check(&cx).await;
        } else {
            cx.sleep(minutes(5)).await;
        }
    }
}
