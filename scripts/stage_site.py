#!/usr/bin/env python3
"""Copies the manual, and every file that its links lead to, into a source directory for mdBook.

    stage_site.py DIRECTORY

The files keep their paths, so the same links work in the repository and on the site.
"""

import os
import shutil
import sys
from pathlib import Path

from check_links import headings, links, read
from paths import ROOT

SUMMARY = ROOT / "docs/SUMMARY.md"
README = ROOT / "README.md"


def linked_files(page: Path) -> set[Path]:
    paths = (link.partition("#")[0] for link in links(read(page)))
    return {Path(os.path.normpath(page.parent / path)) for path in paths if path}


def reachable_files(files: set[Path]) -> set[Path]:
    found = files.union(*(linked_files(file) for file in files if file.suffix == ".md"))
    return files if found == files else reachable_files(found)


def main(directory: Path) -> None:
    listed = linked_files(SUMMARY) | {README}
    if missing := set(SUMMARY.parent.glob("*/*.md")).union(SUMMARY.parent.glob("*.md")) - listed - {SUMMARY}:
        sys.exit(f"docs/SUMMARY.md does not list {min(missing).relative_to(ROOT)}")
    contents = "[Hookgate](README.md)\n" + read(SUMMARY).partition("\n")[2].replace("](", "](docs/") + "\n# Appendix\n\n"
    for file in sorted(reachable_files(listed)):
        path = file.relative_to(ROOT)
        if not file.is_file():
            sys.exit(f"a page links to {path}, which is not a file, so the site cannot show it")
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, directory / path)
        if file.suffix == ".md" and file not in listed:
            contents += f"- [{headings(file)[0]}]({path})\n"
    (directory / "SUMMARY.md").write_text(contents, encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
