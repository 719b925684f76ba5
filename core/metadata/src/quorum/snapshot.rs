//! Catching up from a snapshot (KIP-630): a follower fetches it piece by piece if the leader's log
//! no longer has the records that it needs.

use quipu_log::log::Log;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::conflict::Conflict;
use crate::quorum::messages::{Piece, QuorumRefusal, SnapshotFetch};
use crate::quorum::outputs::{Output, ServingPiece};
use crate::quorum::role::QuorumRole;
use crate::quorum::snapshot_pieces::Gathering;

impl Quorum {
    /// Sets the newest durable snapshot.
    pub fn set_snapshot(&mut self, of: OffsetAndEpoch) {
        self.snapshot = Some(of);
    }

    /// Notes whether the snapshot from [`Output::KeepSnapshot`] is durable. `kept` is false if it
    /// could not be read or stored. If this node still waits for the snapshot, its log restarts at
    /// the snapshot's end.
    pub fn snapshot_kept(
        &mut self,
        now: Instant,
        of: OffsetAndEpoch,
        kept: bool,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        if let QuorumRole::Following(following) = &mut self.role
            && following.gathering.take_if(|snapshot| snapshot.whole && snapshot.of == of).is_some()
        {
            if kept {
                out.push(Output::BeginAt(of));
                self.log_changes = true;
            } else {
                self.rest(now);
            }
        }

        self.go_on(now, log, out);
    }

    /// Starts to fetch the leader's snapshot, because its log no longer has the records after this
    /// one.
    pub(super) fn falls_behind(&mut self, of: OffsetAndEpoch, log: &Log, out: &mut Vec<Output>) {
        self.following(|f| f.gathering = None);
        if of.end < log.high_watermark() {
            let epoch = self.election.epoch;
            let end = of.end;
            let high = log.high_watermark();
            return out.push(Output::Fatal(Conflict::SnapshotTooOld { epoch, end, high }));
        }

        if of.end == log.high_watermark() && of.end < log.end() {
            // This log has all records of the snapshot. The records after it were never committed.
            out.push(Output::Cut(of.end));
            self.log_changes = true;
        } else {
            self.following(|f| {
                f.gathering = Some(Gathering { of, bytes: Vec::new(), whole: false })
            });
        }
    }

    /// Handles a piece of the leader's snapshot.
    pub(super) fn got_piece(&mut self, now: Instant, piece: Piece, out: &mut Vec<Output>) {
        let QuorumRole::Following(following) = &mut self.role else { return };
        let Some(gathering) = &mut following.gathering else { return };
        match gathering.take(&piece) {
            Ok(false) => {}
            Ok(true) => {
                gathering.whole = true;
                out.push(Output::KeepSnapshot(gathering.of, std::mem::take(&mut gathering.bytes)));
            }
            Err(why) => {
                following.gathering = None;
                out.push(Output::Warn(format!("{why}; it is fetched again")));
                self.rest(now);
            }
        }
    }

    /// Pauses before the next fetch.
    fn rest(&mut self, now: Instant) {
        let again = now + self.config.times.request;
        let nothing = self.next_correlation();
        self.following(|f| f.under_way = Some((nothing, again)));
    }

    /// Handles a request for a piece of a snapshot.
    pub(super) fn piece_wanted(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        wanted: &SnapshotFetch,
        out: &mut Vec<Output>,
    ) {
        let epoch = self.election.epoch;
        let kept = self.is_kept();
        let QuorumRole::Leading(leading) = &mut self.role else {
            return self.answer(from, correlation, QuorumRefusal::NotLeader, out);
        };

        leading.listens(from, wanted.by.directory, now);
        // Nothing of this epoch is sent before the election state is durable. A node without an
        // answer retries.
        if kept {
            let to = from;
            let of = wanted.of;
            let from = wanted.from;
            out.push(Output::ServePiece(ServingPiece { to, correlation, epoch, of, from }));
        }
    }
}
