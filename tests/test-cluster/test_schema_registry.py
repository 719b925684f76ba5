"""Serializers for Python, JavaScript and Go, unmodified, with the schema registry of a test cluster."""

import json
import os
import pathlib
import shutil

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format
from quipu_test import Cluster
from tools import BINARY, attempt, sh

SERIALIZERS = pathlib.Path(__file__).resolve().parent / "serializers"
ORDER = {"id": 7_000_000, "price": {"cents": 2_500_000}}

MONEY_PROTO = """
    name: "money.proto" package: "shop" syntax: "proto3"
    message_type { name: "Money" field { name: "cents" number: 1 type: TYPE_INT64 } }"""
ORDER_PROTO = """
    name: "order.proto" package: "shop" syntax: "proto3" dependency: "money.proto"
    message_type { name: "Unused" }
    message_type {
        name: "Order"
        field { name: "id" number: 1 type: TYPE_INT32 }
        field { name: "price" number: 2 type: TYPE_MESSAGE type_name: ".shop.Money" }
    }"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as started:
        yield started


def registry(cluster):
    """Each client has a cache of its own, so a new one must ask the registry."""
    return SchemaRegistryClient({"url": cluster.schema_registry})


def record(name, fields):
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields})


def avro(cluster, settings):
    money = Schema(record("Money", [{"name": "cents", "type": "long"}]), "AVRO")
    registry(cluster).register_schema("money.avsc", money)
    fields = [{"name": "id", "type": "int"}, {"name": "price", "type": "shop.Money"}]
    schema = Schema(record("Order", fields), "AVRO", [SchemaReference("shop.Money", "money.avsc", 1)])

    return AvroSerializer(registry(cluster), schema, conf=settings), AvroDeserializer(registry(cluster)), ORDER


def json_schema(cluster, settings):
    money = {"type": "object", "properties": {"cents": {"type": "integer"}}}
    registry(cluster).register_schema("money.json", Schema(json.dumps(money), "JSON"))
    order = {"title": "Order", "type": "object", "properties": {"price": {"$ref": "money.json"}}}
    schema = Schema(json.dumps(order), "JSON", [SchemaReference("money.json", "money.json", 1)])

    reader = JSONDeserializer(None, schema_registry_client=registry(cluster))
    return JSONSerializer(schema, registry(cluster), conf=settings), reader, ORDER


def protobuf(cluster, settings):
    pool = descriptor_pool.DescriptorPool()
    for text in (MONEY_PROTO, ORDER_PROTO):
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))

    reader = ProtobufDeserializer(order, schema_registry_client=registry(cluster))
    return ProtobufSerializer(order, registry(cluster), conf=settings), reader, order(**ORDER)


def quipu(cluster, *words, **more):
    done = attempt(BINARY, *words, "-b", cluster.bootstrap, "--schema-registry", cluster.schema_registry, **more)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize("place", ["value", "header"])
@pytest.mark.parametrize("language", [avro, json_schema, protobuf])
def test_record_with_a_reference_is_read_back(cluster, language, place):
    topic = f"{language.__name__}-{place}"
    settings = {"schema.id.serializer": header_schema_id_serializer} if place == "header" else {}
    serialize, deserialize, order = language(cluster, settings)

    context = SerializationContext(topic, MessageField.VALUE, [])
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    producer.produce(topic, serialize(order, context), headers=context.headers, partition=0)
    assert producer.flush(30) == 0

    # The command line decodes that record, and encodes it once more.
    decoded = quipu(cluster, "consume", topic, "--decode", "--exit-at-end")
    assert json.loads(decoded) == ORDER
    quipu(cluster, "produce", topic, "--encode", *(["--message=Order"] if language is protobuf else []), input=decoded)

    with Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": topic}) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        messages = [consumer.poll(30), consumer.poll(30)]

    assert bool(messages[0].headers()) == (place == "header")
    for message in messages:
        assert deserialize(message.value(), SerializationContext(topic, MessageField.VALUE, message.headers())) == order


def run_serializers(cluster, prefix, *command, cwd):
    """Runs a program that writes an order in each language to a topic, and reads it back."""
    sh(*command, cwd=cwd, env=os.environ | {"BOOTSTRAP": cluster.bootstrap, "REGISTRY": cluster.schema_registry})

    for language in "avro", "json", "protobuf":
        decoded = quipu(cluster, "consume", f"{prefix}-{language}", "--decode", "--exit-at-end").splitlines()
        assert decoded and all(json.loads(line) == ORDER for line in decoded)


def test_confluents_serializers_for_javascript(cluster, tmp_path):
    project = shutil.copytree(SERIALIZERS / "node", tmp_path / "node")
    sh("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", cwd=project)

    run_serializers(cluster, "node", "node", "orders.js", cwd=project)


def test_sr_of_franz_go(cluster):
    run_serializers(cluster, "go", "go", "run", ".", cwd=SERIALIZERS / "go")


def test_incompatible_schema_is_refused_with_its_field(cluster):
    fields = [{"name": "id", "type": "int"}]
    registry(cluster).register_schema("strict", Schema(record("Order", fields), "AVRO"))
    fields.append({"name": "note", "type": "string"})

    with pytest.raises(SchemaRegistryError, match="the field 'note' of shop.Order has no default") as refusal:
        registry(cluster).register_schema("strict", Schema(record("Order", fields), "AVRO"))
    assert refusal.value.http_status_code == 409


def test_ids_outlast_the_death_of_each_broker():
    with Cluster(3) as cluster:
        ids = []
        for broker in (1, 2, 3):
            ids.append(registry(cluster).register_schema(f"s{broker}", Schema(record(f"R{broker}", []), "AVRO")))
            cluster.kill(broker)
            ids.append(registry(cluster).register_schema(f"t{broker}", Schema(record(f"S{broker}", []), "AVRO")))
            cluster.restart(broker)

        assert ids == [1, 2, 3, 4, 5, 6]
