//! What the bits of a run's id say.

use windlass_engine::RunId;

/// The variant bits of a UUID, and those that mark the id of a run that starts with a hold.
const VARIANT: u8 = 0b1110_0000;
const HELD: u8 = 0b1100_0000;

fn uuid_version(run: RunId) -> u8 {
    run.as_bytes()[6] >> 4
}

/// Whether the run starts with a hold. Its id says so, because its pause is a second request.
pub fn starts_held(run: RunId) -> bool {
    uuid_version(run) == 7 && run.as_bytes()[8] & VARIANT == HELD
}

/// The id with that mark.
pub fn marked_held(run: RunId) -> RunId {
    let mut bytes = *run.as_bytes();
    bytes[8] = bytes[8] & !VARIANT | HELD;
    RunId::from_bytes(bytes)
}

/// Whether a fleet started the run. Only such an id is derived, and so a UUID of version 8.
pub fn is_fleet_child(run: RunId) -> bool {
    uuid_version(run) == 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_as_released() {
        let id = |text: &str| text.parse::<RunId>().unwrap();
        let plain = id("01900000-0000-7000-b123-000000000001");
        let held = id("01900000-0000-7000-d123-000000000001");
        let child = id("01900000-0000-8000-d123-000000000001");
        assert_eq!(marked_held(plain), held);
        assert_eq!([plain, held, child].map(starts_held), [false, true, false]);
        assert_eq!([plain, held, child].map(is_fleet_child), [false, false, true]);
    }
}
