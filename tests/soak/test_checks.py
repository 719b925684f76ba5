"""Shows that each check refuses a doctored history; run.py runs these tests before it starts a cluster."""

import contextlib
import io
import pathlib
import random
import re
import tempfile
import unittest
from unittest import mock

import faults
import monitoring
import record_checks
import schedule
import usage
import verdict
from history import Event, parse
from monitoring import Alert
from record_checks import Record
from report import Report, StepFailed
from timeline import wait_for
from workloads import KEYS


def events(*lines: str) -> list[Event]:
    """Returns one event a second."""
    return parse([f"{index * 1000} {line}" for index, line in enumerate(lines)])


def log(*numbers: int) -> list[Record]:
    return [Record(0, offset, number % KEYS, number) for offset, number in enumerate(numbers)]


class Case(unittest.TestCase):
    def refuses(self, problems: list[str], reason: str) -> None:
        self.assertIn(reason, "; ".join(problems))


class Writers(Case):
    HISTORY = events("sent 1 2", "acked 1 2", "sent 3 4", "aborted 3 4", "sent 5 6")

    def check(self, *numbers: int) -> list[str]:
        return record_checks.writer_problems(self.HISTORY, log(*numbers))

    def test_unknown_outcome_may_be_either(self) -> None:
        self.assertEqual(self.check(1, 2) + self.check(1, 2, 5, 6), [])

    def test_doctored_logs(self) -> None:
        self.refuses(self.check(), "2 lost")
        self.refuses(self.check(1, 2, 2), "doubled")
        self.refuses(self.check(2, 1), "out of order")
        self.refuses(self.check(1, 2, 3, 4), "aborted, but visible")
        self.refuses(self.check(1, 2, 5), "visible in part")
        self.refuses(self.check(1, 2, 7), "never sent")

    def test_idle_writer(self) -> None:
        self.refuses(record_checks.writer_problems([], []), "nothing was acknowledged")

    def test_compaction(self) -> None:
        history = events("sent 1 2 25", "acked 1 2 25")

        self.assertEqual(record_checks.compacted_problems(history, log(2, 25)), [])
        self.refuses(record_checks.compacted_problems(history, log(1, 2)), "lost")
        self.refuses(record_checks.compacted_problems(history, log(1, 2, 25)), "removed nothing")

    def test_offset_0_on_a_disk(self) -> None:
        def check(*segments: str) -> list[str]:
            node = mock.Mock(segments=lambda *_: list(map(pathlib.Path, segments)))
            return verdict.local_beginnings(mock.Mock(nodes={1: node}))

        self.assertEqual(check("07.log"), [])
        self.refuses(check("00.log", "07.log"), "has offset 0")
        self.refuses(check(), "no broker has")


class Processors(Case):
    def test_transform(self) -> None:
        self.assertEqual(record_checks.transform_problems(log(1, 2), log(1, 2)), [])

        for output in (log(1), log(1, 2, 2), log(2, 1)):
            self.refuses(record_checks.transform_problems(log(1, 2), output), "partition 0")

    def test_counts(self) -> None:
        def check(*counts: int) -> list[str]:
            return record_checks.count_problems(log(1, 11), [Record(0, 0, 1, count) for count in counts])

        self.assertEqual(check(1, 2), [])
        for counts in ([], [1], [1, 1], [1, 2, 3], [1, 1, 2]):
            self.refuses(check(*counts), "counter 1")


class Groups(Case):
    BOTH = ["assigned a t 0", "received a t 0 0 7", "received a t 0 1 8"]

    def check(self, *lines: str) -> list[str]:
        return record_checks.group_problems(events(*lines), {"t": log(7, 8)})

    def test_uncommitted_record_may_come_again(self) -> None:
        self.assertEqual(self.check(*self.BOTH, "committed t 0 1", "assigned b t 0", "received b t 0 1 8"), [])

    def test_doctored_deliveries(self) -> None:
        self.refuses(self.check(*self.BOTH[:2]), "never received")
        self.refuses(self.check(*self.BOTH, "received a t 0 2 9"), "not among the committed")
        self.refuses(self.check(*self.BOTH, "committed t 0 2", "assigned b t 0", "received b t 0 1 8"), "again after a commit")

    def test_pause_counts_until_the_end(self) -> None:
        history = events("sent 1", "acked 1", "sent 2", "recreated")
        self.assertEqual(record_checks.longest_pause_s(history, 0, 100), 99)


