//! One simulated file: its visible, durable and possibly written content.

use std::collections::BTreeSet;

use crate::power::seeds::Rng;

/// The unit of atomic writes.
pub(crate) const SECTOR: usize = 512;

/// A file's content. Only `stable` is sure to be there after a power cut.
#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    /// The page cache, as seen by reads.
    pub(crate) shown: Vec<u8>,
    /// The content at the last successful sync.
    pub(crate) stable: Vec<u8>,
    /// The content after each later change. The disk may have written any version of each sector.
    versions: Vec<Vec<u8>>,
    /// Sectors changed since then. A sync skips clean sectors, whatever they contain.
    dirty: BTreeSet<usize>,
}

/// The fate of dirty data after a failed sync; file systems differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailedSyncEffect {
    /// Still visible but marked clean, so the next sync skips it: ext4, XFS.
    CalledClean,
    /// Discarded, even from the page cache: Btrfs.
    Dropped,
    /// Still dirty.
    Kept,
}

impl Content {
    pub(crate) fn write(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        self.touch(offset.min(self.shown.len()), end);
        if self.shown.len() < end {
            self.shown.resize(end, 0);
        }
        self.shown[offset..end].copy_from_slice(bytes);
        self.versions.push(self.shown.clone());
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        self.touch(length, self.shown.len());
        self.shown.resize(length, 0);
        self.versions.push(self.shown.clone());
    }

    pub(crate) fn sync(&mut self) {
        self.stable.resize(self.shown.len(), 0);
        for at in std::mem::take(&mut self.dirty) {
            copy_sector(&self.shown, &mut self.stable, at);
        }
        self.versions.clear();
    }

    pub(crate) fn fail_sync(&mut self, aftermath: FailedSyncEffect, rng: &mut Rng) {
        if aftermath == FailedSyncEffect::Kept {
            return;
        }
        self.stable = self.survivor(rng);
        if aftermath == FailedSyncEffect::Dropped {
            self.shown = self.stable.clone();
        }
        self.dirty.clear();
        self.versions.clear();
    }

    pub(crate) fn lose_power(&mut self, rng: &mut Rng) {
        self.fail_sync(FailedSyncEffect::Dropped, rng);
    }

    /// The content after a power cut: any version of each changed sector, at any length the file
    /// had or passed through.
    fn survivor(&self, rng: &mut Rng) -> Vec<u8> {
        let lengths: Vec<usize> =
            self.versions.iter().chain([&self.stable]).map(Vec::len).collect();
        let least = *lengths.iter().min().unwrap();
        let most = *lengths.iter().max().unwrap();
        let between = least + rng.below(most - least + 1);
        let length = match rng.below(4) {
            0 => between,
            1 => between.next_multiple_of(SECTOR).min(most),
            _ => lengths[rng.below(lengths.len())],
        };
        let mut found = self.stable.clone();
        found.resize(length, 0);
        // From none to all of the changed sectors were written.
        let share = rng.below(5);
        for at in &self.dirty {
            if rng.below(4) < share {
                let version = &self.versions[rng.below(self.versions.len())];
                copy_sector(version, &mut found, *at);
            }
        }
        found
    }

    fn touch(&mut self, begin: usize, end: usize) {
        self.dirty.extend(begin / SECTOR..end.div_ceil(SECTOR));
    }
}

/// Copies one sector, zero-filling where `from` is shorter.
fn copy_sector(from: &[u8], to: &mut [u8], at: usize) {
    let begin = (at * SECTOR).min(to.len());
    let end = (begin + SECTOR).min(to.len());
    let rest = from.get(begin..).unwrap_or_default();
    let (copied, zeroed) = to[begin..end].split_at_mut(rest.len().min(end - begin));
    copied.copy_from_slice(&rest[..copied.len()]);
    zeroed.fill(0);
}
