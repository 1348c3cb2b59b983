//! A child names its fleet as the requester of its start.

use windlass_engine::RunId;

const PREFIX: &str = "fleet ";

/// The fleet of a run, from the requester of its start.
pub fn fleet_of(started_by: &str) -> Option<RunId> {
    started_by.strip_prefix(PREFIX)?.parse().ok()
}

pub(crate) fn requester(fleet: RunId) -> String {
    format!("{PREFIX}{fleet}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fleet_is_read_as_released() {
        let id = "01900000-0000-7000-8000-000000000001";
        let fleet: RunId = id.parse().unwrap();
        assert_eq!(requester(fleet), format!("fleet {id}"));
        assert_eq!(fleet_of(&requester(fleet)), Some(fleet));
    }
}
