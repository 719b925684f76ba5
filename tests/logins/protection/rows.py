"""The three things that a row of the table can say about a setting."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field

from protection.bases import LISTENER_NAME
from protection.sources import LISTENER, NONE

# The result of every probe if the broker does not start.
NO_START = "no start"


@dataclass
class Row:
    name: str
    value: str
    base: dict[str, str]

    _: KW_ONLY
    # The prefixes with which Kafka reads the setting, or docs/reference/security.md promises it.
    # With others, the log may name it instead.
    prefixes: tuple[str, ...] = (NONE, LISTENER)
    listener: str = LISTENER_NAME
    mechanism: str = "plain"
    # Settings that get the same prefix, and cannot be used without this one.
    needed_by: dict[str, str] = field(default_factory=dict)
    # Whether a request must be able to change it for one listener of one broker.
    is_dynamic: bool = False

    def prefixed(self, prefix, settings):
        return {prefix.format(listener=self.listener, mechanism=self.mechanism) + name: settings[name] for name in settings}

    def setting(self, prefix):
        return self.prefixed(prefix, {self.name: self.value})

    def full_name(self, prefix):
        return next(iter(self.setting(prefix)))


@dataclass
class Effective(Row):
    """The setting changes the result of a probe from `before` to `after`."""

    probe: Callable
    before: object
    after: object
    # The prefixes with which the start fails instead.
    refused_with: tuple[str, ...] = ()


@dataclass
class Refused(Row):
    """The start fails, and the error names the setting."""


@dataclass
class Harmless(Row):
    """The setting protects nothing, and the log names it."""

    reason: str
    # The prefixes with which it does protect something.
    except_with: tuple[str, ...] = ()
    # Whether a request may set it without a prefix, as in Kafka.
    is_alterable: bool = False
