"""The requests that every principal sends with its client `c`, about the resources of the world `w`."""
from client import until
from principals import allow
from world import (ALL_ACLS, AUTO, BROKER, CHANGELOG, DOOMED, EXISTING, GROUP, LOGGER, METRICS, MISSING, MIXED, NEW, TOPIC,
                   UNKNOWN_ID, both, credential, each, new_topics, quota)

# Partition 0, with the defaults of all fields.
FIRST = [{}]
WAIT = dict(timeout_ms=5000)


def metadata(c, w):
    options = dict(allow_auto_topic_creation=False, include_cluster_authorized_operations=True,
                   include_topic_authorized_operations=True)
    c.Metadata("all", **options)
    c.Metadata("only denied", topics=[dict(name="secret")], **options)
    c.Metadata("names", since=4, topics=each("name", MIXED + ["ours!", "", "__consumer_offsets"]), **options)
    c.Metadata("ids", since=10, topics=w.topics(MIXED, name=None), **options)
    c.Metadata("id of another name", since=12, topics=w.topics(["secret"], name="ours"), **options)
    c.DescribeTopicPartitions("all")
    c.DescribeTopicPartitions("page", response_partition_limit=2, cursor=dict(topic_name="ours"))
    c.DescribeTopicPartitions("names", topics=each("name", MIXED))
    for name in EXISTING:
        c.DescribeTopicPartitions("cursor at " + name, topics=each("name", EXISTING), cursor=dict(topic_name=name))
    c.DescribeCluster(include_cluster_authorized_operations=True)


def records(c, w):
    c.Produce(**w.records(MIXED + ["__consumer_offsets"]))
    c.Produce("invalid acks", **w.records(EXISTING) | dict(acks=2))
    topics = w.topics(MIXED, "topic", partitions=[dict(partition_max_bytes=69)])
    c.Fetch(topics=topics)
    session = c.Fetch("new session", since=7, session_epoch=0, topics=topics)["session_id"]
    c.Fetch("in session", since=7, session_id=session, session_epoch=1)
    c.Fetch("end session", since=7, session_id=session)
    c.Fetch("as follower", replica_id=7, replica_state=dict(replica_id=7), topics=topics[2:])
    c.ListOffsets(replica_id=-1, topics=each("name", MIXED, partitions=[dict(timestamp=-1)]))
    c.ListOffsets("empty", replica_id=-1)
    c.OffsetForLeaderEpoch(topics=each("topic", MIXED, partitions=FIRST))
    c.DescribeProducers(topics=each("name", MIXED, partition_indexes=[0]))
    c.DeleteRecords(topics=each("name", MIXED, partitions=FIRST), **WAIT)


def groups(c, w):
    c.ListGroups()
    c.DescribeGroups(groups=MIXED, include_authorized_operations=True)
    c.FindCoordinator("group", key="ours", coordinator_keys=MIXED)
    for case, topics in [("all", None), ("topics", w.topics(MIXED, partition_indexes=[0]))]:
        old = topics and each("name", MIXED, partition_indexes=[0])
        c.OffsetFetch(case, group_id="ours", topics=old, groups=each("group_id", MIXED, topics=topics), since=0 if topics else 2)
    for group in EXISTING:
        c.OffsetCommit(group, group_id=group, topics=w.offsets(MIXED, 2))
    for group in EXISTING + ["ours-missing"]:
        c.OffsetDelete(group, group_id=group, topics=each("name", MIXED, partitions=[dict(partition_index=1)]))
    c.DeleteGroups(groups_names=DOOMED + MISSING)


def members(c, w):
    for group in both("-joined"):
        join = dict(group_id=group, session_timeout_ms=30_000, rebalance_timeout_ms=30_000, protocol_type="test",
                    protocols=[dict(name="range")])
        member = dict(member_id=c.JoinGroup(group, **join)["member_id"])
        current = dict(group_id=group, generation_id=c.JoinGroup(group, **join, **member)["generation_id"], **member)
        c.SyncGroup(group, **current, protocol_type="test", protocol_name="range", assignments=[dict(assignment=b"a", **member)])
        c.Heartbeat(group, **current)
        c.LeaveGroup(group, group_id=group, members=[member], **member)


