"""Locations that the scripts share."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


def cache_directory() -> Path:
    """Returns the directory outside the checkout that holds compiled dependencies and the records of passed steps."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "hookgate-build"
