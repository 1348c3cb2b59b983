//! What a start allows without another question. It stands right above the first prompt.

use windlass_engine::Timestamp;
use windlass_history::local_time;
use windlass_history::report::format;
use windlass_runner::PreparedRun;
use windlass_workflows::PlannedStep;
use windlass_workflows::fleet::wave_gate;
use windlass_workflows::plan::Commitment;

use crate::fleet::FleetPlan;

/// More lines would push the first one off the screen.
const LISTED: usize = 8;

/// Changes that a short plan folds, but that others on the cluster will notice.
const NOTICEABLE: [(&[&str], &str); 7] = [
    (&["pin-images"], "pulls images"),
    (&["set-channel", "set-hosted-channel"], "sets the channel"),
    (&["pause-pool", "hold-node-pool"], "pauses pools"),
    (&["pause-health-check", "pause-node-health-check"], "pauses health checks"),
    (&["hold-operator"], "holds operators"),
    (&["silence-alerts"], "silences alerts"),
    (&["guard-pools"], "adds admission policies"),
];

/// The sentences for one cluster, with these gates approved in advance.
pub fn of_run(prepared: &PreparedRun, approved: &[String]) -> Vec<String> {
    let steps = &prepared.plan.steps;
    let mut text = Vec::new();
    match unasked(prepared, approved).as_slice() {
        [] => text.push("This changes nothing before its first question.".to_owned()),
        [first, others @ ..] => {
            let when = beginning(prepared, first);
            let does = &first.does;
            text.push(format!("This {does} {when}, without another question."));
            let timed = |one: &&Commitment| {
                format!("{}{}", one.does, about(steps[one.first_step].expected_at))
            };
            add_others(&mut text, &others.iter().map(timed).collect::<Vec<_>>());
        }
    }
    text.extend(on_the_way(prepared, approved));
    match first_question(steps, approved).map(|index| &steps[index]) {
        Some(gate) => text.push(format!(
            "The next question is gate {}{}.",
            gate.gate.as_deref().unwrap_or_default(),
            about(gate.expected_at)
        )),
        None => text.push("No gate will ask, unless the run finds something new.".to_owned()),
    }
    text
}

/// The same for a fleet. `approved` has the gates of its clusters, and its own.
pub fn of_fleet(plan: &FleetPlan, approved: &[String]) -> Vec<String> {
    let mut asking = plan.input.gated_waves();
    let asking = asking.find(|wave| !approved.contains(&wave_gate(&wave.name)));
    let is_unasked = |wave: &str| asking.is_none_or(|asking| asking.name != wave);
    let members = plan.input.members();
    let members = members.take_while(|(wave, _)| is_unasked(&wave.name));
    let mut start = None;
    let mut counts: Vec<(&str, usize)> = Vec::new();
    for (index, (_, member)) in members.enumerate() {
        let prepared = &plan.members[&member.id].prepared;
        for one in unasked(prepared, approved) {
            start.get_or_insert_with(|| {
                let when = match index {
                    0 => beginning(prepared, one),
                    _ => "at its turn".to_owned(),
                };
                format!("{} {when}", member.name)
            });
            match counts.iter_mut().find(|(does, _)| *does == one.does) {
                Some((_, count)) => *count += 1,
                None => counts.push((&one.does, 1)),
            }
        }
    }
    let on_clusters =
        |(does, count): &(&str, usize)| format!("{does} on {}", format::count(*count, "cluster"));
    let lines: Vec<String> = counts.iter().map(on_clusters).collect();
    let mut text = Vec::new();
    match start.zip(lines.split_first()) {
        Some((start, (first, others))) => {
            text.push(format!("This {first} without another question, starting with {start}."));
            add_others(&mut text, others);
        }
        None => text.push("This changes nothing before its first question.".to_owned()),
    }
    let mut gates = plan.gates();
    gates.retain(|gate| !approved.contains(gate));
    if gates.is_empty() {
        text.push("No gate will ask, unless a run finds something new.".to_owned());
    } else {
        text.push(format!("These gates will ask: {}.", gates.join(", ")));
    }
    text
}

/// Each once, in the order of the plan.
fn unasked<'a>(prepared: &'a PreparedRun, approved: &[String]) -> Vec<&'a Commitment> {
    let steps = &prepared.plan.steps;
    let end = first_question(steps, approved).unwrap_or(steps.len());
    let mut found: Vec<&Commitment> = Vec::new();
    for one in &prepared.outline.commitments {
        if one.first_step < end && found.iter().all(|known| known.does != one.does) {
            found.push(one);
        }
    }
    found
}

fn first_question(steps: &[PlannedStep], approved: &[String]) -> Option<usize> {
    let asks = |gate: &String| !approved.contains(gate);
    steps.iter().position(|step| step.gate.as_ref().is_some_and(asks))
}

/// The noticeable changes before the first question that have no sentence of their own.
fn on_the_way(prepared: &PreparedRun, approved: &[String]) -> Option<String> {
    let outline = &prepared.outline;
    let end = first_question(&prepared.plan.steps, approved).unwrap_or(usize::MAX);
    let is_unsaid = |index| outline.commitments.iter().all(|it| it.first_step != index);
    let found = NOTICEABLE.iter().filter(|(names, _)| {
        let mut steps = prepared.plan.steps.iter().take(end).enumerate();
        steps.any(|(index, it)| names.contains(&it.activity.as_str()) && is_unsaid(index))
    });
    let found: Vec<&str> = found.map(|(_, does)| *does).collect();
    Some(match found.split_last()? {
        (only, []) => format!("It also {only}."),
        (last, others) => format!("It also {} and {last}.", others.join(", ")),
    })
}

fn beginning(prepared: &PreparedRun, work: &Commitment) -> String {
    let steps = &prepared.plan.steps[..=work.first_step];
    let at = steps[work.first_step].expected_at;
    let is_frozen = |at| prepared.freezes.iter().any(|it| it.freezes_at(at));
    let waits = |step: &PlannedStep| step.awaits_window_to().is_some() && step.p50_seconds > 0;
    if !prepared.is_finishing && at.is_some_and(is_frozen) {
        "after the freeze".to_owned()
    } else if steps.iter().any(waits) {
        format!("in its window{}", about(at))
    } else {
        "now".to_owned()
    }
}

fn about(at: Option<Timestamp>) -> String {
    at.map_or_default(|at| format!(", at about {}", local_time::moment(at)))
}

fn add_others(text: &mut Vec<String>, others: &[String]) {
    for does in others.iter().take(LISTED) {
        text.push(format!("It also {does}."));
    }
    if others.len() > LISTED {
        text.push(format!("The plan above has {} more of this kind.", others.len() - LISTED));
    }
}
