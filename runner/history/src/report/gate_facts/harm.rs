//! What the run's work so far has broken, and what others have done to it.

use windlass_activities::text::list::entries;

use super::GateFact;
use crate::report::worse::WORSE;
use crate::run::model::RunModel;

/// So many of each kind leave the question on the screen. `status` has all.
const SHOWN: usize = 3;

pub(super) fn facts(run: &RunModel) -> Vec<GateFact> {
    let worse = worse_lines(run).into_iter();
    let worse = worse.map(|line| GateFact::new("worse", line).seen_at(run.worse.reported_at));
    let others = run.interference.iter();
    let others: Vec<String> = others.map(|it| it.line(&run.view.state)).collect();
    let others = entries(&others, SHOWN).into_iter();
    let others = others.map(|line| GateFact::new("others", format!("interference: {line}")));
    worse.chain(others).map(|it| it.warning(true)).collect()
}

/// The same for a gate's notification, with a space before it. Interference has one of its own.
pub fn harm_in_brief(run: &RunModel) -> String {
    match &worse_lines(run)[..] {
        [] => String::new(),
        [only] => format!(" (! {WORSE}: {only})"),
        [first, ..] => format!(" (! {WORSE}: {first}; and more)"),
    }
}

/// The texts of these facts, by which a view sees that there is a new one.
pub fn harm_lines(run: &RunModel) -> Vec<String> {
    facts(run).into_iter().map(|it| it.text).collect()
}

fn worse_lines(run: &RunModel) -> Vec<String> {
    let worse = &run.worse.now;
    let young = worse.suspects.iter();
    let young: Vec<String> = young.map(|it| format!("{it}; it may recover")).collect();
    [entries(&worse.lines(), SHOWN), entries(&young, SHOWN)].concat()
}

/// What the completed runs of a fleet have found.
pub(super) fn of_fleet(run: &RunModel) -> Vec<GateFact> {
    let members = run.fleet.iter().flat_map(|it| &it.progress.members);
    let all = members.filter_map(|it| Some(format!("{}: {}", it.name, it.worse.as_ref()?)));
    let all = entries(&all.collect::<Vec<_>>(), SHOWN).into_iter();
    all.map(|line| GateFact::new("worse", line).warning(true)).collect()
}
