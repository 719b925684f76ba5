//! Routing of requests to their handlers, one line for each API. Requests that arrive during
//! startup wait; those that arrive during shutdown are refused.

use std::sync::Arc;

use crate::broker::api::client_telemetry::push_telemetry;
use crate::broker::api::repeated_names::once;
use crate::broker::interface::{Caller, Client, Request};
use crate::broker::membership::forwarding::is_forwarded;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::{Broker, HeldRequest};
use crate::wire::Request as Api;
use crate::wire::version_flags::VersionFlags;

/// The reason to close a connection whose request must not get here.
const NOT_FOR_THE_MACHINE: &str = "this request is answered by the connection, not by the machine";

/// Requests of groups and about them.
macro_rules! of_groups {
    () => {
        (Api::JoinGroup(_)
            | Api::SyncGroup(_)
            | Api::Heartbeat(_)
            | Api::ConsumerGroupHeartbeat(_)
            | Api::ConsumerGroupDescribe(_)
            | Api::ShareGroupHeartbeat(_)
            | Api::ShareGroupDescribe(_)
            | Api::ShareFetch(_)
            | Api::ShareAcknowledge(_)
            | Api::DescribeShareGroupOffsets(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_)
            | Api::StreamsGroupHeartbeat(_)
            | Api::StreamsGroupDescribe(_)
            | Api::LeaveGroup(_)
            | Api::DescribeGroups(_)
            | Api::ListGroups(_)
            | Api::DeleteGroups(_)
            | Api::OffsetCommit(_)
            | Api::OffsetFetch(_)
            | Api::OffsetDelete(_))
    };
}

/// Requests that the transaction coordinators answer.
macro_rules! of_transactions {
    () => {
        (Api::AddPartitionsToTxn(_)
            | Api::AddOffsetsToTxn(_)
            | Api::EndTxn(_)
            | Api::DescribeTransactions(_)
            | Api::ListTransactions(_))
    };
}

/// Requests about ACLs, quotas, users and tokens.
macro_rules! of_security {
    () => {
        (Api::DescribeAcls(_)
            | Api::CreateAcls(_)
            | Api::DeleteAcls(_)
            | Api::DescribeClientQuotas(_)
            | Api::DescribeUserScramCredentials(_)
            | Api::AlterClientQuotas(_)
            | Api::AlterUserScramCredentials(_)
            | Api::SaslHandshake(_)
            | Api::SaslAuthenticate(_)
            | Api::CreateDelegationToken(_)
            | Api::RenewDelegationToken(_)
            | Api::ExpireDelegationToken(_)
            | Api::DescribeDelegationToken(_))
    };
}

impl DelayedRequests {
    /// Closes the connections of requests that waited for a start that failed.
    pub(super) fn refuse_held(&mut self, step: &mut StepContext) {
        for held in std::mem::take(&mut self.held) {
            step.close(held.to.conn, "the broker could not start");
        }
    }
}

impl Broker {
    /// Handles a client request.
    pub(super) fn request(&mut self, step: &mut StepContext, held: HeldRequest) {
        if self.waiting.should_delay(step, &held.request, self.cluster.bounds.metadata_requests) {
            self.waiting.delay_metadata(step, held);
        } else {
            self.serve(step, held);
        }
    }

    /// Answers a client request now, unless the broker is still starting, or is stopping or dead.
    pub(super) fn serve(&mut self, step: &mut StepContext, held: HeldRequest) {
        match &self.logs.phase {
            _ if self.turns_away(step, held.to, &held.request) => {}
            Phase::Ready => self.route(step, held),
            Phase::Found { .. } | Phase::Replaying { .. } | Phase::Starting { .. } => {
                self.waiting.held.extend(self.cluster.explain_lost_votes(step, held))
            }
            Phase::Stopping => step.close(held.to.conn, "the broker is stopping"),
            Phase::Dead(why) => step.close(held.to.conn, format!("the broker cannot serve: {why}")),
        }
    }

    pub(super) fn route(&mut self, step: &mut StepContext, mut held: HeldRequest) {
        if let Request::Api(api) = &mut held.request {
            once(api);
        }
        if !self.authorize(step, &mut held) {
            return;
        }
        let HeldRequest { to, from, version_flags, request } = held;
        if !self.cluster.is_alone()
            && matches!(request, Request::Produce(_) | Request::Api(Api::Fetch(_)))
        {
            self.leader_hints.asked(to.conn, &from);
        }
        match request {
            Request::Produce(mut produce) => {
                self.cluster.name_produced(&mut produce);
                self.produce(step, (to, version_flags), from, produce);
            }
            Request::Api(mut api) => {
                if !is_forwarded(to) {
                    self.audit_log.ask(step, to, &from, &api);
                }
                self.refuse_wrong_cordons(to, &mut api);
                if self.cluster.is_for_controller(&api) {
                    return self.cluster.forward(step, (to, &from, version_flags), &api);
                }
                self.limit_mutations(step, (to, &from, version_flags), &mut api);
                self.cluster.remember_undecided(to, &from, &api);
                self.route_api(step, (to, &from, version_flags), api);
            }
        }
    }

