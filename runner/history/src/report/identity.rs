//! Who vouches for the name under which a decision was recorded.
//!
//! A decision's `by` is only what the command's environment says, and on a bastion everybody has the
//! same account. The engine's events can't gain a field. So the command, or the server, records the
//! signal [`IDENTITY_SIGNAL`] right after the decision, under the same `by`. A decision without that
//! signal counts all the same, and its name is reported as not verified.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_engine::control::Action;
use windlass_engine::{Event, Json, Record};

use crate::run::recorded::{author, fleet_of, is_windlass};

pub const IDENTITY_SIGNAL: &str = "identity";

/// What the history and the report say of a name that nobody has confirmed.
pub const NOT_VERIFIED: &str = "not verified by the cluster or the server";

/// The payload of [`IDENTITY_SIGNAL`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's name for the person's login, as `oc whoami` prints it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Whether `by` is the name of a server's token, or one that its login proxy has given.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_server: bool,
    /// How many of the latest events under the same `by` it is about. A start has several.
    pub events: usize,
}

impl Identity {
    /// For [`events`](Self::events): more than any start has.
    pub const ALL_EVENTS: usize = 10_000;

    pub fn of(event: &Event) -> Option<Self> {
        let Event::SignalReceived { signal, payload, .. } = event else {
            return None;
        };
        (signal == IDENTITY_SIGNAL).then(|| payload.to().ok())?
    }

    /// `None` if it confirms nothing.
    pub fn signal(&self) -> Option<Action> {
        let confirms = self.events > 0 && (self.by_server || self.username.is_some());
        Some(Action::Signal {
            signal: IDENTITY_SIGNAL.to_owned(),
            payload: Json::of(self).ok().filter(|_| confirms)?,
        })
    }

    /// `logged in as kube:admin, as the cluster confirmed`.
    pub fn describe(&self) -> String {
        let login = self
            .username
            .iter()
            .map(|name| format!("logged in as {name}, as the cluster confirmed"));
        let server = self.by_server.then(|| "named by a token or login of the server".to_owned());
        login.chain(server).collect::<Vec<_>>().join(", and ")
    }
}

/// Follows a run's history, and pairs what people did with the identities that came after it.
#[derive(Clone, Debug, Default)]
pub struct Identities {
    /// By the event's number: its author, and who vouches for that name.
    events: BTreeMap<u64, (String, Option<Identity>)>,
}

impl Identities {
    pub fn of<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        let mut identities = Self::default();
        for record in records {
            identities.apply(record);
        }
        identities
    }

    pub fn apply(&mut self, record: &Record) {
        let is_person = |by: &&str| !is_windlass(by) && fleet_of(by).is_none();
        let Some(by) = author(&record.event).filter(is_person) else {
            return;
        };
        if let Some(identity) = Identity::of(&record.event) {
            let latest = self.events.values_mut().rev().filter(|it| it.0 == by);
            for (_, known) in latest.take(identity.events) {
                // On a shared account, an event that has its identity is someone else's.
                known.get_or_insert_with(|| identity.clone());
            }
        } else if !matches!(record.event, Event::NoteAdded { .. }) {
            self.events.insert(record.seq, (by.to_owned(), None));
        }
    }

    /// What was confirmed about the author of the event with this number, if anything.
    pub fn confirmed(&self, seq: u64) -> Option<&Identity> {
        self.events.get(&seq)?.1.as_ref()
    }

    /// Who vouches for the author of the event with this number. `None` if no person decided it.
    pub fn describe(&self, seq: u64) -> Option<String> {
        let (_, identity) = self.events.get(&seq)?;
        Some(identity.as_ref().map_or_else(|| NOT_VERIFIED.to_owned(), Identity::describe))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::report::scene::records;

    const SHARED: &str = "core@bastion";

    fn approval(by: &str) -> Value {
        json!({"GateApproved": {"gate": "go", "by": by}})
    }

    fn identity(by: &str, payload: &Value) -> Value {
        json!({"SignalReceived": {"signal": IDENTITY_SIGNAL, "by": by, "payload": payload}})
    }

    #[test]
    fn an_identity_covers_only_the_decisions_that_it_follows() {
        let login = |name: &str, events: usize| {
            identity(SHARED, &json!({"username": name, "events": events}))
        };
        let ana = "logged in as ana, as the cluster confirmed";
        let ben = "logged in as ben, as the cluster confirmed";
        let server = "named by a token or login of the server";
        let shared = || approval(SHARED);
        for (events, expected) in [
            (vec![shared()], vec![NOT_VERIFIED]),
            (vec![shared(), login("ana", 1), shared(), login("ben", 1)], vec![ana, ben]),
            (
                vec![shared(), shared(), login("ben", 1), shared()],
                vec![NOT_VERIFIED, ben, NOT_VERIFIED],
            ),
            (vec![shared(), shared(), login("ana", 2)], vec![ana, ana]),
            (vec![shared(), login("ana", 1), shared(), login("ben", 2)], vec![ana, ben]),
            (vec![shared(), approval("cy@laptop"), login("ana", 1)], vec![ana, NOT_VERIFIED]),
            (
                vec![approval("cy"), identity("cy", &json!({"by_server": true, "events": 1}))],
                vec![server],
            ),
            (vec![approval("windlass")], vec![]),
        ] {
            let records = records("w", &json!({}), &events);
            let identities = Identities::of(&records);
            let said = records[1..].iter().map(|it| identities.describe(it.seq));
            assert_eq!(said.flatten().collect::<Vec<_>>(), expected, "{events:?}");
        }
    }
}
