"""Checks that each security config takes effect, is refused, or is named as harmless, with every prefix and from every source."""

import argparse
import concurrent.futures
import os
import pathlib
import sys
import tempfile
import traceback

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("clients", "launcher")]
from protection import files  # noqa: E402
from protection.process import Broker  # noqa: E402

# More than there are cores, since some probes wait.
THREADS = 6


def check_all():
    """Yields for each case whether it has passed."""
    files.make_all()
    Broker.provider_port = files.start_provider()

    # The table contains the text of some files.
    from protection.checks import all_checks

    with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
        for results in pool.map(results_of, all_checks()):
            for case, fault in results:
                if fault:
                    print(f"FAILED {case}: {fault}", flush=True)
                yield not fault


def results_of(check):
    try:
        return list(check)
    except (AssertionError, OSError):
        return [(check.__name__, traceback.format_exc())]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=os.path.abspath, required=True, help="the quipu binary")
    Broker.binary = parser.parse_args().binary

    with tempfile.TemporaryDirectory(prefix="quipu-protections-") as work:
        os.chdir(work)
        results = list(check_all())

    print(f"checks: {results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
