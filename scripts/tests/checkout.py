"""A temporary checkout with a copy of the scripts."""

import os
import shutil
import subprocess
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parent.parent


class Checkout:
    def __init__(self, root, cache, files):
        self.root, self.cache = root, cache
        shutil.copytree(SCRIPTS, root / "scripts", ignore=shutil.ignore_patterns("tests", "__pycache__"))
        for name, text in files.items():
            self.write(name, text)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def run(self, *command, status=0):
        """Runs a command, checks its exit status, and returns all that it printed."""
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("CARGO_TARGET_DIR", "MAKE"))
        }
        environment |= {"XDG_CACHE_HOME": str(self.cache), "CARGO_TERM_COLOR": "never"}
        ran = subprocess.run(
            command, cwd=self.root, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        assert ran.returncode == status, ran.stdout
        return ran.stdout
