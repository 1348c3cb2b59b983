//! What a cancel, a rejection or a pause leaves on the cluster.

use windlass_activities::meaning::ReleaseStage;
use windlass_workflows::fate::Fate;
use windlass_workflows::{UPDATE_REQUEST, is_guard, is_health_check_pause, paused_pool};

use crate::report::adviser::Adviser;
use crate::report::change;
use crate::report::format::count;
use crate::report::progress::is_update;
use crate::report::suggestion::Suggestion;
use crate::report::unfinished::{after_the_end, describe, with_host_options};
use crate::run::cards::release_move;
use crate::run::model::RunModel;
use crate::run::unfinished::{Course, Unfinished, are_egress_ips_down};

/// More changes than this are counted.
const LISTED: usize = 4;

const EGRESS_IPS_DOWN: &str = "Egress IPs are down until the network is switched.";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// A cancel or a rejection.
    End,
    Pause,
    /// An end that reverts nothing.
    Abandon,
}

#[derive(Default)]
pub struct Aftermath {
    /// What must be finished and would not be. A person is asked first.
    pub warnings: Vec<String>,
    /// What else stays.
    pub notes: Vec<String>,
}

impl Aftermath {
    pub fn of(run: &RunModel, stop: Stop) -> Self {
        if run.view.state.ended.is_some() {
            return Self::default();
        }
        let unfinished = Unfinished::of(run).into_iter();
        let warnings = unfinished.filter_map(|one| warning(run, one, stop));
        let warnings = warnings.chain(egress_warning(run, stop));
        let notes = match stop {
            Stop::End => left_at_the_end(run),
            Stop::Pause => left_in_a_pause(run),
            // The command lists every change afterwards.
            Stop::Abandon => Vec::new(),
        };
        Self {
            warnings: warnings.map(|it| run.hints.complete(&it)).collect(),
            notes: notes.iter().map(|it| run.hints.complete(it)).collect(),
        }
    }
}

fn warning(run: &RunModel, one: Unfinished<'_>, stop: Stop) -> Option<String> {
    let adviser = Adviser::of(run);
    let what = describe(run, one);
    match (one.course, stop) {
        (Course::EndsByItself, Stop::End | Stop::Pause) => None,
        (Course::EndedByRunner, Stop::End | Stop::Pause) | (Course::UndoneAtTheEnd, Stop::End) => {
            let next = adviser.next(Suggestion::MakeSafe);
            (!run.is_driven).then(|| format!("{what} It stays so until: {next}"))
        }
        (Course::Lasts, Stop::End) | (_, Stop::Abandon) => Some(format!(
            "{what} Ending the run neither undoes nor finishes that. To finish it afterwards: {}",
            after_the_end(run, one)
        )),
        (Course::Lasts, Stop::Pause) if one.is_finished_in_pause(run) => {
            let what = format!(
                "{what} No runner is active, and only `windlass serve` ends that for a paused run."
            );
            (!run.is_driven).then(|| prolonged(run, &what))
        }
        (Course::UndoneAtTheEnd | Course::Lasts, Stop::Pause) => Some(prolonged(run, &what)),
    }
}

fn prolonged(run: &RunModel, what: &str) -> String {
    let unpause = Adviser::of(run).once_paused().next(Suggestion::Unpause);
    format!("{what} A pause prolongs that, until: {unpause}")
}

/// Whether egress IPs are down for a switch that neither the run nor anyone else has made.
fn awaits_switch(run: &RunModel) -> bool {
    are_egress_ips_down(&run.view) && !run.has_foreign_outage
}

/// No stop holds the preparation, but each holds the switch, which starts an outage.
fn egress_warning(run: &RunModel, stop: Stop) -> Option<String> {
    let state = &run.view.state;
    awaits_switch(run).then(|| match stop {
        Stop::Pause => prolonged(run, EGRESS_IPS_DOWN),
        Stop::End | Stop::Abandon => {
            let adopt = format!("windlass adopt-procedure {}", state.workflow);
            let adopt = with_host_options(&adopt, &state.input);
            format!("{EGRESS_IPS_DOWN} To switch after the run has ended: {adopt}")
        }
    })
}

