//! Which gates were asked in a run, and from when each counts as approved.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use crate::ledger::{Entry, Fact, Line, Rule, Word};

pub(crate) struct Gates<'a> {
    starter: &'a str,
    rule: Option<&'a Rule>,
    questions: Vec<Question<'a>>,
}

/// One opening of a gate.
struct Question<'a> {
    gate: &'a str,
    text: &'a str,
    opened: DateTime<Utc>,
    approvers: BTreeSet<&'a str>,
    /// An approval in advance counts from the moment that the run reaches the gate.
    approved: Option<DateTime<Utc>>,
    is_rejected: bool,
    /// Whether a person has withdrawn an approval of it, or of the opening before it.
    is_withdrawn: bool,
    /// Since when it no longer counts, so that the approval before it stands again.
    void_since: Option<DateTime<Utc>>,
}

impl Question<'_> {
    fn is_void(&self, at: DateTime<Utc>) -> bool {
        self.void_since.is_some_and(|since| since <= at)
    }

    fn names(&self, name: &str) -> bool {
        let mut words = self.text.split([' ', ',', '?', ';', '\n']);
        words.any(|word| word.trim_end_matches('.') == name)
    }
}

struct InAdvance<'a> {
    gate: &'a str,
    who: &'a str,
    at: DateTime<Utc>,
}

/// Either answer to these gates lets the run go on, and they can close without one.
pub(crate) fn only_informs(gate: &str) -> bool {
    gate.starts_with("deadline-") || gate.starts_with("despite-") || gate.starts_with("overrun-")
}

impl<'a> Gates<'a> {
    pub(crate) fn of(entries: &'a [Entry], starter: &'a str, rule: Option<&'a Rule>) -> Self {
        let mut gates = Self { starter, rule, questions: Vec::new() };
        let mut in_advance: Vec<InAdvance<'_>> = Vec::new();
        for entry in entries {
            let at = entry.when.at;
            match &entry.line {
                // A run that has lost the end of its history asks an open question again.
                Line::Seen(Fact::Asked { gate, .. })
                    if !only_informs(gate) && gates.open(gate).is_some() => {}
                Line::Seen(Fact::Asked { gate, text }) => {
                    gates.ask(gate, text, at);
                    // A word of this very instant may be meant for the gate's next opening.
                    in_advance.retain(|one| {
                        one.gate != gate || (!gates.approve(gate, one.who, at) && one.at == at)
                    });
                }
                Line::Said { who, word: Word::Approve(gate) } => {
                    if !gates.approve(gate, who, at) {
                        in_advance.push(InAdvance { gate, who, at });
                    }
                }
                Line::Said { word: Word::Reject(gate), .. } => {
                    if let Some(question) = gates.open(gate) {
                        question.is_rejected = true;
                    }
                }
                Line::Said { word: Word::Withdraw(gate), .. } => {
                    in_advance.retain(|one| one.gate != gate);
                    gates.withdraw(gate, at);
                }
                Line::Seen(Fact::Closed { gate }) => gates.close(gate, at),
                Line::Said { .. } | Line::Seen(_) => {}
            }
        }
        gates
    }

    fn ask(&mut self, gate: &'a str, text: &'a str, opened: DateTime<Utc>) {
        self.questions.push(Question {
            gate,
            text,
            opened,
            approvers: BTreeSet::new(),
            approved: None,
            is_rejected: false,
            is_withdrawn: false,
            void_since: None,
        });
    }

    fn withdraw(&mut self, gate: &'a str, at: DateTime<Utc>) {
        if let Some(question) = self.open(gate) {
            question.approvers.clear();
        } else if let Some(text) = self.latest(gate, at).map(|passed| passed.text) {
            self.ask(gate, text, at);
        }
        if let Some(question) = self.open(gate) {
            question.is_withdrawn = true;
        }
    }

    /// A pool's gate opens again for another target, and the run may close it once the pool has
    /// left that target. No other question goes away without an answer.
    fn close(&mut self, gate: &str, at: DateTime<Utc>) {
        let mut earlier = self.questions.iter();
        let was_approved = earlier.any(|one| one.gate == gate && one.approved.is_some());
        if gate.starts_with("release-pool-")
            && was_approved
            && let Some(question) = self.open(gate).filter(|it| !it.is_withdrawn)
        {
            question.void_since = Some(at);
        }
    }

