//! Read-ahead: while a client processes records that were read from disk, the broker reads the
//! records after them.
//!
//! Only clients that read sequentially get read-ahead, at most one stretch for each log, and it
//! is kept for a short time. The machine still decides for each fetch which records the client may
//! read. Records that were read ahead are sent only if a read from disk would return the same bytes
//! now.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::time::Instant;
use quipu_storage::reader::Stretch;

use crate::budget::{Budget, Taken};

/// The most bytes that are read ahead for one connection, so that a few cannot take the whole budget.
pub(super) const CONNECTION_BYTES: usize = 16 << 20;

/// The read-ahead of one connection.
#[derive(Debug, Default)]
pub(crate) struct Ahead {
    /// The logs whose next fetch can be guessed.
    logs: BTreeMap<LogId, State>,
    /// The number of reads begun. The result of a read is dropped if a later read of its log has
    /// begun.
    begun: u64,
}

#[derive(Debug)]
enum State {
    /// The range that the client fetches next if it reads sequentially, the time of its last
    /// response, and whether it has read sequentially so far.
    Expected { range: LogRange, since: Instant, reads_on: bool },
    /// The range is being read from disk.
    Reading { range: LogRange, number: u64 },
    /// The range has been read from disk, at the time `since`.
    Held { stretch: Stretch, taken: Taken, since: Instant },
}

impl State {
    fn reserved_bytes(&self) -> usize {
        match self {
            State::Expected { .. } => 0,
            State::Reading { range, .. } => range.max_bytes,
            State::Held { stretch, .. } => stretch.range.max_bytes,
        }
    }
}

/// The result of [`Ahead::claim`].
#[derive(Debug)]
pub(crate) enum Claim {
    /// The records were read ahead.
    Held(Stretch, Taken),
    /// The records are being read.
    Wait,
    /// Nothing was read ahead. `reads_on` is true if this is the fetch that was expected next.
    Nothing { reads_on: bool },
}

impl Ahead {
    /// Returns what was read ahead for a fetch of the range `asked`. Read-ahead of any other range
    /// of that log is dropped. A client reads sequentially if it fetches the next range at most
    /// `within` after its last response.
    pub(crate) fn claim(&mut self, asked: &LogRange, now: Instant, within: Duration) -> Claim {
        match self.logs.remove(&asked.log) {
            Some(State::Held { stretch, taken, .. }) if serves(&stretch.range, asked) => {
                Claim::Held(stretch, taken)
            }
            Some(reading @ State::Reading { range, .. }) if serves(&range, asked) => {
                self.logs.insert(asked.log, reading);
                Claim::Wait
            }
            Some(State::Expected { range, since, .. }) => {
                Claim::Nothing { reads_on: serves(&range, asked) && now.since(since) <= within }
            }
            Some(State::Reading { .. } | State::Held { .. }) | None => {
                Claim::Nothing { reads_on: false }
            }
        }
    }

    /// Notes that the client gets the records of `asked` up to `next`, so that the records from
    /// `next` on can be read ahead if it reads sequentially.
    pub(crate) fn expect(&mut self, asked: LogRange, next: Offset, reads_on: bool, now: Instant) {
        if next > asked.from && next < asked.below {
            let range = LogRange { from: next, ..asked };
            self.logs.insert(asked.log, State::Expected { range, since: now, reads_on });
        }
    }

    /// Begins to read ahead once the client has its response. Returns the ranges to read: those of
    /// the logs that the client reads sequentially, as far as there is room. Each result must be
    /// passed to [`Ahead::arrived`].
    pub(crate) fn begin(&mut self, room: &Arc<Budget>) -> Vec<Order> {
        let mut reserved: usize = self.logs.values().map(State::reserved_bytes).sum();
        let mut orders = Vec::new();

        for state in self.logs.values_mut() {
            let State::Expected { range, reads_on: true, .. } = *state else { continue };
            reserved += range.max_bytes;
            if reserved > CONNECTION_BYTES {
                break;
            }
            let Some(taken) = Taken::try_from(room, range.max_bytes) else { break };

            self.begun += 1;
            *state = State::Reading { range, number: self.begun };
            orders.push(Order { number: self.begun, range, taken });
        }
        orders
    }

