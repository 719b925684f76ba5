//! A broker that runs but cannot do its work asks to be fenced: its disk is stalled or takes no
//! metadata, or it receives nothing from the active controller.
//!
//! Such a broker cannot apply the metadata that names its successors, and would go on telling
//! clients that it leads. So once it is fenced it closes their connections, and they fail over as
//! from a broker that is down.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::broker::controller::state::ActiveController;
use crate::broker::interface::Request;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::caller::ReplyTo;
use crate::cluster::heartbeats::BrokerControlState;
use crate::ids::ConnId;
use crate::time::Instant;
use crate::wire::Request as Api;

/// The reason for closing a client's connection.
const WITHDRAWN: &str = "this broker is fenced until its disk works again";

impl Lifecycle {
    /// Returns whether it is fenced because of its disk. Its own metadata cannot show that.
    pub(crate) fn has_withdrawn(&self) -> bool {
        self.has_withdrawn
    }

    /// Returns for how long the next message of the active controller is overdue.
    pub(crate) fn controller_silence(
        &self,
        metadata: &Metadata,
        controller: &ActiveController,
        now: Instant,
    ) -> Duration {
        let heard = self.controller_heard.filter(|_| !controller.is_active());
        heard.map_or(Duration::ZERO, |at| {
            now.since(at.after_ms(metadata.config().cluster.heartbeat_ms))
        })
    }

    /// Returns whether the active controller has been silent for so long that this broker's
    /// metadata may be stale. Its own heartbeats may still arrive, as over a link that works in one
    /// direction.
    pub(crate) fn is_deaf(
        &self,
        metadata: &Metadata,
        controller: &ActiveController,
        now: Instant,
    ) -> bool {
        let session = Duration::from_millis(metadata.config().cluster.session_ms.unsigned_abs());
        self.controller_silence(metadata, controller, now)
            >= session.max(metadata.config().disk_timeout)
    }
}

/// Handles the active controller's answer to a heartbeat of this run. `None` says that the run
/// is not registered.
pub(crate) fn standing_received(
    lifecycle: &mut Lifecycle,
    logs: &Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    standing: Option<BrokerControlState>,
) {
    let is_fenced = matches!(standing, None | Some(BrokerControlState::Fenced));
    let withdraws = is_fenced && logs.cannot_write();
    let had_withdrawn = std::mem::replace(&mut lifecycle.has_withdrawn, withdraws);
    if had_withdrawn || !withdraws {
        return;
    }

    step.warn(format!("{WITHDRAWN}: other brokers lead its partitions, and it serves no clients"));
    let held = std::mem::take(&mut waiting.held).into_iter().map(|held| held.to);
    let clients = waiting.answers.callers().chain(held).filter(|to| to.is_client());
    let one_of_each: BTreeMap<ConnId, ReplyTo> = clients.map(|to| (to.connection(), to)).collect();
    for to in one_of_each.into_values() {
        step.close(to, WITHDRAWN);
    }
}

/// Closes the connection of a request if the broker has withdrawn, and returns whether it did.
/// Tools may still ask what is wrong.
#[inline]
pub(crate) fn turns_away(
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
    to: ReplyTo,
    request: &Request,
) -> bool {
    if !lifecycle.has_withdrawn || !logs.cannot_write() || !to.is_client() {
        return false;
    }

    let is_served = logs.is_ready()
        && matches!(request, Request::Api(Api::DescribeConfigs(_) | Api::DescribeLogDirs(_)));
    if !is_served {
        step.close(to, WITHDRAWN);
    }
    !is_served
}
