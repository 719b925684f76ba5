"""Browsing, searching, following, producing and downloading records."""

import json
import random

import fixtures
from confluent_kafka.admin import NewPartitions
from playwright.sync_api import expect
from visitor import MARKUP, SharedClusterTest

START_MS = 1_790_000_000_000


class Records(SharedClusterTest):
    def all_pages(self, topic, **params):
        """Returns the records of all pages. The browser's script is off, so each page stays as it was sent."""
        visitor = self.visit(self.cluster.url, java_script_enabled=False)
        visitor.open("records", topic=topic, **params)
        records = visitor.records()

        while visitor.page.get_by_role("link", name="Continue").count():
            visitor.follow("Continue")
            records += visitor.records()
        return records

    def test_produced_record_is_found_sent_again_and_downloaded(self):
        visitor = self.visitor
        topic = self.cluster.topic(3)
        self.cluster.produce(topic, [f"other {n}" for n in range(200)])
        value = json.dumps({"id": 9223372036854775807, "text": MARKUP})

        visitor.open("topic", topic=topic)
        visitor.follow("Produce")
        self.assertEqual(visitor.submit("Produce", {"Value": value[:-1], "The value is": "JSON"}), 400)
        visitor.submit("Produce", {"Key": MARKUP[:50], "Value": value, "Headers": f"trace={MARKUP}"})
        visitor.sees(f"Wrote the record to {topic}-")

        for part, text, count in ("key", "ONERROR", 0), ("key", "textarea", 1), ("headers", "trace=", 1), ("value", "775807", 1):
            visitor.submit("Show", {"Partition": "", "Search": text, "In": part})
            visitor.sees(" 0 left")
            self.assertEqual(len(visitor.records()), count, (part, text))

        ((_, offset, _, shown),) = visitor.records()
        self.assertEqual(shown, value)
        self.assertEqual(json.loads(visitor.download("Download these"))["payload"], value)

        visitor.follow(str(offset))
        visitor.sees('"id": 9223372036854775807,')
        self.assertEqual(visitor.download("Download", visitor.card("Value")), value.encode())

        visitor.follow("Send again")
        visitor.submit("Send")
        self.assertEqual(visitor.records()[0][1:], (offset + 1, MARKUP[:50], value))

    def test_pages_have_each_record_once_in_order(self):
        topic = self.cluster.topic(5)
        draw = random.Random(1)
        count = 0
        for codec, sizes in ("none", [10, 300_000]), ("zstd", [10]), ("gzip", [10, 900_000]), ("lz4", [2_000]):
            lengths = draw.choices(sizes, weights=[15, 1][: len(sizes)], k=90)
            records = [
                {
                    "key": f"k{n}",
                    "value": draw.randbytes(size),
                    "partition": draw.choice([0, 0, 1, 2, 4]),
                    "timestamp": START_MS + n,
                }
                for n, size in enumerate(lengths, count)
            ]
            self.cluster.produce(topic, records, **{"compression.type": codec})
            count += len(records)

        for params, expected in [
            ({"start": "oldest"}, range(count)),
            ({"start": "newest"}, reversed(range(count))),
            ({"start": "time", "at": START_MS + 301}, range(301, count)),
            ({"search": "k1", "in": "key"}, [n for n in reversed(range(count)) if str(n).startswith("1")]),
        ]:
            found = self.all_pages(topic, **params)
            expected = [f"k{n}" for n in expected]
            self.assertCountEqual([key for _, _, key, _ in found], expected, params)

            for partition in range(5):
                keys = [key for of, _, key, _ in found if of == partition]
                self.assertEqual(keys, [key for key in expected if key in keys], params)

    def test_search_goes_on_until_it_finds_a_record(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, ["the Ünïque one"] + ["x" * 1000] * 70_000, **{"compression.type": "lz4"})

        self.visitor.open("records", topic=topic, search="üNÏque")
        self.visitor.sees("70,001 offsets read, 0 left")
        self.assertEqual(self.visitor.records(), [(0, 0, "null", "the Ünïque one")])

    def test_large_and_binary_values_are_shortened_and_exact(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        large = {"key": '"' * 5_000, "value": '"' * 900_000, "headers": [('"' * 300, '"' * 300)] * 40}
        self.cluster.produce(topic, [large] * 50 + [b"\xff\x00", None, "a\u202eb\x07"], **{"compression.type": "zstd"})

        visitor.open("records", topic=topic, format="text")
        self.assertEqual([value for *_, value in visitor.records()[:2]], ["a\\u{202e}b\\u{7}", None])
        visitor.open("records", topic=topic, start="offset", at=50)
        self.assertEqual(visitor.records()[0], (0, 50, "null", "ff 00"))

        visitor.open("record", topic=topic, partition=0, offset=0)
        visitor.sees("shortened")
        self.assertEqual(visitor.download("Download", visitor.card("Value")), large["value"].encode())
        self.assertEqual(visitor.open("record", topic=topic, partition=0, offset=99), 404)

    def test_live_view_adds_the_new_records_that_match(self):
        visitor = self.visitor
        topic = self.cluster.topic(2)
        visitor.open("records", topic=topic, search="wanted")
        visitor.follow("Follow live")
        visitor.sees("Waiting for records")

        for n in range(2):
            self.cluster.produce(topic, [{"value": f"wanted {n} {MARKUP}", "partition": n}, "another"])
            visitor.sees(f"wanted {n}")

        expect(visitor.page.locator("#records tbody tr")).to_have_count(2)
        self.assertEqual([partition for partition, *_ in visitor.records()], [1, 0])

        self.cluster.admin.create_partitions([NewPartitions(topic, 3)])[topic].result()
        producer = self.cluster.producer()
        fixtures.until("it has grown", lambda: 2 in producer.list_topics(topic).topics[topic].partitions)
        producer.produce(topic, "wanted in a new partition", partition=2)
        producer.flush(fixtures.PATIENCE_S)
        visitor.sees("wanted in a new partition")
