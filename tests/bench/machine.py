"""The machine under the benchmark: whether it is quiet, and the state of its page cache."""
import concurrent.futures, contextlib, mmap, os, pathlib, shutil, sys, threading, time

# A measurement counts if other processes and other guests of the host have used less than this part of the processors.
BUSY = 0.1
ATTEMPTS = 8
AHEAD_BYTES = 96 << 20
TICKS = os.sysconf("SC_CLK_TCK")


def ticks_of_children():
    """Returns the user time of the benchmark's running brokers, and of the clients that it keeps."""
    ticks = 0
    for file in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            fields = file.read_text().rsplit(")", 1)[1].split()
            ticks += int(fields[11]) if int(fields[1]) == os.getpid() else 0
    return ticks


def foreign_cpu():
    """Returns the CPU seconds of everything but the benchmark. Time in the kernel is left out: most is spent for the brokers."""
    user, nice, *_, stolen = map(int, pathlib.Path("/proc/stat").read_text().split()[1:9])
    own = os.times()
    return (user + nice + stolen - ticks_of_children()) / TICKS - own.user - own.children_user


def undisturbed(measure, keep_busy=False):
    """Returns the result of `measure`. Discards it and measures again if the machine had other work meanwhile."""
    for _ in range(ATTEMPTS):
        begin, before = time.perf_counter(), foreign_cpu()
        result = measure()
        share = (foreign_cpu() - before) / max(1, time.perf_counter() - begin) / os.cpu_count()
        if share <= BUSY:
            return result
        if keep_busy:
            print(f"bench: kept a run in which other work took {share:.0%} of the processors", file=sys.stderr)
            return result
        print(f"bench: discarded a run: other work took {share:.0%} of the processors", file=sys.stderr)
        time.sleep(3)
    sys.exit(f"bench: other processes keep this machine busy; {ATTEMPTS} runs in a row were discarded; --busy keeps them")


def write(path, mebibytes, sync):
    block = bytes(1 << 20)
    with open(path, "wb", buffering=0) as f:
        for _ in range(mebibytes):
            f.write(block)
        if sync:
            os.fdatasync(f.fileno())


@contextlib.contextmanager
def recycling(work, megabytes):
    """Frees memory that was just used, a little ahead of the files that are written meanwhile.

    Otherwise the first touch of fresh memory is measured: a virtual machine returns free memory to its host within seconds.
    """
    os.sync()
    size = (megabytes * 5 // 4 << 20) + AHEAD_BYTES
    free_before, done = shutil.disk_usage(work).free, threading.Event()

    def release(memory):
        released = 0
        while released < size and not done.is_set():
            wanted = min(size, (free_before - shutil.disk_usage(work).free + AHEAD_BYTES) >> 21 << 21)
            if wanted > released:
                memory.madvise(mmap.MADV_DONTNEED, released, wanted - released)
                released = wanted
            done.wait(0.02)

    with mmap.mmap(-1, size, mmap.MAP_PRIVATE) as memory, concurrent.futures.ThreadPoolExecutor(1) as pool:
        memory.madvise(mmap.MADV_HUGEPAGE)
        memory[::mmap.PAGESIZE] = bytes(size // mmap.PAGESIZE)
        releasing = pool.submit(release, memory)
        try:
            yield
        finally:
            done.set()
        releasing.result()


def evict(directory):
    """Removes the segments below a directory from the page cache."""
    os.sync()
    for path in directory.rglob("*.log"):
        with open(path, "rb") as f:
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
