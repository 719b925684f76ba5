"""Records that confluent-kafka's own serializers have written."""

import datetime
import decimal
import json

import fixtures
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2
from registry import Registry
from visitor import MARKUP, ConsoleTest, SharedClusterTest

LARGEST = 9223372036854775807

AVRO = {
    "type": "record",
    "name": "Order",
    "namespace": "shop",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "note", "type": ["null", "string"]},
        {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}},
        {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "counts", "type": {"type": "map", "values": {"type": "array", "items": "int"}}},
        {"name": "before", "type": ["null", "State"]},
    ],
}

ADDRESS_PROTO = """name: "shop/address.proto" package: "shop" syntax: "proto3"
    message_type { name: "Address" field { name: "city" number: 1 type: TYPE_STRING } }"""
ORDER_PROTO = """name: "shop/order.proto" package: "shop" syntax: "proto3"
    dependency: "shop/address.proto" dependency: "google/protobuf/timestamp.proto"
    message_type { name: "Unused" }
    message_type { name: "Events" nested_type { name: "Order"
        field { name: "order_id" number: 1 type: TYPE_INT64 }
        field { name: "address" number: 2 type: TYPE_MESSAGE type_name: ".shop.Address" }
        field { name: "at" number: 3 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" } } }"""


def order_class():
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for text in ADDRESS_PROTO, ORDER_PROTO:
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))

    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Events.Order"))


