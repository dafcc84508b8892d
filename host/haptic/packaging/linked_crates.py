"""Lists the third-party crates in the binary, including those of the modules that it embeds."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


@dataclass(frozen=True, order=True)
class Crate:
    name: str
    version: str
    licence: str
    """An SPDX expression, or empty if the manifest has none."""
    authors: tuple[str, ...]
    directory: Path


def linked_crates(architecture: str) -> list[Crate]:
    """Returns each crate once, sorted by name."""
    target = f"{architecture}-unknown-linux-gnu"
    return sorted(
        crates(ROOT, target, ["--package=haptic"])
        | crates(ROOT, target, ["--package=request-module", "--features=module"])
        # The default members exclude the test guests.
        | crates(ROOT / "plugins", "wasm32-wasip2", [])
    )


def crates(workspace: Path, target: str, selection: list[str]) -> set[Crate]:
    """Returns the third-party crates that are linked for a target, without build tools and test dependencies."""
    tree = cargo(workspace, "tree", "--edges=normal,no-proc-macro", "--prefix=none", f"--target={target}", *selection)
    linked = {tuple(line.split(" ")[:2]) for line in tree.splitlines()}
    metadata = cargo(workspace, "metadata", "--format-version=1", "--all-features", f"--filter-platform={target}")
    return {
        Crate(
            name=package["name"],
            version=package["version"],
            # Old manifests separate alternatives with a slash, which SPDX does not allow.
            licence=" OR ".join(part.strip() for part in (package["license"] or "").split("/")),
            authors=tuple(package["authors"]),
            directory=Path(package["manifest_path"]).parent,
        )
        for package in json.loads(metadata)["packages"]
        if package["source"] and (package["name"], f"v{package['version']}") in linked
    }


def cargo(workspace: Path, *arguments: str) -> str:
    command = [os.environ.get("CARGO", "cargo"), *arguments, "--quiet", "--locked"]
    return subprocess.check_output(command, cwd=workspace, encoding="utf-8")
