#!/usr/bin/env -S python3 -B
"""Prints the licences of the third-party crates in one architecture's binary, for its archive and images.

usage: licences.py ARCHITECTURE
"""

import re
import sys
from collections import defaultdict
from pathlib import Path

from linked_crates import Crate, linked_crates

LICENCE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
RULE = "=" * 80


def licence_files(crate: Crate) -> list[Path]:
    """Includes subdirectories, where a crate such as tikv-jemalloc-sys has the licence of the library that it bundles."""
    candidates = (path for path in crate.directory.rglob("*") if LICENCE_FILE.match(path.name))
    return sorted(path for path in candidates if path.is_file() and path.suffix != ".rs")


def main() -> None:
    (architecture,) = sys.argv[1:]
    lines = [
        "haptic includes these crates. Their licence files follow, and identical files appear once.",
        "A crate that has published no such file is under the standard text of the licence that it names.",
        "",
    ]
    sources_by_text: dict[str, list[str]] = defaultdict(list)
    for crate in linked_crates(architecture):
        lines.append(f"{crate.name} {crate.version}: {crate.licence}")
        lines += [f"    {author}" for author in crate.authors]
        for path in licence_files(crate):
            source = f"{crate.name} {crate.version}, {path.relative_to(crate.directory)}"
            sources_by_text[path.read_text(encoding="utf-8").strip("\n")].append(source)

    for text, sources in sources_by_text.items():
        lines += ["", RULE, *sources, RULE, "", text]
    sys.stdout.buffer.write("".join(f"{line}\n" for line in lines).encode())


if __name__ == "__main__":
    main()
