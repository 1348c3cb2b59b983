//! Records the run of a fleet whose plan was approved.

use windlass_engine::RunId;
use windlass_history::report::format;
use windlass_runner::{Failure, FleetStart, StartOptions, Started};

use super::file::FleetFile;
use super::plan::FleetPlan;
use super::render;
use crate::context::ApplyContext;

/// The run's input has a limit on its size, and each cluster may have warnings of its own.
const RECORDED_WARNINGS: usize = 100;
const WARNING_WIDTH: usize = 600;

impl FleetPlan {
    /// The gates of the clusters' runs, then those of the fleet's own.
    pub fn gates(&self) -> Vec<String> {
        let of_clusters = self.cluster_gates().into_keys();
        of_clusters.chain(self.wave_gates()).collect()
    }

    /// Those of them that the file approves in advance.
    pub fn approved_by(&self, file: &FleetFile) -> Vec<String> {
        let mut gates = self.gates();
        gates.retain(|gate| {
            let mut members = self.members.values();
            file.approves(gate) && !members.any(|one| file.mistakes(gate, &one.prepared))
        });
        gates
    }

    /// As the plan shows them, for an approver who sees only what the run has recorded.
    fn cluster_warnings(&self) -> Vec<String> {
        let all = render::shared(self, |one| one.warnings.clone());
        let recorded = all.iter().take(RECORDED_WARNINGS);
        let mut lines: Vec<String> =
            recorded.map(|line| format::one_line(line, WARNING_WIDTH)).collect();
        if all.len() > lines.len() {
            let more = format::count(all.len() - lines.len(), "more warning");
            lines.push(format!("and {more}, which `windlass plan` shows"));
        }
        lines
    }

    /// The approvals of `options` are any of [`Self::gates`].
    pub async fn start(
        self,
        context: &ApplyContext,
        mut options: StartOptions,
    ) -> Result<(RunId, Started), Failure> {
        let mut input = self.input.clone();
        for member in input.waves.iter_mut().flat_map(|wave| &mut wave.clusters) {
            member.approvals = self.members[&member.id].prepared.plan.gates();
            member.approvals.retain(|gate| options.approvals.contains(gate));
        }
        input.commit = self.origin.commit();
        input.other_warnings.extend(self.cluster_warnings());
        let own = self.wave_gates();
        options.approvals.retain(|gate| own.contains(gate));
        for (id, member) in &self.members {
            context.runner.remember_endpoint(id, &member.endpoint)?;
        }
        let first = input.members().next().map(|(_, first)| first.id.as_str());
        let clock = context.runner.clock_of(first);
        let digest = options.digest.clone().unwrap_or_else(|| self.digest());
        drop(self);
        let start = FleetStart { input, digest, options };
        context.runner.start_fleet(start, &clock).await
    }
}