class Schemas(SharedClusterTest):
    def setUp(self):
        super().setUp()
        self.registry = SchemaRegistryClient({"url": fixtures.registry().url})

    def check(self, serializer, value, decoder, expected):
        topic = self.cluster.topic()
        self.cluster.produce(topic, ["without a schema", serializer(value, SerializationContext(topic, "value"))])

        # The number is not in the bytes of Avro and Protobuf.
        self.visitor.open("records", topic=topic, search=str(LARGEST))
        self.visitor.sees(f"{decoder}, schema ")
        self.visitor.follow("1")
        shown = self.visitor.card("Value").locator("pre").inner_text()
        self.assertEqual(json.loads(shown, parse_float=str), expected)

        self.visitor.follow("As hex")
        self.visitor.sees("00 00 00 00 0")

    def test_avro(self):
        plain = {"id": LARGEST, "note": MARKUP, "state": "PAID", "counts": {"a": [1, -2], "b": []}, "before": "NEW"}
        at = datetime.datetime(2026, 11, 22, 1, 30, 5, 250_000, datetime.timezone.utc)
        value = plain | {"price": decimal.Decimal("-1234.50"), "at": at}

        expected = plain | {"price": "-1234.50", "at": "2026-11-22T01:30:05.25Z"}
        self.check(AvroSerializer(self.registry, json.dumps(AVRO)), value, "Avro", expected)

    def test_protobuf(self):
        order = order_class()
        value = order(order_id=LARGEST, address={"city": MARKUP}, at={"seconds": 1_795_311_005})

        expected = {"order_id": LARGEST, "address": {"city": MARKUP}, "at": "2026-11-22T01:30:05Z"}
        self.check(ProtobufSerializer(order, self.registry), value, "Protobuf", expected)

    def test_events_show_their_type(self):
        names = ["OrderPaid", "OrderCancelled"]
        branches = [{"type": "record", "name": name, "fields": [{"name": "order", "type": "long"}]} for name in names]
        schema = {"type": "record", "name": "Event", "fields": [{"name": "event", "type": branches}]}
        known = fixtures.registry().register("events", {"schema": json.dumps(schema)})["id"]
        topic = self.cluster.topic()
        self.cluster.produce(topic, [b"\0" + known.to_bytes(4, "big") + bytes([2 * branch, 14]) for branch in (0, 1)])

        self.visitor.open("records", topic=topic, search="OrderCancelled")
        self.visitor.sees(f"Avro, schema {known}, Event")
        ((_, offset, _, value),) = self.visitor.records()
        self.assertEqual((offset, json.loads(value)), (1, {"event": {"OrderCancelled": {"order": 7}}}))

    def test_json_schema(self):
        schema = json.dumps({"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}})
        self.check(JSONSerializer(schema, self.registry), {"id": LARGEST}, "JSON Schema", {"id": LARGEST})

    def test_unknown_schema_and_wrong_bytes_are_named(self):
        topic = self.cluster.topic()
        known = fixtures.registry().register("number", {"schema": '"long"'})["id"]
        self.cluster.produce(topic, [b"\0\0\0\x30\x39\2", b"\0" + known.to_bytes(4, "big") + b"\xff"])

        self.visitor.open("records", topic=topic)
        self.visitor.sees("not decoded with schema 12345: the schema registry does not have it")
        self.visitor.sees("Avro: it ends too early")
        self.assertEqual(self.visitor.records()[1][3], "00 00 00 30 39 02")

    def test_registry_gets_the_login_of_the_client_properties(self):
        registry = self.enterContext(Registry("reader:secret"))
        registry.register("number", {"schema": '"long"'})
        topic = self.cluster.topic()
        self.cluster.produce(topic, [b"\0\0\0\0\1\x54"])

        for login, expected in ("reader:secret", "Avro, schema 1"), ("reader:wrong", "401 Unauthorized"):
            file = fixtures.directory() / "client.properties"
            file.write_text(f"schema.registry.url={registry.url}\nbasic.auth.user.info={login}\n")

            visitor = self.visit(fixtures.console(self.cluster.bootstrap, "--command-config", file).url)
            visitor.open("records", topic=topic)
            visitor.sees(expected)


class OwnRegistry(ConsoleTest):
    """The console of `quipu dev` uses its registry without being told."""

    @classmethod
    def setUpClass(cls):
        process = fixtures.dev("--console=127.0.0.1:0", "--schema-registry-listen=127.0.0.1:0")
        cls.addClassCleanup(process.stop)
        cls.cluster = fixtures.Cluster(process.printed("brokers"), process.url)
        cls.registry = SchemaRegistryClient({"url": process.printed("registry")})

    def register(self, subject, *fields):
        schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, *fields]}
        self.registry.register_schema(subject, Schema(json.dumps(schema), "AVRO"))

    def test_subject_shows_the_differences_of_its_versions(self):
        self.register(MARKUP)
        self.register(MARKUP, {"name": "note", "type": "string", "default": MARKUP})
        visitor = self.visit(self.cluster.url)

        visitor.open("schemas")
        visitor.follow(MARKUP)
        visitor.sees("from version 1 to version 2")
        self.assertIn('"name": "note"', visitor.card("Differences").locator("ins").all_inner_texts()[2])

        visitor.follow("Version 1")
        self.assertEqual(visitor.card("Differences").count(), 0)

    def test_form_produces_with_a_schema(self):
        topic = self.cluster.topic()
        self.register(f"{topic}-value")
        visitor = self.visit(self.cluster.url)
        visitor.open("subject", subject=f"{topic}-value")
        visitor.follow("Produce")

        self.assertEqual(visitor.submit("Produce", {"Value": '{"id": "seven"}'}), 400)
        visitor.sees("at id, it must be a whole number")
        visitor.submit("Produce", {"Value": '{"id": 7}'})
        visitor.sees("Avro, schema ")
        self.assertEqual([value for *_, value in visitor.records()], ['{"id":7}'])

    def test_id_in_a_header_is_read(self):
        topic = self.cluster.topic()
        serializer = AvroSerializer(self.registry, '"long"', conf={"schema.id.serializer": header_schema_id_serializer})
        context = SerializationContext(topic, "value", [])
        self.cluster.produce(topic, [{"value": serializer(LARGEST, context), "headers": context.headers}])

        visitor = self.visit(self.cluster.url)
        visitor.open("records", topic=topic, search=str(LARGEST))
        self.assertEqual([value for *_, value in visitor.records()], [str(LARGEST)])
