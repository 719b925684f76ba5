"""The elapsed time of a run, its messages, and bounded waits."""

import time
from collections.abc import Callable

BEGIN = time.monotonic()


def elapsed_s() -> float:
    return time.monotonic() - BEGIN


def say(text: str) -> None:
    minutes, seconds = divmod(int(elapsed_s()), 60)
    print(f"{minutes:3}:{seconds:02}  {text}", flush=True)


def wait_for(what: str, obstacles: Callable[[], list[str]], seconds: float, pause_s: float = 2) -> None:
    """Waits until there are no obstacles. Raises TimeoutError with the last ones."""
    deadline = time.monotonic() + seconds

    while found := obstacles():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds:.0f} s in vain for {what}: {'; '.join(found)}")
        time.sleep(pause_s)
