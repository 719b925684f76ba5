"""Each bug of billing.py passes without a fault, fails with one line of fault, and passes after its fix."""

import pytest
from billing import Billing, CarefulBilling, IdempotentBilling, TransactionalBilling
from confluent_kafka import KafkaException, Producer

pytestmark = pytest.mark.quipu(topics={"orders": 1, "invoices": 1})


def cases(fixed):
    fails = pytest.mark.xfail(strict=True, raises=AssertionError, reason="the fault shows the bug")
    return pytest.mark.parametrize(
        ("app", "with_fault"), [(Billing, False), pytest.param(Billing, True, marks=fails), (fixed, True)]
    )


@pytest.fixture(autouse=True)
def two_orders(quipu):
    producer = Producer({"bootstrap.servers": quipu.bootstrap})
    for key in "order-1", "order-2":
        producer.produce("orders", key=key, value="tea")
    producer.flush()


def bill_up_to_the_last_order(billing):
    try:
        while True:
            order = billing.next_order()
            billing.bill(order)
            if order.key() == b"order-2":
                return
    finally:
        billing.close()


@cases(fixed=IdempotentBilling)
def test_duplicate_after_a_lost_answer(quipu, app, with_fault):
    if with_fault:
        quipu.lose_answer("produce", topic="invoices")

    bill_up_to_the_last_order(app(quipu.bootstrap))
    quipu.audit("invoices", against="orders")


@cases(fixed=CarefulBilling)
def test_loss_by_auto_commit(quipu, app, with_fault):
    if with_fault:
        quipu.error("TOPIC_AUTHORIZATION_FAILED", api="Produce", topic="invoices")

    try:
        bill_up_to_the_last_order(app(quipu.bootstrap))
    except KafkaException:
        # The application has crashed, and is started again.
        bill_up_to_the_last_order(app(quipu.bootstrap))
    quipu.audit("invoices", against="orders")


@cases(fixed=TransactionalBilling)
def test_zombie_after_a_rebalance(quipu, app, with_fault):
    slow = app(quipu.bootstrap, "slow")
    order = slow.next_order()

    if with_fault:
        quipu.expire_member("billing", client="slow")
        bill_up_to_the_last_order(app(quipu.bootstrap, "successor"))

    slow.bill(order)
    if not with_fault:
        slow.bill(slow.next_order())

    slow.close()
    quipu.audit("invoices", against="orders")
