#!/usr/bin/env -S python3 -B
"""Prints the CycloneDX SBOM of one architecture's binary and images.

A scanner cannot find these components: the images have no package database, and the binary embeds the plugins.

usage: sbom.py VERSION ARCHITECTURE HAPROXIES      HAPROXIES is as for images.sh
"""

import json
import os
import platform
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

from linked_crates import ROOT, linked_crates

Component = dict[str, object]


def crates(architecture: str) -> list[Component]:
    return [
        library("cargo", crate.name, crate.version) | {"licenses": [{"expression": crate.licence}] if crate.licence else []}
        for crate in linked_crates(architecture)
    ]


def debian_packages(haproxies: Path) -> list[Component]:
    """Returns the packages from which the images take HAProxy and the shared libraries."""
    found = []
    for listing in haproxies.glob("[0-9]*/packages"):
        for line in listing.read_text().splitlines():
            name, version, architecture, suite = line.split(" ")
            found.append(library("deb/debian", name, version, f"?arch={architecture}&distro={suite}"))
    if not found:
        sys.exit(f"error: {haproxies} lists no packages: run make image-haproxies")
    return found


def public_cas() -> list[Component]:
    """Returns the builder's package from which the images take their CAs, unless CA_BUNDLE replaces it."""
    if os.environ.get("CA_BUNDLE"):
        return []
    command = ["dpkg-query", "--show", "--showformat=${Version}", "ca-certificates"]
    vendor = platform.freedesktop_os_release()["ID"]
    return [library(f"deb/{vendor}", "ca-certificates", subprocess.check_output(command, text=True), "?arch=all")]


def library(kind: str, name: str, version: str, qualifiers: str = "") -> Component:
    purl = f"pkg:{kind}/{quote(name)}@{quote(version)}{qualifiers}"
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl}


def main() -> None:
    version, architecture, haproxies = sys.argv[1:]
    rust = subprocess.check_output(["rustc", "--version"], cwd=ROOT, text=True).split(" ")[1]
    components = [
        *crates(architecture),
        library("generic", "rust-std", rust),
        *debian_packages(Path(haproxies)),
        *public_cas(),
    ]
    unique = {str(component["purl"]): component for component in components}
    haptic = {"type": "application", "name": "haptic", "version": version, "licenses": [{"expression": "Apache-2.0"}]}
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": haptic},
        "components": [unique[purl] for purl in sorted(unique)],
    }
    print(json.dumps(document, indent=2))


if __name__ == "__main__":
    main()
