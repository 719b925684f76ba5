"""The kinds of faults, and the order in which they are drawn."""

import random

KINDS = ["kill", "kill-controller", "cut", "isolation", "damage", "full-disk", "bucket", "join", "drain"]


def selected(names: list[str]) -> list[str]:
    """Returns the kinds of a run. Joins and drains only occur together, so that the cluster keeps its size."""
    wanted = set(names)
    if wanted & {"join", "drain"}:
        wanted |= {"join", "drain"}
    return [kind for kind in KINDS if kind in wanted]


def draw_round(kinds: list[str], draws: random.Random) -> list[str]:
    """Returns each kind once, with the join before the drain."""
    order = draws.sample(kinds, len(kinds))

    if "join" in order:
        earlier, later = sorted([order.index("join"), order.index("drain")])
        order[earlier] = "join"
        order[later] = "drain"
    return order
