//! The marks of all nodes. A run hands them to its watch as JSON twice in each round, although they
//! seldom change. So they are shared, and written and parsed only once.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::value::{RawValue, to_raw_value};
use windlass_cluster::NodeName;

use super::survey::NodeMark;

type ByNode = BTreeMap<NodeName, NodeMark>;

/// The marks that were parsed last, with their text.
static PARSED: Mutex<Option<(String, NodeMarks)>> = Mutex::new(None);

#[derive(Clone, Debug, Default)]
pub(super) struct NodeMarks(Arc<MarksAndText>);

#[derive(Clone, Debug, Default)]
struct MarksAndText {
    by_node: ByNode,
    /// Set once they have been written.
    text: OnceLock<Box<RawValue>>,
}

impl Deref for NodeMarks {
    type Target = ByNode;

    fn deref(&self) -> &ByNode {
        &self.0.by_node
    }
}

impl DerefMut for NodeMarks {
    fn deref_mut(&mut self) -> &mut ByNode {
        let own = Arc::make_mut(&mut self.0);
        own.text.take();
        &mut own.by_node
    }
}

impl PartialEq for NodeMarks {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for NodeMarks {}

/// In base64, the marks are one plain string, which a reader can pass over quickly.
impl Serialize for NodeMarks {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if let Some(text) = self.0.text.get() {
            return text.serialize(to);
        }
        let json = serde_json::to_vec(&**self).map_err(ser::Error::custom)?;
        let text = to_raw_value(&STANDARD.encode(json)).map_err(ser::Error::custom)?;
        self.0.text.get_or_init(|| text).serialize(to)
    }
}

impl<'de> Deserialize<'de> for NodeMarks {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let mut parsed = PARSED.lock();
        if let Some((_, marks)) = parsed.as_ref().filter(|(known, _)| *known == text) {
            return Ok(marks.clone());
        }
        let json = STANDARD.decode(&text).map_err(de::Error::custom)?;
        let mut marks = Self::default();
        *marks = serde_json::from_slice(&json).map_err(de::Error::custom)?;
        *parsed = Some((text, marks.clone()));
        Ok(marks)
    }
}

#[cfg(test)]
mod tests {
    use windlass_engine::Json;

    use super::*;

    /// Catches: a watch gets the marks from before a change, or those of another run.
    #[test]
    fn each_change_reaches_the_reader() {
        let handed_over = |marks: &NodeMarks| Json::of(marks).unwrap().to::<NodeMarks>().unwrap();
        let mut marks = NodeMarks::default();
        for boot in ["1", "2"] {
            let earlier = handed_over(&marks);
            let mark = NodeMark {
                config: "old".to_owned(),
                boot: Some(boot.to_owned()),
                ..NodeMark::default()
            };
            marks.insert(NodeName::new("a"), mark);
            assert_ne!(earlier, marks);
            assert_eq!(handed_over(&marks), marks);
            assert_eq!(handed_over(&marks), marks);
            assert_eq!(handed_over(&earlier), earlier);
        }
    }
}
