"""Each fault, as a real client meets it."""

import http.client
import json
import re
import time

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, ShareConsumer, TopicPartition
from quipu_test import QuipuError, QuipuWarning
from tools import BINARY, PATIENCE_S, attempt, leaders, member, send, sh, until

pytestmark = pytest.mark.quipu(topics={"t": 1, "u": 4})
GROUP_PROTOCOLS = [{}, {"partition_assignment_strategy": "cooperative-sticky"}, {"group_protocol": "consumer"}]


def count(quipu, topic="t"):
    return json.loads(attempt(BINARY, "audit", topic, "--id-key", "--format=json", "-b", quipu.bootstrap).stdout)["records"]


def transactional(quipu):
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "transactional.id": "tx"})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce("t", key="1")
    producer.flush()
    return producer


@pytest.mark.parametrize("fault", ["kill", "stop_broker", "pause"])
def test_others_take_over_from_a_broker_and_it_returns(quipu, fault):
    (leader,) = leaders(quipu.bootstrap)
    other = quipu.brokers[leader % 3 + 1]
    getattr(quipu, fault)(leader)

    until(lambda: leaders(other) != [leader])
    assert send(other, [1]) == [None]
    quipu.restart(leader)

    (topic,) = json.loads(sh(BINARY, "topic", "describe", "t", "--format=json", "-b", quipu.brokers[leader]))
    assert len(topic["partitions"][0]["isr"]) == 3


@pytest.mark.quipu(brokers=1, topics={"t": 1})
def test_only_broker_keeps_its_port_and_its_records(quipu):
    send(quipu.bootstrap, [1])
    quipu.kill(1)
    assert "refused" in attempt(BINARY, "topic", "list", "--timeout=0.3", "-b", quipu.bootstrap).stderr

    quipu.restart(1)
    assert count(quipu) == 1


def test_heal_starts_all_brokers_again(quipu):
    send(quipu.bootstrap, [1])
    for broker in quipu.brokers:
        quipu.kill(broker)

    quipu.heal()
    assert count(quipu) == 1


def test_leaders_move(quipu):
    before = leaders(quipu.bootstrap, "u")
    quipu.move_leader("u")
    assert all(old != new for old, new in zip(before, leaders(quipu.bootstrap, "u"), strict=True))

    quipu.move_leader("u", 2, to=before[2])
    assert leaders(quipu.bootstrap, "u")[2] == before[2]


@pytest.mark.parametrize("away", [("pause", 1), ("cut", 1, "brokers")])
def test_faults_work_around_a_controller_that_is_away(quipu, away):
    getattr(quipu, away[0])(*away[1:])

    quipu.move_leader("u")

    # librdkafka is still told of broker 1 for some seconds, and may take its outdated answer.
    (topic,) = json.loads(sh(BINARY, "topic", "describe", "u", "--format=json", "-b", quipu.brokers[2]))
    assert all(partition["leader"] in (2, 3) for partition in topic["partitions"])

    quipu.fill_disk()
    quipu.heal()


def test_fault_without_a_majority_is_refused(quipu):
    quipu.kill(1)
    quipu.pause(2)
    with pytest.raises(QuipuError, match="needs a majority"):
        quipu.fill_disk()


def test_coordinators_move(quipu):
    producer = transactional(quipu)

    for broker in quipu.brokers:
        quipu.move_coordinator("g", to=broker)
        quipu.move_coordinator(transactional_id="tx", to=broker)
        listed = json.loads(sh(BINARY, "txn", "list", "--format=json", "-b", quipu.bootstrap))
        assert [it["coordinator"] for it in listed] == [broker]

    producer.commit_transaction(PATIENCE_S)
    assert count(quipu) == 1


@pytest.mark.parametrize(("is_idempotent", "records"), [(False, 3), (True, 1)])
def test_lost_answer_of_a_produce(quipu, is_idempotent, records):
    quipu.lose_answer(topic="t", count=2)
    send(quipu.bootstrap, [1], topic="u")
    assert quipu.waiting() == ["no answer to the next 2 successful requests of Produce about t"]

    assert send(quipu.bootstrap, [1], enable_idempotence=is_idempotent) == [None]
    assert (count(quipu), count(quipu, "u"), quipu.waiting()) == (records, 1, [])


def test_lost_answers_of_commits(quipu):
    quipu.lose_answer("commit")
    transactional(quipu).commit_transaction(PATIENCE_S)
    assert "EndTxn" in quipu.history()[-1]
    assert count(quipu) == 1


def test_offset_is_stored_although_its_answer_is_lost(quipu):
    with member(quipu.bootstrap) as consumer:
        quipu.lose_answer("commit")
        consumer.commit(offsets=[TopicPartition("t", 0, 7)])
        until(lambda: consumer.poll(0.01) is None and not quipu.waiting())

    assert re.search(r"^t +0 +7 ", sh(BINARY, "group", "describe", "g", "-b", quipu.bootstrap), re.MULTILINE)


