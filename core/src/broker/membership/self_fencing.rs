//! A broker that runs but cannot do its work asks to be fenced: its disk is stalled or takes no
//! metadata, or it receives nothing from the active controller.
//!
//! Such a broker cannot apply the metadata that names its successors, and would go on telling
//! clients that it leads. So once it is fenced it closes their connections, and they fail over as
//! from a broker that is down.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Request};
use crate::broker::logs::Logs;
use crate::broker::membership::broker_requests::is_of_broker;
use crate::broker::membership::forwarding::is_forwarded;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::cluster::heartbeats::BrokerControlState;
use crate::ids::ConnId;
use crate::peer::message::{PeerMessage, ToController};
use crate::time::Instant;
use crate::wire::Request as Api;

/// The reason for closing a client's connection.
const WITHDRAWN: &str = "this broker is fenced until its disk works again";
const STRANDED: &str =
    "this broker cannot reach the controller to register again, so its metadata is stale";

impl Logs {
    /// Returns whether the disk takes no writes, so that the broker's metadata stands still.
    pub(crate) fn cannot_write(&self) -> bool {
        let runs = matches!(self.phase, Phase::Starting { .. } | Phase::Ready);
        runs && (self.stall.is_stalled() || self.failing.refuses_metadata())
    }
}

impl Cluster {
    /// Returns for how long the next message of the active controller is overdue.
    pub(crate) fn controller_silence(&self, now: Instant) -> Duration {
        let heard = self.member.controller_heard.filter(|_| self.active.is_none());
        heard.map_or(Duration::ZERO, |at| now.since(at.after_ms(self.config.cluster.heartbeat_ms)))
    }

    /// Returns whether the active controller has been silent for so long that this broker's
    /// metadata may be stale. Its own heartbeats may still arrive, as over a link that works in one
    /// direction.
    pub(crate) fn is_deaf(&self, now: Instant) -> bool {
        let session = Duration::from_millis(self.config.cluster.session_ms.unsigned_abs());
        self.controller_silence(now) >= session.max(self.config.disk_timeout)
    }

    /// Sends a heartbeat to all voters. A broker that cannot store its election state sends nothing
    /// in the quorum, so it may never learn of a new controller. The other voters ignore the
    /// heartbeat.
    pub(crate) fn tell_voters(&mut self, step: &mut StepContext, heartbeat: &ToController) {
        let voters = self.quorum.as_ref().map(|quorum| quorum.voters().ids()).unwrap_or_default();
        for voter in voters {
            self.tell(step, voter, PeerMessage::ToController(heartbeat.clone()));
        }
    }
}

impl Broker {
    /// Handles the active controller's answer to a heartbeat of this run. `None` says that the run
    /// is not registered.
    pub(crate) fn standing_told(
        &mut self,
        step: &mut StepContext,
        standing: Option<BrokerControlState>,
    ) {
        let is_fenced = matches!(standing, None | Some(BrokerControlState::Fenced));
        let withdraws = is_fenced && self.logs.cannot_write();
        let had_withdrawn = std::mem::replace(&mut self.cluster.member.has_withdrawn, withdraws);
        if had_withdrawn || !withdraws {
            return;
        }

        step.warn(format!(
            "{WITHDRAWN}: other brokers lead its partitions, and it serves no clients"
        ));
        let held = std::mem::take(&mut self.waiting.held).into_iter().map(|held| held.to);
        let clients = self.waiting.answers.callers().chain(held).filter(|to| is_client(*to));
        for conn in clients.map(|to| to.conn).collect::<BTreeSet<ConnId>>() {
            step.close(conn, WITHDRAWN);
        }
    }

    /// Closes the connection of a request if the broker has withdrawn, and returns whether it did.
    /// Tools may still ask what is wrong.
    pub(crate) fn turns_away(&self, step: &mut StepContext, to: Caller, request: &Request) -> bool {
        if self.is_stranded(step.now.mono, request) && is_client(to) {
            step.close(to.conn, STRANDED);
            return true;
        }
        if !self.cluster.member.has_withdrawn || !self.logs.cannot_write() || !is_client(to) {
            return false;
        }

        let is_served = self.logs.is_ready()
            && matches!(request, Request::Api(Api::DescribeConfigs(_) | Api::DescribeLogDirs(_)));
        if !is_served {
            step.close(to.conn, WITHDRAWN);
        }
        !is_served
    }

    /// Returns whether a request asks for leaders while this broker has ended its run and cannot
    /// register the next one. It would answer that its partitions have none, and clients keep
    /// asking a broker that answers.
    fn is_stranded(&self, now: Instant, request: &Request) -> bool {
        matches!(request, Request::Api(Api::Metadata(_)))
            && self.logs.is_ready()
            && !self.cluster.is_alone()
            && self.cluster.is_deaf(now)
            && !self.cluster.is_registered()
    }
}

/// Returns whether a request has arrived on a client's own connection.
fn is_client(to: Caller) -> bool {
    !is_forwarded(to) && !is_of_broker(to)
}
