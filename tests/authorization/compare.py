"""Compares two responses field by field, and lists the differences that are known."""
import re

from world import NOW_MS

# A pattern for `API vN (case) as USER: FIELD: Quipu VALUE, Kafka VALUE`, and the reason.
KNOWN = [
    (r"(Topics|Partitions) v\d \(repeated\).*\([34] and 2 items(?!.*'error_code': 0)|Quotas v\d \(repeated (entity|type)",
     "Kafka merges repeated entries before it authorizes; Quipu answers each"),
    (r"\((id of another name|logger|transactional without id)\).*error_code: Quipu (29|31), Kafka (42|53)$"
     r"|^AddPartitionsToTxn.*Quipu 55, Kafka 3$|^Metadata.*\(names.*topics\[\]\.\w+: Quipu (17, Kafka 29|0, Kafka -\d+)$"
     r"|\(ours-streams internal\).*error_code: Quipu 29, Kafka 130$"
     r"|\(cursor at secret\).*Quipu \[{'error_code': (29|42), 'name': 'ours'[^}]*}\], Kafka \[\]$",
     "a request is both denied and invalid, or its cursor is denied: the checks have another order"),
    (r"^DeleteTopics v6.*name: Quipu None|^(DeleteTopics v6|Metadata v13 \(afterwards).* as deniedDescribe: .*ours-doomed",
     "deleting a topic by id needs Describe, as by name, and a refusal does not name the topic"),
    (r"^CreateDelegationToken.*principal_\w+: Quipu '',|^Metadata v1[01] \(ids\) as \w+: (brokers|cluster_|controller_id)"
     r"|^DeleteShareGroupOffsets v0 \(missing\).*responses \([12] and 0 items(?!.*'error_code': (?!29))",
     "the error is the same, and unused fields beside it differ"),
    (r"Acls v\d \({'\w+': \d+}\) as root.*(Quipu|'error_code':) 42|(=nan|=inf|=1e\+19|other=None|'ip', 0, 'a').* Quipu (42|None),"
     r"|Quotas v\d \(\[\('',.*Quipu 35,|Credentials v0 \(({'salt|delete  0).*Quipu (93|33),|\(for a group\)",
     "Quipu refuses invalid ACLs, quotas, credentials and token owners; Kafka accepts them, disconnects or has another error"),
    (r"^CreateAcls v\d \({'host': ''}\).*Quipu 0, Kafka 42$|Acls v\d .*: Quipu \[[^]]*'host': ''[^]]*(\]})?\], Kafka \[\]$",
     "Quipu accepts an ACL with an empty host, which matches no client; Kafka refuses it"),
    (r"\(as follower\).*Quipu (31|\[\]),", "followers have their own port, so no client may fetch as one"),
    (r"^DescribeConfigs v\d \(logger\).*(value: Quipu 'INFO', Kafka 'ERROR'|documentation: Quipu None, Kafka '')$",
     "this Kafka logs only errors, and a logger has no documentation"),
    (r"^GetTelemetrySubscriptions.*delta_temporality", "Quipu asks clients for totals, which Prometheus wants"),
    (r"^Metadata v\d+ \(creation\).*-auto\]\.(error_code: Quipu [05], Kafka 3|topic_id: Quipu 'an id', Kafka None"
     r"|partitions \(1 and 0 [^[]*\[{'error_code': 0, 'partition_index': 0, 'leader_id': 1, [^}]*}\], Kafka \[\])$",
     "Quipu describes a topic that it has just created, or answers LEADER_NOT_AVAILABLE; Kafka does not know it yet"),
    (r"^DescribeQuorum.*(\.name|directory_id): |^RemoveRaftVoter.*Quipu 42, Kafka 35$",
     "this Kafka has a static quorum on a controller listener"),
    (r"\(after the login\)", "Quipu takes SASL requests after the login for re-authentication"),
    (r"^Share\w+ .*current_leader.\w+: Quipu -1, Kafka 0$|^CreateTopics v\d \(changelog\).*topic_id: Quipu None"
     r"|^StreamsGroupHeartbeat v\d \(leave.*(task_offset_interval_ms: Quipu 60000, Kafka 0|recovery_lag: Quipu 10000, Kafka -1)$"
     r"|^StreamsGroupHeartbeat.*partitions_by_user_endpoint: Quipu \[\], Kafka None$", "an unused field has another placeholder"),
    (r"^Share\w+ v\d \(.*ours-missing\).*: (error_code: Quipu 0, Kafka -1$|acquisition_lock|responses \(1 and 0.*error_code': 100)",
     "a share session names an unknown topic id: Quipu answers UNKNOWN_TOPIC_ID, Kafka UNKNOWN_SERVER_ERROR"),
    (r"^DescribeShareGroupOffsets v\d \((all|topics)\).*start_offset: Quipu 1, Kafka 0$",
     "Kafka stores a new start offset only with the next acknowledgement"),
    (r"^ShareFetch v\d \(accept again.*acknowledge_error_code: Quipu 121, Kafka 0$",
     "Quipu refuses to accept a finished record, which may have been dropped or accepted by another member"),
    (r"^DescribeShareGroupOffsets.*partitions \(2 and 1 items.*'start_offset': -1,",
     "Quipu also lists the partitions of a group's topic that have no start offset"),
    (r"\(leave ours-streams internal\).*error_code: Quipu 25, Kafka 69$", "a member of a missing group is unknown, so it joins again"),
    (r"^AlterShareGroupOffsets.*topic_id: Quipu None", "a refusal does not reveal the id of the topic"),
    (r"\(ours-streams creation\).*heartbeat_interval_ms: Quipu 500,", "members heartbeat sooner while internal topics are missing"),
    (r"^StreamsGroupDescribe.*state_changelog_topics.*partitions: Quipu 2, Kafka 0$",
     "Quipu describes the derived partition count of a changelog where Kafka repeats the request's 0"),
]

