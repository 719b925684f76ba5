// Writes an order with each of Confluent's serializers, with the id in the value and in a header, and reads it back.
"use strict";
const assert = require("node:assert/strict");
const { create, createFileRegistry, createMutableRegistry, fromJson, toJson } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
const sr = require("@confluentinc/schemaregistry");
const { Kafka, logLevel } = require("kafkajs");

const ORDER = { id: 7000000, price: { cents: 2500000 } };
const { VALUE } = sr.SerdeType;
const kafka = new Kafka({ brokers: process.env.BOOTSTRAP.split(","), logLevel: logLevel.NOTHING });

// Each client has a cache of its own, so a new one must ask the registry.
const client = () => new sr.SchemaRegistryClient({ baseURLs: [process.env.REGISTRY] });

async function registerWithMoney(topic, schemaType, name, money, order) {
  const subject = `${topic}-money`;
  await client().register(subject, { schemaType, schema: JSON.stringify(money) });

  const references = [{ name, subject, version: 1 }];
  await client().register(`${topic}-value`, { schemaType, schema: JSON.stringify(order), references });
}

async function avro(topic, settings) {
  const record = (name, fields) => ({ type: "record", name, namespace: "node", fields });
  const fields = [{ name: "id", type: "int" }, { name: "price", type: "node.Money" }];
  await registerWithMoney(topic, "AVRO", "node.Money", record("Money", [{ name: "cents", type: "int" }]), record("Order", fields));

  const writer = new sr.AvroSerializer(client(), VALUE, { useLatestVersion: true, ...settings });
  return { writer, reader: new sr.AvroDeserializer(client(), VALUE, {}), order: ORDER, plain: (it) => JSON.parse(JSON.stringify(it)) };
}

async function json(topic, settings) {
  const money = { type: "object", properties: { cents: { type: "integer" } } };
  await registerWithMoney(topic, "JSON", "money.json", money, { type: "object", properties: { price: { $ref: "money.json" } } });

  const writer = new sr.JsonSerializer(client(), VALUE, { useLatestVersion: true, validate: true, ...settings });
  return { writer, reader: new sr.JsonDeserializer(client(), VALUE, { validate: true }), order: ORDER, plain: (it) => it };
}

function protobuf(_, settings) {
  const field = (name, number, more) => ({ name, jsonName: name, number, label: "LABEL_OPTIONAL", type: "TYPE_INT32", ...more });
  const file = (name, messageType, dependency) => ({ name, package: "node", syntax: "proto3", messageType, dependency });
  const price = field("price", 2, { type: "TYPE_MESSAGE", typeName: ".node.Money" });
  const files = [
    file("node/money.proto", [{ name: "Money", field: [field("cents", 1)] }], []),
    file("node/order.proto", [{ name: "Unused" }, { name: "Order", field: [field("id", 1), price] }], ["node/money.proto"]),
  ];
  const Order = createFileRegistry(fromJson(FileDescriptorSetSchema, { file: files })).getMessage("node.Order");

  const registry = createMutableRegistry(Order);
  const writer = new sr.ProtobufSerializer(client(), VALUE, { autoRegisterSchemas: true, registry, ...settings });
  const reader = new sr.ProtobufDeserializer(client(), VALUE, {});
  return { writer, reader, order: create(Order, ORDER), plain: (it) => toJson(Order, it) };
}

async function readAll(topic, count) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  const messages = [];
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });

  await new Promise((done) => consumer.run({ eachMessage: async ({ message }) => messages.push(message) === count && done() }));
  await consumer.disconnect();
  return messages;
}

async function main() {
  const producer = kafka.producer();
  await producer.connect();

  for (const language of [avro, json, protobuf]) {
    const topic = `node-${language.name}`;

    for (const settings of [{}, { schemaIdSerializer: sr.HeaderSchemaIdSerializer }]) {
      const { writer, order } = await language(topic, settings);
      const headers = {};
      await producer.send({ topic, messages: [{ value: await writer.serialize(topic, order, headers), headers }] });
    }

    const { reader, plain } = await language(topic, {});
    const messages = await readAll(topic, 2);
    assert.deepEqual(messages.map((it) => Object.keys(it.headers).length), [0, 1]);
    for (const { value, headers } of messages) {
      assert.deepEqual(plain(await reader.deserialize(topic, value, headers)), ORDER);
    }
  }

  await producer.disconnect();
}

main();
