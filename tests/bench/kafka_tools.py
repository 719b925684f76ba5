"""Kafka's own ProducerPerformance and ConsumerPerformance as loads, with the default settings of the Java client."""

import re

import machine
from brokers import java

RECORD_BYTES = 1000
MIB = 1 << 20


def run(loads, tool, *words):
    """Returns the last line that a tool prints, and the brokers' CPU seconds meanwhile."""
    command = java(f"org.apache.kafka.tools.{tool}", "--bootstrap-server", loads.address, *words)
    out, cpu = loads.timed(*command)
    return out.strip().splitlines()[-1], cpu


def figures(mib_a_second, cpu, count):
    return {"MB/s": float(mib_a_second) * MIB / 1e6, "CPU s/GB": cpu / (count * RECORD_BYTES) * 1e9}


def produce(loads, topic, count):
    # Without a file, the tool spends most of its time on drawing random bytes.
    payload = loads.work / "payload"
    payload.write_text("x" * RECORD_BYTES)

    records = ["--num-records", count, "--warmup-records", count // 2, "--payload-file", payload]
    with machine.recycling(loads.work, loads.args.megabytes):
        line, cpu = run(loads, "ProducerPerformance", "--topic", topic, "--throughput", -1, *records)
    return figures(re.search(r"\(([\d.]+) MB/sec", line)[1], cpu, count)


def consume(loads, topic, count):
    line, cpu = run(loads, "ConsumerPerformance", "--topic", topic, "--num-records", count)

    # This column leaves out the time in which the consumer joins its group.
    return figures(line.split(",")[-2], cpu, count)


def measure(loads, topic, where, has_groups):
    count = loads.args.megabytes * 1000000 // RECORD_BYTES

    yield f"ProducerPerformance, {where}", produce(loads, topic, count)
    if has_groups:
        yield f"ConsumerPerformance, {where}", consume(loads, topic, count)
