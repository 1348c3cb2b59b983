//! The commands that windlass suggests for a run. Only an [`Adviser`](super::adviser::Adviser) prints
//! them.

use windlass_cluster::shell::quote;
use windlass_engine::{CommandId, RunId};

use crate::report::run_option::OptionPurpose;
use crate::run::replica::GIVE_UP_REPLICA;

/// Several are spelled `windlass resume`, which does whatever a run needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Suggestion<'a> {
    Status,
    Explain,
    ExplainOther(RunId),
    History,
    NodeHistory,
    FollowHistory,
    Leftovers,
    LiftFreeze(&'a str),
    Pause,
    Cancel,
    CancelAndResume,
    Abandon,
    Approve {
        gate: &'a str,
        digest: Option<&'a str>,
    },
    Reject(&'a str),
    Unpause,
    UnpauseAndResume,
    Resume,
    ResumeNow,
    /// Closes a pool or starts a VM, and lifts no pause.
    MakeSafe,
    Recover,
    GiveUpReplica,
    RetryStep(CommandId),
    SkipStep(CommandId),
    MarkDone {
        step: CommandId,
        needs_result: bool,
    },
    SetTimeout(CommandId, &'a str),
    RetryCluster(&'a str),
    SkipCluster(&'a str),
    /// Gets back what this journal has lost of its own run.
    CatchUp,
    CloseCopy,
    /// Asks at the terminal whether to adopt the run.
    TakeOver,
    Adopt {
        from: &'a str,
        needs_new_journal: bool,
    },
    /// Plans what an overtaken run has left to do.
    StartRest,
    /// Finishes the work after the run's end. A workflow or a plan has spelled it.
    FollowUp(&'a str),
}

impl Suggestion<'_> {
    /// Without the options that [`Hints`](super::hints::Hints) add.
    pub(super) fn command(self, run: RunId) -> String {
        let plain = |verb: &str| format!("windlass {verb} {run:#}");
        let with_reason = |verb: &str, rest: &str| format!("{}{rest} --reason '…'", plain(verb));
        let naming = |verb: &str, name: &str| with_reason(verb, &format!(" {}", quote(name)));
        match self {
            Self::Status => plain("status"),
            Self::Explain => plain("explain"),
            Self::ExplainOther(other) => Self::Explain.command(other),
            Self::History => plain("history"),
            Self::NodeHistory => plain("history") + " --nodes",
            Self::FollowHistory => plain("history") + " --follow",
            Self::Leftovers => "windlass leftovers".to_owned(),
            Self::LiftFreeze(id) => format!("windlass freeze --lift {}", quote(id)),
            Self::Pause => with_reason("pause", ""),
            Self::Cancel => plain("cancel"),
            Self::CancelAndResume => format!("{} && {}", plain("cancel"), plain("resume")),
            Self::Abandon => with_reason("cancel", " --abandon"),
            Self::Approve { gate, digest } => {
                let digest = digest.map(|it| format!(" --digest {it}"));
                let rest = format!(" {}{}", quote(gate), digest.unwrap_or_default());
                with_reason("approve", &rest)
            }
            Self::Reject(gate) => naming("reject", gate),
            Self::Unpause => plain("unpause"),
            Self::UnpauseAndResume => format!("{} && {}", plain("unpause"), plain("resume")),
            Self::Resume | Self::MakeSafe | Self::CatchUp | Self::CloseCopy | Self::TakeOver => {
                plain("resume")
            }
            Self::ResumeNow => with_reason("resume", " --now"),
            Self::Recover => plain("recover"),
            Self::GiveUpReplica => GIVE_UP_REPLICA.to_owned(),
            Self::RetryStep(step) => with_reason("retry", &format!(" {}", step.0)),
            Self::SkipStep(step) => with_reason("skip", &format!(" {}", step.0)),
            Self::MarkDone { step, needs_result } => {
                let result = if needs_result { " --result '{…}'" } else { "" };
                with_reason("mark-done", &format!(" {} --evidence '…'{result}", step.0))
            }
            Self::SetTimeout(step, limit) => {
                with_reason("set-timeout", &format!(" {} {limit}", step.0))
            }
            Self::RetryCluster(name) => naming("retry", name),
            Self::SkipCluster(name) => naming("skip", name),
            Self::Adopt { from, needs_new_journal } => {
                let journal = if needs_new_journal { " --journal NEW" } else { "" };
                let from = quote(from);
                format!("windlass adopt --from {from}{journal} --reason '…'")
            }
            Self::StartRest => format!("windlass start --rest-of {run:#}"),
            Self::FollowUp(command) => command.to_owned(),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the page picks out a few")]
    pub(super) const fn purpose(self) -> OptionPurpose {
        match self {
            Self::Approve { .. } => OptionPurpose::Approve,
            Self::Resume | Self::ResumeNow => OptionPurpose::Resume,
            Self::RetryStep(step) => OptionPurpose::RetryStep(step),
            Self::RetryCluster(_) => OptionPurpose::RetryCluster,
            Self::StartRest => OptionPurpose::StartRest,
            _ => OptionPurpose::Other,
        }
    }
}
