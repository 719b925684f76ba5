"""The pytest fixture `quipu`: a new cluster for each test."""

from collections.abc import Generator, Iterator

import pytest

from quipu_test.cluster import Cluster


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "quipu(brokers=3, topics={}, configs={}): the cluster of the fixture `quipu`")


@pytest.fixture
def quipu(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A running cluster. The marker `quipu` has the arguments of `Cluster`."""
    marker = request.node.get_closest_marker("quipu")

    with Cluster(*marker.args, **marker.kwargs) if marker else Cluster() as cluster:
        yield cluster


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the log and the faults of a failed test's clusters to its report."""
    report = yield

    if report.failed and report.when != "teardown":
        for name, value in getattr(item, "funcargs", {}).items():
            if isinstance(value, Cluster):
                report.sections.append((f"cluster {name}", value.report()))
    return report
