"""Runs helm on the chart, and reads the examples of the manual."""

import functools
import json
import os
import pathlib
import re
import subprocess

import yaml

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
CHART = ROOT / "server/packaging/helm/quipu"
GUIDE = ROOT / "docs/guides/kubernetes.md"
REFERENCE = ROOT / "docs/reference/helm-chart.md"
PLAIN_MANIFEST = ROOT / "docs/kubernetes.yaml"

# The names in the manual's examples.
RELEASE = "quipu"
NAMESPACE = "kafka"


class Refused(Exception):
    """Helm or the chart's guard has refused the values."""


def example(page, words):
    """Returns the only fenced block of a page that has these words."""
    (block,) = [block for block in re.findall(r"^```\w+\n(.*?)^```", page.read_text(), re.M | re.S) if words in block]
    return block


def parse(text):
    return [document for document in yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if document]


def merged(values, changes):
    """Returns the values after a further values file."""
    result = dict(values)
    for name, value in changes.items():
        is_nested = isinstance(value, dict) and name in values
        result[name] = merged(values[name], value) if is_nested else value
    return result


def helm(*words, values=None):
    return run_once((os.environ["HELM"], *words, *(["--values=-"] if values else [])), json.dumps(values))


@functools.cache
def run_once(command, text):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)

    if done.returncode:
        raise Refused(done.stdout + done.stderr)
    return done.stdout


def render(values, release=RELEASE, namespace=NAMESPACE, chart=CHART):
    return by_name(parse(helm("template", release, chart, "--namespace", namespace, values=values)))


def by_name(objects):
    """Returns the objects by their kind and name, such as `StatefulSet/quipu`."""
    named = {f"{one['kind']}/{one['metadata']['name']}": one for one in objects}

    assert len(named) == len(objects), "two objects have one name"
    return named


(PRODUCTION,) = parse(example(GUIDE, "usersSecret:"))
(TRIAL,) = parse(example(GUIDE, "replicas: 1\n"))
EVERYTHING = merged(merged(PRODUCTION, *parse(example(GUIDE, "console:\n"))), *parse(example(GUIDE, "podMonitor:")))