    /// Whether the gate has asked for this target since its last approval, and got no answer.
    pub(crate) fn has_left_unanswered(&self, gate: &str, target: &str, at: DateTime<Utc>) -> bool {
        let approved = self.approved_at(gate, at);
        self.questions.iter().any(|question| {
            question.gate == gate
                && question.is_void(at)
                && approved <= Some(question.opened)
                && question.names(target)
        })
    }

    fn open(&mut self, gate: &str) -> Option<&mut Question<'a>> {
        let mut all = self.questions.iter_mut();
        let latest = all.rfind(|one| one.gate == gate && one.void_since.is_none())?;
        (latest.approved.is_none() && !latest.is_rejected).then_some(latest)
    }

    /// False unless the gate is open.
    fn approve(&mut self, gate: &str, who: &'a str, at: DateTime<Utc>) -> bool {
        let Self { starter, rule, .. } = *self;
        let Some(question) = self.open(gate) else {
            return false;
        };
        question.approvers.insert(who);
        if are_enough(&question.approvers, starter, rule) {
            question.approved = Some(at);
        }
        true
    }

    /// The gate among these that was approved last before `at`, and has not opened again since.
    pub(crate) fn approval(&self, gates: &[String], at: DateTime<Utc>) -> Option<&'a str> {
        let latest = gates.iter().filter_map(|gate| self.latest(gate, at));
        latest
            .filter(|question| question.approved.is_some_and(|approved| approved <= at))
            .max_by_key(|question| question.approved)
            .map(|question| question.gate)
    }

    /// When a gate was last approved, unless it has opened again since.
    pub(crate) fn approved_at(&self, gate: &str, at: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let approved = self.latest(gate, at)?.approved?;
        (approved <= at).then_some(approved)
    }

    /// Each approval, by its gate.
    pub(crate) fn approvals(&self) -> impl Iterator<Item = (&'a str, DateTime<Utc>)> {
        self.questions.iter().filter_map(|question| Some((question.gate, question.approved?)))
    }

    /// When the gate opened last.
    pub(crate) fn asked_at(&self, gate: &str, at: DateTime<Utc>) -> Option<DateTime<Utc>> {
        self.latest(gate, at).map(|question| question.opened)
    }

    /// Whether a gate has opened, and has not been approved yet.
    pub(crate) fn is_waiting_at(&self, gate: &str, at: DateTime<Utc>) -> bool {
        self.latest(gate, at).is_some() && self.approved_at(gate, at).is_none()
    }

    fn latest(&self, gate: &str, at: DateTime<Utc>) -> Option<&Question<'a>> {
        let mut all = self.questions.iter();
        all.rfind(|question| {
            question.gate == gate && question.opened <= at && !question.is_void(at)
        })
    }

    /// The gate with this prefix that opened last in a period.
    pub(crate) fn latest_with(
        &self,
        prefix: &str,
        since: DateTime<Utc>,
        at: DateTime<Utc>,
    ) -> Option<&'a str> {
        let latest = self.questions.iter().rfind(|question| {
            question.gate.starts_with(prefix) && (since..=at).contains(&question.opened)
        });
        latest.map(|question| question.gate)
    }

    /// The first gate with this prefix whose text names the node.
    pub(crate) fn that_names(&self, prefix: &str, node: &str) -> Option<&'a str> {
        let mut all = self.questions.iter();
        let found = all.find(|question| question.gate.starts_with(prefix) && question.names(node));
        found.map(|question| question.gate)
    }

    /// Fails if a gate is open or rejected.
    pub(crate) fn all_are_approved(&self, at: DateTime<Utc>) -> Result<(), String> {
        let unanswered = self.questions.iter().find(|question| {
            !only_informs(question.gate)
                && question.opened < at
                && !question.is_void(at)
                && question.approved.is_none_or(|approved| at < approved)
        });
        match unanswered {
            Some(Question { gate, .. }) => Err(format!("began while {gate} was open or rejected")),
            None => Ok(()),
        }
    }

    /// The gate, if it is approved at this time.
    pub(crate) fn require(&self, gates: &[String], at: DateTime<Utc>) -> Result<&'a str, String> {
        self.approval(gates, at).ok_or_else(|| format!("lacks the approval of {}", gates[0]))
    }
}

pub(crate) fn are_enough(approvers: &BTreeSet<&str>, starter: &str, rule: Option<&Rule>) -> bool {
    let Some(rule) = rule else {
        return !approvers.is_empty();
    };
    let counts = |who: &&&str| !(rule.excludes_starter && **who == starter);
    approvers.iter().filter(counts).count() >= rule.approvers
}
