//! Single requests of the user. Each is sent to the broker that must answer it, retried while that
//! is safe, and answered once.

use crate::interface::ConnectionFailure;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{Request, Response};

use super::cluster::{Cluster, Known};
use super::connections::Net;
use super::coordinators::{Coordinated, Coordinators};
use super::interface::{CallError, Event, Failure, Target};
use super::requests::{Done, Lost, Owner, Peer, RequestId};
use super::routing::{misrouted, only_reads};

/// How long a call is retried after a refused login. A new user may not have reached the broker yet.
const LOGIN_PATIENCE_MS: i64 = 1_000;

/// The calls in progress.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    open: Vec<Call>,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) tag: u64,
    pub(crate) target: Target,
    pub(crate) request: Request,
    pub(crate) deadline: Instant,
    pub(crate) pending_request: Option<RequestId>,
    pub(crate) not_before: Instant,
    pub(crate) attempts: u32,
    /// The last error.
    pub(crate) last: Option<Failure>,
}

/// The next step of a call.
enum Way {
    To(Peer),
    /// The broker is not known yet.
    Wait,
    Nowhere(Failure),
}

impl Calls {
    pub(crate) fn begin(
        &mut self,
        net: &Net,
        tag: u64,
        target: Target,
        request: Request,
        timeout_ms: i64,
    ) {
        let deadline = net.now.mono.after_ms(timeout_ms);
        let not_before = net.now.mono;
        self.open.push(Call {
            tag,
            target,
            request,
            deadline,
            pending_request: None,
            not_before,
            attempts: 0,
            last: None,
        });
    }

    pub(crate) fn pump(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        coordinators: &mut Coordinators,
    ) {
        // Calls are not moved, because each contains its whole request.
        self.open.retain_mut(|call| call.pump(net, cluster, coordinators));
    }

    pub(crate) fn answered(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        coordinators: &mut Coordinators,
        done: Done,
    ) {
        let Some(at) = self.open.iter().position(|c| c.pending_request == Some(done.request_id))
        else {
            return;
        };

        let mut call = self.open.remove(at);
        call.pending_request = None;
        match done.result {
            Ok(response) => match misrouted(&response) {
                Some(code) if call.may_retry(net) => {
                    cluster.doubt();
                    if let Some(what) = coordinated(&call.target) {
                        coordinators.doubt(&what);
                    }
                    call.retry(net, Failure::broker(code, call.request.key()));
                    self.open.push(call);
                }
                _ => finish(net, call.tag, Ok(response)),
            },
            Err(Lost::Unsupported(text)) => {
                finish(net, call.tag, Err(CallError::Unsupported(text)))
            }
            Err(lost @ (Lost::Unknown(_) | Lost::NotSent(_))) => {
                if let Some(what) = coordinated(&call.target) {
                    coordinators.doubt(&what);
                }
                if call.target != Target::Any {
                    cluster.doubt();
                }

                let failure = lost.failure();
                if matches!(lost, Lost::Unknown(_)) && !only_reads(call.request.key()) {
                    return finish(net, call.tag, Err(CallError::Unknown(failure)));
                }
                call.shorten_after_refused_login(net, &failure);
                call.retry(net, failure);
                self.open.push(call);
            }
        }
    }
}

impl Call {
    /// Sends the call if it is due. Returns false once the call has ended.
    fn pump(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        coordinators: &mut Coordinators,
    ) -> bool {
        if self.deadline <= net.now.mono {
            finish(net, self.tag, Err(self.too_late()));
            return false;
        }

        net.wake_at(self.deadline);
        if self.pending_request.is_some() || !net.due(self.not_before) {
            return true;
        }

        match self.way(net, cluster, coordinators) {
            Way::To(peer) => self.send_request(net, peer),
            Way::Wait => {}
            Way::Nowhere(failure) => {
                finish(net, self.tag, Err(CallError::Failed(failure)));
                return false;
            }
        }

        true
    }

