// The same test for all three runners: a producer without idempotence writes a record twice when an answer is lost.
const assert = require("node:assert");
const { Kafka, logLevel } = require("kafkajs");
const { withCluster } = require("quipu-test");

exports.lostAnswerDoublesAnOrder = () =>
  withCluster({ topics: { orders: 1 } }, async (cluster) => {
    const producer = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING }).producer();
    await producer.connect();

    await cluster.fault({ fault: "lose-answer", topic: "orders" });
    await producer.send({ topic: "orders", messages: [{ key: "order-1", value: "tea" }] });
    await producer.disconnect();

    await assert.rejects(cluster.audit("orders"), /"order-1" 2 times/);
  });
