"""Small file systems that stand for disks, and the ways to fill and damage them."""

import contextlib
import errno
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

SIZE_MIB = 512
BLOCK = bytes(1 << 20)


def mount(disk: pathlib.Path) -> None:
    disk.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={SIZE_MIB}m", "tmpfs", disk], check=True, timeout=60)


def unmount(disk: pathlib.Path) -> None:
    """Leaves a copy of the files in place of the file system."""
    copy = disk.with_suffix(".copy")
    shutil.copytree(disk, copy)

    subprocess.run(["umount", disk], check=True, timeout=60)
    copy.replace(disk)


@contextlib.contextmanager
def filled(disk: pathlib.Path) -> Iterator[None]:
    """Takes the last free byte of a disk, as another program might."""
    filler = disk / "filler"

    try:
        with open(filler, "wb", buffering=0) as file:
            for _ in range(SIZE_MIB + 1):
                file.write(BLOCK)
        raise RuntimeError(f"{disk} holds more than {SIZE_MIB} MiB")
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise

    try:
        yield
    finally:
        filler.unlink()


def flip_bytes(path: pathlib.Path, position: int, count: int) -> None:
    with open(path, "r+b") as file:
        file.seek(position)
        flipped = bytes(byte ^ 0xFF for byte in file.read(count))

        file.seek(position)
        file.write(flipped)
