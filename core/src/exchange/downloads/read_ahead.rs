//! How far downloads run ahead of a consumer: the faster it reads, the further.
//!
//! A slow consumer would only take memory from the others. A fast one needs many blocks under way, in
//! few requests, since each request costs the store about as much as a block does.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Instant;

/// The blocks that are downloaded in advance for the fastest consumer.
const MOST_BLOCKS: usize = 48;
/// The most blocks in one request.
const MOST_IN_A_REQUEST: usize = 8;
/// A consumer that takes longer for a block begins again with one block in advance.
const SLOW: Duration = Duration::from_millis(500);
/// The most consumers that are followed.
const MOST_READERS: usize = 1_024;

/// The consumers that have just finished a block, by the offset that they need next.
#[derive(Default)]
pub(super) struct ReadAhead(BTreeMap<(LogId, Offset), Reader>);

#[derive(Clone, Copy)]
struct Reader {
    window: Window,
    finished_at: Instant,
}

/// The number of blocks that are downloaded after the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window(pub(super) usize);

impl Window {
    /// Returns the blocks in one request. Several requests are under way at once.
    pub(super) fn blocks_in_a_request(self) -> usize {
        (self.0 / 4).next_power_of_two().min(MOST_IN_A_REQUEST)
    }
}

impl ReadAhead {
    /// Returns the window of a consumer in the block that begins at an offset.
    pub(super) fn window(&self, now: Instant, log: LogId, block: Offset) -> Window {
        let reader = self.0.get(&(log, block)).filter(|it| now.since(it.finished_at) < SLOW);
        reader.map_or(Window(1), |reader| reader.window)
    }

    /// Notes that a consumer has read a block with these offsets to its end.
    pub(super) fn finished(&mut self, now: Instant, log: LogId, block: std::ops::Range<Offset>) {
        let window = Window((2 * self.window(now, log, block.start).0).min(MOST_BLOCKS));
        self.0.remove(&(log, block.start));

        if self.0.len() >= MOST_READERS {
            self.0.retain(|_, reader| now.since(reader.finished_at) < SLOW);
        }
        if self.0.len() < MOST_READERS {
            self.0.insert((log, block.end), Reader { window, finished_at: now });
        }
    }
}

#[test]
fn window_grows_only_while_a_consumer_is_fast() {
    let log = LogId::METADATA;
    let mut ahead = ReadAhead::default();
    (0..10).for_each(|block| ahead.finished(Instant(0), log, Offset(block)..Offset(block + 1)));

    assert_eq!(ahead.window(Instant(0), log, Offset(10)), Window(MOST_BLOCKS));
    assert_eq!(ahead.window(Instant(0), log, Offset(5)), Window(1));
    assert_eq!(ahead.window(Instant(0) + SLOW, log, Offset(10)), Window(1));
}
