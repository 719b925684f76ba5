//! Draws which unsynced writes and directory entries survive a power loss, and which are torn.

use std::ops::Range;
use std::sync::Arc;

use crate::disk::files::{Change, DirNode, FileNode, SECTOR, apply, put};
use crate::rng::Rng;

impl FileNode {
    /// Simulates a power loss: of the unsynced data, some sectors survive. The file has any of the
    /// lengths it had.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) {
        self.now = Arc::new(self.survivor(rng));
        self.filled = self.now.len() as u64;
        self.durable = Arc::clone(&self.now);
        self.unsynced.clear();
    }

    pub(super) fn survivor(&self, rng: &mut Rng) -> Vec<u8> {
        // Now and then nothing or everything survives. If only single sectors were drawn, that
        // would hardly ever happen.
        let chance = [0, 50, 90, 100][rng.below(4) as usize];
        let mut image = self.durable.to_vec();
        let mut cached = image.clone();
        let mut lengths = vec![image.len() as u64];

        for change in &self.unsynced {
            match change {
                Change::Write(at, bytes) => {
                    put(&mut cached, *at, bytes);
                    keep_sectors(&mut image, &cached, *at..at + bytes.len() as u64, chance, rng);
                }
                Change::Length(to) => {
                    if *to < image.len() as u64 && rng.percent(chance) {
                        image[*to as usize..].fill(0);
                    }
                    cached.resize(*to as usize, 0);
                }
            }
            lengths.push(cached.len() as u64);
        }

        let pick = if rng.percent(chance) {
            lengths.len() - 1
        } else {
            rng.below(lengths.len() as u64) as usize
        };
        image.resize(lengths[pick] as usize, 0);
        image
    }
}

/// Copies some of the sectors that a write has touched. Each is copied whole, so with what earlier
/// writes put there.
fn keep_sectors(
    image: &mut Vec<u8>,
    cached: &[u8],
    written: Range<u64>,
    chance: u64,
    rng: &mut Rng,
) {
    let mut from = written.start;

    while from < written.end {
        let start = from / SECTOR * SECTOR;
        let end = (start + SECTOR).min(cached.len() as u64);

        if rng.percent(chance) {
            put(image, start, &cached[start as usize..end as usize]);
        }
        from = end;
    }
}

impl DirNode {
    /// Simulates a power loss: each entry created, renamed or removed since the last sync keeps or
    /// loses that change.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) {
        let chance = [0, 50, 90, 100][rng.below(4) as usize];
        let mut image = self.durable.clone();
        self.unsynced.drain(..).filter(|_| rng.percent(chance)).for_each(|e| apply(&mut image, &e));
        self.durable.clone_from(&image);
        self.now = image;
    }
}
