#!/usr/bin/env python3
"""Checks the links of the Markdown files, and the paths of manual pages in hints, alarms, comments and Terraform.

Each must lead to a file, and to a heading if it names one. Links to other sites are not followed.
"""

import functools
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from paths import ROOT
from step_inputs import git_files

# Earlier releases, other projects' data, and this script's tests name pages that do not exist here.
EXCLUDED = [":!tests/compatibility/*/*", ":!plugins/*.json", ":!scripts/tests/test_links.py"]
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\((?!\w+:)([^)\s]+)\)")
MENTION = re.compile(r"(?<![\w/:-])(?:/?\.\./)*(docs/[\w/-]+\.md(?:#[\w-]+)?)")


def read(file: Path) -> str:
    return file.read_text(encoding="utf-8-sig", errors="replace")


def links(markdown: str) -> list[str]:
    return LINK.findall(re.sub(r"`[^`\n]*`", "", CODE_BLOCK.sub("", markdown)))


def headings(page: Path) -> list[str]:
    return re.findall(r"^#+ +(.*\S)", CODE_BLOCK.sub("", read(page)), re.MULTILINE)


@functools.cache
def anchors(page: Path) -> set[str]:
    """Returns the anchors of a page's headings. A repeated heading gets a number, as on GitHub."""
    names = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings(page))
    return {f"{name}-{number}" if number else name for name, count in names.items() for number in range(count)}


def problems(file: Path) -> Iterator[str]:
    text = read(file)
    references = []
    if file.suffix == ".md":
        references += [(file.parent, link) for link in links(text)]
        text = LINK.sub("", text)
    if "docs/" in text:
        references += [(ROOT, link) for link in MENTION.findall(text)]
    for directory, link in references:
        path, _, anchor = link.partition("#")
        target = directory / path if path else file
        if not target.exists():
            yield f"{link}: no such file"
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield f"{link}: no such heading"


def main() -> None:
    names = [name for name in git_files(EXCLUDED) if (ROOT / name).is_file()]
    found = [f"{name}: {problem}" for name in names for problem in problems(ROOT / name)]
    if found:
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
