"""Topics from their creation to their deletion, and the frame around all pages."""

import fixtures
from confluent_kafka.admin import ConfigResource
from playwright.sync_api import expect
from visitor import MARKUP, SharedClusterTest


class Topics(SharedClusterTest):
    def config(self, topic, name):
        (described,) = self.cluster.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return described.result()[name]

    def test_wrong_form_keeps_its_input_and_the_right_one_creates(self):
        visitor = self.visitor
        visitor.open("topics")
        visitor.follow("Create topic")

        self.assertEqual(visitor.submit("Create", {"Name": MARKUP, "Partitions": "3x", "Configs": MARKUP}), 400)
        visitor.sees("is not a whole number")
        expect(visitor.field("Name")).to_have_value(MARKUP)
        expect(visitor.field("Configs")).to_have_value(MARKUP)
        expect(visitor.field("Partitions")).to_be_focused()

        self.assertEqual(visitor.submit("Create", {"Partitions": 3, "Configs": ""}), 422)
        visitor.sees("INVALID_TOPIC_EXCEPTION")

        visitor.submit("Create", {"Name": "created", "Configs": "retention.ms=9223372036854775807"})
        visitor.sees("Created topic created.")
        expect(visitor.card("Configs")).to_contain_text("9223372036854775807")
        self.assertEqual(len(self.cluster.metadata("created").topics["created"].partitions), 3)

    def test_list_shows_records_size_skew_and_configs(self):
        topic = self.cluster.topic(4, **{"segment.ms": "7200000"})
        self.cluster.produce(topic, [{"value": "x" * 10, "partition": 2}] * 1500)

        self.visitor.open("topics", search=topic.upper())
        for text in "healthy", "1,500", "KiB", "4.0×", "segment.ms=7200000":
            expect(self.visitor.row(topic)).to_contain_text(text)

    def test_configs_and_partitions_are_changed(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        visitor.open("topic", topic=topic)
        visitor.follow("Show all")
        visitor.follow("Change", visitor.row("max.message.bytes"))

        self.assertEqual(visitor.submit("Save", {"Value": "large"}), 422)
        visitor.submit("Save", {"Value": 4321})
        fixtures.until("it is set", lambda: self.config(topic, "max.message.bytes").value == "4321")

        visitor.follow("Change", visitor.row("max.message.bytes"))
        visitor.field("Use the default of the brokers instead").check()
        visitor.submit("Save")
        visitor.sees("All configs have their defaults")

        visitor.follow("Add partitions")
        visitor.submit("Add partitions", {"New number of partitions": 3})
        visitor.sees("Partition 2")

    def test_deletions_need_the_name(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        self.cluster.produce(topic, map(str, range(10)))

        visitor.open("topic", topic=topic)
        visitor.follow("Delete records")
        visitor.submit("Preview", {"Delete all records before": "the end"})
        visitor.sees(f"10 records of {topic}")
        self.assertEqual(visitor.confirm("Delete records", "another"), 400)

        # What was written after the preview stays.
        self.cluster.produce(topic, ["later"])
        visitor.confirm("Delete records", topic)
        visitor.follow("Browse records")
        self.assertEqual(visitor.records(), [(0, 10, "null", "later")])

        visitor.open("delete-topic", topic=topic, confirm=topic)
        visitor.sees("with 1 record in 1 partition")
        self.assertEqual(visitor.submit("Delete topic"), 400)
        visitor.confirm("Delete topic", topic)
        fixtures.until("it is gone", lambda: visitor.open("topic", topic=topic) == 404)

    def test_preview_does_not_apply_to_a_new_topic_of_that_name(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        self.cluster.produce(topic, ["old"])
        visitor.open("delete-records", topic=topic)
        visitor.submit("Preview", {"Delete all records before": "the end"})

        self.cluster.admin.delete_topics([topic])[topic].result()
        self.cluster.topic(name=topic)
        self.cluster.produce(topic, ["new"])

        self.assertEqual(visitor.confirm("Delete records", topic), 400)
        visitor.sees("created again")

    def test_markup_in_any_parameter_stays_text(self):
        names = ["topic", "group", "search", "id", "user", "config", "notice", "page", "principal", "name", "host"]
        routes = "replicas topics topic records record groups group security produce set-config delete-records delete-group"
        routes += " abort-transaction delete-user add-acl delete-quota"

        for route in routes.split():
            self.assertLess(self.visitor.open(route, **dict.fromkeys(names, MARKUP)), 500, route)

    def test_overview_has_health_charts_brokers_and_quorum(self):
        visitor = self.visitor
        visitor.open("")
        visitor.sees("Healthy:")
        expect(visitor.card("Brokers")).to_contain_text("free of")
        expect(visitor.card("Metadata quorum")).to_contain_text("leader")

        topic = self.cluster.topic()
        expected = "This needs Quipu" if fixtures.IS_KAFKA else " ms median"
        latency = visitor.card("Produce latency")
        fixtures.until("it has a sample", lambda: self.cluster.produce(topic, ["a"]) or expected in latency.inner_text())

    def test_keyboard_theme_and_zone(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, [{"value": "a", "timestamp": 1_700_000_000_000}])
        visitor = self.visit(self.cluster.url, timezone_id="Asia/Kolkata")
        page = visitor.page

        visitor.open("topics")
        page.keyboard.press("/")
        page.keyboard.type(topic + "\n")
        expect(page.locator("tbody tr")).to_have_count(1)

        def background():
            return page.evaluate("getComputedStyle(document.body).backgroundColor")

        light = background()
        page.get_by_role("button", name="Switch between light and dark").press("Enter")
        visitor.open("records", topic=topic)
        self.assertNotEqual(background(), light)

        visitor.sees("2023-11-14 22:13:20.000")
        visitor.submit("UTC")
        visitor.sees("Time (UTC+05:30)")
        visitor.submit("Show", {"Start": "time", "Offset or time": "2023-11-15 03:43:20"})
        visitor.sees("2023-11-15 03:43:20.000")

    def test_table_sorts_by_a_column(self):
        visitor = self.visitor
        for number, records in (9, 3), (10, 1_200), (11, 40):
            self.cluster.produce(self.cluster.topic(name=f"sorted-{number}"), ["a"] * records)

        def names():
            return visitor.page.locator("tbody tr").get_by_role("link", name="sorted-").all_inner_texts()

        # The console keeps its list of topics for a second, so the first page may lack the newest.
        visitor.open("topics", search="sorted-")
        expect(visitor.row("sorted-")).to_have_count(3)
        visitor.sees("1,200")
        visitor.follow("Sort by Records")
        self.assertEqual(names(), ["sorted-10", "sorted-11", "sorted-9"])
        expect(visitor.page.locator("th[aria-sort=descending]")).to_have_text("Records")

        visitor.follow("Sort by Records")
        self.assertEqual(names(), ["sorted-9", "sorted-11", "sorted-10"])
        self.assertEqual(visitor.open("topics", search="sorted-", sort=MARKUP), 200)