    /// Stores the result of a read-ahead; `read` is `None` if the read failed. The result is
    /// dropped if it is empty or came too late.
    pub(crate) fn arrived(&mut self, order: Order, read: Option<(Stretch, Instant)>) {
        let log = order.range.log;
        let state = self.logs.get(&log);
        if !matches!(state, Some(State::Reading { number, .. }) if *number == order.number) {
            return;
        }

        match read {
            Some((stretch, since)) if !stretch.chunks.is_empty() => {
                self.logs.insert(log, State::Held { stretch, taken: order.taken, since })
            }
            _ => self.logs.remove(&log),
        };
    }

    /// Forgets the logs that the client has not fetched within that time.
    pub(crate) fn drop_stale(&mut self, now: Instant, within: Duration) {
        self.logs.retain(|_, state| match state {
            State::Expected { since, .. } | State::Held { since, .. } => {
                now.since(*since) <= within
            }
            State::Reading { .. } => true,
        });
    }

    /// Drops all read-ahead.
    pub(crate) fn clear(&mut self) {
        self.logs.clear();
    }
}

/// Returns whether the range `read` answers a fetch of `asked`, if it has any records. The end of
/// the readable log only moves forward, so a range with an earlier end is still valid: it is a part
/// of what was asked for. So is one with a lower limit. Records that fit into the limit also answer
/// a fetch that may exceed it.
fn serves(read: &LogRange, asked: &LogRange) -> bool {
    (read.log, read.from) == (asked.log, asked.from)
        && read.below <= asked.below
        && read.max_bytes <= asked.max_bytes
        && (asked.at_least_one || !read.at_least_one)
}

/// A range to be read ahead.
#[derive(Debug)]
pub(crate) struct Order {
    number: u64,
    pub(crate) range: LogRange,
    taken: Taken,
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_storage::reader::Sources;

    use super::*;

    const ROOM: usize = 250;
    const WITHIN: Duration = Duration::from_secs(1);

    fn at(ms: u64) -> Instant {
        Instant(ms * 1000)
    }

    /// A fetch of up to 100 bytes from an offset, in a log that is readable up to offset 1000.
    fn from(offset: i64) -> LogRange {
        let log = LogId::METADATA;
        let below = Offset(1000);
        LogRange { log, from: Offset(offset), below, max_bytes: 100, at_least_one: true }
    }

    fn read(range: LogRange) -> Option<(Stretch, Instant)> {
        let next = range.from + 10;
        let sources = Sources::default();
        let stretch =
            Stretch { range, chunks: vec![Bytes::from_static(b"records")].into(), next, sources };
        Some((stretch, at(0)))
    }

    /// A client that has read sequentially up to offset 20, and the read-ahead that begins for it.
    fn reads_on(room: &Arc<Budget>) -> (Ahead, Order) {
        let mut ahead = Ahead::default();
        assert!(matches!(ahead.claim(&from(0), at(0), WITHIN), Claim::Nothing { reads_on: false }));
        ahead.expect(from(0), Offset(10), false, at(0));
        assert!(ahead.begin(room).is_empty(), "one fetch alone may be the last");
        assert!(matches!(ahead.claim(&from(10), at(1), WITHIN), Claim::Nothing { reads_on: true }));
        ahead.expect(from(10), Offset(20), true, at(1));

        let order = ahead.begin(room).pop().expect("it has read on");
        assert_eq!((order.range, room.taken()), (from(20), 100));
        (ahead, order)
    }

    fn holding(room: &Arc<Budget>) -> Ahead {
        let (mut ahead, order) = reads_on(room);
        ahead.arrived(order, read(from(20)));
        assert_eq!(room.taken(), 100);
        ahead
    }

    #[test]
    fn read_ahead_is_returned_once_for_the_matching_fetch() {
        let room = Arc::new(Budget::new(ROOM));
        let mut ahead = holding(&room);

        // The readable part of the log has grown since this was read.
        let asked = LogRange { below: Offset(2000), ..from(20) };
        let Claim::Held(stretch, taken) = ahead.claim(&asked, at(2), WITHIN) else {
            panic!("{ahead:?}")
        };

        assert_eq!((stretch.range, stretch.next, room.taken()), (from(20), Offset(30), 100));
        drop(taken);
        assert_eq!(room.taken(), 0);
        assert!(matches!(ahead.claim(&asked, at(2), WITHIN), Claim::Nothing { reads_on: false }));
    }

    #[test]
    fn fetch_waits_for_its_read_ahead_in_progress() {
        let room = Arc::new(Budget::new(ROOM));
        let (mut ahead, order) = reads_on(&room);
        assert!(matches!(ahead.claim(&from(20), at(2), WITHIN), Claim::Wait));
        ahead.arrived(order, read(from(20)));
        assert!(matches!(ahead.claim(&from(20), at(2), WITHIN), Claim::Held(..)));
    }

