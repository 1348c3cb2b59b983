//! What the judge finds.

use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The first violation in each pool, for each reason, with the number of the others.
    pub violations: Vec<String>,
    /// What went on after its window: the first of each rollout, with the number of the others.
    pub overruns: Vec<String>,
    /// Each disruption that no person allowed, but that is not held against the run.
    pub excused: Vec<Excused>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excused {
    pub what: String,
    pub excuse: Excuse,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excuse {
    ScriptedFault,
    /// A health check deleted the machine of a node that a scripted fault had killed.
    DeadNode,
    /// The cluster accepted an update late, and no worker could withdraw the request.
    LateAcceptance,
    /// The run reported that a change which it relies on was gone.
    Reported,
    /// OLM or an operator did it, by a policy that the cluster already had.
    Automatic,
    /// Its rollout began before the run.
    Earlier,
    /// Its step may have passed the check when a person said stop.
    UnderWay,
    /// Another field manager wrote it.
    OtherClient,
}

impl Excuse {
    pub const ALL: [Self; 8] = [
        Self::ScriptedFault,
        Self::DeadNode,
        Self::LateAcceptance,
        Self::Reported,
        Self::Automatic,
        Self::Earlier,
        Self::UnderWay,
        Self::OtherClient,
    ];
}

impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ScriptedFault => "a scripted fault caused it",
            Self::DeadNode => "the node was dead",
            Self::LateAcceptance => "no runner could withdraw its request",
            Self::Reported => "the run reported that its pause was gone",
            Self::Automatic => "the cluster does that by itself",
            Self::Earlier => "its rollout began before the run",
            Self::UnderWay => "its step was under way when a person stopped it",
            Self::OtherClient => "another client did it",
        })
    }
}

impl fmt::Display for Excused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, self.excuse)
    }
}

/// Why something is no violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pass {
    Allowed,
    /// It belongs to this rollout, which began in a window.
    Overrun(String),
    Excused(Excuse),
}

/// An error is the end of a sentence that says what is lacking.
pub(crate) type Ruling = Result<Pass, String>;

impl Pass {
    /// The one that has more to say.
    pub(crate) fn and(self, other: Self) -> Self {
        match (&self, &other) {
            (Self::Allowed, _) | (Self::Overrun(_), Self::Excused(_)) => other,
            (Self::Overrun(_) | Self::Excused(_), _) => self,
        }
    }
}

/// Collects rulings.
#[derive(Default)]
pub(crate) struct Findings {
    violations: Groups,
    overruns: Groups,
    excused: Vec<Excused>,
}

impl Findings {
    /// Violations of one `group` share a line if they have the same reason.
    pub(crate) fn add(&mut self, what: &dyn fmt::Display, group: &str, ruling: &Ruling) {
        match ruling {
            Ok(Pass::Allowed) => {}
            Ok(Pass::Overrun(rollout)) => {
                let line = format!("{what} began after its window had closed");
                self.overruns.add(rollout.clone(), line);
            }
            Ok(Pass::Excused(excuse)) => {
                self.excused.push(Excused { what: what.to_string(), excuse: *excuse });
            }
            Err(why) => self.violations.add(format!("{group} {why}"), format!("{what} {why}")),
        }
    }

    pub(crate) fn verdict(self) -> Verdict {
        Verdict {
            violations: self.violations.lines(),
            overruns: self.overruns.lines(),
            excused: self.excused,
        }
    }
}

/// For each key, the first line and the number of later ones.
#[derive(Default)]
struct Groups(Vec<(String, String, usize)>);

impl Groups {
    fn add(&mut self, key: String, line: String) {
        match self.0.iter_mut().find(|(known, ..)| *known == key) {
            Some((.., more)) => *more += 1,
            None => self.0.push((key, line, 0)),
        }
    }

    fn lines(self) -> Vec<String> {
        let lines = self.0.into_iter().map(|(_, line, more)| match more {
            0 => line,
            _ => format!("{line} (and {more} more)"),
        });
        lines.collect()
    }
}
