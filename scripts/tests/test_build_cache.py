"""Real cargo builds of a small crate whose one dependency, crc32fast, has a build script and a dependency of its own."""

import fcntl
import re
import shutil
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checkout import Checkout

MANIFEST = """
[package]
name = "app"
edition = "2024"
[dependencies]
crc32fast = { version = "1", default-features = false }
[workspace]
"""
EVERYTHING = {"app", "cfg-if", "crc32fast"}


class BuildCache(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def clone(self, name):
        main = f'fn main() {{ println!("this is {name} {{}}", crc32fast::hash(b"")); }}'
        # The project's lock file selects versions that `make setup` has downloaded.
        lock = (Path(__file__).resolve().parents[2] / "Cargo.lock").read_text()
        files = {"Cargo.toml": MANIFEST, "Cargo.lock": lock, "src/main.rs": main, "plugins/Cargo.lock": ""}
        return Checkout(self.top / name, self.top / "cache", files)

    def compiled(self, checkout, cargo_command="run"):
        self.printed = checkout.run("scripts/build_cache.py", "cargo", cargo_command, "--offline")
        return set(re.findall(r"(?:Compiling|Checking) (\S+)", self.printed))

    def test_another_checkout_compiles_only_its_own_crate(self):
        first, second = self.clone("first"), self.clone("second")
        self.assertEqual(self.compiled(first), EVERYTHING)
        shutil.rmtree(first.root)
        self.assertEqual(self.compiled(second), {"app"})
        self.assertIn("this is second 0", self.printed)
        self.assertEqual(self.compiled(second), set())
        self.assertNotIn("cache:", self.printed)

    def libraries(self, checkout):
        deps = checkout.root / "target/debug/deps"
        return sorted(file for file in deps.iterdir() if file.suffix in (".rlib", ".rmeta"))

    def test_checkouts_and_the_cache_store_each_library_once(self):
        first, second = self.clone("first"), self.clone("second")
        self.compiled(first)
        self.compiled(second)
        self.assertEqual([file.stat().st_nlink for file in self.libraries(second)], [3] * 4)

    def test_compiling_a_dependency_again_changes_no_other_checkout(self):
        first, second = self.clone("first"), self.clone("second")
        self.compiled(first)
        self.compiled(second)

        def files():
            found = [*(first.root / "target").rglob("*"), *(self.top / "cache").rglob("*")]
            return {file: (file.stat().st_mtime_ns, file.read_bytes()) for file in found if file.is_file()}

        before = files()
        for fingerprint in (second.root / "target/debug/.fingerprint").glob("*/*"):
            fingerprint.write_text("outdated")
        self.assertEqual(set(re.findall(r"Compiling (\S+)", second.run("cargo", "build", "--offline"))), EVERYTHING)
        after = files()
        self.assertEqual([file for file in before if before[file] != after[file]], [])

    def test_an_interrupted_restore_is_completed(self):
        first, second = self.clone("first"), self.clone("second")
        self.compiled(first)
        second.run("scripts/build_cache.py", "true")
        shutil.rmtree(second.root / "target/debug/.fingerprint")
        self.assertEqual(self.compiled(second), {"app"})
        self.assertNotIn("warning", self.printed)

    def test_a_cache_on_another_file_system_is_copied(self):
        other = Path("/dev/shm")
        if not other.is_dir() or other.stat().st_dev == self.top.stat().st_dev:
            self.skipTest("/dev/shm is not a separate file system")
        (self.top / "cache").symlink_to(self.enterContext(tempfile.TemporaryDirectory(dir=other)))
        self.compiled(self.clone("first"))
        second = self.clone("second")
        self.assertEqual(self.compiled(second), {"app"})
        self.assertEqual([file.stat().st_nlink for file in self.libraries(second)], [1] * 4)

    def test_an_existing_build_gets_what_another_checkout_added(self):
        first, second = self.clone("first"), self.clone("second")
        self.compiled(first)
        self.assertEqual(self.compiled(second, "check"), EVERYTHING)
        self.assertEqual(self.compiled(first, "check"), {"app"})

    def test_an_independent_build_is_not_mixed_with_the_cache_and_replaces_it_once_it_is_larger(self):
        first, independent, third = self.clone("first"), self.clone("independent"), self.clone("third")
        self.compiled(first)
        independent.run("cargo", "build", "--offline")
        self.compiled(first, "check")
        self.assertEqual(self.compiled(independent, "check"), EVERYTHING)
        self.assertNotIn("cache:", self.printed)

        independent.write("Cargo.toml", MANIFEST.replace("false", "true"))
        self.compiled(independent)
        third.write("Cargo.toml", MANIFEST.replace("false", "true"))
        self.assertEqual(self.compiled(third), {"app"})
        library = min((third.root / "target/debug/deps").glob("libcfg_if-*.rlib")).relative_to(third.root)
        self.assertEqual((third.root / library).stat().st_mtime_ns, (independent.root / library).stat().st_mtime_ns)

    def test_a_cargo_that_starts_during_the_first_restore_waits_for_it(self):
        self.compiled(self.clone("first"))
        second = self.clone("second")
        with open(self.top / "cache/hookgate-build/lock") as lock, ThreadPoolExecutor() as pool:
            # Holds the restore at the point where it has cargo's lock.
            fcntl.flock(lock, fcntl.LOCK_EX)
            restore = pool.submit(second.run, "scripts/build_cache.py", "true")
            try:
                wait = "until [ -f target/debug/.cargo-lock ] && ! flock -n target/debug/.cargo-lock true; do :; done"
                second.run("timeout", "60", "sh", "-c", wait)
                with subprocess.Popen(
                    ["cargo", "check", "--offline", "--target-dir", "target"], cwd=second.root, stderr=subprocess.PIPE
                ) as cargo:
                    waited = any(re.search(b"Blocking.* directory", line) for line in cargo.stderr)
                    cargo.kill()
            finally:
                fcntl.flock(lock, fcntl.LOCK_UN)
            restore.result()
        self.assertTrue(waited)

    def test_nothing_is_restored_after_the_cache_is_cleared(self):
        first = self.clone("first")
        self.compiled(first)
        first.run("scripts/build_cache.py", "--clear")
        self.assertEqual(self.compiled(self.clone("second")), EVERYTHING)

    def test_a_cache_that_cannot_be_written_is_a_warning(self):
        (self.top / "cache").write_text("a file, not a directory")
        self.assertEqual(self.compiled(self.clone("first")), EVERYTHING)
        self.assertIn("cache: warning: ", self.printed)

    def test_the_status_of_a_failed_command_is_kept(self):
        self.clone("first").run("scripts/build_cache.py", "sh", "-c", "exit 7", status=7)