def consumer_protocol(c, w):
    """Sends the requests of KIP-848, if Quipu advertises them."""
    if "ConsumerGroupHeartbeat" not in c.versions:
        return
    for group in both("-consumers"):
        member = dict(group_id=group, member_id="member")
        join = dict(member, rebalance_timeout_ms=30_000, topic_partitions=[])
        for names in (["ours"], MIXED):
            case = f"{group} {names}"
            c.ConsumerGroupHeartbeat(case, **join, subscribed_topic_names=names)
            # A group is described only to clients that may describe its assigned topics.
            w.admin.ConsumerGroupHeartbeat(**join, subscribed_topic_names=names)
            c.ConsumerGroupDescribe(case, group_ids=[group, *MISSING], include_authorized_operations=True)
            for client in (c, w.admin):
                client.ConsumerGroupHeartbeat("leave " + case, **member, member_epoch=-1)
            w.admin.DeleteGroups(groups_names=[group])


def share_members(c, w):
    for group in both("-share"):
        member = dict(group_id=group, member_id="member")
        for names in (["ours"], MIXED):
            case = f"{group} {names}"
            # Kafka assigns a partition only once it has a start offset.
            w.start_share_group(group)
            c.ShareGroupHeartbeat(case, **member, subscribed_topic_names=names)
            w.admin.ShareGroupHeartbeat(**member, subscribed_topic_names=names)
            c.ShareGroupDescribe(case, group_ids=[group, *MISSING], include_authorized_operations=True)
            for client in (c, w.admin):
                client.ShareGroupHeartbeat("leave " + case, **member, member_epoch=-1)


def share_records(c, w):
    """Acquires and accepts offset 0. Each topic has its own session: a fetch returns once any partition has records."""
    accepted = [dict(acknowledgement_batches=[dict(acknowledge_types=[1])])]
    for group in both("-share"):
        member = dict(group_id=group, member_id="A" * 21 + "Q")
        for name in EXISTING + ["ours-missing"]:
            case, ids = f"{group} {name}", [w.id(name)]
            fetch = dict(member, topics=each("topic_id", ids, partitions=FIRST), max_wait_ms=5000, max_records=1, batch_size=1)
            partitions = [partition for topic in c.ShareFetch(case, **fetch)["responses"] for partition in topic["partitions"]]
            # Quipu's first fetch is empty if it finds that the leader has the state of a deleted group.
            if partitions and not (partitions[0]["error_code"] or partitions[0]["acquired_records"]):
                c.transcript.pop()
                c.ShareFetch(case, **fetch)
            topics = each("topic_id", ids, partitions=accepted)
            c.ShareAcknowledge(case, **member, share_session_epoch=1, topics=topics)
            c.ShareFetch("accept again " + case, **member, share_session_epoch=-1, topics=topics)


def share_offsets(c, w):
    for case, topics in [("all", None), ("topics", each("topic_name", MIXED, partitions=[0]))]:
        c.DescribeShareGroupOffsets(case, groups=each("group_id", both("-share") + MISSING, topics=topics))
    for group in both("-share"):
        c.DeleteShareGroupOffsets(group, group_id=group, topics=each("topic_name", MIXED))
        c.AlterShareGroupOffsets(group, group_id=group, topics=each("topic_name", MIXED, partitions=[dict(start_offset=1)]))
    c.DeleteShareGroupOffsets("missing", group_id="ours-missing", topics=each("topic_name", EXISTING))


