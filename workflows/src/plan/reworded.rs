//! Lets a step's summary be reworded without changing a digest.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use windlass_activities::card::Card;
use windlass_engine::Json;

static CARDS: LazyLock<BTreeMap<&str, Card>> = LazyLock::new(crate::cards);

/// The words in which a step's summary was first released, if they differ from `summary`.
pub fn reworded_from(activity: &str, input: &Json, summary: &str) -> Option<String> {
    let released = CARDS.get(activity)?.released_summary(input)?;
    (released != summary).then_some(released)
}
