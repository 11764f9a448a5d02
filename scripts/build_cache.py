#!/usr/bin/env python3
"""Keeps cargo's build of third-party crates in a cache that all of a user's checkouts share.

    build_cache.py COMMAND...    restores the cache into the target directory, runs the command, and saves what it built
    build_cache.py --clear       empties the cache, including the records of passed CI steps

Hookgate's own crates are never cached: cargo compares their sources by modification time, which means nothing across
checkouts. A cache that cannot be read or written only costs time, so that is a warning and not an error.
"""

import fcntl
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from paths import ROOT, cache_directory

WORKSPACES = (".", "plugins", "plugins/transforms", "scripts/bindings")
WASM_PROFILES = ("release", "wasm32-unknown-unknown/release")
# Each directory below `target` that cargo builds in, with the profiles to cache.
BUILDS = {
    ".": ("debug",),
    "debug/build/plugins": WASM_PROFILES,  # crates/plugin/providers/build.rs
    "tmp/plugin-crates": WASM_PROFILES,  # the tests that run `hookgate plugin build`
}
# rustc replaces these files and never writes into them, so checkouts can share them as hard links. Cargo and build
# scripts rewrite other files in place.
LINKED_SUFFIXES = (".rlib", ".rmeta")

# The size and modification time of each file, by its path relative to a build directory.
Listing = dict[str, tuple[int, int]]


def third_party_packages() -> set[str]:
    """Returns the names of the packages that the lock files take from a registry."""
    files = [ROOT / workspace / "Cargo.lock" for workspace in WORKSPACES]
    locks = "".join(file.read_text(encoding="utf-8") for file in files if file.exists())
    return set(re.findall(r'^name = "(.+)"\nversion = .+\nsource = ', locks, re.MULTILINE))


def names(directory: str) -> list[str]:
    return os.listdir(directory) if os.path.isdir(directory) else []


def files_of_packages(profile: str, packages: set[str]) -> Iterator[str]:
    """Yields the files of the packages' finished units. Cargo names a unit PACKAGE-HASH, and its outputs end in -HASH."""
    # Paths are plain strings here, because pathlib would take most of the time of a build with nothing to do.
    hashes = set()
    for unit in names(f"{profile}/.fingerprint"):
        package, _, unit_hash = unit.rpartition("-")
        fingerprint = names(f"{profile}/.fingerprint/{unit}") if package in packages else []
        if any(name.endswith(".json") for name in fingerprint):
            hashes.add(unit_hash)
            yield from (f"{profile}/.fingerprint/{unit}/{name}" for name in fingerprint)
            for directory, _, files in os.walk(f"{profile}/build/{unit}"):
                yield from (f"{directory}/{name}" for name in files)
    for name in names(f"{profile}/deps"):
        if name.rpartition(".")[0].rpartition("-")[2] in hashes:
            yield f"{profile}/deps/{name}"


def listing(build: Path, profiles: Iterable[str], packages: set[str]) -> Listing:
    files = (file for profile in profiles for file in files_of_packages(f"{build}/{profile}", packages))
    prefix = len(f"{build}/")
    return {file[prefix:]: ((status := os.lstat(file)).st_size, status.st_mtime_ns) for file in files}


def can_merge(one: Listing, other: Listing) -> bool:
    """Returns whether every file in both listings is from the same compilation.

    Two compilations of a crate can differ, and rustc rejects a crate that was compiled against the other one, although
    cargo considers it fresh. So builds that compiled a crate independently are never mixed.
    """
    return all(one[path] == other[path] for path in one.keys() & other.keys())


def link_or_copy(source: Path, destination: Path) -> None:
    """Links a library, or copies the file if it is not one or the file system cannot link it."""
    destination.parent.mkdir(parents=True, exist_ok=True)
    # An interrupted transfer can leave a hard link here, and writing into it would change other checkouts.
    destination.unlink(missing_ok=True)
    if source.parent.name == "deps" and source.suffix in LINKED_SUFFIXES:
        with suppress(OSError):
            os.link(source, destination)
            return
    shutil.copy2(source, destination, follow_symlinks=False)


def copy(paths: Iterable[str], source: Path, destination: Path) -> None:
    """Copies files with their modification times. Fingerprints go last, so cargo rebuilds what is only partly copied."""
    for path in sorted(paths, key=lambda path: ("/.fingerprint/" in path, path)):
        link_or_copy(source / path, destination / path)


def remove(directory: Path) -> None:
    """Renames a directory before deleting it, so that an interruption leaves no fingerprint without its files."""
    doomed = directory.with_name("removing")
    if doomed != directory:
        shutil.rmtree(doomed, ignore_errors=True)
        directory.rename(doomed)
    shutil.rmtree(doomed)


def restore(cache: Path, build: Path, cached: Listing, built: Listing) -> int:
    """Copies the files that the build lacks, if it can take them. Returns the number of bytes copied."""
    missing = cached.keys() - built.keys() if can_merge(cached, built) else set()
    copy(missing, cache, build)
    return sum(cached[path][0] for path in missing)


def save(cache: Path, build: Path, cached: Listing, built: Listing) -> int:
    """Copies the files that the cache lacks, or keeps the larger of the two if they cannot be merged."""
    missing = built.keys() - cached.keys()
    if not can_merge(cached, built):
        if len(built) <= len(cached):
            return 0
        remove(cache)
        missing = set(built)
    copy(missing, build, cache)
    return sum(built[path][0] for path in missing)


@contextmanager
def locked(files: Iterable[Path]) -> Iterator[None]:
    with ExitStack() as held:
        for file in files:
            file.parent.mkdir(parents=True, exist_ok=True)
            fcntl.flock(held.enter_context(file.open("a")), fcntl.LOCK_EX)
        yield


def synchronize(transfer: Callable[[Path, Path, Listing, Listing], int], caches: Path, target: Path) -> int:
    """Runs `restore` or `save` for each build directory, while neither cargo nor another checkout changes the files."""
    copied, packages = 0, third_party_packages()
    for name, profiles in BUILDS.items():
        build, cache = target / name, caches / f"target/{name}".rstrip("/.").replace("/", "-")
        cargo_locks = [build / profile / ".cargo-lock" for profile in profiles]
        with locked([*cargo_locks, cache_directory() / "lock"]):
            copied += transfer(cache, build, listing(cache, profiles, packages), listing(build, profiles, packages))
    return copied


def report(transfer: Callable[[Path, Path, Listing, Listing], int], done: str) -> None:
    target = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").absolute()
    try:
        version = subprocess.run(["rustc", "--version"], check=True, capture_output=True, text=True).stdout
        caches = cache_directory() / re.sub(r"[^\w.]+", "-", version).strip("-")
        if copied := synchronize(transfer, caches, target):
            print(f"cache: {done} {caches}: {copied / 1e6:.0f} MB of compiled dependencies", flush=True)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"cache: warning: dependencies were not {done} the cache: {error}", file=sys.stderr)


def clear() -> None:
    with locked([cache_directory() / "lock"]):
        for directory in filter(Path.is_dir, list(cache_directory().iterdir())):
            remove(directory)


def main(command: list[str]) -> int:
    if command == ["--clear"]:
        clear()
        return 0
    report(restore, "restored from")
    status = subprocess.run(command, check=False, close_fds=False).returncode
    if status == 0:
        report(save, "saved to")
    return status


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]) if sys.argv[1:] else __doc__)
    except KeyboardInterrupt:
        sys.exit(130)