def test_error_strikes_only_its_client_and_stores_nothing(quipu):
    quipu.error("NOT_ENOUGH_REPLICAS", client="a", count=2)

    assert send(quipu.bootstrap, [1], retries=0, client_id="b") == [None]
    assert send(quipu.bootstrap, [2, 3, 4], retries=0, client_id="a") == ["NOT_ENOUGH_REPLICAS"] * 2 + [None]
    assert count(quipu) == 2


@pytest.mark.parametrize("sent_before", [0, 50])
@pytest.mark.parametrize(
    "code",
    [
        "NOT_ENOUGH_REPLICAS",
        "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        "NOT_LEADER_OR_FOLLOWER",
        "REQUEST_TIMED_OUT",
        "KAFKA_STORAGE_ERROR",
        "UNKNOWN_TOPIC_OR_PARTITION",
    ],
)
def test_retriable_error_costs_an_idempotent_producer_nothing(quipu, code, sent_before):
    configs = {"enable.idempotence": True, "batch.num.messages": 5, "linger.ms": 0, "retry.backoff.ms": 10}
    producer = Producer({"bootstrap.servers": quipu.bootstrap} | configs)
    errors = []

    def write(numbers):
        for number in numbers:
            producer.produce("t", key=str(number), on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(PATIENCE_S) == 0

    write(range(sent_before))
    quipu.delay("clients", "brokers", 5)
    quipu.error(code, api="Produce")
    write(range(sent_before, 100))

    quipu.audit("t")
    assert (errors, count(quipu), quipu.waiting()) == ([None] * 100, 100, [])


@pytest.mark.parametrize(
    ("fault", "arguments"),
    [
        ("error", {"code": "NOT_LEADER_OR_FOLLOWER", "topic": "t", "client": "worker"}),
        ("error", {"code": "NOT_LEADER_OR_FOLLOWER", "api": "fetch"}),
        ("error", {"code": "REQUEST_TIMED_OUT", "api": "commit", "topic": "t"}),
        ("lose_answer", {"api": "commit"}),
        ("expire_member", {"group": "g"}),
        ("rebalance", {"group": "g"}),
    ],
)
def test_share_consumer_meets_a_fault_and_gets_all_records(quipu, fault, arguments):
    seen = set()

    def send_and_see(key):
        send(quipu.bootstrap, [key])
        seen.update(message.key() for message in worker.poll(0.05))
        return str(key).encode() in seen

    with ShareConsumer({"bootstrap.servers": quipu.bootstrap, "group.id": "g", "client.id": "worker"}) as worker:
        worker.subscribe(["t"])
        until(lambda: send_and_see(0))

        getattr(quipu, fault)(**arguments)
        send(quipu.bootstrap, [1])
        until(lambda: send_and_see(2) and b"1" in seen and not quipu.waiting())


def test_fault_that_never_strikes_is_a_warning(quipu):
    quipu.error("NOT_ENOUGH_REPLICAS", client="nobody")
    quipu.heal()
    quipu.lose_answer(count=5)
    quipu.lose_answer("commit")
    send(quipu.bootstrap, [1], retries=0, message_timeout_ms=2000)

    with pytest.warns(QuipuWarning) as caught:
        quipu.stop()
    assert ["nobody" in str(it.message) for it in caught] == [True, False]
    assert "OffsetCommit" in str(caught[1].message)


def test_audit_that_cannot_judge_all_is_a_warning(quipu):
    send(quipu.bootstrap, ["a", "b"])
    with pytest.warns(QuipuWarning, match="not judged"):
        quipu.audit("t", allow=["unjudged"])


def test_error_of_a_fetch_hides_no_record(quipu):
    with member(quipu.bootstrap) as consumer:
        quipu.error("TOPIC_AUTHORIZATION_FAILED", api="fetch", topic="t")
        send(quipu.bootstrap, [1])

        assert consumer.poll(PATIENCE_S).error().code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert consumer.poll(PATIENCE_S).key() == b"1"


def test_error_of_metadata(quipu):
    quipu.error("TOPIC_AUTHORIZATION_FAILED", api="Metadata", topic="t", count=100)
    assert send(quipu.bootstrap, [1]) == ["TOPIC_AUTHORIZATION_FAILED"]
    assert send(quipu.bootstrap, [1], topic="u") == [None]


def test_cut_link_of_one_client(quipu):
    quipu.cut("client:a", "brokers")
    assert send(quipu.bootstrap, [1], client_id="a", message_timeout_ms=300) == ["_MSG_TIMED_OUT"]
    assert send(quipu.bootstrap, [2], client_id="b") == [None]

    quipu.heal()
    assert send(quipu.bootstrap, [3], client_id="a") == [None]


def test_leader_that_is_cut_off_is_replaced(quipu):
    (leader,) = leaders(quipu.bootstrap)
    quipu.cut(leader, "brokers")
    until(lambda: leaders(quipu.brokers[leader % 3 + 1]) != [leader])

    quipu.heal()
    assert send(quipu.bootstrap, [1]) == [None]


@pytest.mark.parametrize("ends", [("clients", "brokers"), ("brokers", "brokers")])
def test_delay_is_added_to_each_write(quipu, ends):
    quipu.delay(*ends, 200)
    begun = time.monotonic()

    assert send(quipu.bootstrap, range(5)) == [None] * 5
    assert time.monotonic() - begun > 1


@pytest.mark.quipu(topics={"t": 4})
@pytest.mark.parametrize("configs", GROUP_PROTOCOLS)
def test_rebalance_revokes_partitions_and_gives_them_back(quipu, configs):
    events = []
    with member(quipu.bootstrap, events, **configs) as consumer:
        quipu.rebalance("g")
        until(lambda: consumer.poll(0.01) is None and "revoked" in events and len(consumer.assignment()) == 4)
        assert "lost" not in events


@pytest.mark.parametrize("configs", GROUP_PROTOCOLS)
def test_expired_member_loses_its_partitions(quipu, configs):
    events = []
    with member(quipu.bootstrap, events, client_id="a", **configs) as consumer:
        with pytest.raises(QuipuError, match=r'client ids \["a"\]'):
            quipu.expire_member("g", client="b")

        quipu.expire_member("g", client="a")
        until(lambda: consumer.poll(0.01) is None and events == ["assigned", "lost", "assigned"])


def test_expired_transaction_cannot_commit(quipu):
    producer = transactional(quipu)
    quipu.expire_transaction()

    with pytest.raises(KafkaException, match="fenced"):
        producer.commit_transaction(PATIENCE_S)
    assert count(quipu) == 0


@pytest.mark.parametrize("brokers", [pytest.param(n, marks=pytest.mark.quipu(n, {"t": 1})) for n in (1, 3)])
def test_full_disk_refuses_the_next_record(quipu, brokers):
    quipu.fill_disk()
    assert send(quipu.bootstrap, [1], retries=0, message_timeout_ms=2000) != [None]

    quipu.heal()
    assert send(quipu.bootstrap, [2], retries=0) == [None]
    assert (count(quipu), len(quipu.brokers)) == (1, brokers)


def test_idempotent_producer_outlasts_a_mix(quipu):
    seed = re.search(r"seed (\d+)", quipu.mix()).group(1)
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "enable.idempotence": True})
    sent = 0

    while sum(f"mix {seed}: all faults" in line for line in quipu.history()) < 2:
        producer.produce("u", key=str(sent))
        producer.poll(0.01)
        sent += 1

    quipu.heal()
    assert producer.flush(PATIENCE_S) == 0
    quipu.audit("u")
    assert count(quipu, "u") == sent


