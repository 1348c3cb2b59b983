//! The hosts that a machine may move to, and the hardware versions that they run.

use std::collections::BTreeMap;

use windlass_common::text::list;
use windlass_engine::ActivityError;

use crate::client::{Call, Session};
use crate::login::VcenterName;
use crate::vm::{Vm, version_in};
use crate::xml::{Element, Object};

const MAX_LISTED: usize = 6;

/// A compute cluster, or a single host.
pub(crate) struct Compute {
    name: String,
    /// Its root resource pool.
    pub(crate) pool: Object,
    hosts: Vec<EsxiHost>,
    /// For each version that is a target of upgrades, the ids of the hosts that run it.
    versions: BTreeMap<u8, Vec<String>>,
}

struct EsxiHost {
    id: String,
    name: String,
    /// Connected, and not in maintenance.
    is_available: bool,
}

/// The compute clusters that have been read. Each takes four calls.
#[derive(Default)]
pub(crate) struct Computes(Vec<(VcenterName, Compute)>);

impl Computes {
    pub(crate) async fn of(
        &mut self,
        session: &Session<'_>,
        vm: &Vm,
    ) -> Result<&Compute, ActivityError> {
        let host = vm.host();
        let mut known = self.0.iter();
        let index = known.position(|(vcenter, it)| vcenter == session.name && it.has(&host));
        let index = index.unwrap_or(self.0.len());
        if index == self.0.len() {
            let compute = session.compute_of(&host).await?;
            self.0.push((session.name.clone(), compute));
        }
        Ok(&self.0[index].1)
    }
}

impl Session<'_> {
    pub(crate) async fn compute_of(&self, host: &Object) -> Result<Compute, ActivityError> {
        let parent = self.properties(host, &["parent"]).await?;
        let parent = parent.get("parent").object();
        let paths = ["name", "host", "environmentBrowser", "resourcePool"];
        let compute = self.properties(&parent, &paths).await?;
        let members = compute.get("host").children.iter();
        let members = members.map(|it| it.object().named("obj"));
        let members: String = members
            .flat_map(|it| ["<objectSet>".to_owned(), it, "</objectSet>".to_owned()])
            .collect();
        let paths = ["name", "runtime.connectionState", "runtime.inMaintenanceMode"];
        let hosts = self.retrieve("HostSystem", &paths, &members).await?;
        let host = |it: &Element| EsxiHost {
            id: it.text.clone(),
            name: it.get("name").text.clone(),
            is_available: it.get("runtime.connectionState").text == "connected"
                && !it.get("runtime.inMaintenanceMode").is_true(),
        };
        let browser = compute.get("environmentBrowser").object();
        let offers = self.call(Call::Read, "QueryConfigOptionDescriptor", &browser, "");
        let offers = offers.await?;
        let mut versions: BTreeMap<u8, Vec<String>> = BTreeMap::new();
        for offer in offers.all("returnval") {
            if let Some(version) = version_in(&offer.get("key").text)
                && offer.get("runSupported").is_true()
                && offer.get("upgradeSupported").is_true()
            {
                let ids = offer.all("host").map(|it| it.text.clone());
                versions.entry(version).or_default().extend(ids);
            }
        }
        Ok(Compute {
            name: compute.get("name").text.clone(),
            pool: compute.get("resourcePool").object(),
            hosts: hosts.iter().map(host).collect(),
            versions,
        })
    }
}

impl Compute {
    fn has(&self, host: &Object) -> bool {
        self.hosts.iter().any(|it| it.id == host.id)
    }

    /// Another host for a machine whose own is in maintenance or disconnected.
    pub(crate) fn instead_of(&self, own: &Object) -> Option<Object> {
        let mut available = self.hosts.iter().filter(|it| it.is_available);
        let is_needed = available.clone().all(|it| it.id != own.id);
        let other = available.next().filter(|_| is_needed)?;
        Some(Object::new(&own.kind, &other.id))
    }

    /// A machine that some hosts can't run may not be restarted when its own host fails.
    pub(crate) fn why_not(&self, version: u8) -> Option<String> {
        let without = |version: u8| -> Vec<&str> {
            let ids = self.versions.get(&version);
            let runs = |host: &EsxiHost| ids.is_some_and(|ids| ids.contains(&host.id));
            let hosts = self.hosts.iter().filter(|it| it.is_available && !runs(it));
            hosts.map(|it| it.name.as_str()).collect()
        };
        let hosts = without(version);
        if hosts.is_empty() {
            return None;
        }
        let newest = self.versions.keys().rfind(|it| without(**it).is_empty());
        let newest = newest.map(|it| format!(", or choose version {it}, the newest that all run"));
        Some(format!(
            "hardware version {version} does not run on {} of {}; update those hosts{}",
            list::and_more(&hosts, MAX_LISTED),
            self.name,
            newest.unwrap_or_default()
        ))
    }

    /// Whether each host is known to run the version.
    pub(crate) fn all_run(&self, version: u8) -> bool {
        self.why_not(version).is_none() && self.unavailable().is_none()
    }

    /// Names the hosts that [`Self::why_not`] could not judge.
    pub(crate) fn unavailable(&self) -> Option<String> {
        let hosts = self.hosts.iter().filter(|it| !it.is_available);
        let hosts: Vec<&str> = hosts.map(|it| it.name.as_str()).collect();
        (!hosts.is_empty()).then(|| {
            format!(
                "{} has hosts that are in maintenance or disconnected, and may not run the new \
                 hardware: {}",
                self.name,
                list::and_more(&hosts, MAX_LISTED)
            )
        })
    }
}
