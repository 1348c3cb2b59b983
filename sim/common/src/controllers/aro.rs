//! The operator of Azure Red Hat OpenShift replaces the annotations of its health check: it is
//! paused while the control plane updates, and at no other time.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::ChangeSet;
use super::{Controller, ReconcileContext};
use crate::store::resources::{CLUSTERVERSIONS, MACHINEHEALTHCHECKS};
use crate::world::json::{condition_is, put};
use crate::world::nodes::{ARO_HEALTH_CHECK, HEALTH_CHECK_PAUSED, MACHINE_API};

pub struct AroOperator;

impl Controller for AroOperator {
    fn name(&self) -> &'static str {
        "aro"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&MACHINEHEALTHCHECKS) || change_set.of(&CLUSTERVERSIONS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let namespace = Some(MACHINE_API);
        cx.store.get(&MACHINEHEALTHCHECKS, namespace, ARO_HEALTH_CHECK)?;
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        let annotations = if condition_is(&version, "Progressing", "True") {
            json!({ HEALTH_CHECK_PAUSED: "" })
        } else {
            Value::Null
        };
        cx.modify(&MACHINEHEALTHCHECKS, namespace, ARO_HEALTH_CHECK, |check| {
            put(&mut check["metadata"], "annotations", annotations);
        });
        None
    }
}
