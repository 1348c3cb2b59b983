//! Lets a step's summary be reworded without changing a digest.

use windlass_engine::Json;

/// The words in which a step's summary was first released, if they differ from `summary`.
pub fn reworded_from(activity: &str, input: &Json, summary: &str) -> Option<String> {
    let released = crate::cards().get(activity)?.released_summary(input)?;
    (released != summary).then_some(released)
}
