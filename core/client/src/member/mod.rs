//! A member of a consumer group with the classic protocol: joins, syncs, sends heartbeats, commits
//! offsets, and rejoins when the group rebalances.

pub(crate) mod assign;
mod commit;
mod join;

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::heartbeat::HeartbeatRequest;
use quipu_protocol::wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::cluster::Cluster;
use super::connections::Net;
use super::consumer::Consumer;
use super::coordinators::{Coordinated, Coordinators};
use super::interface::{Event, Failure, TopicPartition};
use super::requests::{Done, Line, Lost, Owner, Peer, RequestId};
use super::settings::MemberSettings;
use assign::{Strategy, Subscriber};
use commit::Commits;

/// The parts of the client that a member uses.
pub(crate) struct World<'a> {
    pub(crate) net: &'a mut Net,
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) coordinators: &'a mut Coordinators,
    pub(crate) consumer: &'a mut Consumer,
}

/// A member of a group.
#[derive(Debug)]
pub(crate) struct Member {
    settings: MemberSettings,
    /// The member id, or empty until the coordinator assigns one.
    id: String,
    generation: i32,
    stage: Stage,
    /// The request in flight for the current stage.
    pending_request: Option<RequestId>,
    retry_at: Instant,
    attempts: u32,
    assignment: Vec<TopicPartition>,
    commits: Commits,
    beating: Option<RequestId>,
    next_beat: Instant,
    /// The deadline for leaving the group. Set once the user wants to leave.
    leaving: Option<Instant>,
}

/// The stage of a member.
#[derive(Debug)]
enum Stage {
    /// Sends JoinGroup and waits for the response.
    Join,
    /// As the group's leader, waits for the partitions of all subscribed topics, and then assigns
    /// them.
    Assign { strategy: Strategy, members: Vec<Subscriber> },
    /// Sends SyncGroup and waits for the response. The group's leader sends the assignments of all
    /// members.
    Sync { protocol: String, assignments: BTreeMap<String, assign::Share> },
    /// Fetches the committed offsets of the assigned partitions.
    Offsets,
    /// Reads the assigned partitions.
    Stable,
    /// Sends LeaveGroup and waits for the response.
    Leave,
    /// Has left the group or was removed from it.
    Gone,
}

impl Member {
    pub(crate) fn new(settings: MemberSettings) -> Member {
        Member {
            settings,
            id: String::new(),
            generation: -1,
            stage: Stage::Join,
            pending_request: None,
            retry_at: Instant::default(),
            attempts: 0,
            assignment: Vec::new(),
            commits: Commits::default(),
            beating: None,
            next_beat: Instant::default(),
            leaving: None,
        }
    }

