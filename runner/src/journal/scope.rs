//! What `--context` selects: the runs of one cluster.

use windlass_engine::OpenRun;
use windlass_history::run::kind::RunKind;

use crate::failure::Failure;
use crate::runner::Runner;

/// The cluster that a view is limited to.
pub(super) struct ContextScope {
    pub(super) context: String,
    pub(super) cluster: String,
    pub(super) runner: Runner,
}

impl ContextScope {
    pub(super) fn covers(&self, run: &OpenRun) -> bool {
        run.cluster.as_ref() == Some(&self.cluster)
    }

    /// The error for a run that was named, and is not covered.
    pub(super) fn refusal(&self, run: &OpenRun) -> Failure {
        let what = if RunKind::of(run) == RunKind::Fleet {
            "is a fleet".to_owned()
        } else {
            format!("belongs to cluster {}", self.runner.run_label(run))
        };
        Failure::usage(
            format!("run {:#} {what}, but --context selects the runs of {}", run.run, self.context),
            "leave out --context, or name a run of that cluster",
        )
    }
}
