"""What is done with a search as a whole: filters on fields, exports, and sending dead letters again."""

import json
import struct

import fixtures
from confluent_kafka import Consumer, TopicPartition
from playwright.sync_api import expect
from visitor import MARKUP, SharedClusterTest


def order(number):
    return json.dumps({"id": number, "status": "failed" if number % 3 == 0 else "paid", "note": MARKUP})


class Searches(SharedClusterTest):
    def read(self, topic, count):
        """Returns the first records of a topic with one partition."""
        consumer = Consumer(self.cluster.properties | {"group.id": "unused", "enable.auto.commit": False})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(topic, 0, 0)])

        records = consumer.consume(count, fixtures.PATIENCE_S)
        self.assertEqual(consumer.get_watermark_offsets(TopicPartition(topic, 0)), (0, count))
        return records

    def test_filter_compares_fields_and_names_its_mistakes(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        self.cluster.produce(topic, [*map(order, range(12)), "failed, but not JSON"])

        visitor.open("records", topic=topic)
        visitor.submit("Show", {"Filter": 'status = "failed" and id > 3'})
        self.assertEqual([offset for _, offset, *_ in visitor.records()], [9, 6])
        visitor.sees("The filter has found no fields in 1 record")

        visitor.submit("Show", {"Filter": f"note = {json.dumps(MARKUP)} and id < 2"})
        self.assertEqual([offset for _, offset, *_ in visitor.records()], [1, 0])

        visitor.submit("Show", {"Filter": "stauts = failed"})
        visitor.sees('none has the field "stauts"')

        self.assertEqual(visitor.submit("Show", {"Filter": MARKUP}), 400)
        expect(visitor.field("Filter")).to_have_value(MARKUP)

    def test_search_finds_what_the_page_shows(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, ['{"city": "M\\u00fcnchen"}', '{"city":"Bern"}', struct.pack(">q", 4711)])

        for text, offset in ("MÜNCHEN", 0), ('"city": "Bern"', 1), ("4711", 2):
            self.visitor.open("records", topic=topic, search=text)
            self.assertEqual([found for _, found, *_ in self.visitor.records()], [offset], text)

    def test_export_has_all_matches_decoded(self):
        topic = self.cluster.topic(partitions=3)
        records = [{"key": struct.pack(">q", n), "value": order(n), "headers": {MARKUP: MARKUP}} for n in range(900)]
        self.cluster.produce(topic, records)

        self.visitor.open("records", topic=topic, filter='status = "failed"')
        lines = [json.loads(line) for line in self.visitor.download("Export all, decoded").splitlines()]

        self.assertEqual(sorted(line["key"] for line in lines), list(range(0, 900, 3)))
        for line in lines:
            self.assertEqual(line["value"], json.loads(order(line["key"])))
            self.assertEqual(line["headers"], [[MARKUP, MARKUP]])

    def test_dead_letters_go_back_after_a_preview(self):
        visitor = self.visitor
        source, letters = self.cluster.topic(), self.cluster.topic()

        def letter(number, topic=source):
            origin = {"topic": topic, "partition": "0", "offset": str(number)}
            headers = {f"__connect.errors.{name}": value for name, value in origin.items()}
            return {"key": MARKUP, "value": order(number), "headers": headers | {"own": "kept"}}

        self.cluster.produce(letters, [*map(letter, range(7)), letter(3), letter(9, "gone")])
        visitor.open("records", topic=letters, filter='status = "failed"')
        visitor.follow("Send all again")
        visitor.sees("Of 5 records, this sends 3 back")
        for why in "a second letter for its record", "its topic is gone":
            expect(visitor.row(why)).to_have_count(1)

        # It was not in the preview.
        self.cluster.produce(letters, [letter(12)])
        visitor.submit("Send")
        visitor.sees("Sent 3 records again, and left out 2.")

        sent = self.read(source, 3)
        self.assertEqual([it.value().decode() for it in sent], [order(0), order(3), order(6)])
        self.assertEqual(sent[0].headers(), [("own", b"kept")])

    def test_letter_of_a_share_group_stands_for_its_record(self):
        visitor = self.visitor
        source, letters = self.cluster.topic(), self.cluster.topic()
        self.cluster.produce(source, [{"key": "k", "value": MARKUP, "headers": {"own": "kept"}}])

        def letter(offset):
            origin = {"topic": source, "partition": "0", "offset": str(offset)}
            return {"value": None, "headers": {f"__dlq.errors.{name}": value for name, value in origin.items()}}

        self.cluster.produce(letters, [letter(0), letter(70)])
        visitor.open("records", topic=letters)
        visitor.follow("Send all again")
        expect(visitor.row("its record is gone")).to_have_count(1)
        visitor.submit("Send")

        visitor.open("record", topic=letters, partition=0, offset=0)
        visitor.follow("Send back")
        visitor.sees("Of 1 record, this sends 1 back")
        visitor.submit("Send")

        for again in self.read(source, 3)[1:]:
            self.assertEqual((again.key(), again.value().decode(), again.headers()), (b"k", MARKUP, [("own", b"kept")]))

    def test_numbers_are_decoded(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, [{"key": struct.pack(">i", 7), "value": struct.pack(">d", 19.5)}, struct.pack(">q", -3)])

        self.visitor.open("records", topic=topic)
        self.assertEqual([value for *_, value in self.visitor.records()], ["-3", "19.5"])
        for decoder in "probably int", "probably double", "probably long":
            self.visitor.sees(decoder)

    def test_committed_offsets_are_decoded(self):
        topic = self.cluster.topic()
        consumer = Consumer(self.cluster.properties | {"group.id": f"{topic} {MARKUP}"})
        self.addCleanup(consumer.close)
        consumer.commit(offsets=[TopicPartition(topic, 0, 4711)], asynchronous=False)

        self.visitor.open("records", topic="__consumer_offsets", filter=f'$key.topic = "{topic}"')
        self.visitor.sees("committed offset")
        ((_, _, key, value),) = self.visitor.records()
        self.assertIn("injected", key)
        self.assertEqual(json.loads(value)["offset"], 4711)
