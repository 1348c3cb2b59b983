//! Remembers the alerts that fired on an object and are over, which its status no longer shows.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::informer::{ChangeSet, PodKey};
use super::{Controller, ReconcileContext};
use crate::world::alerts::{Alert, RULES};
use crate::world::json::{name, namespace};

#[derive(Default)]
pub struct AlertHistory {
    /// The pending and firing alerts of each object; `None` before the first pass.
    open: Option<BTreeMap<(&'static str, PodKey), Vec<Alert>>>,
}

impl Controller for AlertHistory {
    fn name(&self) -> &'static str {
        "alert-history"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        RULES.iter().any(|(resource, _)| change_set.of(resource))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let monitoring = cx.shared.api.monitoring()?;
        let is_first = self.open.is_none();
        let open = self.open.get_or_insert_default();
        for (resource, rule) in RULES {
            let mut keys: Vec<PodKey> = cx.change_set.keys(resource).cloned().collect();
            if is_first {
                let all = cx.store.list(resource).into_iter();
                keys.extend(all.map(|o| (namespace(&o).to_owned(), name(&o).to_owned())));
            }
            for key in keys {
                let object = cx.store.get(resource, Some(&key.0), &key.1);
                let alerts = object.map_or_default(|object| rule(&object));
                let key = (resource.plural, key);
                for mut old in open.remove(&key).unwrap_or_default() {
                    if !alerts.contains(&old) && old.fired_between(cx.now, cx.now) {
                        old.until = Some(cx.now);
                        monitoring.state().resolved.push(old);
                    }
                }
                if !alerts.is_empty() {
                    open.insert(key, alerts);
                }
            }
        }
        None
    }
}