def test_wrong_faults_and_tokens_get_clear_errors(quipu):
    def post(body, token=quipu.faults_token):
        connection = http.client.HTTPConnection(quipu.faults_url.removeprefix("http://"))
        connection.request("POST", "/faults", body, {"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return f"{response.status} {json.load(response)['error']}"

    assert post('{"fault": "kill", "broker": 1}', token="guess").startswith("401 the token is wrong")
    for body, words in [
        ('{"fault": "melt"}', "400 unknown fault `melt`, expected one of `kill`"),
        ('{"fault": "kill", "broker": 4}', "400 there is no broker 4; this cluster has 1, 2, 3"),
        ('{"fault": "kill", "node": 1}', "400 unknown field `node`"),
        ('{"fault": "error", "code": "OOPS", "api": "produce"}', '400 no error is called "OOPS"'),
        ('{"fault": "lose-answer", "api": "send"}', '400 no API is called "send"'),
        ('{"fault": "lose-answer", "api": "heartbeat", "topic": "t"}', "400 a fault for Heartbeat cannot name a topic"),
        ('{"fault": "cut", "from": "clients", "to": "clients"}', "400 there is no link"),
        ('{"fault": "move-leader", "topic": "t", "partition": 1}', "400 t has only the partitions 0 to 0"),
        ('{"fault": "rebalance", "group": "g"}', '409 no consumer group "g" has members'),
        ('{"fault": "expire-transaction"}', "409 no such transaction is open"),
        ("kill 1", "400 "),
    ]:
        assert post(body).startswith(words)

    assert quipu.history() == []
