//! The other names of a cluster. A rule for any of them holds, whatever a context calls it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::slice::from_ref;

use windlass_cluster::Connection;
use windlass_engine::OpenRun;
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::labels;

use super::{ApprovalRules, RuledCluster};
use crate::connect::contexts::{KnownContext, is_generated};
use crate::failure::{Failure, FailureClass};
use crate::inspect::labels::server_name;
use crate::runner::Runner;

/// The names that runs and kubeconfigs have given to clusters.
struct Aliases {
    by_id: BTreeMap<String, BTreeSet<String>>,
    by_server: BTreeMap<String, Vec<String>>,
    /// The kubeconfigs that are in `by_server`.
    read: BTreeSet<PathBuf>,
}

impl Aliases {
    fn of(&mut self, id: &str, known: Option<&KnownContext>) -> Vec<String> {
        let mut names: Vec<_> = self.by_id.get(id).into_iter().flatten().cloned().collect();
        // The address of a login from a hub is the hub's.
        let Some(known) = known.filter(|known| known.hub.is_none()) else {
            return names;
        };
        if self.read.insert(known.kubeconfig.clone()) {
            let connection =
                Connection { kubeconfig: Some(known.kubeconfig.clone()), context: None };
            for (name, server) in connection.context_servers() {
                if !is_generated(&name) {
                    self.by_server.entry(server).or_default().push(name);
                }
            }
        }
        let contexts = self.by_server.get(known.server.trim_end_matches('/'));
        names.extend(contexts.into_iter().flatten().cloned());
        names.extend(server_name(known));
        names
    }
}

impl Runner {
    /// The name for a cluster's next run: `name`, unless another of its names has more rules.
    /// `runs` are its own.
    pub(crate) fn name_under_rules(
        &self,
        mut name: Option<String>,
        known: &KnownContext,
        runs: &[OpenRun],
    ) -> Result<Option<String>, Failure> {
        let rules = self.approval_rules()?;
        if rules.is_empty() {
            return Ok(name);
        }
        for other in self.aliases(runs)?.of(&known.cluster, Some(known)) {
            let ours = rules.rule_for(from_ref(name.as_ref().unwrap_or(&known.cluster)));
            let theirs = rules.rule_for(from_ref(&other));
            if theirs != ours && theirs.includes(ours) {
                name = Some(other);
            }
        }
        Ok(name)
    }

    /// Fails if a cluster has a rule under another name that it would lack under this one.
    pub(super) fn refuse_renaming(
        &self,
        rules: &ApprovalRules,
        clusters: &[RuledCluster],
    ) -> Result<(), Failure> {
        let runs = self.view_if_present()?.map(|it| it.named_runs().runs);
        let mut aliases = self.aliases(&runs.unwrap_or_default())?;
        for cluster in clusters {
            let ours = rules.rule_for(&RuledCluster::names(from_ref(cluster)));
            let stored = || self.known_context(&cluster.id);
            let known = cluster.context.clone().or_else(stored);
            let mut others = aliases.of(&cluster.id, known.as_ref()).into_iter();
            if let Some(other) =
                others.find(|other| !ours.includes(rules.rule_for(from_ref(other))))
            {
                let name = &cluster.name;
                return Err(Failure::new(
                    FailureClass::Forbidden,
                    format!(
                        "cluster {other} would lose a rule about approvals under the name {name}"
                    ),
                    format!(
                        "name it {other} in the file or the kubeconfig, or give {name} the same \
                         rules in the server's roles file"
                    ),
                ));
            }
        }
        Ok(())
    }

    fn aliases(&self, runs: &[OpenRun]) -> Result<Aliases, Failure> {
        let mut by_id = BTreeMap::<String, BTreeSet<String>>::new();
        for run in runs {
            let members = fleet_input(run).map(|input| self.ruled_members(&input));
            let members = members.into_iter().flatten().map(|one| (one.id, one.name));
            for (id, name) in members.chain(run.cluster.clone().zip(labels::name(run))) {
                by_id.entry(id).or_default().insert(name);
            }
        }
        Ok(Aliases { by_id, by_server: self.team()?.contexts, read: BTreeSet::new() })
    }
}
