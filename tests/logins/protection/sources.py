"""The prefixes that a setting can have, and the sources that a broker reads it from at its start."""

import json

NONE = ""
LISTENER = "listener.name.{listener}."
MECHANISM = "listener.name.{listener}.{mechanism}."
PREFIXES = NONE, LISTENER, MECHANISM


# Each source returns the arguments and the variables of a broker.
def flags(settings, _home):
    return [f"--set={name}={value}" for name, value in settings.items()], {}


def properties_file(settings, home):
    path = home / "server.properties"
    path.write_text("".join(f"{name}={value.encode('unicode_escape').decode()}\n" for name, value in settings.items()))

    return [f"--config={path}"], {}


def toml_file(settings, home):
    path = home / "quipu.toml"
    path.write_text("".join(f"{json.dumps(name)} = {json.dumps(value)}\n" for name, value in settings.items()))

    return [f"--config={path}"], {}


def quipu_variables(settings, _home):
    spelling = str.maketrans(".-", "__")

    return [], {"QUIPU_" + name.removeprefix("quipu.").translate(spelling).upper(): value for name, value in settings.items()}


def kafka_variables(settings, _home, prefix="KAFKA_"):
    spelling = str.maketrans({".": "_", "_": "__", "-": "___"})

    return [], {prefix + name.translate(spelling).upper(): value for name, value in settings.items()}


def bitnami_variables(settings, home):
    return kafka_variables(settings, home, prefix="KAFKA_CFG_")


SOURCES = flags, properties_file, toml_file, quipu_variables, kafka_variables, bitnami_variables
