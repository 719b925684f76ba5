"""Groups of all kinds: their members, their lag, and moving their offsets."""

import time

import fixtures
from confluent_kafka import Consumer, ShareConsumer, TopicPartition
from playwright.sync_api import expect
from visitor import MARKUP, SharedClusterTest


class Groups(SharedClusterTest):
    def consumer(self, group, **properties):
        return Consumer(self.cluster.properties | {"group.id": group, "enable.auto.commit": False} | properties)

    def join(self, group, topic, protocol):
        consumer = self.consumer(group, **{"group.protocol": protocol, "client.id": MARKUP})
        consumer.subscribe([topic])
        fixtures.until("it has partitions", lambda: consumer.poll(0.05) or consumer.assignment())

        consumer.commit(offsets=[TopicPartition(topic, 0, 4)], asynchronous=False)
        return consumer

    def committed(self, group, topic):
        consumer = self.consumer(group)
        self.addCleanup(consumer.close)
        return consumer.committed([TopicPartition(topic, 0)], timeout=fixtures.PATIENCE_S)[0].offset

    def test_classic_and_consumer_groups_show_members_and_lag(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        self.cluster.produce(topic, map(str, range(1004)))

        for protocol in "classic", "consumer":
            group = f"{protocol} of {topic} {MARKUP}"
            self.addCleanup(self.join(group, topic, protocol).close)

            visitor.open("groups", search=f"{protocol} of {topic}")
            for text in "Stable", "1,000":
                expect(visitor.row(group)).to_contain_text(text)
            expect(visitor.row(group).get_by_role("cell").nth(1)).to_have_text(protocol)

            visitor.follow(group)
            expect(visitor.card("Members")).to_contain_text(MARKUP)
            expect(visitor.card("Members")).to_contain_text(f"{topic}-0")
            expect(visitor.card("Lag")).to_contain_text("1,000 records behind")
            expect(visitor.card("Why it rebalanced")).to_contain_text("This needs Quipu" if fixtures.IS_KAFKA else "joined")

        visitor.open("topic", topic=topic)
        expect(visitor.card("Groups").get_by_role("row")).to_have_count(3)
        visitor.open("replicas", search=topic)
        expect(visitor.page.locator(f'[data-partition="{topic}-0"] .reader')).to_contain_text(["1000", "1000"])
        visitor.sees("1004")

    def test_lag_in_time_links_to_the_next_record(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        group = f"late {MARKUP}"
        three_hours_ago = int(time.time() - 3 * 3600 - 60) * 1000
        self.cluster.produce(topic, [{"value": f"{n} {MARKUP}", "timestamp": three_hours_ago} for n in range(6)])
        self.addCleanup(self.join(group, topic, "classic").close)

        visitor.open("group", group=group)
        visitor.sees("Lag in time")
        visitor.follow("3.0 h", within=visitor.row(topic))
        expect(visitor.card("Value")).to_contain_text(f"4 {MARKUP}")

    def test_group_that_is_stuck_at_its_first_record_has_no_lag_of_zero(self):
        visitor = self.visitor
        topic = self.cluster.topic(partitions=2)
        group = f"stuck in {topic}"
        self.cluster.produce(topic, [{"value": "a", "partition": int(n >= 4)} for n in range(704)])
        self.addCleanup(self.join(group, topic, "classic").close)

        visitor.open("groups", search=group)
        expect(visitor.row(group)).to_contain_text("0 + 700 without an offset")
        visitor.follow(group)
        visitor.sees(f"The group has no offset for {topic}-1")

    def test_group_without_any_offset_is_listed_with_its_topic(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, "abc")
        consumer = self.consumer(f"never commits in {topic}")
        self.addCleanup(consumer.close)
        consumer.subscribe([topic])
        fixtures.until("it has partitions", lambda: consumer.poll(0.05) or consumer.assignment())

        for route, params in ("groups", {"search": topic}), ("topic", {"topic": topic}):
            self.visitor.open(route, **params)
            expect(self.visitor.row("never commits")).to_contain_text("0 + 3 without an offset")

    def test_share_group_is_listed_with_its_member(self):
        topic = self.cluster.topic()
        consumer = ShareConsumer(self.cluster.properties | {"group.id": "sharing", "client.id": "sharer"})
        self.addCleanup(consumer.close)
        consumer.subscribe([topic])
        fixtures.until("it reads", lambda: self.cluster.produce(topic, ["a"]) or len(consumer.poll(0.3)))

        self.visitor.open("groups", search="sharing")
        expect(self.visitor.row("sharing", topic).get_by_role("cell").nth(1)).to_have_text("share")
        self.visitor.follow("sharing")
        expect(self.visitor.card("Members")).to_contain_text("sharer")

    def test_reset_has_a_preview_and_needs_an_empty_group(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        group = f"reset {MARKUP}"
        self.cluster.produce(topic, map(str, range(10)))
        consumer = self.join(group, topic, "classic")

        visitor.open("group", group=group)
        visitor.follow("Reset offsets")
        self.assertEqual(visitor.submit("Preview", {"Move to": "an offset", "Offset, time or number": 1}), 422)
        visitor.sees("stop all members first")

        consumer.close()
        visitor.submit("Preview")
        visitor.sees("reads 3 again")
        self.assertEqual(visitor.confirm("Reset offsets", "reset"), 400)
        self.assertEqual(self.committed(group, topic), 4)

        visitor.confirm("Reset offsets", group)
        self.assertEqual(self.committed(group, topic), 1)

        visitor.follow("Delete group")
        visitor.sees(f"with its offsets in {topic}")
        visitor.confirm("Delete group", group)
        self.assertEqual(visitor.open("group", group=group), 404)

    def test_reset_is_refused_if_the_group_has_moved_since_the_preview(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, map(str, range(10)))
        self.visitor.open("reset-offsets", group="moved", topic=topic)
        self.visitor.submit("Preview")

        self.join("moved", topic, "classic").close()
        self.assertEqual(self.visitor.confirm("Reset offsets", "moved"), 400)
        self.assertEqual(self.committed("moved", topic), 4)
