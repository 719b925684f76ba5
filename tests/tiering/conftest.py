"""The stores and the clusters of a test, and the result as the test suite counts it."""

import pytest
from cluster import BRISK, URL, Cluster
from directory_store import DirectoryStore
from mock_s3 import MockS3
from s3_server import S3Server


@pytest.fixture
def s3(tmp_path):
    with S3Server(tmp_path / "s3") as server:
        yield server


@pytest.fixture
def mock():
    with MockS3() as server:
        yield server


@pytest.fixture
def bucket(tmp_path):
    return DirectoryStore(tmp_path / "bucket")


@pytest.fixture
def clusters(request, tmp_path):
    """Yields a function that makes a cluster, and does not start it."""
    made = []

    def make(count, url, *settings):
        made.append(Cluster(tmp_path / f"cluster-{len(made)}", count, [*BRISK, f"{URL}={url}", *settings]))
        return made[-1]

    failed_before = request.session.testsfailed
    yield make

    for cluster in made:
        cluster.kill()
        for log in sorted(cluster.home.glob("*.log")) if request.session.testsfailed > failed_before else []:
            print(log, log.read_text()[-3000:], sep="\n")


def pytest_terminal_summary(terminalreporter):
    passed, failed, errors, skipped = (len(terminalreporter.stats.get(it, [])) for it in ("passed", "failed", "error", "skipped"))
    terminalreporter.write_line(f"checks: {passed} passed, {failed + errors} failed, {skipped} skipped")
