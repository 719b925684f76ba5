//! The responses of one connection. They may be completed in any order, and are sent in the order
//! of their requests.
//!
//! A request is evaluated only once the earlier ones are answered, as in Kafka. Otherwise its
//! response could show an older state than the one before it. Only appends are pipelined.

use std::collections::VecDeque;

use quipu_base::request::OpenRequest;
use quipu_protocol::wire::{ApiKey, Response};

#[derive(Debug)]
struct Slot {
    request: OpenRequest,
    answer: Option<Response>,
}

/// The requests of a connection that are in progress.
#[derive(Debug, Default)]
pub struct Replies {
    slots: VecDeque<Slot>,
    /// The sequence number of the first slot.
    first: u64,
    bytes: usize,
    fetches: usize,
    /// The size of finished requests that was not returned to the budget yet.
    settled: usize,
    /// Whether the connection is closed, so that nothing more is sent.
    closed: bool,
}

/// Returns whether a frame has a request that only appends, and need not wait for earlier ones.
pub fn is_pipelined(frame: &[u8]) -> bool {
    let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));

    key == Some(ApiKey::Produce as i16) || key == Some(ApiKey::OffsetCommit as i16)
}

impl Replies {
    /// Returns whether all responses so far have been taken for sending.
    pub fn is_answered(&self) -> bool {
        self.slots.iter().all(|slot| slot.request.silent)
    }

    /// Adds a request and returns its number on this connection.
    pub fn open(&mut self, request: OpenRequest) -> u64 {
        if self.closed {
            // The request will not be answered, so its bytes are returned to the budget at once.
            self.settled += request.bytes;
            return self.first;
        }

        self.bytes += request.bytes;
        self.fetches += usize::from(request.fetch);
        self.slots.push_back(Slot { request, answer: None });
        self.first + self.slots.len() as u64 - 1
    }

    /// Stores the response to a request. Returns true if it is the next one to be sent.
    ///
    /// # Panics
    /// Panics if the request is not in progress, was answered before, or gets no response.
    pub fn complete(&mut self, seq: u64, answer: Response) -> bool {
        if self.closed {
            return false;
        }

        let place = seq.checked_sub(self.first).and_then(|place| usize::try_from(place).ok());
        let slot = place.and_then(|place| self.slots.get_mut(place));
        let slot = slot.expect("only requests in progress are answered");
        assert!(slot.answer.is_none(), "request {seq} was answered twice");
        assert!(!slot.request.silent, "request {seq} wants no answer");
        slot.answer = Some(answer);

        // The requests before it may get no response.
        self.slots.iter().take((seq - self.first) as usize).all(|slot| slot.request.silent)
    }

    /// Returns the number of requests in progress, the number of fetches among them, and the total
    /// size of all.
    pub fn in_progress(&self) -> (usize, usize, usize) {
        (self.slots.len(), self.fetches, self.bytes)
    }

    /// Returns the next response to be sent, if it is complete.
    pub fn front(&mut self) -> Option<&Response> {
        while self.slots.front().is_some_and(|slot| slot.request.silent) {
            self.shift();
        }
        self.slots.front().and_then(|slot| slot.answer.as_ref())
    }

    /// Removes and returns the next response to be sent, if it is complete.
    pub fn pop(&mut self) -> Option<(OpenRequest, Response)> {
        self.front()?;
        let answer = self.slots.front_mut()?.answer.take()?;
        Some((self.shift(), answer))
    }

    /// Returns the size of the requests finished since the last call, to be returned to the budget.
    pub fn settle(&mut self) -> usize {
        std::mem::take(&mut self.settled)
    }

    /// Closes the connection, so that nothing more is sent. Returns the bytes that its requests
    /// have taken from the budget.
    pub fn close(&mut self) -> usize {
        self.closed = true;
        self.slots.clear();
        self.fetches = 0;
        std::mem::take(&mut self.bytes) + self.settle()
    }

    /// Returns true if the connection is closed.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    fn shift(&mut self) -> OpenRequest {
        let Slot { request, .. } = self.slots.pop_front().expect("there is a first slot");
        self.first += 1;
        self.bytes -= request.bytes;
        self.fetches -= usize::from(request.fetch);
        self.settled += request.bytes;
        request
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::heartbeat::HeartbeatResponse;

    use super::*;

    fn request(correlation: i32, silent: bool) -> OpenRequest {
        OpenRequest { version: 0, correlation, bytes: 10, silent, ..OpenRequest::default() }
    }

    fn answer() -> Response {
        HeartbeatResponse::default().into()
    }

    fn sent(replies: &mut Replies) -> Vec<i32> {
        std::iter::from_fn(|| replies.pop().map(|(request, _)| request.correlation)).collect()
    }

    #[test]
    fn answers_are_sent_in_request_order() {
        let mut replies = Replies::default();
        let seqs: Vec<u64> = (0..4).map(|i| replies.open(request(i, i == 1))).collect();
        assert!(!replies.complete(seqs[2], answer()));
        assert!(sent(&mut replies).is_empty());
        assert!(replies.complete(seqs[0], answer()));
        assert_eq!(sent(&mut replies), [0, 2], "what wants no answer holds nobody up");
        assert!(replies.complete(seqs[3], answer()));
        assert_eq!(sent(&mut replies), [3]);
        assert_eq!((replies.in_progress(), replies.settle()), ((0, 0, 0), 40));
    }

    #[test]
    fn closed_connection_releases_its_memory() {
        let mut replies = Replies::default();
        let first = replies.open(request(0, false));
        replies.open(request(1, false));
        assert_eq!(replies.close(), 20);
        assert!(!replies.complete(first, answer()));
        replies.open(request(2, false));
        assert_eq!(replies.settle(), 10);
    }
}