class Growth(Case):
    def test_warm_up_and_peaks_pass(self) -> None:
        self.assertEqual(usage.growth_problems([10, 20, 30, 30, 30, 30, 90, 31, 30], usage.SLACK_MIB), [])

    def test_leak_fails(self) -> None:
        self.refuses(usage.growth_problems([20 + minute / 3 for minute in range(60)], usage.SLACK_MIB), "above")
        self.refuses(usage.growth_problems([200 + 3 * minute for minute in range(60)], usage.SLACK_DESCRIPTORS), "above")

    def test_cache_hides_no_leak(self) -> None:
        self.assertEqual(usage.cached_segments(["/quipu/0.log", "/quipu/0.log", "/quipu/1.log (deleted)", "socket:[1]"]), 1)
        self.refuses(usage.cache_problems([100, 200, 300], 256), "300 segments are open")


class Alerts(Case):
    def failures(self, *firing: Alert) -> int:
        report = Report()
        injector = faults.Faults(mock.Mock(), mock.Mock(firing=lambda: set(firing)), report, random.Random(1))

        with mock.patch.multiple(faults, ALERT_S=-1, OUTAGE_S=(0, 0)), contextlib.redirect_stdout(io.StringIO()):
            injector.outage("kill", [Alert("Down", "broker-2")])
        return report.failures()

    def test_outage_needs_the_alert_of_its_broker(self) -> None:
        self.assertEqual(self.failures(Alert("Down", "broker-2")), 0)
        self.assertEqual(self.failures(Alert("Down", "broker-3"), Alert("Other", "broker-2")), 1)

    def test_lasting_obstacle_fails_its_step(self) -> None:
        report = Report()

        with self.assertRaises(StepFailed), contextlib.redirect_stdout(io.StringIO()), report.step("the alerts end"):
            wait_for("the recovery", lambda: ["Down is active"], -1)
        self.refuses(report.checks["the alerts end"], "Down is active")

    def test_all_durations_and_nothing_else_are_scaled(self) -> None:
        shipped = monitoring.RULES.read_text()
        scaled = monitoring.scaled(shipped)
        duration = r"(for: |\[)\d+\w+"

        self.assertEqual(monitoring.scaled("rate(a[1m])\nfor: 1h\n"), "rate(a[5000ms])\nfor: 300000ms\n")
        self.assertTrue(all(found[0].endswith("ms") for found in re.finditer(duration, scaled)))
        self.assertEqual(re.sub(duration, "", scaled), re.sub(duration, "", shipped))


class Injection(Case):
    def test_join_precedes_drain(self) -> None:
        for seed in range(20):
            order = schedule.draw_round(schedule.KINDS, random.Random(seed))

            self.assertCountEqual(order, schedule.KINDS)
            self.assertLess(order.index("join"), order.index("drain"))

    def test_damage_that_is_only_logged_as_repaired_fails(self) -> None:
        with tempfile.NamedTemporaryFile() as file:
            segment = pathlib.Path(file.name)
            segment.write_bytes(bytes(100))

            lines = "orders-0 is damaged on this broker; orders-0: the log was copied anew"
            node = mock.Mock(segments=lambda *_: [segment, segment], log=mock.Mock(side_effect=["", lines, lines]))
            draws = mock.Mock(choice=lambda items: items[-1], randrange=lambda _: 0)
            injector = faults.Faults(mock.Mock(nodes={1: node}), mock.Mock(), Report(), draws)

            with mock.patch.object(faults, "REPAIR_S", -1), contextlib.redirect_stdout(io.StringIO()):
                self.assertRaisesRegex(TimeoutError, "lacks the original bytes", injector.damage)


if __name__ == "__main__":
    unittest.main()
