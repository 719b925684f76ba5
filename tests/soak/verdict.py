"""Ends the workloads, reads the topics, and adds the figures and checks of the records to the report."""

import contextlib

import record_checks
from applications import Applications
from deployment import Deployment
from final_read import read_topic
from history import Event, numbers
from record_checks import Record, deliveries
from report import Report
from timeline import say, wait_for
from workloads import COMPACTED, GROUPS, PARTITIONS, SOURCES, STREAMS, TIERED, TOPICS, TRANSFORMS, WORKLOADS, WRITERS, Workload

CATCH_UP_S = 120

# A client may need a session timeout of 45 s and a few request timeouts to leave a broker that drops its packets.
LONGEST_PAUSE_S = 90

Topics = dict[str, list[Record]]


def check_records(applications: Applications, report: Report, begin_s: float, end_s: float) -> None:
    """The two times enclose the part of the run in which all workloads must make progress."""
    deployment = applications.deployment
    topics: Topics = {}

    say("the producers stop, and their topics are read")
    report.check("all clients close in time", applications.stop(WRITERS))
    report.check("the tiered topics have their first records only in the bucket", local_beginnings(deployment))
    topics |= {it.output: read_topic(deployment, it.output) for it in WRITERS}

    # The checks below say what a workload lacks if it does not catch up.
    say("the consumers catch up and stop, and their output is read")
    with contextlib.suppress(TimeoutError):
        wait_for("the consumers", lambda: lagging(applications, topics), CATCH_UP_S, pause_s=3)

    report.check("all clients close in time", applications.stop(WORKLOADS))
    topics |= {it.output: read_topic(deployment, it.output) for it in [*TRANSFORMS, STREAMS]}

    for workload, journal in applications.journals.items():
        events = journal.events()
        pause_s = record_checks.longest_pause_s(events, begin_s, end_s)
        recreated = sum(event.kind == "recreated" for event in events)

        report.figure(workload.name, f"{totals(workload, events)}; longest pause {pause_s:.0f} s; {recreated} clients recreated")
        report.check(*judge(workload, events, topics))

        stalls = [f"{workload.name} paused for {pause_s:.0f} s"] if pause_s > LONGEST_PAUSE_S else []
        report.check(f"each workload makes progress within any {LONGEST_PAUSE_S} s", stalls)


def judge(workload: Workload, events: list[Event], topics: Topics) -> tuple[str, list[str]]:
    """Returns the claim about a workload, and what contradicts it."""
    name = workload.name

    if workload in GROUPS:
        problems = record_checks.group_problems(events, {topic: topics[topic] for topic in SOURCES})
        return f"{name} has received every committed record, and no other", problems

    output = topics[workload.output]
    if workload in TRANSFORMS:
        problems = record_checks.transform_problems(topics[workload.inputs[0]], output)
        return f"{name} has copied each record exactly once and in order", problems

    if workload == STREAMS:
        return f"{name} has counted each record exactly once", record_checks.count_problems(topics[workload.inputs[0]], output)

    if TOPICS[workload.output] is COMPACTED:
        return f"{name} has the last value of each key after compaction", record_checks.compacted_problems(events, output)

    problems = record_checks.writer_problems(events, output)
    if workload.kind == "transactional" and not numbers(events, "aborted"):
        problems.append("no transaction was aborted")
    return f"{name} has each acknowledged record once and in order, and no aborted one", problems


def totals(workload: Workload, events: list[Event]) -> str:
    acked = numbers(events, "acked")

    if workload in WRITERS:
        aborted = numbers(events, "aborted")
        return f"{len(acked)} acknowledged, {len(aborted)} aborted, {len(numbers(events, 'sent') - acked - aborted)} unknown"

    if workload in TRANSFORMS:
        return f"{len(acked)} committed"

    received = deliveries(events)
    return f"{len(set(received))} received, {len(received) - len(set(received))} again"


def lagging(applications: Applications, topics: Topics) -> list[str]:
    behind = []

    for workload in [*TRANSFORMS, *GROUPS, STREAMS]:
        events = applications.journals[workload].events()

        # A transform may lack the acknowledgement of a commit, so only its last records count.
        if workload in TRANSFORMS:
            last = {record.partition: record.number for record in topics[workload.inputs[0]]}
            is_behind = not set(last.values()) <= numbers(events, "acked")
        else:
            is_behind = len(set(deliveries(events))) < sum(len(topics[topic]) for topic in workload.inputs)

        if is_behind:
            behind.append(workload.name)
    return behind


def local_beginnings(deployment: Deployment) -> list[str]:
    """Names the replicas of tiered topics that still have offset 0 on a disk."""
    partitions = [(topic, index) for topic, configs in TOPICS.items() if configs is TIERED for index in range(PARTITIONS)]
    problems = []

    for topic, index in partitions:
        firsts = {node.name: found[0] for node in deployment.nodes.values() if (found := node.segments(topic, index))}
        problems += [f"{name} has offset 0 of {topic}-{index}" for name, first in firsts.items() if int(first.stem) == 0]
        problems += [] if firsts else [f"no broker has a segment of {topic}-{index}"]
    return problems
