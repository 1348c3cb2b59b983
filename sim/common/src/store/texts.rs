//! The JSON text of objects. Clients read the same, mostly unchanged objects again and again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// With more, all are forgotten, so that a large cluster is not held twice.
const MOST: usize = 5_000;

/// A stored object never changes, so its address identifies its text.
#[derive(Debug, Default)]
pub(crate) struct ObjectTexts(Mutex<HashMap<usize, ObjectText>>);

#[derive(Debug)]
struct ObjectText {
    text: Arc<RawValue>,
    /// Keeps another object from getting the address.
    _object: Weak<Value>,
}

impl ObjectTexts {
    pub(crate) fn of(&self, object: &Arc<Value>) -> Arc<RawValue> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= MOST {
            known.clear();
        }
        let entry = known.entry(Arc::as_ptr(object).addr());
        let entry = entry.or_insert_with(|| ObjectText {
            text: to_raw_value(object)
                .expect("a JSON tree can be written")
                .into(),
            _object: Arc::downgrade(object),
        });
        entry.text.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_never_gets_the_text_of_a_dropped_one() {
        let texts = ObjectTexts::default();
        for number in 0..2 * MOST {
            let object = Arc::new(Value::from(number));
            assert_eq!(texts.of(&object).get(), number.to_string());
        }
    }
}
