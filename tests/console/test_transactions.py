"""The states of records in transactions, and transactions that are open or hang."""

import fixtures
from confluent_kafka import KafkaException
from playwright.sync_api import expect
from visitor import MARKUP, SharedClusterTest


class Transactions(SharedClusterTest):
    def states(self, topic):
        self.visitor.open("records", topic=topic, start="oldest")
        return self.visitor.page.locator("#records .badge").all_inner_texts()

    def producer(self, name):
        producer = self.cluster.producer(**{"transactional.id": name, "transaction.timeout.ms": 600_000})
        producer.init_transactions()
        return producer

    def test_records_have_their_state_and_an_open_transaction_is_aborted(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        producer = self.producer(MARKUP)

        for end in producer.commit_transaction, producer.abort_transaction, None:
            producer.begin_transaction()
            producer.produce(topic, "a")
            producer.flush()
            if end:
                end()

        ended = ["committed", "commit marker", "aborted", "abort marker"]
        self.assertEqual(self.states(topic), [*ended, "pending"])
        self.assertEqual(len(visitor.download("Download the committed ones").splitlines()), 1)

        visitor.open("transactions")
        expect(visitor.row(MARKUP, "Ongoing")).to_contain_text(f"{topic}-0")
        visitor.follow("Abort", visitor.row(MARKUP))
        visitor.confirm("Abort", MARKUP)

        fixtures.until("it is aborted", lambda: self.states(topic) == [*ended, "aborted", "abort marker"])
        self.assertRaises(KafkaException, producer.commit_transaction)

    def test_transaction_that_hangs_is_found_and_aborted(self):
        visitor = self.visitor
        topic = self.cluster.topic()
        producer = self.producer("forgotten")
        producer.begin_transaction()
        producer.produce(topic, "a")
        producer.flush()

        visitor.open("transactions")
        visitor.sees("No transaction hangs")

        # The coordinators lose all transactions.
        self.cluster.admin.delete_topics(["__transaction_state"])["__transaction_state"].result()
        visitor.follow("Abort", visitor.card("Hanging").get_by_role("row").filter(has_text=topic))
        visitor.confirm("Abort", f"{topic}-0")

        visitor.sees("No transaction hangs")
        self.assertEqual(self.states(topic), ["aborted", "abort marker"])
