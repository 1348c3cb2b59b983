//! One copy of each run's input. A run's worker, its supervisor and its viewers each read the
//! history for themselves, and an input may have megabytes.

use std::collections::HashMap;
use std::sync::LazyLock;

use parking_lot::Mutex;

use crate::json::Json;

/// A shorter text is not worth its entry.
const SHORTEST_BYTES: usize = 512;

static INPUTS: LazyLock<Mutex<SharedInputs>> = LazyLock::new(Mutex::default);

/// The same text, in the memory of an earlier copy if there is one.
pub(super) fn shared(input: &Json) -> Json {
    if input.as_str().len() < SHORTEST_BYTES {
        return input.clone();
    }
    let hash = blake3::hash(input.as_str().as_bytes());
    let mut inputs = INPUTS.lock();
    inputs.share(hash, input)
}

#[derive(Default)]
struct SharedInputs {
    by_hash: HashMap<blake3::Hash, Json>,
    /// How many bytes may be added before the next sweep: as many as the last one kept. So the
    /// sweeps together take no longer than the additions.
    room: usize,
}

impl SharedInputs {
    fn share(&mut self, hash: blake3::Hash, input: &Json) -> Json {
        if let Some(known) = self.by_hash.get(&hash) {
            return known.clone();
        }
        let room = self.room.checked_sub(input.as_str().len());
        self.room = room.unwrap_or_else(|| self.sweep());
        self.by_hash.insert(hash, input.clone());
        input.clone()
    }

    /// Drops the inputs that are no longer in use. Returns the bytes of the others.
    fn sweep(&mut self) -> usize {
        self.by_hash.retain(|_, input| input.is_shared());
        let kept = self.by_hash.values();
        kept.map(|input| input.as_str().len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(number: u32) -> Json {
        Json::of(&format!("{number:0>SHORTEST_BYTES$}")).unwrap()
    }

    fn share(inputs: &mut SharedInputs, number: u32) -> Json {
        let input = input(number);
        inputs.share(blake3::hash(input.as_str().as_bytes()), &input)
    }

    #[test]
    fn only_equal_inputs_are_shared() {
        let first = shared(&input(1));
        assert!(std::ptr::eq(first.as_str(), shared(&input(1)).as_str()));
        assert_eq!(shared(&input(2)), input(2));
    }

    #[test]
    fn unused_inputs_take_no_more_room_than_those_in_use() {
        let mut inputs = SharedInputs::default();
        let used: Vec<Json> = (0..10).map(|n| share(&mut inputs, n)).collect();
        for number in 10..1000 {
            share(&mut inputs, number);
            assert!(inputs.by_hash.len() <= 2 * used.len() + 1);
        }
        let again = share(&mut inputs, 3);
        assert!(std::ptr::eq(used[3].as_str(), again.as_str()));
    }
}
