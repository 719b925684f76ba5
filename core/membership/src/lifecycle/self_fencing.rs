//! A broker that runs but cannot do its work asks to be fenced: its disk is stalled or takes no
//! metadata, or it receives nothing from the active controller.
//!
//! Such a broker cannot apply the metadata that names its successors, and would go on telling
//! clients that it leads. So once it is fenced it closes their connections, and they fail over as
//! from a broker that is down.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_base::caller::ReplyTo;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::heartbeats::BrokerControlState;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Request as Api;
use quipu_replicas::Replicas;
use quipu_step::interface::{HeldRequest, Request};
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::Lifecycle;

/// The reason for closing a client's connection.
const WITHDRAWN: &str = "this broker is fenced until its disk works again";

impl Lifecycle {
    /// Returns whether it is fenced because of its disk. Its own metadata cannot show that.
    pub fn has_withdrawn(&self) -> bool {
        self.has_withdrawn
    }
}

/// Handles the active controller's answer to a heartbeat of this run. `None` says that the run
/// is not registered.
pub(crate) fn standing_received(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &mut Membership,
    step: &mut StepContext,
    standing: Option<BrokerControlState>,
) {
    let is_fenced = matches!(standing, None | Some(BrokerControlState::Fenced));
    let withdraws = is_fenced && replicas.cannot_write(metadata);
    let had_withdrawn = std::mem::replace(&mut membership.lifecycle.has_withdrawn, withdraws);
    if had_withdrawn || !withdraws {
        return;
    }

    step.warn(format!("{WITHDRAWN}: other brokers lead its partitions, and it serves no clients"));
    let held = std::mem::take(&mut membership.held).into_iter().map(|held| held.to);
    let clients = replicas
        .waiting_callers()
        .chain(membership.decided_answers.callers())
        .chain(held)
        .filter(|to| to.is_client());
    let one_of_each: BTreeMap<ConnId, ReplyTo> = clients.map(|to| (to.connection(), to)).collect();
    for to in one_of_each.into_values() {
        step.close(to, WITHDRAWN);
    }
}

/// Closes the connection of a request if the broker has withdrawn, and returns whether it did.
/// Tools may still ask what is wrong.
#[inline]
pub(crate) fn turns_away(
    metadata: &Metadata,
    replicas: &Replicas,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
    held: &HeldRequest,
) -> bool {
    let HeldRequest { to, request, .. } = held;
    if !lifecycle.has_withdrawn || !replicas.cannot_write(metadata) || !to.is_client() {
        return false;
    }

    let is_served = metadata.is_ready()
        && matches!(request, Request::Api(Api::DescribeConfigs(_) | Api::DescribeLogDirs(_)));
    if !is_served {
        step.close(*to, WITHDRAWN);
    }
    !is_served
}

/// Returns for how long the next message of the active controller is overdue.
pub(crate) fn controller_silence(
    metadata: &Metadata,
    membership: &Membership,
    now: Instant,
) -> Duration {
    let heard =
        membership.lifecycle.controller_heard.filter(|_| !membership.leads_cluster(metadata));
    heard
        .map_or(Duration::ZERO, |at| now.since(at.after_ms(metadata.config().cluster.heartbeat_ms)))
}

/// Returns whether the active controller has been silent for so long that this broker's
/// metadata may be stale. Its own heartbeats may still arrive, as over a link that works in one
/// direction.
pub(crate) fn is_deaf(metadata: &Metadata, membership: &Membership, now: Instant) -> bool {
    let session = Duration::from_millis(metadata.config().cluster.session_ms.unsigned_abs());
    controller_silence(metadata, membership, now) >= session.max(metadata.config().disk_timeout)
}
