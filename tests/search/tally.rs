//! What the judge has let pass although no person allowed it. An excuse that applies often can hide
//! a fault.

use std::fmt;

use windlass_judge::{Excuse, Verdict};

#[derive(Default)]
pub(super) struct Tally {
    excuses: Vec<Excuse>,
    overruns: usize,
}

impl Tally {
    pub(super) fn count(&mut self, verdict: &Verdict) {
        let excuses = verdict.excused.iter().map(|it| it.excuse);
        self.excuses.extend(excuses);
        self.overruns += verdict.overruns.len();
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.excuses.extend(&other.excuses);
        self.overruns += other.overruns;
    }

    pub(super) fn of(&self, excuse: Excuse) -> usize {
        self.excuses.iter().filter(|it| **it == excuse).count()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for excuse in Excuse::ALL {
            writeln!(f, "{:>6} excused as {excuse:?}: {excuse}", self.of(excuse))?;
        }
        write!(f, "{:>6} rollouts overran their window", self.overruns)
    }
}

#[test]
fn every_excuse_has_a_line_and_the_overruns_have_the_last() {
    let excused = windlass_judge::Excused { what: "a drain".to_owned(), excuse: Excuse::Reported };
    let mut story = Tally::default();
    story.count(&Verdict {
        excused: vec![excused; 2],
        overruns: vec!["a reboot".to_owned()],
        ..Verdict::default()
    });
    let mut all = Tally::default();
    all.add(&story);
    all.add(&story);
    let text = all.to_string();
    assert!(text.contains(" 4 excused as Reported"), "{text}");
    assert!(text.contains(" 0 excused as UnderWay"), "{text}");
    assert!(text.ends_with(" 2 rollouts overran their window"), "{text}");
}
