#!/usr/bin/env python3
"""Type-checks the server for macOS and for Linux on aarch64. Nothing is linked or run, and no C code is compiled.

Without --whole it checks what depends on the platform: server/disk/src/platform.rs, and every import from rustix and std::os.
It uses your toolchain if that has both targets (`rustup target add`). Otherwise micromamba installs one from conda-forge.
"""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = ROOT / "target/platforms"
TARGETS = ["aarch64-apple-darwin", "aarch64-unknown-linux-gnu"]

# The newest release for which conda-forge has the standard library of both targets.
CONDA_RUST = "1.94.0"
# The whole server needs this one. Cargo then checks the standard library from its sources, which takes two minutes.
SERVER_RUST = "1.95.0"
BUILD_STD = {"RUSTC_BOOTSTRAP": "1", "CARGO_UNSTABLE_BUILD_STD": "std"}

PLATFORM_FILE = ROOT / "server/disk/src/platform.rs"
SYSTEM_IMPORT = re.compile(r"^\s*(use (?:rustix|std::os)::[^;]+;)", re.MULTILINE)
CONDITION = re.compile(r"\btarget_(?:os|arch|vendor|family)\b")

# Compiles only on Linux. A check that accepts it has checked nothing.
BAD_SAMPLE = "use rustix::fs::statx;"


def printed(*command):
    return subprocess.run(command, cwd=ROOT, check=True, text=True, stdout=subprocess.PIPE).stdout.strip()


def toolchain(is_whole):
    """Returns the environment in which cargo has a compiler for all targets."""
    libraries = pathlib.Path(printed("rustc", "--print=sysroot"), "lib/rustlib")
    if all((libraries / target).exists() for target in TARGETS):
        return os.environ

    if is_whole:
        return conda_toolchain(SERVER_RUST, ["rust-src"]) | BUILD_STD
    return conda_toolchain(CONDA_RUST, [f"rust-std-{target}" for target in TARGETS])


def conda_toolchain(version, packages):
    prefix = WORK / f"rust-{version}"
    if not (prefix / "done").exists():
        if not shutil.which("micromamba"):
            sys.exit(f"platforms: run `rustup target add {' '.join(TARGETS)}`, or install micromamba")

        names = ["rust", "rust-std-" + printed("rustc", "--print=host-tuple"), *packages]
        shutil.rmtree(prefix, ignore_errors=True)
        printed("micromamba", "create", "--quiet", "--yes", "--no-deps", "--override-channels", "--channel=conda-forge",
                f"--prefix={prefix}", *(f"{name}={version}" for name in names))
        (prefix / "done").touch()

    # With rustup's library path, this compiler would take rustup's files for its own.
    return os.environ | {"PATH": f"{prefix}/bin:{os.environ['PATH']}", "LD_LIBRARY_PATH": f"{prefix}/lib"}


def check(environment, target, *arguments, **options):
    command = ["cargo", "check", "--quiet", "--ignore-rust-version", f"--target={target}", f"--target-dir={WORK}", *arguments]
    return subprocess.run(command, cwd=ROOT, env=environment, text=True, **options)


def system_imports():
    """Returns the imports of the server that a platform may lack."""
    imports = set()

    for directory in "core", "net", "server":
        for file in set((ROOT / directory).rglob("*.rs")) - {PLATFORM_FILE}:
            text = file.read_text()
            if CONDITION.search(text):
                sys.exit(f"platforms: {file.relative_to(ROOT)} depends on the target; move that to {PLATFORM_FILE.name}")
            imports.update(SYSTEM_IMPORT.findall(text))

    return sorted(imports)


def write_package(imports):
    """Writes a package of the platform's file and these imports. Returns cargo's argument for it."""
    rustix = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["dependencies"]["rustix"]
    modules = [f"mod import_{number} {{ {statement} }}" for number, statement in enumerate(imports)]

    package = WORK / "package"
    (package / "src").mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ROOT / "Cargo.lock", package / "Cargo.lock")
    (package / "Cargo.toml").write_text(
        '[workspace]\n[package]\nname = "platform"\nedition = "2024"\n'
        f'[dependencies.rustix]\nversion = "{rustix["version"]}"\nfeatures = {rustix["features"]}\n')
    (package / "src/lib.rs").write_text("\n".join(["#![allow(unused)]", f'#[path = "{PLATFORM_FILE}"] mod platform;', *modules]))

    return f"--manifest-path={package / 'Cargo.toml'}"


def platform_part(environment):
    """Returns the arguments that select what depends on the platform."""
    refused = check(environment, TARGETS[0], write_package([BAD_SAMPLE]), stderr=subprocess.PIPE)
    if "unresolved import `rustix::fs::statx`" not in refused.stderr:
        sys.exit(f"platforms: a call that macOS lacks was not refused\n{refused.stderr}")

    return [write_package(system_imports())]


def whole_server():
    """Returns the arguments that select the server, without the build scripts that compile C."""
    packages = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    ring = next(package["version"] for package in packages if package["name"] == "ring")
    libraries = ["mimalloc", "zstd", f"ring_core_{ring.replace('.', '_')}_"]

    skipped = [f"--config=target.{target}.{library}.rustc-link-lib=[]" for target in TARGETS for library in libraries]
    return ["--locked", "--package=quipu", *skipped]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--whole", action="store_true", help="check the whole server with its dependencies")
    is_whole = parser.parse_args().whole

    environment = toolchain(is_whole)
    arguments = whole_server() if is_whole else platform_part(environment)

    failed = 0
    for target in TARGETS:
        is_refused = check(environment, target, *arguments).returncode != 0
        failed += is_refused
        print(f"{target}: {'FAILED' if is_refused else 'ok'}", flush=True)

    print(f"checks: {len(TARGETS) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
