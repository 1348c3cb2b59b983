//! Cloud invariants after a migration away from Kuryr.

use std::collections::BTreeMap;

use serde_json::Value;
use windlass_sim_common::world::json::text;
use windlass_sim_kuryr::openstack::{CloudKind, CloudObject, CloudOwner, OpenStack};

use super::Violation;

/// The cloud's state before the maintenance.
#[derive(Clone, Debug, PartialEq)]
pub struct CloudBaseline {
    objects: BTreeMap<String, CloudObject>,
    /// Number of objects already lost.
    lost: usize,
}

impl CloudBaseline {
    /// Captures the current cloud state.
    pub fn of(cloud: &OpenStack) -> Self {
        let lost = cloud.lock().lost.len();
        Self {
            lost,
            objects: cloud
                .objects()
                .into_iter()
                .map(|object| (object.id.clone(), object))
                .collect(),
        }
    }

    /// Checks that objects not owned by this cluster's Kuryr are unchanged. The cluster's trunks
    /// may lose only Kuryr's sub-ports. A floating IP may be detached from a Kuryr port. Objects
    /// the cloud controller has created since must not have been deleted.
    pub fn check_others(&self, cloud: &OpenStack) -> Vec<Violation> {
        let now = Self::of(cloud);
        let others = self.objects.values().filter(|object| object.owner != Some(CloudOwner::Kuryr));
        let mut broken: Vec<String> =
            others.filter_map(|then| self.differs(then, now.objects.get(&then.id))).collect();
        let state = cloud.lock();
        let later =
            state.lost.iter().skip(self.lost).filter(|lost| self.is_new_or_kuryrs(&lost.id));
        broken.extend(later.filter_map(|lost| self.differs(lost, None)));
        broken.into_iter().map(Violation).collect()
    }

    /// Kind and name of this cluster's remaining Kuryr objects.
    ///
    /// Floating IPs and rules in the machines' security groups may remain, and are not listed.
    pub fn left_of_kuryr(cloud: &OpenStack) -> Vec<String> {
        let kuryrs = cloud.objects().into_iter().filter(|object| {
            object.owner == Some(CloudOwner::Kuryr) && object.kind != CloudKind::FloatingIp
        });
        let mut left: Vec<String> = kuryrs.map(|object| described(&object)).collect();
        let trunks = cloud
            .objects()
            .into_iter()
            .filter(|o| o.kind == CloudKind::Trunk && o.owner == Some(CloudOwner::Cluster));
        let with_subs = trunks.filter(|trunk| {
            trunk.object["sub_ports"].as_array().is_some_and(|subs| !subs.is_empty())
        });
        left.extend(with_subs.map(|trunk| format!("sub-ports of {}", described(&trunk))));
        left
    }

    fn differs(&self, then: &CloudObject, now: Option<&CloudObject>) -> Option<String> {
        let Some(now) = now else {
            return Some(format!("{} of {:?} is gone", described(then), then.owner));
        };
        // The cluster's own servers record their last reboot.
        let is_own_server =
            then.kind == CloudKind::Server && then.owner == Some(CloudOwner::Cluster);
        if is_own_server
            || now.object == then.object
            || self.left_kuryrs_port_only(then, now)
            || (then.owner == Some(CloudOwner::Cluster) && self.lost_sub_ports_only(then, now))
        {
            return None;
        }
        Some(format!(
            "{} of {:?} changed: {} became {}",
            described(then),
            then.owner,
            then.object,
            now.object
        ))
    }

    fn is_new_or_kuryrs(&self, id: &str) -> bool {
        self.objects.get(id).is_none_or(|object| object.owner == Some(CloudOwner::Kuryr))
    }

    fn left_kuryrs_port_only(&self, then: &CloudObject, now: &CloudObject) -> bool {
        let rest =
            |floating| without(floating, &["port_id", "router_id", "fixed_ip_address", "status"]);
        then.kind == CloudKind::FloatingIp
            && self.is_new_or_kuryrs(text(&then.object, "/port_id"))
            && rest(&then.object) == rest(&now.object)
    }

    fn lost_sub_ports_only(&self, then: &CloudObject, now: &CloudObject) -> bool {
        if then.kind != CloudKind::Trunk {
            return false;
        }
        let rest =
            |trunk| without(trunk, &["sub_ports", "updated_at", "revision_number", "status"]);
        let subs = |trunk: &Value| trunk["sub_ports"].as_array().cloned().unwrap_or_default();
        let before = subs(&then.object);
        let after = subs(&now.object);
        let is_kuryrs = |sub: &Value| self.is_new_or_kuryrs(text(sub, "/port_id"));
        let lost_only_kuryrs = before.iter().filter(|sub| !after.contains(sub)).all(is_kuryrs);
        rest(&then.object) == rest(&now.object)
            && lost_only_kuryrs
            && after.iter().all(|sub| is_kuryrs(sub) || before.contains(sub))
    }
}

fn without(object: &Value, keys: &[&str]) -> Value {
    let mut rest = object.clone();
    for key in keys {
        rest[*key] = Value::Null;
    }
    rest
}

fn described(object: &CloudObject) -> String {
    let name = if object.kind == CloudKind::FloatingIp { "/floating_ip_address" } else { "/name" };
    format!("{} {:?} ({})", object.kind.one(), text(&object.object, name), object.id)
}
