"""`quipu audit` on topics that real clients have written."""

import json

import pytest
from confluent_kafka import Producer
from tools import BINARY, PATIENCE_S, attempt, send

pytestmark = pytest.mark.quipu(brokers=1, topics={"t": 1, "u": 3})


def audit(quipu, *flags):
    done = attempt(BINARY, "audit", *flags, "--format=json", "-b", quipu.bootstrap)
    return done.returncode, json.loads(done.stdout or "null"), done.stderr


@pytest.mark.parametrize("flag", ["--id-header=id", "--id-key", "--id-field=order.id"])
def test_duplicates_gaps_and_reordering(quipu, flag):
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "enable.idempotence": True, "compression.type": "zstd"})
    for number in 1, 3, 2, 3, 7:
        producer.produce("t", json.dumps({"order": {"id": number}}), f"a-{number}", headers={"id": number.to_bytes(8, "big")})
    producer.produce("t", "not JSON")
    producer.flush()

    code, found, _ = audit(quipu, "--topic", "t", flag)
    assert (code, [found[kind] for kind in ("records", "duplicates", "gaps", "reordered", "without_id")]) == (3, [6, 1, 3, 1, 1])
    assert audit(quipu, "t", flag, "--allow=duplicates,gaps,reordered,without-id")[0] == 0


def test_what_a_pipeline_has_lost_or_doubled(quipu):
    send(quipu.bootstrap, "abcd", topic="u")
    send(quipu.bootstrap, "aabc")

    code, found, _ = audit(quipu, "t", "--id-key", "--against=u")
    assert (code, found["lost"], found["duplicates"], found["gaps"]) == (3, 1, 1, None)
    assert found["examples"]["lost"][0].startswith('"d"')


def test_aborted_records_do_not_count_and_open_ones_are_named(quipu):
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "transactional.id": "tx"})
    producer.init_transactions(PATIENCE_S)
    for end in producer.abort_transaction, producer.commit_transaction, producer.flush:
        producer.begin_transaction()
        producer.produce("t", key="1")
        producer.flush()
        end(PATIENCE_S)

    code, found, _ = audit(quipu, "t", "--id-key")
    assert (code, found["records"], found["duplicates"]) == (3, 1, 0)
    assert found["examples"]["unread"] == ["an open transaction begins at partition 0, offset 4"]
    assert audit(quipu, "t", "--id-key", "--uncommitted")[1]["duplicates"] == 2


def test_a_copy_of_aborted_records_gets_a_warning(quipu):
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "transactional.id": "tx"})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce("t", "withdrawn")
    producer.flush()
    producer.abort_transaction(PATIENCE_S)

    consume = [BINARY, "consume", "t", "-e", "--json", "-b", quipu.bootstrap]
    assert "--committed leaves them out" in attempt(*consume).stderr
    assert "warning" not in attempt(*consume, "--committed").stderr


@pytest.mark.quipu(brokers=3, topics={"t": 3})
def test_markers_of_a_commit_are_waited_for(quipu):
    producer = Producer({"bootstrap.servers": quipu.bootstrap, "transactional.id": "tx"})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    for partition in range(3):
        producer.produce("t", key=f"o-{partition}", partition=partition)
    producer.flush()

    quipu.delay("brokers", "brokers", 400)
    producer.commit_transaction(PATIENCE_S)
    code, found, _ = audit(quipu, "t", "--id-key")
    assert (code, found["records"]) == (0, 3)


def test_empty_missing_and_large_topics(quipu):
    code, found, _ = audit(quipu, "t", "--id-key")
    assert (code, found["records"], found["unjudged"]) == (3, 0, 1)
    assert audit(quipu, "absent", "--id-key")[0] == 1

    send(quipu.bootstrap, [1, 2])
    assert "--max-records raises the limit" in audit(quipu, "t", "--id-key", "--max-records=1")[2]

    send(quipu.bootstrap, ["x" * 1000], topic="u")
    assert "--max-records raises the limit" in audit(quipu, "u", "--id-key", "--max-records=5")[2]


def test_retriable_errors_are_retried_until_the_timeout(quipu, tmp_path):
    send(quipu.bootstrap, [1])

    # Faults spare an audit with its own client id.
    properties = tmp_path / "client.properties"
    properties.write_text("client.id=other\n")
    flags = ["t", "--id-key", f"--command-config={properties}"]

    quipu.error("LEADER_NOT_AVAILABLE", api="Metadata", topic="t", count=3)
    code, found, _ = audit(quipu, *flags)
    assert (code, found["records"]) == (0, 1)

    quipu.error("LEADER_NOT_AVAILABLE", api="Metadata", topic="t", count=1000)
    code, _, said = audit(quipu, *flags, "--timeout=1")
    assert code == 1 and "LEADER_NOT_AVAILABLE" in said
    assert audit(quipu, "t", "--id-key")[0] == 0


@pytest.mark.quipu(brokers=3, topics={"t": 6})
def test_leader_that_hangs_is_outwaited(quipu):
    send(quipu.bootstrap, [1, 2, 3])
    quipu.pause(2)

    code, found, said = audit(quipu, "t", "--id-key", "--allow=reordered")
    assert code == 0 and found["records"] == 3, said
