"""An ordinary consumer, which writes an invoice for each order. It has three bugs, and each subclass fixes one."""

from confluent_kafka import Consumer, KafkaException, Producer


class Billing:
    consumer_configs = {}
    producer_configs = {}

    def __init__(self, bootstrap, name="billing"):
        client = {"bootstrap.servers": bootstrap, "client.id": name}
        self.producer = Producer(client | self.producer_configs)
        self.consumer = Consumer(client | {"group.id": "billing", "auto.offset.reset": "earliest"} | self.consumer_configs)
        self.consumer.subscribe(["orders"])

    def next_order(self, seconds=30):
        return self.consumer.poll(seconds)

    def bill(self, order):
        """Writes the invoice, and raises if that fails."""
        errors = []
        self.producer.produce("invoices", key=order.key(), value="to pay", on_delivery=lambda error, _: errors.append(error))
        self.producer.flush()
        if errors[0]:
            raise KafkaException(errors[0])

    def close(self):
        self.consumer.close()


class IdempotentBilling(Billing):
    """The broker recognizes a record that is sent again."""

    producer_configs = {"enable.idempotence": True}


class CarefulBilling(Billing):
    """An offset is committed only after its invoice is written."""

    consumer_configs = {"enable.auto.offset.store": False}

    def bill(self, order):
        super().bill(order)
        self.consumer.store_offsets(order)


class TransactionalBilling(Billing):
    """The invoice counts only if the group accepts its offset from this member."""

    consumer_configs = {"enable.auto.commit": False}

    def __init__(self, bootstrap, name="billing"):
        self.producer_configs = {"transactional.id": name}
        super().__init__(bootstrap, name)
        self.producer.init_transactions()

    def next_order(self, seconds=30):
        order = super().next_order(seconds)
        self.read = (self.consumer.position(self.consumer.assignment()), self.consumer.consumer_group_metadata())
        return order

    def bill(self, order):
        self.producer.begin_transaction()
        try:
            super().bill(order)
            self.producer.send_offsets_to_transaction(*self.read)
            self.producer.commit_transaction()
        except KafkaException as failure:
            if not failure.args[0].txn_requires_abort():
                raise
            self.producer.abort_transaction()
