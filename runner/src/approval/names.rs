//! The names that roles and rules are matched against.

use windlass_engine::{Json, OpenRun};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::recorded::cluster_left_out;
use windlass_workflows::fleet::{FleetInput, FleetMember};
use windlass_workflows::hosted::hosted_cluster;

use super::rules::ID_PREFIX;
use crate::connect::contexts::{KnownContext, is_generated};
use crate::inspect::labels::name_in_fleet;
use crate::runner::Runner;

/// A cluster that a run works on.
pub(crate) struct RuledCluster {
    pub(super) id: String,
    pub(super) name: String,
    /// How it is reached, if the journal may not know that yet.
    pub(crate) context: Option<KnownContext>,
    /// The hosted cluster on it, as `NAMESPACE/NAME`.
    hosted: Option<String>,
}

impl RuledCluster {
    pub(crate) fn new(id: &str, name: String, workflow: &str, input: &Json) -> Self {
        let input = workflow.starts_with("hosted-").then_some(input);
        Self {
            id: id.to_owned(),
            name,
            context: None,
            hosted: input.and_then(hosted_cluster).map(String::from),
        }
    }

    /// A hosted cluster counts with and without its namespace.
    pub(super) fn names(clusters: &[Self]) -> Vec<String> {
        let mut names = Vec::new();
        for Self { id, name, hosted, .. } in clusters {
            let short = hosted.as_deref().and_then(|it| it.rsplit('/').next());
            let all = [Some(name.as_str()), hosted.as_deref(), short];
            names.extend(all.into_iter().flatten().map(str::to_owned));
            names.push(format!("{ID_PREFIX}{id}"));
        }
        names
    }
}

impl Runner {
    /// What roles are matched against: a run's cluster, or those that a fleet works on.
    pub fn cluster_names(&self, run: &OpenRun) -> Vec<String> {
        match fleet_input(run) {
            Some(input) => {
                let name = |(_, one): (_, &FleetMember)| self.member_name(&one.name, &one.id);
                input.members().map(name).collect()
            }
            None => vec![self.run_label(run)],
        }
    }

    /// All clusters that a run shows: for a fleet, also those that it found done or left out.
    pub fn shown_names(&self, run: &OpenRun) -> Vec<String> {
        let Some(input) = fleet_input(run) else {
            return vec![self.run_label(run)];
        };
        let members = input.members().map(|(_, one)| (&one.name, &one.id));
        let planned = members.chain(input.done().map(|one| (&one.name, &one.id)));
        let left_out = |warning: &String| cluster_left_out(warning).map(str::to_owned);
        let names = planned.map(|(name, id)| self.member_name(name, id));
        names.chain(input.warnings.iter().filter_map(left_out)).collect()
    }

    /// What rules are matched against: also the hosted clusters that a run works on.
    pub fn ruled_names(&self, run: &OpenRun) -> Vec<String> {
        RuledCluster::names(&fleet_input(run).map_or_else(
            || {
                let id = run.cluster.as_deref().unwrap_or_default();
                vec![RuledCluster::new(id, self.run_label(run), &run.workflow, &run.input)]
            },
            |input| self.ruled_members(&input),
        ))
    }

    pub(crate) fn ruled_members(&self, fleet: &FleetInput) -> Vec<RuledCluster> {
        let ruled = |(_, one): (_, &FleetMember)| {
            let name = self.member_name(&one.name, &one.id);
            RuledCluster::new(&one.id, name, &fleet.workflow, &one.input)
        };
        fleet.members().map(ruled).collect()
    }

    /// The name that the run of a fleet's cluster gets.
    fn member_name(&self, name: &str, id: &str) -> String {
        let known = is_generated(name).then(|| self.known_context(id));
        name_in_fleet(name, known.flatten().as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hosted_cluster_counts_with_and_without_its_namespace() {
        let input =
            Json::of(&serde_json::json!({"terms": {"cluster": "clusters/prod-1"}})).unwrap();
        let names = |workflow| {
            RuledCluster::names(&[RuledCluster::new("id", "hub".to_owned(), workflow, &input)])
        };
        assert_eq!(names("hosted-restart"), ["hub", "clusters/prod-1", "prod-1", "id:id"]);
        assert_eq!(names("eus-update"), ["hub", "id:id"]);
    }
}
