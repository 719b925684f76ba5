"""The live picture of `quipu dev`, while its brokers are killed, paused and restarted."""

import re
import socket

import fixtures
from playwright.sync_api import expect
from visitor import ConsoleTest


class Replicas(ConsoleTest):
    def setUp(self):
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.process = fixtures.dev(f"--console=127.0.0.1:{taken}", "--set=broker.session.timeout.ms=3000")
        self.addCleanup(self.process.stop)

        self.cluster = fixtures.Cluster(self.process.printed("brokers"), self.process.url)
        self.assertIn(f"127.0.0.1:{taken} is taken", self.process.log())

        self.topic = self.cluster.topic()
        self.cluster.produce(self.topic, map(str, range(7)))
        self.visitor = self.visit(self.cluster.url)
        self.visitor.open("replicas")
        self.row = self.visitor.page.locator(f'[data-partition="{self.topic}-0"]')
        expect(self.row.locator(".in-sync")).to_have_count(2)

    def replica(self, broker):
        return self.row.locator(f'[data-broker="{broker}"]')

    def leader(self):
        return int(self.row.locator(".leader").get_attribute("data-broker"))

    def test_killed_leader_is_replaced_and_comes_back(self):
        visitor = self.visitor
        first = self.leader()
        visitor.submit(f"Kill broker {first}")

        # Nothing below loads the page again: the picture changes by itself.
        expect(self.replica(first)).to_have_text(re.compile(r"Offline\s+7"))
        expect(self.row).to_contain_text("under-replicated")
        visitor.sees(f"new leader for {self.topic}-0 (broker {self.leader()}): broker {first} was fenced")
        self.cluster.produce(self.topic, ["more"])
        expect(self.row).to_contain_text("HW 8")

        visitor.open("overview")
        visitor.sees(f"quipu cluster decommission {first}")
        visitor.open("replicas")
        visitor.submit(f"Restart broker {first}")
        expect(self.replica(first)).to_have_text(re.compile(r"In sync\s+8"))
        visitor.sees(f"broker {first} joins the ISR of {self.topic}-0: it has caught up")

        visitor.follow("Elect preferred leaders")
        visitor.submit("Elect")
        expect(self.replica(first)).to_contain_text("Leader")
        visitor.sees("the preferred leader is in sync, and takes over")

    def test_lost_quorum_does_not_look_healthy(self):
        visitor = self.visitor
        leader = self.leader()
        for broker in leader % 3 + 1, leader:
            visitor.submit(f"Kill broker {broker}")

        expect(self.row).to_contain_text("leader does not answer")
        visitor.open("topics")
        expect(visitor.row(self.topic)).to_contain_text("no answer")
        visitor.sees("without a majority of its voters")

    def test_console_outlives_paused_and_killed_brokers(self):
        visitor = self.visitor
        visitor.submit("Pause broker 1")
        visitor.sees(f"broker 1 leaves the ISR of {self.topic}-0")
        visitor.submit("Resume broker 1")
        expect(self.row).to_contain_text("healthy")

        for broker in 1, 2, 3:
            visitor.submit(f"Kill broker {broker}")
        visitor.sees("No result from the cluster")

        for broker in 1, 2, 3:
            visitor.submit(f"Restart broker {broker}")
        expect(self.row).to_contain_text("healthy · HW 7")

        visitor.submit("Pause broker 2")
        self.assertEqual(self.process.stop(), 0, self.process.log())
        visitor.sees("The console does not answer")
