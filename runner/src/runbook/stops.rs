//! What the script must know to obey the cluster's list of stops.

use windlass_cluster::lease::Stop;
use windlass_engine::RunId;

use super::document::Runbook;
use super::text::sh;

impl Runbook {
    /// `run` is the one that it takes over. The earlier cancels of its goal that it has `shown`
    /// don't end the script.
    pub(super) fn obey(&mut self, goal: &str, run: Option<RunId>, shown: &[Stop]) {
        let run = run.map_or_default(|run| run.to_string());
        let known: Vec<&str> = shown.iter().map(|stop| stop.id.as_str()).collect();
        self.variables.extend([
            sh!("RUN={}  # the run that this script takes over, if any", run),
            sh!("GOAL={}  # a cancel of this goal ends the script", goal),
            sh!("KNOWN_STOPS={}  # except for these", known.join(",")),
        ]);
    }
}
