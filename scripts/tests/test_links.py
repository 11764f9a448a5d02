"""`check_links.py` reports each link to a missing page or heading, and nothing else."""

import tempfile
import unittest
from pathlib import Path

from checkout import Checkout

PAGE = "\ufeff# Title\r\n## The `[queue]` section\r\n## Limits\r\n## Limits\r\n```sh\r\n# Comment\r\n[a](code)\r\n```\r\n"


class Links(unittest.TestCase):
    def check(self, files, status):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        checkout = Checkout(top / "checkout", top / "cache", files | {"docs/page.md": PAGE, ".gitignore": "scripts"})
        checkout.run("git", "init", "--quiet")
        return checkout.run("scripts/check_links.py", status=status).splitlines()

    def test_valid_links_code_and_other_sites_pass(self):
        files = {
            "docs/a.md": "[a](page.md#title) [b](page.md#the-queue-section) [c](page.md#limits-1) `[d](code)`",
            "README.md": "# Top\n[a](#top) [b](docs) [c](https://example.com/docs/other.md)",
            "src/main.rs": "// See docs/page.md#limits, or example.com/docs/other.md.",
        }
        self.assertEqual(self.check(files, status=0), [])

    def test_missing_files_and_headings_are_reported_in_pages_and_in_code(self):
        files = {
            "README.md": "[`a`](page.md) [b](docs/page.md#comment)",
            "infra/main.tf": 'description = "See docs/gone.md."',
            "src/main.rs": '"hint: see docs/page.md#limits-2"',
        }
        expected = [
            "README.md: page.md: no such file",
            "README.md: docs/page.md#comment: no such heading",
            "infra/main.tf: docs/gone.md: no such file",
            "src/main.rs: docs/page.md#limits-2: no such heading",
        ]
        self.assertEqual(self.check(files, status=1), expected)
