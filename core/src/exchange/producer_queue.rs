//! The order in which produce requests that wait for the disk are admitted: each connection gets
//! the same share of bytes.
//!
//! They are admitted one at a time. If all went on at once, many producers would fill the disk's
//! queue far beyond its limit. In the order of arrival, a small request would wait for a large one
//! of every other producer.

use std::collections::BTreeMap;

/// The position of a request in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePosition {
    /// The share at which the request would be complete, if all waiting ones were written side by
    /// side.
    due: u64,
    arrival: u64,
    bytes: u64,
}

/// The waiting requests, at most one of each connection.
#[derive(Debug)]
pub struct ProducerQueue<T> {
    waiting: BTreeMap<QueuePosition, T>,
    /// The bytes that a connection would have had by now, if it had always waited.
    share: u64,
    arrivals: u64,
}

impl<T> Default for ProducerQueue<T> {
    fn default() -> Self {
        ProducerQueue { waiting: BTreeMap::new(), share: 0, arrivals: 0 }
    }
}

impl<T> ProducerQueue<T> {
    /// Adds a request of this size.
    pub fn push(&mut self, bytes: usize, waiter: T) -> QueuePosition {
        self.arrivals += 1;
        let position = QueuePosition {
            due: self.share + bytes as u64,
            arrival: self.arrivals,
            bytes: bytes as u64,
        };

        self.waiting.insert(position, waiter);
        position
    }

    /// Returns the request whose turn it is.
    pub fn first(&self) -> Option<(QueuePosition, &T)> {
        self.waiting.first_key_value().map(|(position, waiter)| (*position, waiter))
    }

    /// Removes a request that was admitted, or whose connection has ended.
    pub fn remove(&mut self, position: QueuePosition) {
        if self.waiting.remove(&position).is_some() {
            self.share += position.bytes.div_ceil(self.waiting.len() as u64 + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets the first request in. Its connection sends another of the same size, which is returned.
    fn serve(queue: &mut ProducerQueue<usize>) -> usize {
        let (position, &bytes) = queue.first().expect("a request waits");

        queue.remove(position);
        queue.push(bytes, bytes);
        bytes
    }

    #[test]
    fn small_request_passes_large_ones() {
        let mut queue = ProducerQueue::default();
        for _ in 0..40 {
            queue.push(1_000_000, 1_000_000);
        }
        serve(&mut queue);

        queue.push(100, 100);
        assert_eq!(serve(&mut queue), 100);
    }

    #[test]
    fn small_requests_do_not_starve_a_large_one() {
        let mut queue = ProducerQueue::default();
        queue.push(1_000, 1_000);
        queue.push(100, 100);

        assert!((0..20).any(|_| serve(&mut queue) == 1_000));
    }
}
