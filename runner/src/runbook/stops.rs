//! What the script must know to obey the cluster's list of stops.

use windlass_cluster::CallError;
use windlass_cluster::lease::{Stop, StopList};
use windlass_engine::RunId;
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN};

use super::document::Runbook;
use super::text::sh;

impl Runbook {
    /// `run` is the one that it takes over. Whoever prints it is shown the earlier cancels of its
    /// goal, so only later ones end the script.
    pub(super) fn obey(
        &mut self,
        workflow: &str,
        run: Option<RunId>,
        read: Result<StopList, CallError>,
    ) {
        let list = read.unwrap_or_else(|error| {
            self.facts.push(format!(
                "warning: any earlier cancel of this work ends the script, since the cluster's \
                 stops could not be read: {error}"
            ));
            StopList::default()
        });
        let goal = goal_of(workflow);
        let mut known = Vec::new();
        let is_earlier = |stop: &&Stop| stop.holds_goal(goal) && stop.run != run;
        for stop in list.stops.iter().filter(is_earlier) {
            let Stop { id, by, reason, .. } = stop;
            self.facts.push(format!(
                "warning: {by} has called this work off before: {reason}. The script goes on all \
                 the same"
            ));
            known.push(id.as_str());
        }
        let run = run.map(|run| run.to_string()).unwrap_or_default();
        self.variables.extend([
            sh!("RUN={}  # the run that this script takes over, if any", run),
            sh!("GOAL={}  # a cancel of this goal ends the script", goal),
            sh!("KNOWN_STOPS={}  # except for these", known.join(",")),
        ]);
    }
}

fn goal_of(workflow: &str) -> &str {
    match workflow {
        CLUSTER_UPDATE | EUS_UPDATE => "update",
        KURYR_TO_OVN | SDN_TO_OVN => "ovn",
        OVN_TO_SDN => "sdn",
        other => other,
    }
}