def streams(c, w):
    """Joins with a topic in each role. The broker creates a missing changelog only for a client that may create it."""
    may_create = not c.CreateTopics("changelog", topics=new_topics([CHANGELOG]), validate_only=True)["topics"][0]["error_code"]
    roles = [("ours", {}), ("source", dict(source_topics=MIXED)), ("sink", dict(repartition_sink_topics=["secret"])),
             ("repartition", dict(repartition_source_topics=each("name", ["secret"], partitions=2))),
             ("changelog", dict(state_changelog_topics=each("name", ["secret"]))),
             ("internal", dict(source_topics=["__consumer_offsets"])),
             ("creation", dict(state_changelog_topics=each("name", [CHANGELOG])))]
    for group, (role, topics) in [("secret-streams", roles[0]), *(("ours-streams", role) for role in roles)]:
        case, member = f"{group} {role}", dict(group_id=group, member_id="member")
        join = dict(member, rebalance_timeout_ms=30_000, process_id="process", active_tasks=[], standby_tasks=[], warmup_tasks=[],
                    topology=dict(subtopologies=[dict(subtopology_id="0", source_topics=["ours"]) | topics]))
        joined = c.StreamsGroupHeartbeat(case, **join)
        if role != "creation":
            w.admin.StreamsGroupHeartbeat(**join)
            c.StreamsGroupDescribe(case, group_ids=[group, *MISSING], include_authorized_operations=True,
                                   include_topology_description=True)
            c.StreamsGroupTopologyDescriptionUpdate(case, **member, topology_description={})
            c.StreamsGroupHeartbeat("leave " + case, **member, member_epoch=-1)
        elif not joined["error_code"] and may_create:
            until(w.admin.Metadata, lambda response: CHANGELOG in {topic["name"] for topic in response["topics"]})
        w.admin.StreamsGroupHeartbeat(**member, member_epoch=-1)
        w.admin.DeleteGroups(groups_names=[group])


def transactions(c, w):
    producer = w.producers["ours"]
    ours = dict(transactional_id="ours", **producer)
    c.FindCoordinator("transaction", since=1, key_type=1, key="ours", coordinator_keys=MIXED)
    c.ListTransactions()
    c.DescribeTransactions(transactional_ids=MIXED)
    c.InitProducerId("idempotent")
    for case, names in [("mixed", MIXED), ("ours", ["ours"])]:
        added = dict(ours, topics=each("name", names, partitions=[1]))
        c.AddPartitionsToTxn(case, transactions=[added], **{"v3_and_below_" + key: value for key, value in added.items()})
    c.Produce("transactional", transactional_id="ours", **w.records(MIXED, 1, **producer))
    c.Produce("transactional without id", **w.records(EXISTING, 1, **producer))
    for group in EXISTING:
        c.AddOffsetsToTxn(group, group_id=group, **ours)
        offsets = w.topics(MIXED, partitions=[dict(committed_offset=3, committed_metadata="")])
        c.TxnOffsetCommit(group, group_id=group, topics=offsets, **ours)
    c.WriteTxnMarkers(markers=[dict(producer_id=999_999, topics=each("name", MIXED, partition_indexes=[1]))])
    c.EndTxn("missing", transactional_id="ours-missing", **producer)
    for name in EXISTING:
        c.EndTxn(name, transactional_id=name, committed=True, **w.producers[name])
        c.InitProducerId(name, transactional_id=name, transaction_timeout_ms=60_000)


def configs(c, w):
    for case, kind, names, key, value in [("topic", TOPIC, MIXED, "retention.ms", "999999999"),
                                          ("broker", BROKER, ["1"], "message.max.bytes", "999999"),
                                          ("logger", LOGGER, ["1"], "root", "ERROR"),
                                          ("metrics", METRICS, ["ours"], "interval.ms", "50000"),
                                          ("group", GROUP, EXISTING, "consumer.session.timeout.ms", "50000")]:
        c.DescribeConfigs(case, resources=each("resource_name", names, resource_type=kind, configuration_keys=[key]))
        resources = each("resource_name", names, resource_type=kind, configs=[dict(name=key, value=value)])
        c.AlterConfigs(case, resources=resources, validate_only=kind != TOPIC)
        c.IncrementalAlterConfigs(case, resources=resources, validate_only=kind != TOPIC)
    c.ListConfigResources(resource_types=[TOPIC])


