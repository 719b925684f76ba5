"""The process that runs all librdkafka workloads, with the run's directory and the bootstrap servers as its arguments."""

import pathlib
import sys
import threading

import rdkafka_groups
import rdkafka_writers
from rdkafka_context import Context
from workloads import WORKLOADS

CLIENTS = {
    "idempotent": [rdkafka_writers.idempotent],
    "transactional": [rdkafka_writers.transactional],
    "transform": [rdkafka_writers.transform],
    "classic": [rdkafka_groups.resident, rdkafka_groups.visitor],
    "consumer": [rdkafka_groups.resident, rdkafka_groups.visitor],
    "share": [rdkafka_groups.share],
}


def run(context: Context) -> None:
    run_all([threading.Thread(target=context.keep_running, args=[client]) for client in CLIENTS[context.workload.kind]])
    context.journal.note("finished")


def run_all(threads: list[threading.Thread]) -> None:
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def main() -> None:
    work, bootstrap = sys.argv[1:]
    contexts = [Context(pathlib.Path(work), bootstrap, workload) for workload in WORKLOADS if workload.client == "rdkafka"]

    run_all([threading.Thread(target=run, args=[context]) for context in contexts])


if __name__ == "__main__":
    main()