    #[test]
    fn fetch_of_another_offset_discards_the_read_ahead() {
        for asked in [
            from(21),
            LogRange { below: Offset(999), ..from(20) },
            LogRange { max_bytes: 99, ..from(20) },
            LogRange { at_least_one: false, ..from(20) },
        ] {
            let room = Arc::new(Budget::new(ROOM));
            let mut ahead = holding(&room);
            assert!(
                matches!(ahead.claim(&asked, at(2), WITHIN), Claim::Nothing { reads_on: false }),
                "{asked:?}"
            );
            assert_eq!(room.taken(), 0);

            let (mut ahead, order) = reads_on(&room);
            assert!(
                matches!(ahead.claim(&asked, at(2), WITHIN), Claim::Nothing { reads_on: false }),
                "{asked:?}"
            );
            ahead.arrived(order, read(from(20)));
            assert_eq!(room.taken(), 0, "it came too late");
        }
    }

    #[test]
    fn each_log_is_read_ahead_up_to_the_limit_of_the_connection() {
        let room = Arc::new(Budget::new(4 * CONNECTION_BYTES));
        let mut ahead = Ahead::default();
        let range = |partition, offset| LogRange {
            log: LogId { partition, ..LogId::METADATA },
            max_bytes: CONNECTION_BYTES / 3,
            at_least_one: false,
            ..from(offset)
        };

        for partition in 0..5 {
            ahead.expect(range(partition, 0), Offset(10), true, at(0));
        }
        for order in ahead.begin(&room) {
            let stretch = read(order.range);
            ahead.arrived(order, stretch);
        }
        assert!(ahead.begin(&room).is_empty(), "what is held counts, too");

        // Clients change the order of their partitions, and the first one may exceed the limits.
        let is_held = [2, 0, 3, 1].map(|partition| {
            let asked = LogRange { at_least_one: partition == 2, ..range(partition, 10) };
            matches!(ahead.claim(&asked, at(1), WITHIN), Claim::Held(..))
        });
        assert_eq!(is_held, [true, true, false, true]);
    }

    #[test]
    fn unused_read_ahead_is_dropped() {
        let room = Arc::new(Budget::new(ROOM));
        let mut ahead = holding(&room);
        ahead.drop_stale(at(1000), WITHIN);
        assert_eq!(room.taken(), 100, "it may still be asked for");
        ahead.drop_stale(at(1001), WITHIN);
        assert_eq!(room.taken(), 0);

        let mut ahead = holding(&room);
        ahead.clear();
        assert_eq!(room.taken(), 0);

        let (mut ahead, order) = reads_on(&room);
        ahead.clear();
        ahead.arrived(order, read(from(20)));
        assert_eq!(room.taken(), 0, "it arrives after the end");
    }

    #[test]
    fn nothing_is_read_ahead_without_room_or_need() {
        let room = Arc::new(Budget::new(ROOM));
        let mut ahead = Ahead::default();
        ahead.expect(from(990), Offset(1000), true, at(0));
        assert!(ahead.begin(&room).is_empty(), "there is no more");
        ahead.expect(from(10), Offset(20), false, at(0));
        assert!(
            matches!(ahead.claim(&from(20), at(1001), WITHIN), Claim::Nothing { reads_on: false }),
            "slow"
        );
        ahead.expect(from(10), Offset(20), true, at(0));

        let others = [room.try_take(100), room.try_take(100)];
        assert!(ahead.begin(&room).is_empty(), "no room");
        others.into_iter().flatten().for_each(|bytes| room.give(bytes));
        assert_eq!(ahead.begin(&room).len(), 1);
        assert_eq!(room.taken(), 0, "an order that is dropped gives back");
    }

    #[test]
    fn failed_read_ahead_is_repeated_by_the_fetch() {
        for nothing in [
            None,
            read(from(20)).map(|(read, at)| (Stretch { chunks: Vec::new().into(), ..read }, at)),
        ] {
            let room = Arc::new(Budget::new(ROOM));
            let (mut ahead, order) = reads_on(&room);
            ahead.arrived(order, nothing);
            assert_eq!(room.taken(), 0);
            assert!(matches!(ahead.claim(&from(20), at(2), WITHIN), Claim::Nothing { .. }));
        }
    }
}
