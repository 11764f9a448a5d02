"""scripts/test.sh runs each test in exactly one level, and reports what would otherwise go unnoticed."""

import os
import re
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from checkout import Checkout

MANIFEST = '[workspace]\n[package]\nname = "{}"\nedition = "2024"\n'
UNIT_TESTS = "#[test] fn plain() {} mod redis { #[test] fn short() {} #[test] fn long() {} #[test] fn url() {} }"
LEVELS = "[test-backends]\r\nsample redis::\r\n[test]\r\nsample redis::url\r\n[chaos]\r\nsample .*s::long\r\n"


class Levels(unittest.TestCase):
    def setUp(self):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = {
            "Cargo.toml": MANIFEST.format("sample"),
            "src/lib.rs": UNIT_TESTS,
            "tests/e2e.rs": "#[test] fn whole() {}",
            "tests/levels.txt": LEVELS,
            "plugins/Cargo.toml": MANIFEST.format("plugin"),
            "plugins/src/lib.rs": "#[test] fn sdk() {}",
            "target/debug/hookgate": "#!/bin/sh\n",
        }
        self.checkout = Checkout(top / "checkout", top / "cache", files)
        (self.checkout.root / "target/debug/hookgate").chmod(0o755)

    def passed(self, *arguments, status=0):
        """Returns the names of the tests that passed."""
        command = ["env", "-u", "CI", "-u", "TEST_DURATIONS", "scripts/test.sh", *arguments]
        self.printed = self.checkout.run(*command, status=status)
        return sorted(re.findall(r"test (\S+) \.\.\. ok", self.printed))

    def write_test_that_runs(self, script):
        command = f'std::process::Command::new("sh").args(["-c", "{script}"])'
        self.checkout.write("tests/e2e.rs", f"#[test] fn whole() {{ assert!({command}.status().unwrap().success()) }}")

    def test_each_test_runs_in_one_level_and_the_others_are_named(self):
        self.assertEqual(self.passed("test"), ["plain", "redis::url", "sdk", "whole"])
        self.assertRegex(self.printed, r"Not run: make test-backends \(1 .*\nNot run: make chaos \(1 .*\n$")
        self.assertEqual(self.passed("test-backends", ""), ["redis::short"])
        self.assertEqual(self.passed("chaos"), ["redis::long"])
        self.assertEqual(self.passed("test", "redis"), ["redis::url"])
        self.assertEqual(self.passed("test", "short", status=1), [])

    def test_mistakes_in_the_list_fail_the_run(self):
        for line, message in [("sample renamed", "applies to no test"), ("[backends]", "unknown level")]:
            self.checkout.write("tests/levels.txt", LEVELS + line)
            self.passed("chaos", status=1)
            self.assertRegex(self.printed, f"levels.txt:7:? {message}")

    def test_programs_that_list_their_tests_at_the_same_time_do_not_mix_their_lines(self):
        # The long list exceeds all buffers, so a part of it is already written when the other program starts.
        programs = {
            "deps/long": "seq -f 'long%g: test' 50000\nscripts/test-runner.sh ./deps/short",
            "deps/short": "echo 'short: test'",
        }
        for name, script in programs.items():
            self.checkout.write(name, f"#!/bin/sh\n{script}\n")
            (self.checkout.root / name).chmod(0o755)
        self.checkout.run("env", "TEST_LEVEL=chaos", "TEST_LIST=list", "scripts/test-runner.sh", "./deps/long")
        lines = [line for path in self.checkout.root.glob("list*") for line in path.read_text().splitlines()]
        self.assertEqual([line for line in lines if not re.fullmatch(r"test long\d+ 0", line)], ["test short 0"])

    def test_the_first_level_cannot_use_a_tool_that_the_build_does_not_need(self):
        self.write_test_that_runs("python3 --version")
        self.passed("test", status=1)
        self.assertIn("FAILED: whole", self.printed)

    def test_a_temporary_directory_that_the_user_chose_is_used_and_kept(self):
        chosen = self.enterContext(tempfile.TemporaryDirectory())
        self.write_test_that_runs("touch $TMPDIR/left")
        self.checkout.run("env", "-u", "CI", "-u", "TEST_DURATIONS", f"TMPDIR={chosen}", "scripts/test.sh", "test", "whole")
        self.assertTrue(Path(chosen, "left").exists())

    def test_the_report_repeats_the_end_of_a_failure(self):
        self.checkout.write("tests/e2e.rs", '#[test] fn whole() { panic!("first{}last", "\\nline\\n".repeat(50)) }')
        self.passed("test", "whole", status=1)
        report = self.printed.split("The slowest tests:")[1]
        self.assertRegex(report, r"---- whole stdout ----\n(line\n)+last\n")

    def test_a_backtrace_does_not_displace_the_message_in_the_report(self):
        nest = 'fn nest(n: u8) { assert!(n > 0, "the cause"); nest(n - 1) }'
        self.checkout.write("tests/e2e.rs", nest + "#[test] fn whole() { nest(50) }")
        with mock.patch.dict(os.environ, RUST_BACKTRACE="1"):
            self.passed("test", "whole", status=1)
        log, report = self.printed.split("The slowest tests:")
        self.assertIn("e2e::nest", log)
        self.assertRegex(report, r"panicked at .*\nthe cause\nFAILED: whole\n")

    def test_a_process_that_outlives_the_tests_fails_the_run(self):
        self.write_test_that_runs("sleep 600 >/dev/null 2>&1 &")
        self.assertIn("whole", self.passed("test", status=1))
        self.assertEqual(self.printed.count("a process outlived the tests, and is killed: sleep 600"), 1)
