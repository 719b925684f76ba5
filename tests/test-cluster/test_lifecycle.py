"""How an ephemeral cluster starts and ends."""

import os
import signal
import socket
import subprocess
import sys

import pytest
from confluent_kafka.admin import AdminClient
from quipu_test import Cluster, QuipuError
from tools import BINARY, DEV, PATIENCE_S, attempt, leaders, member, processes_of, ready_line, send, sh, spawn, until


def is_gone(directory):
    return not processes_of(directory) and not list(directory.iterdir())


def start_and_stop(directory, times):
    """Checks after each stop that no process, port or file is left."""
    for number in range(times):
        with spawn(directory, "--nodes", "3" if number % 2 else "1", "--topic", "t:2") as process:
            ready = ready_line(process)
            process.terminate()
            assert process.wait(PATIENCE_S) == 0

        assert is_gone(directory)
        for address in [*ready["bootstrap"].split(","), ready["faults_url"].removeprefix("http://")]:
            with socket.socket() as probe:
                assert probe.connect_ex(("127.0.0.1", int(address.split(":")[1]))) != 0


def test_starts_and_stops_leave_nothing(tmp_path):
    start_and_stop(tmp_path, 20)


def test_twenty_clusters_start_at_once_and_take_a_record_without_a_retry(tmp_path):
    processes = [spawn(tmp_path, "--topic", "t:6", "--topic", "u") for _ in range(20)]
    try:
        lines = [ready_line(process) for process in processes]
        assert len({broker["address"] for line in lines for broker in line["brokers"]}) == 60

        for line in lines:
            assert send(line["bootstrap"], range(6), retries=0) == [None] * 6
        assert len(leaders(lines[0]["bootstrap"])) == 6
    finally:
        for process in processes:
            process.terminate()
        assert [process.communicate(timeout=PATIENCE_S)[0] for process in processes] == [b""] * 20


def test_cluster_ends_when_its_parent_is_killed(tmp_path):
    script = "import subprocess, sys; subprocess.run(sys.argv[1:])"
    environment = os.environ | {"TMPDIR": str(tmp_path)}

    with subprocess.Popen([sys.executable, "-c", script, *DEV], stdout=subprocess.PIPE, env=environment) as parent:
        ready_line(parent)
        assert len(processes_of(tmp_path)) == 6
        parent.kill()
    until(lambda: is_gone(tmp_path))


def test_cluster_does_not_outlast_a_parent_that_ends_at_once(tmp_path):
    # This returns when the cluster has closed its output.
    attempt("sh", "-c", '"$@" &', "sh", *DEV, env=os.environ | {"TMPDIR": str(tmp_path)}, start_new_session=True)
    until(lambda: is_gone(tmp_path))


def test_nothing_is_left_when_it_is_killed_itself_with_a_paused_broker(tmp_path):
    with spawn(tmp_path) as process:
        ready = ready_line(process)
        sh(BINARY, "dev", "fault", "pause", 2, "--url", ready["faults_url"], "--token", ready["faults_token"])
        process.send_signal(signal.SIGKILL)
    until(lambda: is_gone(tmp_path))


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (["--topic", "t:1:4"], "--topic"),
        (["--topic", "a/b"], "--topic"),
        (["--topic", "t:1", "--topic", "t:2"], "partitions, not"),
        (["--set", "log.dirs=elsewhere"], "chooses this for each broker"),
        (["--set", "log.retention.ms=soon"], "log.retention.ms"),
        (["--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"], "need plaintext"),
    ],
)
def test_failed_start_says_why_and_leaves_nothing(tmp_path, flags, words):
    done = attempt(*DEV, *flags, env=os.environ | {"TMPDIR": str(tmp_path)})

    assert (done.returncode, done.stdout) == (1, "")
    assert words in done.stderr
    assert is_gone(tmp_path)


def test_log_that_nobody_reads_does_not_stop_the_cluster(tmp_path):
    with spawn(tmp_path, "--log-level", "trace", "--topic", "t:50") as process:
        try:
            assert send(ready_line(process)["bootstrap"], range(300)) == [None] * 300
        finally:
            process.terminate()
        assert process.wait(PATIENCE_S) == 0


def test_data_outlasts_a_cluster_that_is_not_ephemeral(tmp_path):
    command = [BINARY, "dev", "--listen=127.0.0.1:0", "--format=json", "--console=off", "--topic=t", "--data-dir", tmp_path]

    for key in 1, 2:
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            try:
                bootstrap = ready_line(process)["bootstrap"]
                assert send(bootstrap, [key]) == [None]
                assert f"with {key} id" in sh(BINARY, "audit", "t", "--id-key", "-b", bootstrap)
            finally:
                process.terminate()


@pytest.mark.quipu(topics={"t": 1})
def test_first_group_does_not_wait(quipu):
    admin = AdminClient({"bootstrap.servers": quipu.bootstrap})
    assert "__consumer_offsets" in admin.list_topics(timeout=PATIENCE_S).topics

    with member(quipu.bootstrap):
        flags = ["--bootstrap-server", quipu.bootstrap, "--describe", "--all", "--broker", 1]
        configs = sh(BINARY, "kafka", "kafka-configs", *flags)
        assert "group.initial.rebalance.delay.ms=0 " in configs


def test_wrapper_shows_why_a_cluster_does_not_start():
    with pytest.raises(QuipuError, match="num.partitions"):
        Cluster(configs={"num.partitions": "many"})


def test_serve_has_no_flags_for_faults():
    for flag in "--faults", "--no-syncs", "--full-while=x":
        assert attempt(BINARY, "serve", flag).returncode == 2