    fn route_to_groups(
        &mut self,
        step: &mut StepContext,
        (to, from, version_flags): (Caller, &Arc<Client>, VersionFlags),
        api: Api,
    ) {
        match api {
            Api::ShareFetch(r) => self.share_fetch(step, (to, from), r),
            Api::ShareAcknowledge(r) => self.share_acknowledge(step, (to, from), r),
            Api::DescribeShareGroupOffsets(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_)
            | Api::DeleteGroups(_) => self.share_offsets(step, (to, from), api),
            _ => self.watch_groups(step, from, api, |broker, step, api| {
                broker.group_request(step, to, (from, version_flags), api)
            }),
        }
    }

    fn route_api(
        &mut self,
        step: &mut StepContext,
        (to, from, version_flags): (Caller, &Arc<Client>, VersionFlags),
        api: Api,
    ) {
        let cluster = &mut self.cluster;
        let logs = &mut self.logs;
        let waiting = &mut self.waiting;
        let groups = &self.coordinators.groups;
        match api {
            Api::Fetch(r) => waiting.fetch(cluster, logs, step, to, (from, version_flags), r),
            Api::ListOffsets(r) => waiting.list_offsets(cluster, logs, step, to, version_flags, r),
            Api::OffsetForLeaderEpoch(r) => logs.offset_for_leader_epoch(cluster, step, to, r),
            Api::Metadata(r) => self.metadata(step, to, (from, version_flags), r),
            Api::DescribeCluster(r) => cluster.describe_cluster(step, to, from, r),
            Api::DescribeQuorum(r) => cluster.describe_quorum(logs, step, to, &r),
            Api::DescribeTopicPartitions(r) => {
                logs.describe_topic_partitions(cluster, step, (to, from), r)
            }
            Api::FindCoordinator(r) => self.find_coordinator(step, to, from, r),
            Api::CreateTopics(r) => cluster.create_topics(logs, step, to, r),
            Api::DeleteTopics(r) => cluster.delete_topics(logs, step, to, r),
            Api::CreatePartitions(r) => cluster.create_partitions(logs, step, to, r),
            Api::ElectLeaders(r) => cluster.elect_leaders(logs, step, to, r),
            Api::AlterPartitionReassignments(r) => {
                cluster.alter_partition_reassignments(logs, step, to, r)
            }
            Api::ListPartitionReassignments(r) => {
                cluster.list_partition_reassignments(step, to, &r)
            }
            Api::UnregisterBroker(r) => self.unregister_broker(step, to, &r),
            Api::AddRaftVoter(_) | Api::RemoveRaftVoter(_) => {
                cluster.change_voters(logs, step, to, &api)
            }
            Api::DeleteRecords(r) => waiting.delete_records(cluster, logs, step, to, r),
            Api::DescribeConfigs(r) => cluster.describe_configs((logs, groups), step, to, r),
            Api::AlterConfigs(r) => cluster.alter_configs(logs, step, to, r),
            Api::IncrementalAlterConfigs(r) => cluster.incremental_alter_configs(logs, step, to, r),
            Api::DescribeLogDirs(r) => logs.describe_log_dirs(cluster, step, to, r),
            Api::AlterReplicaLogDirs(r) => logs.alter_replica_log_dirs(cluster, step, to, r),
            Api::ListConfigResources(r) => {
                cluster.list_config_resources(step, to, (from, version_flags), &r)
            }
            Api::UpdateFeatures(r) => cluster.update_features(logs, step, to, r),
            Api::GetTelemetrySubscriptions(r) => step.reply(to, cluster.telemetry_subscription(&r)),
            Api::PushTelemetry(r) => step.reply(to, push_telemetry(&r)),
            api @ of_security!() => cluster.security_request(logs, step, (to, from), &api),
            Api::InitProducerId(r) => self.init_producer_id(step, (to, version_flags), r),
            transaction @ of_transactions!() => {
                self.transaction_request(step, to, version_flags, transaction)
            }
            Api::TxnOffsetCommit(r) => self.txn_offset_commit(step, to, (from, version_flags), r),
            Api::WriteTxnMarkers(r) => self.write_txn_markers(step, to, r),
            Api::DescribeProducers(r) => logs.describe_producers(cluster, step, to, r),
            group @ of_groups!() => self.route_to_groups(step, (to, from, version_flags), group),
            Api::ApiVersions(_) | Api::Produce(_) => step.close(to.conn, NOT_FOR_THE_MACHINE),
        }
    }
}
