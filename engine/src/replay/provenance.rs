//! Tracks recorded source locations for messages, since not every event has one.

use crate::event::Event;
use crate::ids::CommandId;
use crate::replay::mismatch::kind_of;

/// The last recording build, and its last command with a source location.
#[derive(Default)]
pub(crate) struct Provenance {
    build: String,
    last: Option<(CommandId, &'static str)>,
    last_site: String,
}

impl Provenance {
    /// The build that recorded the events that follow.
    pub(crate) fn built_by(&mut self, build: &str) {
        build.clone_into(&mut self.build);
    }

    /// The build that recorded the last events.
    pub(crate) fn build(&self) -> &str {
        &self.build
    }

    /// Tracks a recorded command and returns its location, moved out of the event since nothing
    /// else needs it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no place")]
    pub(crate) fn passed(&mut self, command: CommandId, event: &mut Event) -> Option<String> {
        let kind = kind_of(event);
        let site = match event {
            Event::ActivityScheduled { site, .. }
            | Event::TimerStarted { site, .. }
            | Event::SignalAwaited { site, .. }
            | Event::GateOpened { site, .. } => std::mem::take(site),
            _ => return None,
        };
        self.last = Some((command, kind));
        self.last_site.clone_from(&site);
        Some(site)
    }

    /// One line for an event: kind, name, and its own or the nearest earlier source location.
    /// `given_up` is the location of a cancellation's target.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other events are not commands")]
    pub(crate) fn describe(&self, event: &Event, given_up: Option<&str>) -> String {
        let kind = kind_of(event);
        match event {
            Event::ActivityScheduled { activity, summary, site, .. } => {
                format!("{kind} {activity} ({summary}) at {site}")
            }
            Event::TimerStarted { due_at, site, .. } => format!("{kind} until {due_at} at {site}"),
            Event::SignalAwaited { signal, site, .. } => format!("{kind} {signal} at {site}"),
            Event::GateOpened { gate, site, .. } => format!("{kind} {gate} at {site}"),
            Event::CommandCancelled { target, .. } => match given_up {
                Some(site) => format!("{kind} of command {target}, issued at {site}"),
                None => format!("{kind} of command {target}, {}", self.after()),
            },
            Event::PatchMarked { patch, .. } => format!("{kind} {patch}, {}", self.after()),
            Event::ChangeHeld { key, .. } | Event::ChangeGivenBack { key, .. } => {
                format!("{kind} {key}, {}", self.after())
            }
            _ => format!("{kind}, {}", self.after()),
        }
    }

    /// Describes the history's position: its last command and source location.
    pub(crate) fn after(&self) -> String {
        match self.last {
            Some((command, kind)) => format!("after {kind} {command} at {}", self.last_site),
            None => "before every other command".to_owned(),
        }
    }
}
