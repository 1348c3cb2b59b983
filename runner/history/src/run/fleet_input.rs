//! A fleet's input. It has each cluster's plan, so all that follow the fleet share one parsed copy.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use windlass_engine::{Json, OpenRun};
use windlass_workflows::fleet::{FleetHistory, FleetInput};

use crate::run::kind::RunKind;

/// The inputs that are in use, by the hash of their text. A run's id would not do, since the server
/// also has a redacted input under it.
static PARSED: Mutex<Vec<(blake3::Hash, Weak<FleetInput>)>> = Mutex::new(Vec::new());

/// `None` unless the run is a fleet.
pub fn fleet_input(run: &OpenRun) -> Option<Arc<FleetInput>> {
    (RunKind::of(run) == RunKind::Fleet).then(|| parse_shared(&run.input).ok())?
}

/// For a run that has only its first record so far. `None` unless it is a fleet.
pub fn new_fleet_history(run: &OpenRun) -> Option<FleetHistory> {
    Some(FleetHistory::new(fleet_input(run)?, run.started_at))
}

pub fn parse_shared(text: &Json) -> serde_json::Result<Arc<FleetInput>> {
    let hash = blake3::hash(text.as_str().as_bytes());
    let mut parsed = PARSED.lock();
    let mut alike = parsed.iter().filter(|(known, _)| *known == hash);
    if let Some(input) = alike.find_map(|(_, input)| input.upgrade()) {
        return Ok(input);
    }
    let input = Arc::new(text.to()?);
    parsed.retain(|(_, input)| input.strong_count() > 0);
    parsed.push((hash, Arc::downgrade(&input)));
    Ok(input)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(name: &str) -> Arc<FleetInput> {
        let input = FleetInput { name: name.to_owned(), ..FleetInput::default() };
        parse_shared(&Json::of(&input).unwrap()).unwrap()
    }

    #[test]
    fn only_equal_inputs_are_shared_and_only_while_in_use() {
        let east = parsed("east");
        assert!(Arc::ptr_eq(&east, &parsed("east")));
        assert_eq!(parsed("west").name, "west");
        let unused = Arc::downgrade(&east);
        drop(east);
        assert!(unused.upgrade().is_none());
        assert_eq!(parsed("east").name, "east");
    }
}
