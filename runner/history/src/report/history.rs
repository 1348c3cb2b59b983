//! Machine-readable history: one flat JSON object per record.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use windlass_engine::{CommandId, Event, Record, Timestamp};

use crate::report::format;
use crate::report::logbook::{ended_step, step_of};

/// Turns records into objects, in order; knows which activity an attempt belongs to.
#[derive(Default)]
pub struct Flattener {
    open: BTreeMap<CommandId, (String, &'static str)>,
    cluster_name: Option<String>,
}

impl Flattener {
    /// Adds the cluster's name to the first event.
    pub fn on_cluster(name: Option<String>) -> Self {
        Self { cluster_name: name, ..Self::default() }
    }

    /// `{seq, at, type, …}` with the event's own fields beside them.
    pub fn object(&mut self, record: &Record) -> Value {
        let mut object = Map::new();
        object.insert("seq".to_owned(), json!(record.seq));
        object.insert("at".to_owned(), json!(format::rfc3339(record.at)));
        let (name, fields) = name_and_fields(&record.event);
        // The kind of event, whose own fields are beside it: `command` (a step's number, which a
        // `CommandCancelled` has as `target`), `input`, `site`, `output`, `error`, `evidence` and
        // others. A note after the run's end has the type `NoteAfterEnd`, and no `seq`.
        object.insert("type".to_owned(), json!(name));
        self.add_activity(&record.event, &mut object);
        for (key, value) in fields {
            let value = if key == "due_at" { readable_time(value) } else { value };
            object.insert(key, value);
        }
        if matches!(record.event, Event::ActivityScheduled { .. }) {
            // The number of the attempt. Scheduling implies the first.
            object.insert("attempt".to_owned(), json!(1));
        }
        if let (Event::RunStarted { .. }, Some(name)) = (&record.event, &self.cluster_name) {
            object.insert("cluster_name".to_owned(), json!(name));
        }
        Value::Object(object)
    }

    fn add_activity(&mut self, event: &Event, object: &mut Map<String, Value>) {
        if let Event::ActivityScheduled { command, activity, class, .. } = event {
            let known = (activity.clone(), class.as_str());
            self.open.insert(*command, known);
            return;
        }
        // These two are about the run, although they name a step.
        if matches!(event, Event::RunParked { .. } | Event::CommandCancelled { .. }) {
            return;
        }
        if let Some((activity, class)) = step_of(event).and_then(|it| self.open.get(&it)) {
            object.insert("activity".to_owned(), json!(activity));
            object.insert("class".to_owned(), json!(class));
        }
        if let Some(step) = ended_step(event) {
            self.open.remove(&step);
        }
    }
}

/// An event is stored as `{"Name": {fields}}`.
fn name_and_fields(event: &Event) -> (String, Map<String, Value>) {
    match serde_json::to_value(event) {
        Ok(Value::Object(tagged)) => match tagged.into_iter().next() {
            Some((name, Value::Object(fields))) => (name, fields),
            Some((name, _)) => (name, Map::new()),
            None => (String::new(), Map::new()),
        },
        Ok(_) | Err(_) => (String::new(), Map::new()),
    }
}

fn readable_time(value: Value) -> Value {
    value.as_i64().map_or(value, |micros| json!(format::rfc3339(Timestamp::from_micros(micros))))
}
