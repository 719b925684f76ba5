"""The advice of the balancer, and carrying it out."""

import fixtures
from confluent_kafka.admin import NewTopic
from playwright.sync_api import expect
from visitor import ConsoleTest


class Balancer(ConsoleTest):
    def setUp(self):
        settings = ["--set=quipu.balancer=advise", "--set=quipu.balancer.interval.ms=600"]
        process = fixtures.dev("--console=127.0.0.1:0", *settings)
        self.addCleanup(process.stop)

        self.cluster = fixtures.Cluster(process.printed("brokers"), process.url)
        self.visitor = self.visit(self.cluster.url)

    def test_advice_is_shown_with_its_reasons_and_applied(self):
        visitor = self.visitor
        self.cluster.admin.create_topics([NewTopic("uneven", 6, replica_assignment=[[1]] * 6)])["uneven"].result()
        visitor.open("balancer")
        visitor.sees("An operator has chosen the replicas of 6 partitions")

        release = fixtures.Quipu("cluster", "balance", "--release", "-b", self.cluster.bootstrap)
        self.assertEqual(release.wait(fixtures.PATIENCE_S), 0, release.log())
        visitor.sees("Advice: 4 moves")
        expect(visitor.row("uneven", "planned")).to_have_count(4)

        visitor.open("balancer")
        visitor.follow("Apply")
        visitor.submit("Apply")
        visitor.sees("Balanced: no move would help")

        partitions = self.cluster.metadata("uneven").topics["uneven"].partitions.values()
        self.assertEqual(sorted(it.replicas for it in partitions), [[1], [1], [2], [2], [3], [3]])
