//! Written stories in which a person follows the advice of `status` and `explain`.

use super::regressions::{AT_ONCE, served_update, tell};
use super::setting::Setting;
use super::story::{Cue, Deed, Mishap, Objection, Seat, Terminal, Verb, Visit};

const KILL: Deed = Deed::Machine(Mishap::Kill);

/// By then, the lease of a killed runner has expired.
const LATER: Cue = Cue::Unattended { seconds: 300 };

const fn follow(seat: Seat) -> Deed {
    let visit = Visit {
        seat,
        whim: None,
        asks_fleet: false,
    };
    Deed::Follow(visit, 0)
}

/// In the foreground, and at once.
fn gated_update() -> Setting {
    Setting {
        is_served: false,
        approves_all: false,
        windows: None,
        ..served_update()
    }
}

#[test]
fn the_advice_leads_a_stranger_through_a_takeover_a_pause_and_a_gate() {
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, KILL),
        (LATER, follow(Seat::OtherLaptop)),
    ];
    let telling = tell(gated_update(), &events);
    for verb in ["adopt", "unpause", "approve", "resume"] {
        telling.assert_says(&format!("laptop-2$ windlass {verb}"));
    }
    telling.assert_says("is completed");
}

/// Catches: `unpause` is offered, records the cancel, and then finds no pause.
#[test]
fn a_paused_run_that_is_cancelled_from_elsewhere_is_resumed() {
    let cancel = Deed::Colleague(Objection::Cancel(Terminal::Bastion), 0);
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (LATER, cancel),
        (AT_ONCE, follow(Seat::Desk)),
    ];
    let telling = tell(gated_update(), &events);
    assert!(!telling.script.iter().any(|it| it.contains("unpause")));
    telling.assert_says("is cancelled");
}
