"""Alters and describes the configs of brokers."""

from wire import array, request, string

DESCRIBE_CONFIGS = 32
INCREMENTAL_ALTER_CONFIGS = 44

BROKER = b"\4"
SET, DELETE = b"\0", b"\1"
NULL = b"\xff\xff"
THIS_BROKER, ALL_BROKERS = "1", ""


def alter(connection, settings, broker=THIS_BROKER):
    """Returns the error code and the message. A value of None deletes a config."""
    changes = [string(name) + (DELETE + NULL if value is None else SET + string(value)) for name, value in settings.items()]
    response = request(connection, INCREMENTAL_ALTER_CONFIGS, array([BROKER + string(broker) + array(changes)]) + b"\0", 0)
    response.seek(8)

    return response.number(2), response.string()


def describe(connection, broker=THIS_BROKER):
    """Returns the values of each config: the one in force, and then those of its synonyms."""
    response = request(connection, DESCRIBE_CONFIGS, array([BROKER + string(broker) + b"\xff" * 4]) + b"\1")
    response.seek(8)
    code, message = response.number(2), response.string()
    assert code == 0, message

    _type, _broker = response.read(1), response.string()
    return dict(read_config(response) for _ in range(response.number(4)))


def read_config(response):
    name, value, _flags = response.string(), response.string(), response.read(3)
    synonyms = [(response.string(), response.string(), response.read(1)) for _ in range(response.number(4))]

    return name, [value, *(value for _, value, _ in synonyms)]