# Each broker chooses these values. Only whether they are set is compared.
CHOSEN = {"cluster_id", "member_id", "leader", "token_id", "hmac", "log_dir", "session_id", "subscription_id", "port",
          "total_bytes", "usable_bytes"}
COUNTED = {"producer_id", "producer_epoch", "log_end_offset", "endpoint_information_epoch"}
# These describe the product, not the rights of its client.
IGNORED = {"error_message", "acknowledge_error_message", "status_detail",
           "api_keys", "supported_features", "finalized_features", "finalized_features_epoch"}
TIME = re.compile(r"timestamp|start_time")
# The fields that identify an item of a list.
KEYS = ["name", "topic", "topic_name", "topic_id", "group_id", "transactional_id", "key", "user", "resource_name", "entity"]


def normalise(value, names, field=""):
    """Replaces what must differ between two brokers, and sorts lists. `names` has the names of topic ids."""
    if isinstance(value, dict):
        ignored = IGNORED | {"high_watermark", "leader_epoch"} if "current_voters" in value else IGNORED
        return {key: normalise(item, names, key) for key, item in value.items() if key not in ignored}
    if isinstance(value, list):
        items = [normalise(item, names, field) for item in value]
        if field == "configs":
            items = [item for item in items if len(items) < 3 or item["name"] == "retention.ms"]
        # Clients match results without a name by their position.
        is_positional = field in ("results", "filter_results") and not any(map(identity, items))
        return items if is_positional or len(items) < 2 else sorted(items, key=lambda item: (identity(item), str(item)))
    if hasattr(value, "urn"):
        return names.get(value, "an id") if value.int else None
    if field in CHOSEN and value and value != -1 or field in COUNTED and value >= 0:
        return "set"
    if isinstance(value, int) and value >= NOW_MS and TIME.search(field):
        return f"in {round((value - NOW_MS) / 3_600_000)} h"
    return value


def identity(item):
    return next((str(item[key]) for key in KEYS if item.get(key)), "") if isinstance(item, dict) else ""


def differences(quipu, kafka, path=""):
    """Yields a line for each field that differs."""
    if quipu == kafka:
        return
    if isinstance(quipu, dict) and isinstance(kafka, dict) and "connection" not in quipu | kafka:
        for key in quipu | kafka:
            yield from differences(quipu.get(key), kafka.get(key), f"{path}.{key}")
    elif isinstance(quipu, list) and isinstance(kafka, list) and len(quipu) == len(kafka):
        for ours, theirs in zip(quipu, kafka):
            yield from differences(ours, theirs, f"{path}[{identity(theirs)}]")
    else:
        if isinstance(quipu, list) and isinstance(kafka, list):
            path += f" ({len(quipu)} and {len(kafka)} items, without the common ones)"
            quipu, kafka = [item for item in quipu if item not in kafka], [item for item in kafka if item not in quipu]
        yield f"{path[1:]}: Quipu {quipu!r}, Kafka {kafka!r}"


def reason(line):
    """Returns why a difference is accepted, or None."""
    return next((why for pattern, why in KNOWN if re.search(pattern, line)), None)
