//! The JSON text of objects. Clients read the same, mostly unchanged objects again and again.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// With more bytes, all are forgotten, so that a large cluster is not held twice.
const MOST_BYTES: usize = 64 << 20;

/// After so many new texts, those of replaced objects are forgotten.
const SWEEP_AFTER: usize = 2_000;

/// A stored object never changes, so its address identifies its text.
#[derive(Debug, Default)]
pub(crate) struct ObjectTexts(Mutex<KnownTexts>);

#[derive(Debug, Default)]
struct KnownTexts {
    by_address: HashMap<usize, ObjectText>,
    /// How many have come since the last sweep.
    new: usize,
}

impl KnownTexts {
    fn sweep(&mut self) {
        self.new = 0;
        self.by_address.retain(|_, it| it.object.strong_count() > 0);
        let bytes: usize = self.by_address.values().map(|it| it.text.get().len()).sum();
        if bytes > MOST_BYTES {
            self.by_address.clear();
        }
    }
}

#[derive(Debug)]
struct ObjectText {
    text: Arc<RawValue>,
    /// Keeps another object from getting the address.
    object: Weak<Value>,
}

impl ObjectTexts {
    pub(crate) fn of(&self, object: &Arc<Value>) -> Arc<RawValue> {
        self.of_part(object, object)
    }

    /// The text of a part of the object. One cache must always be asked for the same part.
    pub(crate) fn of_part(&self, object: &Arc<Value>, part: &impl Serialize) -> Arc<RawValue> {
        let mut known = self.0.lock();
        let address = Arc::as_ptr(object).addr();
        if let Some(found) = known.by_address.get(&address) {
            return found.text.clone();
        }
        known.new += 1;
        if known.new > SWEEP_AFTER {
            known.sweep();
        }
        let text: Arc<RawValue> = to_raw_value(part).expect("a JSON tree can be written").into();
        let entry = ObjectText { text: text.clone(), object: Arc::downgrade(object) };
        known.by_address.insert(address, entry);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_never_gets_the_text_of_a_dropped_one() {
        let texts = ObjectTexts::default();
        for number in 0..3 * SWEEP_AFTER {
            let object = Arc::new(Value::from(number));
            assert_eq!(texts.of(&object).get(), number.to_string());
        }
        assert!(texts.0.lock().by_address.len() <= SWEEP_AFTER + 1);
    }
}
