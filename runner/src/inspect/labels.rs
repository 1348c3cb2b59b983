//! Writes a run's labels: its cluster's name and version, and its reason.
//!
//! Labels are part of the history. So they are the same on every machine, and go along with an
//! export or a replica. [`windlass_history::run::labels`] reads them.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::{Serialize, Serializer};
use windlass_engine::control::Action;
use windlass_engine::secrets::scrub;
use windlass_engine::{Json, LABELS_FIELD, OpenRun};
use windlass_history::report::format::one_line;
use windlass_history::run::labels::{
    ADDRESS, APPLIED_AGAIN, CLUSTER, FILE, REASON, REASON_SIGNAL, TARGET, VERSION, cluster,
};
use windlass_history::run::recorded::is_fleet_child;

use crate::connect::access::ClusterEndpoint;
use crate::connect::contexts::{KnownContext, is_generated};
use crate::failure::Failure;
use crate::plan::PreparedRun;
use crate::runner::Runner;

/// Labels are part of the summary that etcd rewrites at each step.
const LONGEST: usize = 200;

/// The labels of a new run, as fields of a signal's payload.
#[derive(Default)]
pub(crate) struct RunLabels(BTreeMap<&'static str, String>);

impl RunLabels {
    pub(crate) fn of(prepared: &PreparedRun, reason: Option<&str>) -> Self {
        let outline = &prepared.outline;
        Self::default()
            .with(CLUSTER, outline.cluster_name.as_deref())
            .with(VERSION, outline.from.as_deref())
            .with(TARGET, outline.updates.last().map(String::as_str))
            .with(REASON, reason)
    }

    pub(crate) fn of_watch(
        cluster: Option<&str>,
        version: Option<&str>,
        reason: Option<&str>,
    ) -> Self {
        Self::default().with(CLUSTER, cluster).with(VERSION, version).with(REASON, reason)
    }

    /// Gives them to a run that gets no plan.
    pub(crate) fn signal(&self) -> Action {
        Action::Signal {
            signal: REASON_SIGNAL.to_owned(),
            payload: Json::of(self).expect("texts can be written as JSON"),
        }
    }

    /// A cluster that is reached without a kubeconfig has no name from people.
    pub(crate) fn reached_by(mut self, known: Option<&KnownContext>) -> Self {
        let Some(known) = known else {
            self.0.remove(CLUSTER);
            return self;
        };
        let digest = blake3::hash(known.server.as_bytes()).to_hex();
        self.with(ADDRESS, Some(&digest[..8]))
    }

    pub(crate) fn in_fleet(self, name: &str, known: Option<&KnownContext>) -> Self {
        self.reached_by(known).with(CLUSTER, Some(&name_in_fleet(name, known)))
    }

    pub(crate) fn cluster(&self) -> Option<&String> {
        self.0.get(CLUSTER)
    }

    pub(crate) fn for_file(self, name: Option<&str>) -> Self {
        self.with(FILE, name)
    }

    pub(crate) fn applied_again() -> Self {
        Self::default().with(APPLIED_AGAIN, Some("true"))
    }

    fn with(mut self, key: &'static str, text: Option<&str>) -> Self {
        let short = text.map(|text| one_line(&scrub(text), LONGEST));
        let label = short.filter(|text| !text.is_empty());
        self.0.extend(label.map(|text| (key, text)));
        self
    }
}

impl Serialize for RunLabels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map((!self.0.is_empty()).then_some((LABELS_FIELD, &self.0)))
    }
}

/// A fleet that lists the contexts of `oc login` has not named its clusters.
pub(crate) fn name_in_fleet(name: &str, known: Option<&KnownContext>) -> String {
    let unnamed = known.filter(|known| known.context == name && known.given_name().is_none());
    unnamed.and_then(server_name).unwrap_or_else(|| name.to_owned())
}

pub(crate) fn reason_signal(reason: &str) -> Action {
    RunLabels::default().with(REASON, Some(reason)).signal()
}

impl Runner {
    /// Gives the runs of earlier builds the name of their cluster's context.
    pub fn add_names<'a>(&self, runs: impl IntoIterator<Item = &'a mut OpenRun>) {
        let mut names: BTreeMap<String, Option<String>> = BTreeMap::new();
        let look_up = |id: &String| self.known_context(id).map(|known| known.label());
        let unnamed = runs.into_iter().filter(|run| cluster(run).is_none());
        let unnamed: Vec<_> = unnamed.collect();
        self.read_contexts_ahead(unnamed.iter().filter_map(|run| run.cluster.as_deref()));
        for run in unnamed {
            if let Some(id) = run.cluster.clone()
                && let Some(name) = names.entry(id).or_insert_with_key(look_up)
            {
                run.labels.insert(CLUSTER.to_owned(), name.clone());
            }
        }
    }

    /// The name that the run of a fleet's cluster gets, if that is not its name in the fleet.
    pub fn member_label(name: &str, id: &str, endpoint: &ClusterEndpoint) -> Option<String> {
        let known = is_generated(name).then(|| KnownContext::of(id, endpoint))??;
        Some(name_in_fleet(name, Some(&known))).filter(|label| label != name)
    }

    /// The name for a cluster's next run.
    pub fn cluster_name(
        &self,
        id: &str,
        endpoint: &ClusterEndpoint,
    ) -> Result<Option<String>, Failure> {
        let Some(known) = KnownContext::of(id, endpoint) else {
            return Ok(None);
        };
        // No journal means no earlier name. Damage is reported when it is opened for writing.
        let Ok(runs) = self.view().map(|journal| journal.runs_on(id).runs) else {
            return Ok(next_name(&[], &known, self.is_shared()));
        };
        let name = next_name(&runs, &known, self.is_shared());
        self.name_under_rules(name, &known, &runs)
    }
}

/// A fleet's name comes first, and the server's last. In a shared journal an earlier name stays, so
/// that a colleague's kubeconfig does not rename the cluster. `runs` are its own, oldest first.
fn next_name(runs: &[OpenRun], known: &KnownContext, is_shared: bool) -> Option<String> {
    let host = known.host();
    let named = || {
        let names = runs.iter().rev().filter_map(|run| Some((run.run, cluster(run)?)));
        names.filter(|(_, name)| *name != host)
    };
    let by_fleet = named().find(|(run, _)| is_fleet_child(*run));
    let earlier = by_fleet.or_else(|| named().next()).map(|(_, name)| name);
    let name = if is_shared || by_fleet.is_some() {
        earlier.or(known.given_name())
    } else {
        known.given_name().or(earlier)
    };
    name.map(str::to_owned).or_else(|| server_name(known))
}

/// An address, such as that of a tunnel, is no name.
pub(crate) fn server_name(known: &KnownContext) -> Option<String> {
    let host = known.host();
    let is_address = host.parse::<SocketAddr>().is_ok()
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || host.split(':').next() == Some("localhost");
    (!is_address).then_some(host)
}

#[cfg(test)]
pub(crate) mod tests;