def cluster(c, w):
    c.DescribeLogDirs(topics=each("topic", MIXED, partitions=[0]))
    c.AlterReplicaLogDirs(dirs=[dict(path="/missing", topics=each("name", EXISTING, partitions=[0]))])
    c.ElectLeaders(topic_partitions=each("topic", MIXED, partitions=[0]))
    c.AlterPartitionReassignments(topics=each("name", MIXED, partitions=FIRST))
    c.ListPartitionReassignments()
    c.DescribeQuorum(topics=[dict(topic_name="__cluster_metadata", partitions=FIRST)])
    c.UpdateFeatures(feature_updates=[dict(feature="missing", max_version_level=1)])
    c.UnregisterBroker(broker_id=7)
    for node in (1, 7):
        c.UnregisterController(f"node {node}", controller_id=node)
    voter = dict(voter_id=7, voter_directory_id=UNKNOWN_ID)
    c.AddRaftVoter(**voter, **WAIT)
    c.RemoveRaftVoter(**voter)


def security(c, w):
    c.DescribeAcls(**ALL_ACLS, principal_filter="User:" + c.user)
    c.CreateAcls(creations=allow("Read", "Topic", "a b", principal="User:guest"))
    c.DeleteAcls(filters=[dict(ALL_ACLS, resource_name_filter="a")])
    c.DescribeClientQuotas()
    c.AlterClientQuotas(entries=[quota(dict(user="guest"), producer_byte_rate=2000)])
    c.DescribeUserScramCredentials(users=each("name", ["guest", "missing"]))
    c.AlterUserScramCredentials(upsertions=[credential("guest", iterations=8192)], deletions=[dict(name="missing", mechanism=1)])


def tokens(c, w):
    c.RenewDelegationToken("foreign", hmac=w.tokens[1]["hmac"], renew_period_ms=-1)
    c.ExpireDelegationToken("foreign", hmac=w.tokens[1]["hmac"], expiry_time_period_ms=86_400_000)
    renewers = [dict(principal_type="User", principal_name="admin")]
    made = {owner: c.CreateDelegationToken(owner, since=0 if owner == c.user else 3, renewers=renewers,
                                           owner_principal_type="User", owner_principal_name=owner)
            for owner in [c.user, *EXISTING]}
    w.settle()
    c.DescribeDelegationToken()
    for owner, token in made.items():
        case = "as owner" if owner == c.user else "as requester"
        c.RenewDelegationToken(case, hmac=token["hmac"], renew_period_ms=-1)
        for client in (c, w.admin):
            client.ExpireDelegationToken(case, hmac=token["hmac"], expiry_time_period_ms=-1)


def topics(c, w):
    c.CreatePartitions(topics=each("name", MIXED, count=3), validate_only=True, **WAIT)
    c.CreatePartitions("repeated", topics=each("name", EXISTING * 2, count=3), **WAIT)
    c.CreateTopics("repeated", topics=new_topics(NEW * 2))
    c.CreateTopics(topics=new_topics(EXISTING + NEW + ["ours!"]))
    created = c.Metadata("creation", topics=each("name", AUTO))["topics"]
    # Kafka creates these topics after it has answered.
    pending = {topic["name"] for topic in created if topic["error_code"] in (3, 5)}
    until(w.admin.Metadata, lambda response: pending <= {topic["name"] for topic in response["topics"]})
    c.DeleteTopics("id of another name", since=6, topics=w.topics(["ours-doomed"], name="secret-doomed"), **WAIT)
    c.DeleteTopics("repeated", topic_names=MISSING * 2, topics=each("name", MISSING * 2), **WAIT)
    c.DeleteTopics(topic_names=DOOMED + MISSING, topics=w.topics(DOOMED + MISSING, name=None), **WAIT)


def connection(c, w):
    c.ApiVersions(client_software_name="test", client_software_version="1")
    for case, ids in [("other cluster", dict(cluster_id="other", node_id=1)), ("only a node", dict(node_id=1))]:
        c.ApiVersions(case, since=5, client_software_name="test", client_software_version="1", **ids)
    c.GetTelemetrySubscriptions()
    c.PushTelemetry()
    c.SaslAuthenticate("after the login")
    c.SaslHandshake("after the login", mechanism="PLAIN")


MATRIX = [metadata, records, groups, members, consumer_protocol, transactions, configs, cluster, security, tokens, topics, connection]
SHARE_AND_STREAMS = [share_members, share_records, share_offsets, streams]
