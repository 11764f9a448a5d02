"""`chaos.sh` passes only if each of its commands has run a test. The `cargo` here only prints results."""

import tempfile
import unittest
from pathlib import Path

from checkout import Checkout

CARGO = """#!/bin/sh
printf '5 0 0\\neffects 7 0 0 0\\n' >"$CHAOS_TALLY"
echo "test result: ok. 0 passed; 0 failed"
case "$*" in
*"$UNMATCHED"*) ;;
*"$FAILING"*) echo "test result: ok. 1 passed; 0 failed" && exit 101 ;;
*) echo "test result: ok. 1 passed; 0 failed" ;;
esac
"""


class Chaos(unittest.TestCase):
    def chaos(self, status, unmatched="(none)", failing="(none)"):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        checkout = Checkout(top / "checkout", top / "cache", {"bin/cargo": CARGO})
        (checkout.root / "bin/cargo").chmod(0o755)
        variables = [f"PATH={checkout.root}/bin:/usr/bin:/bin", f"UNMATCHED={unmatched}", f"FAILING={failing}"]
        return checkout.run("env", *variables, "scripts/chaos.sh", status=status)

    def test_a_passing_run_ends_with_its_totals(self):
        self.assertEqual(
            self.chaos(0).splitlines()[-2:],
            ["5 deliveries, 0 lost, 0 duplicated", "7 events processed, 0 missing, 0 duplicated, 0 out of order"],
        )

    def test_a_filter_that_matches_no_test_fails_the_run(self):
        self.assertRegex(self.chaos(1, unmatched="single::kills"), r"\nno test ran: .* single::kills ")

    def test_a_failed_command_is_repeated_after_the_output_of_the_others(self):
        printed = self.chaos(1, failing="crash::")
        self.assertRegex(printed.rpartition("test result")[2], r"\nfailed: CHAOS_SEEDS=1000 .* crash:: ")
