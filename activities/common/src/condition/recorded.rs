//! The words of a wait's findings that code reads back.
//!
//! Journals, bug reports and the progress of other runners hold a finding only as text. So these
//! words must stay readable; the rest of a finding may be reworded.

use std::fmt;

/// The kinds of object that code tells apart in the subject of a finding.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubjectKind {
    Node,
    Pool,
    Operator,
    Machine,
}

impl SubjectKind {
    /// `node worker-0`.
    pub fn named(self, name: impl fmt::Display) -> String {
        format!("{} {name}", self.word())
    }

    /// The inverse of [`Self::named`].
    pub fn read(subject: &str) -> Option<(Self, &str)> {
        let all = [Self::Node, Self::Pool, Self::Operator, Self::Machine];
        all.into_iter().find_map(|kind| Some((kind, kind.name_in(subject)?)))
    }

    /// `None` for a subject of another kind.
    pub fn name_in(self, subject: &str) -> Option<&str> {
        subject.strip_prefix(self.word())?.strip_prefix(' ')
    }

    pub fn is_kind_of(self, subject: &str) -> bool {
        self.name_in(subject).is_some()
    }

    fn word(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Pool => "pool",
            Self::Operator => "operator",
            Self::Machine => "machine",
        }
    }
}

pub const API_SERVER: &str = "the API server";
pub const LOGIN: &str = "the login";
pub const UPDATE: &str = "the update";
pub const UPDATE_LIST: &str = "the list of updates";
pub const SIGNING_REQUEST: &str = "signing request";

/// What a finding says first about its subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Symptom {
    NoDrain,
    NotBack,
    Cordoned,
    ConfigFailed,
    Progressing,
    Degraded,
    Unavailable,
    /// Of the update of the control plane.
    InProgress,
    NoAnswer,
    /// Of several nodes.
    Queued,
}

impl Symptom {
    pub const fn words(self) -> &'static str {
        match self {
            Self::NoDrain => "does not drain",
            Self::NotBack => "has not come back",
            Self::Cordoned => "is cordoned",
            Self::ConfigFailed => "cannot apply its configuration",
            Self::Progressing => "is progressing",
            Self::Degraded => "is degraded",
            Self::Unavailable => "is not available",
            Self::InProgress => "is under way",
            Self::NoAnswer => "does not answer",
            Self::Queued => "wait for their turn",
        }
    }

    /// `is degraded: CAUSE`.
    pub fn because(self, cause: impl fmt::Display) -> String {
        format!("{self}: {cause}")
    }

    /// `what` is the text that follows the subject.
    pub fn is_in(self, what: &str) -> bool {
        what.starts_with(self.words())
    }

    /// The inverse of [`Self::because`].
    pub fn cause_in(self, what: &str) -> Option<&str> {
        what.strip_prefix(self.words())?.strip_prefix(": ")
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

/// The reason that the cluster gave for refusing a release, as it stands in the error.
pub fn refusal_reason(reason: &str) -> String {
    format!("({reason})")
}

/// Follows a command that is meant for a hosted cluster, and not for its management cluster.
pub const FOR_GUEST: &str = "# in the hosted cluster";

/// Starts an error that a hosted cluster gave. Its `oc` commands are meant for that cluster.
pub const IN_GUEST: &str = "in hosted cluster ";

/// Separates the findings in the text of a verdict.
pub const BETWEEN_FINDINGS: &str = "; ";

const HELD_UP: &str = "held up for ";

/// A line of a finished wait's evidence that explains a delay.
pub fn delay(length: &str, finding: &str) -> String {
    format!("{HELD_UP}{length}: {finding}")
}

/// The lines of a wait's evidence that explain its delays.
pub fn delays_in(evidence: &str) -> impl Iterator<Item = &str> {
    evidence.lines().filter(|line| line.starts_with(HELD_UP))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_as_released() {
        assert_eq!(refusal_reason("LoadPayload"), "(LoadPayload)");
        assert_eq!(FOR_GUEST, "# in the hosted cluster");
        assert_eq!(IN_GUEST, "in hosted cluster ");
        assert_eq!(BETWEEN_FINDINGS, "; ");
    }

    #[test]
    fn subjects_are_read_as_released() {
        for (kind, released) in [
            (SubjectKind::Node, "node a"),
            (SubjectKind::Pool, "pool a"),
            (SubjectKind::Operator, "operator a"),
            (SubjectKind::Machine, "machine a"),
        ] {
            assert_eq!(kind.named("a"), released);
            assert_eq!(SubjectKind::read(released), Some((kind, "a")));
        }
        assert_eq!(SubjectKind::read("nodes a, b"), None);
        assert_eq!([API_SERVER, LOGIN, UPDATE], ["the API server", "the login", "the update"]);
    }

    #[test]
    fn symptoms_are_read_as_released() {
        for (symptom, released) in [
            (Symptom::NoDrain, "does not drain: why"),
            (Symptom::NotBack, "has not come back: why"),
            (Symptom::Cordoned, "is cordoned: why"),
            (Symptom::ConfigFailed, "cannot apply its configuration: why"),
            (Symptom::Progressing, "is progressing: why"),
            (Symptom::Degraded, "is degraded: why"),
            (Symptom::Unavailable, "is not available: why"),
            (Symptom::InProgress, "is under way: why"),
            (Symptom::NoAnswer, "does not answer: why"),
            (Symptom::Queued, "wait for their turn: why"),
        ] {
            assert_eq!(symptom.because("why"), released);
            assert!(symptom.is_in(released));
            assert_eq!(symptom.cause_in(released), Some("why"));
        }
    }

    #[test]
    fn delays_are_read_as_released() {
        let evidence = format!("done\n{}", delay("5 min", "why"));
        assert!(delays_in(&evidence).eq(["held up for 5 min: why"]));
    }
}
