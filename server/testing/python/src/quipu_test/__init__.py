"""A real Kafka-compatible cluster for tests, with faults on demand."""

from quipu_test.cluster import Cluster, QuipuError, QuipuWarning

__all__ = ["Cluster", "QuipuError", "QuipuWarning"]
