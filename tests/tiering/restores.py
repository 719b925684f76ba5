"""Runs `quipu restore` on the store of a cluster, and then the commands that it prints."""

import datetime
import re
import shlex
import subprocess
import time

from cluster import BINARY, URL, attempt, flags, until
from launcher import PATIENCE_S

LACKING = 3


def source(cluster):
    """Returns the flags that name the store of a cluster."""
    is_of_store = ("quipu.remote.s3.", "quipu.remote.request.")
    return ["--from", cluster.url, *flags("set", (it for it in cluster.settings if it.startswith(is_of_store)))]


def dry_run(cluster, *more):
    return attempt("restore", *source(cluster), "--dry-run", *more)


def copied(cluster):
    """Returns the number of offsets that a restore would give of each topic, for those that would lose none."""
    lines = re.findall(r"(?m)^  (\S+): \d+ partitions?, (\d+) offsets?$", dry_run(cluster).stdout)
    return {topic: int(count) for topic, count in lines}


def wait_for_copy(cluster, **offsets):
    until(lambda: offsets.items() <= copied(cluster).items())


def wait_for_restore_point(cluster):
    """Waits until the store has everything that was written before this call."""
    wanted = moment()
    until(lambda: any(point > wanted for point in re.findall(r"restore point: (\S+),", dry_run(cluster).stdout)))


def moment():
    """Returns the time as `--until` takes it. No record has the same millisecond."""
    time.sleep(0.002)
    now = datetime.datetime.now(datetime.timezone.utc)
    time.sleep(0.002)
    return now.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def restore(old, new, *more, code=0):
    """Restores the first broker of `new`, starts all of them as the report says, and returns the report."""
    report = restore_directory(old, new.home / "1", *more, code=code)

    start_as_printed(new, 1, printed(report, "next"))
    for node in range(2, new.count + 1):
        start_as_printed(new, node, printed(report, "then"))
    return report


def undelete(cluster, topic, name, *more):
    return cluster.attempt("undelete", topic, f"--as={name}", *source(cluster), *more)


def restore_directory(old, directory, *more, code=0):
    done = attempt("restore", *source(old), "--data-dir", directory, *more)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


def printed(report, label):
    """Returns the command in the line of a report that begins with the label."""
    found = re.search(rf"(?m)^{label}[^:]*: (quipu .*)", report)
    assert found, report
    return found[1]


def start_as_printed(cluster, node, command):
    blanks = {
        "quipu": BINARY,
        "ID": node,
        "EMPTY_DIR": cluster.home / str(node),
        "HOST:9192": f"127.0.0.1:{cluster.peers[0]}",
        "1@HOST:9192": f"1@127.0.0.1:{cluster.peers[0]}",
        "OWN_HOST:9192": f"127.0.0.1:{cluster.peers[node - 1]}",
        f"{URL}=NEW_URL": f"{URL}={cluster.url}",
    }
    words = [blanks.get(word, word) for word in shlex.split(command)]
    own = [f"listeners=127.0.0.1:{cluster.ports[node - 1]}", *(it for it in cluster.settings if not it.startswith(URL))]

    cluster.launch(node, [*words, *flags("set", own)])
    cluster.wait_until_up()


def copy_topic_as_printed(report, helper, cluster):
    """Runs the two commands of `quipu restore --topic`. The broker of `helper` serves the topic, on its own port."""

    def fill_in(command):
        command = command.replace("127.0.0.1:19092", helper.address).replace("CLUSTER", cluster.address)
        return re.sub(r"(^|\| )quipu ", lambda found: f"{found[1]}{shlex.quote(BINARY)} ", command)

    helper.launch(1, shlex.split(fill_in(printed(report, "next"))))
    helper.wait_until_up()
    subprocess.run(["bash", "-o", "pipefail", "-c", fill_in(printed(report, "then"))], check=True, timeout=PATIENCE_S)
