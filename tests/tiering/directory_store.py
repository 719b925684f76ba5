"""A store in a directory, whose objects a test can read and damage."""

import contextlib
import re

from cluster import TIERED, until

CANARIES = range(900_000, 900_150)


class DirectoryStore:
    def __init__(self, path):
        self.path = path
        self.url = f"file://{path}"

    def objects(self, *patterns):
        """Leaves out the files that are still being written."""
        paths = (path for pattern in patterns for path in self.path.glob(pattern))
        return sorted(path for path in paths if "#" not in path.name)

    def segments(self):
        """Returns the objects with records, the shared ones too."""
        return self.objects("*/segments/*/*/*")

    def manifests(self):
        return self.objects("*/manifests/*")

    def numbers(self):
        """Returns the numbers of the records whose values are in any object."""
        while True:
            # A sweep may move records from an object that is listed to one that is not.
            with contextlib.suppress(FileNotFoundError):
                contents = [path.read_bytes() for path in self.segments() + self.objects("*/ends/*/*/*")]
                return {int(number) for it in contents for number in re.findall(rb"(\d{9}) (?:\1 )+", it)}

    def wait_for_manifests(self, count):
        seen = set(self.manifests())
        wanted = len(seen) + count
        until(lambda: seen.update(self.manifests()) or len(seen) >= wanted)

    def wait_for_sweep(self, cluster):
        """Waits until a cluster without a delete delay has deleted whatever it takes for garbage now."""
        cluster.create("canary", TIERED)
        cluster.fill("canary", CANARIES)
        until(lambda: CANARIES[0] in self.numbers())

        cluster.quipu("topic", "delete", "canary")
        until(lambda: self.numbers().isdisjoint(CANARIES))
