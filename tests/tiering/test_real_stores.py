"""Stores fail single requests, lack features and change their keys."""

import pytest
from cluster import BINARY, COPIES, TIERED, attempt, flags, until
from launcher import Process
from mock_s3 import error, no_fault
from restores import LACKING, restore, source, wait_for_copy, wait_for_restore_point
from s3_server import KEY, SECRET

URL = "s3://quipu/old"


@pytest.fixture
def lost(mock, clusters):
    """A cluster that has ended, and whose 1,200 records are in a dozen objects or more."""
    cluster = clusters(1, URL, *mock.settings(), COPIES, "quipu.remote.object.bytes=1000000").start()
    cluster.create("t", [])
    cluster.fill("t", range(1200))
    wait_for_restore_point(cluster)
    cluster.kill()
    return cluster


def last_own_object(mock):
    return max(key for key in mock.segments() if "/shared/" not in key)


class Once:
    """A fault for only the first request that matches."""

    def __init__(self, matches, respond):
        self.matches = matches
        self.respond = respond
        self.has_struck = False

    def __call__(self, request):
        if self.has_struck or not self.matches(request):
            return None
        self.has_struck = True
        return self.respond()


def test_a_restore_repeats_a_request_without_a_response(mock, clusters, lost):
    key = last_own_object(mock)
    mock.before = Once(lambda request: request.key == key, mock.hang)

    new = clusters(1, "s3://quipu/new", *mock.settings())
    restore(lost, new)
    assert mock.before.has_struck and new.numbers("t") == list(range(1200))


@pytest.mark.parametrize("is_in_manifest", [True, False], ids=["named", "newer"])
def test_a_restore_names_an_archived_object(mock, lost, is_in_manifest):
    if not is_in_manifest:
        lost.start()
        wait_for_restore_point(lost)
        mock.before = lambda request: mock.hang() if request.kind == "PUT" and "/manifests/" in request.key else None
        lost.fill("t", range(1200, 1210), lost.producer(batch_size=1_000_000, linger_ms=1000))
        wait_for_copy(lost, t=1210)
        lost.kill()

    key = last_own_object(mock)
    mock.before = lambda request: error(403, "InvalidObjectState") if request.key == key else None

    done = attempt("restore", *source(lost), "--data-dir", lost.home / "new")
    assert done.returncode == LACKING and key.rpartition("/")[2] in done.stdout + done.stderr


def test_a_take_over_knows_its_own_put_after_a_lost_response(mock, clusters, lost):
    def is_of_owner(request):
        return request.kind == "PUT" and request.key.rpartition("/owners/")[2].isdigit()

    mock.after = Once(is_of_owner, lambda: error(500, "InternalError"))
    new = clusters(1, URL, *mock.settings())
    restore(lost, new, "--take-over")

    new.fill("t", [1200])
    wait_for_copy(new, t=1201)
    assert mock.after.has_struck


def test_an_interrupted_restore_goes_on(mock, clusters, lost):
    new = clusters(1, "s3://quipu/new", *mock.settings())
    first, last = min(mock.segments()), last_own_object(mock)

    # The restore reads the index of each object before it writes any record.
    mock.before = lambda request: mock.hang() if request.key == last and new.local_bytes("t") else None
    interrupted = Process([BINARY, "restore", *source(lost), "--data-dir", new.home / "1"], new.home / "restore.log")
    try:
        interrupted.wait_until("it has written records", lambda: new.local_bytes("t") > 3_000_000)
    finally:
        interrupted.end()

    refused = attempt(*new.serve(BINARY, 1, new.settings)[1:])
    assert refused.returncode != 0 and "`quipu restore` has not finished" in refused.stderr

    mock.before = no_fault
    mock.requests.clear()
    restore(lost, new)
    assert new.numbers("t") == list(range(1200))

    ranges = [request.headers.get("Range", "bytes=0-") for request in mock.requests if request.key == first]
    assert not any(it.startswith("bytes=0-") for it in ranges), "the first records were downloaded again"


def test_puts_have_the_checksum_that_object_lock_demands(mock, clusters):
    def demand_checksum(request):
        has_checksum = any(name.lower().startswith(("content-md5", "x-amz-checksum-")) for name in request.headers)
        message = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters"
        return error(400, "InvalidRequest", message) if request.kind == "PUT" and not has_checksum else None

    mock.before = demand_checksum
    cluster = clusters(1, URL, *mock.settings(), COPIES).start()
    cluster.create("t", [])
    cluster.fill("t", range(10))

    wait_for_copy(cluster, t=10)
    until(cluster.is_healthy)


def test_objects_are_deleted_without_bulk_deletes(mock, clusters):
    mock.before = lambda request: error(501, "NotImplemented") if request.kind == "POST" else None
    cluster = clusters(1, URL, *mock.settings()).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.quipu("topic", "delete", "t")
    until(lambda: not mock.segments() and cluster.is_healthy())


def test_a_store_that_ignores_if_none_match_is_refused(mock, clusters):
    def drop_condition(request):
        del request.headers["If-None-Match"]

    mock.before = drop_condition
    cluster = clusters(1, URL, *mock.settings(), COPIES).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))

    until(lambda: "If-None-Match" in cluster.health())
    assert cluster.local_start("t") == 0 and set(mock.objects) <= {"old/owners/probe"}


def check_change_of_keys(s3, cluster, change_secret):
    cluster.start().create("t", TIERED)
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    s3.kill()
    s3.start(secret="another-secret")
    cluster.fill("t", range(300, 600))
    until(lambda: "SignatureDoesNotMatch" in cluster.health())

    change_secret("another-secret")
    until(lambda: cluster.local_start("t") > 490)
    assert cluster.numbers("t") == list(range(600))
    assert "another-secret" not in cluster.processes[1].log()


def test_kafka_configs_changes_the_keys(s3, clusters):
    cluster = clusters(1, URL, *s3.settings())
    configs = ["kafka", "kafka-configs", "--entity-type=brokers", "--entity-default"]

    def change_secret(secret):
        keys = f"quipu.remote.s3.access.key.id={KEY},quipu.remote.s3.secret.access.key={secret}"
        cluster.quipu(*configs, "--alter", f"--add-config={keys}")

    check_change_of_keys(s3, cluster, change_secret)
    assert "another-secret" not in cluster.quipu(*configs, "--describe")


def test_the_credentials_file_changes_the_keys(tmp_path, s3, clusters):
    file = tmp_path / "credentials"
    endpoint, *_ = s3.settings()

    def change_secret(secret):
        file.write_text(f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {secret}\n")

    change_secret(SECRET)
    check_change_of_keys(s3, clusters(1, URL, endpoint, f"quipu.remote.s3.credentials.file={file}"), change_secret)


def test_a_wrong_endpoint_is_named(s3):
    def refusal(endpoint):
        settings = [*s3.settings(), f"quipu.remote.s3.endpoint={endpoint}"]
        return attempt("restore", "--from=s3://quipu/p", "--dry-run", *flags("set", settings))

    assert "without the bucket" in refusal(f"http://127.0.0.1:{s3.port}/quipu").stderr
    s3.kill()
    assert "refused" in (text := refusal(f"http://127.0.0.1:{s3.port}").stderr) and "check quipu.remote.s3.endpoint" in text
