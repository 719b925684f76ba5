"""Holds a broker to the rows of the table. Each check yields pairs of a case and its fault, which is None if it passes."""

import itertools

import configs
from wire import connect

from protection import bases, probes
from protection.files import secrets_in
from protection.process import Broker, names
from protection.rows import NO_START, Effective, Harmless, Refused
from protection.sources import LISTENER, NONE, PREFIXES, SOURCES
from protection.table import ROWS, SECURITY_CONFIG

TARGETS = {configs.THIS_BROKER: "a request for one broker", configs.ALL_BROKERS: "a request for all brokers"}


def all_checks():
    """Returns checks that have not begun, and can run at the same time."""
    probed = [row for row in ROWS if not isinstance(row, Harmless)]
    harmless = [row for row in ROWS if isinstance(row, Harmless)]
    checks = [table_is_complete(), *(without_setting(row) for row in probed), *(in_requests([row]) for row in probed)]

    for prefix, source in itertools.product(PREFIXES, SOURCES):
        checks += [at_start(row, prefix, source) for row in probed]

        groups = by_scene(row for row in harmless if prefix not in row.except_with)
        checks += [named_in_log(rows, prefix, source) for rows in groups]

    return checks + [in_requests(rows) for rows in by_scene(harmless)]


def by_scene(rows):
    groups = {}
    for row in rows:
        groups.setdefault(id(row.base), []).append(row)

    return groups.values()


def describe(row, prefix, source):
    protocol = row.base["listener.security.protocol.map"].rpartition(":")[2]

    return f"{row.full_name(prefix)} ({type(row).__name__}, {protocol}) from {source}"


def table_is_complete():
    with Broker(bases.OPEN) as broker, connect(broker.ports["admin"]) as admin:
        shown = configs.describe(admin)

    missing = set(filter(SECURITY_CONFIG.search, shown)) - {row.name for row in ROWS}
    yield "the table", f"it has no row for {sorted(missing)}" if missing else None


def without_setting(row):
    """Checks that the base settings alone do not give the row's result."""
    with Broker(row.base | row.needed_by) as broker:
        if isinstance(row, Refused):
            fault = None if broker.is_running() else broker.errors()
        else:
            assert row.before != row.after, row.name
            fault = probe_fault(row, broker, NO_START if row.needed_by else row.before)

        yield f"the broker without {row.name}", fault or leak(broker.log())


def at_start(row, prefix, source):
    with Broker(row.base | row.prefixed(prefix, row.needed_by), row.setting(prefix), source) as broker:
        fault = running_fault(row, prefix, broker) if broker.is_running() else refusal_fault(row, prefix, broker)

        yield describe(row, prefix, source.__name__), fault or leak(broker.log() + shown_configs(broker, [row]))


def is_refused(row, prefix):
    return prefix in (row.prefixes if isinstance(row, Refused) else row.refused_with)


def refusal_fault(row, prefix, broker):
    if prefix in row.prefixes and not is_refused(row, prefix):
        return f"the start is refused: {broker.errors()}"

    is_named = names(broker.errors(), row.name) or names(broker.errors(), row.full_name(prefix))
    return None if is_named else f"the error does not name it: {broker.errors()}"


def running_fault(row, prefix, broker):
    is_called_ignored = broker.calls_ignored(row.full_name(prefix))

    if is_refused(row, prefix):
        return "the start is not refused"
    if isinstance(row, Refused):
        return None if is_called_ignored else "it is neither refused nor named in the log"

    if not is_called_ignored:
        fault = probe_fault(row, broker, row.after)
        return fault and f"the log does not name it, and {fault}"

    if result_of(row, broker, row.before) == row.after:
        return "it takes effect, but the log says that it has none"
    return "it must take effect, but the log says that it has none" if prefix in row.prefixes else None


def named_in_log(rows, prefix, source):
    settings = {row.full_name(prefix): row.value for row in rows}

    with Broker(rows[0].base, settings, source) as broker:
        fault = broker.errors() or leak(broker.log() + shown_configs(broker, rows))

        for row in rows:
            silence = None if broker.calls_ignored(row.full_name(prefix)) else f"the log does not name it ({row.reason})"
            yield describe(row, prefix, source.__name__), fault or silence


def in_requests(rows):
    """Checks rows of the same base settings with IncrementalAlterConfigs."""
    base = bases.SASL_TLS if rows[0].base in bases.WITHOUT_CONTROLLER else rows[0].base

    with Broker(base) as broker, connect(broker.ports["admin"]) as admin:
        for prefix, target, row in itertools.product(PREFIXES, TARGETS, rows):
            fault = request_fault(row, prefix, target, broker, admin)
            shown = str(configs.describe(admin, target))

            yield describe(row, prefix, TARGETS[target]), fault or leak(broker.log() + shown)


def request_fault(row, prefix, target, broker, admin):
    needing = row.prefixed(prefix, row.needed_by)
    settings = needing | row.setting(prefix)
    is_dynamic = row.is_dynamic and (prefix, target) == (LISTENER, configs.THIS_BROKER)

    if is_dynamic and needing and configs.alter(admin, needing, target)[0] == 0:
        return "a store is accepted that cannot be loaded without it"

    error, message = configs.alter(admin, settings, target)
    if error and is_dynamic:
        return f"the request is refused: {message}"
    if error:
        is_named = any(names(message, name) for name in (*settings, row.name))
        return leak(message) if is_named else f"the error does not name it: {message}"

    can_take_effect = isinstance(row, Effective) and row.base is broker.base and is_dynamic == row.is_dynamic
    if can_take_effect:
        # The connection that has sent the request takes one of the places that a limit allows.
        fault = probe_fault(row, broker, row.after - 1 if row.probe is probes.served_connections else row.after)
    elif isinstance(row, Harmless) and row.is_alterable and prefix == NONE:
        fault = None
    else:
        fault = "it must be refused"

    configs.alter(admin, dict.fromkeys(settings), target)
    return fault and f"the request is accepted, but {fault}"


def result_of(row, broker, expected):
    if not broker.is_running():
        return NO_START

    try:
        return probes.run(row.probe, broker, expected)
    except (AssertionError, OSError) as error:
        return error


def probe_fault(row, broker, expected):
    result = result_of(row, broker, expected)

    return None if result == expected else f"{row.probe.__name__} gives {result!r} instead of {expected!r} {broker.errors()}"


def shown_configs(broker, rows):
    """Returns the answer to DescribeConfigs if one of the rows sets a secret."""
    if not broker.is_running() or not any(secrets_in(row.value) for row in rows):
        return ""

    with connect(broker.ports["admin"]) as admin:
        return str(configs.describe(admin))


def leak(output):
    shown = secrets_in(output)

    return f"the log, an error or DescribeConfigs shows the secrets {shown}" if shown else None