    /// Returns true if this is no longer a member of the group and has nothing left to do.
    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.stage, Stage::Gone)
    }

    /// Marks records as processed. Partitions that are no longer assigned to this member are
    /// ignored.
    pub(crate) fn processed(&mut self, of: TopicPartition, next: Offset) {
        if self.assignment.contains(&of) {
            self.commits.mark(of, next);
        }
    }

    fn coordinated(&self) -> Coordinated {
        Coordinated::Group(self.settings.group.clone())
    }

    /// Commits the processed offsets.
    pub(crate) fn commit(&mut self, net: &mut Net, tag: u64) {
        self.commits.want(net, tag);
    }

    /// Leaves the group, after a last commit if automatic commits are enabled.
    pub(crate) fn leave(&mut self, net: &Net) {
        if self.leaving.is_none() {
            self.leaving = Some(net.now.mono.after_ms(net.settings.request_timeout_ms));
        }
    }

    /// Ends this member because the client joins a group again. Its waiting commits fail, and its
    /// partitions are no longer read.
    pub(crate) fn give_up(&mut self, net: &mut Net, consumer: &mut Consumer) {
        consumer.assign(Vec::new());
        self.commits.drop_all(net, &Failure::local("the client has joined the group again"));
    }

    /// Does everything that is possible now.
    pub(crate) fn pump(&mut self, world: &mut World<'_>) {
        if self.is_gone() || self.leave_in_time(world) {
            return;
        }
        let Some(coordinator) = world.coordinators.of(world.net, &self.coordinated()) else {
            let last_error = world.coordinators.last_error(&self.coordinated()).cloned();
            return match last_error {
                Some(failure) if failure.code.is_err() && !failure.code.retriable() => {
                    self.expelled(world, failure)
                }
                _ => {}
            };
        };

        self.beat(world.net, coordinator);
        self.pump_commits(world.net, coordinator);
        if self.pending_request.is_some() || !world.net.due(self.retry_at) {
            return;
        }

        match &self.stage {
            // Commit the processed offsets first, before other members get the partitions.
            Stage::Join if !self.commits.is_quiet() => {}
            Stage::Join => self.send_join(world.net, coordinator),
            Stage::Assign { .. } => self.assign_all(world, coordinator),
            Stage::Sync { .. } => self.send_sync(world.net, coordinator),
            Stage::Offsets => self.send_offset_fetch(world, coordinator),
            Stage::Leave => self.send_leave(world.net, coordinator),
            Stage::Stable | Stage::Gone => {}
        }
    }

    /// Continues to leave the group if the user wants to. Returns true once the member has left.
    fn leave_in_time(&mut self, world: &mut World<'_>) -> bool {
        let Some(until) = self.leaving else { return false };
        if !matches!(self.stage, Stage::Leave) {
            let members = !self.id.is_empty();
            let settled = matches!(self.stage, Stage::Stable | Stage::Offsets);
            self.commits.want_last(settled);

            if self.commits.is_quiet() {
                world.consumer.assign(Vec::new());
                self.stage = if members { Stage::Leave } else { Stage::Gone };
                self.pending_request = None;
            }
        }

        if matches!(self.stage, Stage::Gone) || world.net.due(until) {
            // Stop reading even without a response, because other members may have the partitions
            // by now.
            world.consumer.assign(Vec::new());
            self.commits.drop_all(world.net, &Failure::local("the client has left the group"));
            self.stage = Stage::Gone;
            world.net.event(Event::Left);
            return true;
        }

        false
    }

    fn send_request(
        &self,
        net: &mut Net,
        coordinator: BrokerId,
        line: Line,
        request: Request,
    ) -> RequestId {
        let parked = matches!(request, Request::JoinGroup(_) | Request::SyncGroup(_));
        // The coordinator answers these requests only when all members have joined or synced.
        let longer_ms =
            if parked { i64::from(self.settings.rebalance_timeout_ms) + 5_000 } else { 0 };
        let timeout_ms = net.settings.request_timeout_ms.max(longer_ms);
        net.send_request(Peer::Broker(coordinator), line, Owner::Member, request, timeout_ms)
    }

    fn beat(&mut self, net: &mut Net, coordinator: BrokerId) {
        let alive = matches!(self.stage, Stage::Stable | Stage::Offsets);
        if !alive || self.beating.is_some() || !net.due(self.next_beat) {
            return;
        }

        let request = HeartbeatRequest {
            group_id: self.settings.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.settings.instance.clone(),
        };

        self.next_beat = net.now.mono.after_ms(self.settings.heartbeat_ms);
        self.beating = Some(self.send_request(net, coordinator, Line::Group, request.into()));
    }

    fn send_leave(&mut self, net: &mut Net, coordinator: BrokerId) {
        let member = MemberIdentity {
            member_id: self.id.clone(),
            group_instance_id: self.settings.instance.clone(),
            reason: Some("the consumer is being closed".into()),
        };

        let request = LeaveGroupRequest {
            group_id: self.settings.group.clone(),
            members: vec![member],
            ..Default::default()
        };

        // Use the main connection, because a JoinGroup request may block the connection for the
        // group.
        self.pending_request =
            Some(self.send_request(net, coordinator, Line::Main, request.into()));
    }

    pub(crate) fn answered(&mut self, world: &mut World<'_>, done: Done) {
        if self.beating == Some(done.request_id) {
            self.beating = None;
            return match done.result {
                Ok(Response::Heartbeat(r)) => self.obey(world, r.error_code),
                Ok(_) => {}
                Err(_) => world.coordinators.doubt(&self.coordinated()),
            };
        }

        if self.commits.is_pending(done.request_id) {
            return self.commit_answered(world, done);
        }
        if self.pending_request != Some(done.request_id) {
            return;
        }

        self.pending_request = None;
        match done.result {
            Ok(Response::JoinGroup(r)) => self.joined(world, r),
            Ok(Response::SyncGroup(r)) => self.synced(world, r),
            Ok(Response::OffsetFetch(r)) => self.offsets_found(world, r),
            // Any response means that the coordinator has received the request.
            Ok(Response::LeaveGroup(_)) => self.leaving = Some(world.net.now.mono),
            Ok(_) => self.try_later(world.net),
            Err(Lost::Unsupported(text)) => self.expelled(world, Failure::local(text)),
            Err(_) => {
                world.coordinators.doubt(&self.coordinated());
                self.try_later(world.net);
            }
        }
    }

    /// Handles an error code of the coordinator.
    fn obey(&mut self, world: &mut World<'_>, code: ErrorCode) {
        match code {
            ErrorCode::NONE => self.attempts = 0,
            ErrorCode::REBALANCE_IN_PROGRESS => self.rejoin(world, false),
            ErrorCode::ILLEGAL_GENERATION => self.rejoin(world, true),
            ErrorCode::UNKNOWN_MEMBER_ID => {
                self.id.clear();
                self.rejoin(world, true);
            }
            ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE => {
                world.coordinators.doubt(&self.coordinated());
                self.try_later(world.net);
            }
            code if code.retriable() => self.try_later(world.net),
            code => self.expelled(
                world,
                Failure::broker(code, format_args!("group {}", self.settings.group)),
            ),
        }
    }

    fn try_later(&mut self, net: &Net) {
        self.retry_at = net.retry_at(self.attempts);
        self.attempts = self.attempts.saturating_add(1);
    }

    /// Gives up all partitions and joins the next generation. `lost` means that other members may
    /// already have them.
    fn rejoin(&mut self, world: &mut World<'_>, lost: bool) {
        world.consumer.assign(Vec::new());
        if lost {
            self.commits.drop_all(
                world.net,
                &Failure::local("the group has rebalanced without this member"),
            );
        } else {
            self.commits.want_last(true);
        }

        let partitions = std::mem::take(&mut self.assignment);
        if !partitions.is_empty() {
            world.net.event(Event::Revoked { partitions, lost });
        }

        if self.leaving.is_none() || !matches!(self.stage, Stage::Leave) {
            self.stage = Stage::Join;
            self.pending_request = None;
        }
    }

    fn expelled(&mut self, world: &mut World<'_>, failure: Failure) {
        self.rejoin(world, true);
        self.stage = Stage::Gone;
        world.net.event(Event::Expelled(failure));
        if self.leaving.is_some() {
            world.net.event(Event::Left);
        }
    }
}