    fn way(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        coordinators: &mut Coordinators,
    ) -> Way {
        match &self.target {
            Target::Any => Way::To(net.any()),
            Target::Controller | Target::Broker(_) if !cluster.is_known() => {
                cluster.need(net);
                self.wait(net, cluster.last_error())
            }
            Target::Controller => Way::To(cluster.controller_peer(net)),
            Target::Broker(id) if net.knows(*id) => Way::To(Peer::Broker(*id)),
            Target::Broker(id) => {
                // The user may know of a broker that has come since. The next call finds it.
                cluster.doubt();
                cluster.need(net);
                Way::Nowhere(Failure::local(format!("the cluster has no broker {id}")))
            }
            Target::Leader(of) => {
                cluster.want(net, &of.topic);
                match (cluster.known(net, &of.topic), cluster.leader(of)) {
                    (_, Some((leader, _))) => Way::To(Peer::Broker(leader)),
                    (Known::Never(failure), _) => Way::Nowhere(failure),
                    (Known::Partitions(count), _) if of.partition >= count => {
                        Way::Nowhere(Failure::no_partition(of, count))
                    }
                    _ => Way::Wait,
                }
            }
            Target::Group(_) | Target::Transactions(_) => {
                let what = coordinated(&self.target).expect("a coordinator");
                self.way_to_coordinator(net, coordinators, &what)
            }
        }
    }

    fn way_to_coordinator(
        &mut self,
        net: &mut Net,
        coordinators: &mut Coordinators,
        what: &Coordinated,
    ) -> Way {
        match (coordinators.of(net, what), coordinators.last_error(what)) {
            (Some(id), _) => Way::To(Peer::Broker(id)),
            (None, Some(failure)) if failure.code.is_err() && !failure.code.retriable() => {
                Way::Nowhere(failure.clone())
            }
            (None, last_error) => self.wait(net, last_error),
        }
    }

    /// Waits until the broker is known. `why` is the reason why the last lookup has failed.
    fn wait(&mut self, net: &mut Net, why: Option<&Failure>) -> Way {
        if let Some(failure) = why {
            self.shorten_after_refused_login(net, failure);
            self.last = Some(failure.clone());
            net.wake_at(self.deadline);
        }
        Way::Wait
    }

    fn shorten_after_refused_login(&mut self, net: &Net, failure: &Failure) {
        if failure.connection == Some(ConnectionFailure::LoginRefused) {
            self.deadline = self.deadline.min(net.now.mono.after_ms(LOGIN_PATIENCE_MS));
        }
    }

    fn send_request(&mut self, net: &mut Net, peer: Peer) {
        // Rounded up, so that the request does not give up before the call does.
        let left_ms = self.deadline.since(net.now.mono).as_micros().div_ceil(1_000) as i64;
        let id = net.send_within(peer, Owner::Call, self.request.clone(), left_ms.max(1));
        self.pending_request = Some(id);
    }

    /// Returns the error of a call that has timed out. A response that arrives later is dropped.
    fn too_late(&mut self) -> CallError {
        let changes = !only_reads(self.request.key());
        let failure =
            self.last.take().unwrap_or_else(|| Failure::local("no broker answered in time"));

        if self.pending_request.is_some() && changes {
            CallError::Unknown(failure)
        } else {
            CallError::Failed(failure)
        }
    }

    fn may_retry(&self, net: &Net) -> bool {
        net.retry_at(self.attempts) < self.deadline
    }

    fn retry(&mut self, net: &Net, why: Failure) {
        // The last attempt ends at the deadline. That says less than how an earlier one has failed.
        let points_to_setting = self.last.as_ref().is_some_and(|last| last.connection.is_some());
        if !(points_to_setting && self.deadline <= net.now.mono) {
            self.last = Some(why);
        }

        self.not_before = net.retry_at(self.attempts);
        self.attempts = self.attempts.saturating_add(1);
    }
}

/// Returns what a target coordinates, if it is a coordinator.
fn coordinated(target: &Target) -> Option<Coordinated> {
    match target {
        Target::Group(group) => Some(Coordinated::Group(group.clone())),
        Target::Transactions(id) => Some(Coordinated::Transactions(id.clone())),
        _ => None,
    }
}

fn finish(net: &mut Net, tag: u64, result: Result<Response, CallError>) {
    net.event(Event::Answered { tag, result });
}
