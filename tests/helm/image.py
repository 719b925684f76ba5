"""A root file system with the programs of the real image that the chart may use: quipu, bash and BusyBox."""

import os
import pathlib
import re
import shutil
import subprocess

# As in the Containerfile.
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/bin", "QUIPU_CONTAINER": "1"}
USER = "1000:0"


def build(root):
    programs = root / "usr/bin"
    programs.mkdir(parents=True)

    sources = {"quipu": os.environ["TESTED_BINARY"], "bash": shutil.which("bash"), "busybox": shutil.which("busybox")}
    for name, source in sources.items():
        shutil.copy(source, programs / name)
        for library in libraries_of(source):
            copy = root / library.relative_to("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, copy)

    (programs / "sh").symlink_to("bash")
    for tool in subprocess.check_output([sources["busybox"], "--list"], text=True).split():
        if not (programs / tool).exists():
            (programs / tool).symlink_to("busybox")

    (root / "etc").mkdir()
    (root / "etc/nsswitch.conf").write_text("hosts: files\n")
    return root


def libraries_of(program):
    # ldd fails for a static program, which has none.
    listing = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
    return [pathlib.Path(path) for path in re.findall(r"(/\S+) \(0x", listing)]
