//! The run that applying a file would start.

use std::collections::BTreeSet;

use serde_json::json;
use windlass_engine::RunId;
use windlass_runner::rollout::NamePattern;
use windlass_runner::{
    ChangeAuthor, Failure, PreparedRun, ReplicaOptions, StartOptions, Started, Starter,
};
use windlass_workflows::fleet::AppliedFile;

use super::calendars;
use super::digest::digest_of;
use crate::context::ApplyContext;
use crate::fleet::{FleetFile, FleetPlan};

pub struct Proposal {
    pub work: ProposedWork,
    /// The gates that the file approves in advance.
    pub approvals: Vec<String>,
    pub warnings: Vec<String>,
    /// How this work was stopped or done before. Starting it again needs a person or the digest.
    pub stops: Vec<String>,
    file: AppliedFile,
    /// The runs that the file had before this plan.
    known_runs: BTreeSet<RunId>,
    reason: Option<String>,
}

#[expect(clippy::large_enum_variant, reason = "a proposal is boxed")]
pub enum ProposedWork {
    One { starter: Starter, prepared: PreparedRun },
    Fleet(FleetPlan),
}

/// Who starts a proposal, and how.
pub struct ApplySettings {
    /// The name that a server has verified; `None` for a command.
    pub by: Option<String>,
    /// Replaces the file's.
    pub reason: Option<String>,
    pub replica: ReplicaOptions,
}

impl ProposedWork {
    pub(super) fn digest(&self) -> String {
        match self {
            Self::One { prepared, .. } => prepared.plan.digest.clone(),
            Self::Fleet(plan) => plan.digest(),
        }
    }

    fn runs(&self) -> Box<dyn Iterator<Item = &PreparedRun> + '_> {
        match self {
            Self::One { prepared, .. } => Box::new(std::iter::once(prepared)),
            Self::Fleet(plan) => Box::new(plan.members.values().map(|one| &one.prepared)),
        }
    }

    fn gates(&self) -> Vec<String> {
        match self {
            Self::One { prepared, .. } => prepared.plan.gates(),
            Self::Fleet(plan) => plan.gates(),
        }
    }
}

impl Proposal {
    pub(super) fn new(
        file: &FleetFile,
        work: ProposedWork,
        stops: Vec<String>,
        known_runs: BTreeSet<RunId>,
    ) -> Self {
        let mut approvals = work.gates();
        // No error: a cluster that is half done has fewer gates.
        let names = file.approve.iter().map(|(_, name)| NamePattern(name.clone()));
        let unused = names.filter(|name| !approvals.iter().any(|gate| name.matches(gate)));
        let warnings = unused.map(|name| format!("approve: this plan has no gate {}", name.0));
        let mut warnings: Vec<String> = warnings.collect();
        approvals.retain(|gate| file.approves(gate));
        for gate in approvals.extract_if(.., |gate| work.runs().any(|run| file.mistakes(gate, run)))
        {
            warnings.push(format!(
                "approve: {gate} will ask, since a half-updated cluster counts its hops from 1 again"
            ));
        }
        Self {
            work,
            approvals,
            warnings,
            stops,
            file: file.applied.clone(),
            known_runs,
            reason: file.reason.clone(),
        }
    }

    /// Covers the plan, the file with its approvals, and the stops that it overrules.
    pub fn digest(&self) -> String {
        digest_of(&json!([self.work.digest(), self.file, self.stops]))
    }

    pub fn refuse_blocked(&self, leave_out: bool) -> Result<(), Failure> {
        match &self.work {
            ProposedWork::One { prepared, .. } => prepared.refuse_blocked_as_printed(),
            ProposedWork::Fleet(plan) => plan.refuse_blocked(leave_out),
        }
    }

    /// Records the run. A fleet leaves its blocked clusters out.
    pub async fn start(
        self,
        context: &ApplyContext,
        settings: ApplySettings,
    ) -> Result<(RunId, Started), Failure> {
        if let ProposedWork::Fleet(plan) = &self.work {
            let user = context.runner.user_name();
            let author = ChangeAuthor {
                by: settings.by.as_deref().unwrap_or(&user),
                reason: settings.reason.as_deref().or(self.reason.as_deref()),
                is_operator: false,
            };
            for adoption in plan.members.values().filter_map(|one| one.adopts) {
                calendars::send_to_lasting(context, adoption.run, &plan.calendars, author).await?;
            }
        }
        let options = StartOptions {
            shown: self.text(context, None),
            digest: Some(self.digest()),
            approvals: self.approvals,
            reason: settings.reason.or(self.reason),
            replica: settings.replica,
            by: settings.by,
            file: Some(self.file),
            known_runs: Some(self.known_runs),
        };
        match self.work {
            ProposedWork::One { starter, mut prepared } => {
                prepared.plan.warnings.extend(self.warnings);
                starter.start(&prepared, options).await
            }
            ProposedWork::Fleet(mut plan) => {
                plan.input.other_warnings = self.warnings;
                plan.start(context, options).await
            }
        }
    }
}