/// The same for a freeze.
pub fn egress_warning_of_freeze(run: &RunModel) -> Option<String> {
    awaits_switch(run).then(|| format!("{EGRESS_IPS_DOWN} A freeze prolongs that."))
}

/// Says what must be finished and goes on under a freeze, or else under a pause.
pub fn work_that_goes_on(run: &RunModel, is_freeze: bool) -> Option<String> {
    let state = &run.view.state;
    let is_waiting = state.parked.is_some() || state.open_gates().next().is_some();
    // Without a runner, a pause holds until it is lifted. A freeze holds no `resume`.
    if state.cancelling || !is_freeze && (!run.is_driven || is_waiting) {
        return None;
    }
    Unfinished::of(run).into_iter().find_map(|one| {
        let is_undoable = one.course == Course::UndoneAtTheEnd;
        let how = if one.is_finished_in_pause(run) || is_undoable && is_freeze {
            "The run first finishes that, and only then stops."
        } else if is_undoable {
            "The run goes on, up to the step that can't be undone."
        } else {
            return None;
        };
        Some(format!("{} {how}", describe(run, one)))
    })
}

/// What the cluster still does after a pause or a cancel. Only an update's runner can stop a pool.
pub fn what_goes_on(run: &RunModel) -> &'static str {
    if !is_update(run) || !run.is_driven {
        "what the cluster has started goes on"
    } else if run
        .view
        .current()
        .filter_map(release_move)
        .any(|it| it.stage != ReleaseStage::Withdrawn)
    {
        "an accepted update of the control plane goes on"
    } else {
        "nodes that have started will finish"
    }
}

fn left_at_the_end(run: &RunModel) -> Vec<String> {
    let mut notes = Vec::new();
    let mut pools = Vec::new();
    for (key, held) in &run.view.state.held {
        if key == UPDATE_REQUEST {
            if !change::is_accepted(run, key) {
                let note = "the update is withdrawn only if the cluster has not accepted it yet";
                notes.push(note.to_owned());
            }
        } else if is_guard(key) {
            notes.push("the clean-up deletes the admission policies".to_owned());
        } else if Fate::of(key) == Fate::Stays {
            notes.push(format!("not reverted: {}", change::headline(held)));
        }
        pools.extend(paused_pool(key));
    }
    if !pools.is_empty() {
        notes.push(format!(
            "left paused if their nodes would reboot: {} ({})",
            count(pools.len(), "pool"),
            some_of(&pools)
        ));
    }
    if run.view.state.held.keys().any(|key| is_health_check_pause(key)) {
        notes.push("left paused if nodes may still reboot: the health checks".to_owned());
    }
    notes
}

fn left_in_a_pause(run: &RunModel) -> Vec<String> {
    // That work changes what is on record, so a list would be outdated.
    if let Some(work) = work_that_goes_on(run, false) {
        return vec![work];
    }
    let held = &run.view.state.held;
    let mut notes = Vec::new();
    for (key, change) in held {
        match Fate::of(key) {
            Fate::Reverted | Fate::Stays
                if notes.len() < LISTED && !change::is_accepted(run, key) =>
            {
                let how = if is_health_check_pause(key) {
                    "until a runner brings the run to rest"
                } else {
                    "left in place"
                };
                notes.push(format!("{how}: {}", change::headline(change)));
            }
            Fate::Reverted | Fate::Stays | Fate::MustBeFinished(_) => {}
        }
    }
    if held.len() > notes.len() && notes.len() == LISTED {
        notes.push(format!(
            "`{}` lists all {}",
            Adviser::of(run).next(Suggestion::Status),
            count(held.len(), "change")
        ));
    }
    notes
}

fn some_of(names: &[&str]) -> String {
    if names.len() > LISTED {
        format!("{}, …", names[..LISTED].join(", "))
    } else {
        names.join(", ")
    }
}
