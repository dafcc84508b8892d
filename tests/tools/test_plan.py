"""Finds the tests of each layer, and groups them into processes.

A test names its layer in an attribute, such as `#[ignore = "make test-cluster, core"]`. Without one, it is in `unit`.
"""

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CARGO = os.environ.get("CARGO", "cargo")
CORES = os.cpu_count() or 1

UNIT = "unit"
# Each of the others is a make target.
LAYERS = [
    UNIT,
    "test",
    "test-proxy",
    "test-cluster",
    "test-tools",
    "test-addons",
    "test-images",
    "test-install",
    "test-logins",
    "test-recipes",
    "test-upgrade",
]
# The test also runs in CI.
CORE = "core"
CORE_TARGET = "test-core"
# The test runs only with HAPTIC_LONG_TESTS=1, or if a filter selects it.
LONG = "long"
# A deadline is the subject of the test, so no other suite runs beside it.
ALONE = "alone"
IGNORED = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. ignored(?:, (.*))?$", re.MULTILINE)


@dataclass(frozen=True)
class Binary:
    # DIRECTORY/TARGET
    name: str
    path: str
    directory: Path

    def output(self, *arguments: str) -> str:
        return subprocess.check_output([self.path, *arguments], cwd=self.directory, text=True)

    def names(self, *arguments: str) -> list[str]:
        lines = self.output("--list", "--format=terse", *arguments).splitlines()
        return [line.removesuffix(": test") for line in lines if line.endswith(": test")]


@dataclass(frozen=True)
class Test:
    binary: Binary
    name: str
    layer: str = UNIT
    tags: frozenset[str] = frozenset()

    @property
    def target(self) -> str:
        """Returns the make target that runs the test."""
        if LONG in self.tags:
            return "test-long"
        return "test" if self.layer == UNIT else self.layer


@dataclass(frozen=True)
class Suite:
    """One test process."""

    binary: Binary
    layer: str
    # The group in programs.txt that declares what the tests may start.
    programs: str
    alone: bool
    # In the order in which they start.
    tests: tuple[str, ...]

    @property
    def label(self) -> str:
        return f"{self.layer} {self.binary.name}" + (" alone" if self.alone else "")

    @property
    def threads(self) -> int:
        """Returns two for each core if the tests spend part of their time waiting for other processes."""
        if self.alone and self.layer == "test-cluster":
            # One test in a cluster can keep all cores busy.
            return 1
        return CORES if self.layer in (UNIT, "test-tools") else 2 * CORES

    @property
    def command(self) -> list[str]:
        return [self.binary.path, f"--test-threads={self.threads}", "--include-ignored", "--exact", *self.tests]


def build() -> list[Binary]:
    command = [CARGO, "test", "--workspace", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]
    built = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode != 0:
        sys.exit("error: cannot build the tests")
    binaries = []
    for artifact in map(json.loads, built.stdout.splitlines()):
        if artifact.get("executable") and artifact["profile"]["test"]:
            directory, target = Path(artifact["manifest_path"]).parent, artifact["target"]
            name = target["name"] if target["kind"] == ["test"] else target["kind"][0]
            binaries.append(Binary(f"{directory.name}/{name}", artifact["executable"], directory))
    return binaries


def find_tests(binaries: list[Binary], prefixes: list[str]) -> list[Test]:
    """Returns the tests of the binaries whose name has one of the prefixes, or of all if there is none."""
    names = sorted(binary.name for binary in binaries)
    for prefix in prefixes:
        if not any(name.startswith(prefix) for name in names):
            sys.exit(f"error: no suite matches `{prefix}`; choose from {', '.join(names)}")
    selected = [binary for binary in binaries if binary.name.startswith(tuple(prefixes or [""]))]
    return [test for binary in selected for test in tests_of(binary)]


def tests_of(binary: Binary) -> list[Test]:
    ignored = binary.names("--ignored")
    # A listing has no reasons, but a run that skips these tests prints them.
    reasons = dict(IGNORED.findall(binary.output("--exact", *ignored))) if ignored else {}
    return [parse_reason(binary, name, reasons[name]) if name in ignored else Test(binary, name) for name in binary.names()]


def parse_reason(binary: Binary, name: str, reason: str) -> Test:
    layer, *tags = reason.removeprefix("make ").split(", ")
    if layer == UNIT or layer not in LAYERS or not {CORE, LONG, ALONE}.issuperset(tags):
        sys.exit(f"error: no target runs the ignored test {name} of {binary.name}: see docs/development/testing.md")
    return Test(binary, name, layer, frozenset(tags))


def group(tests: list[Test], programs: str | None) -> list[Suite]:
    """Returns one suite for each binary and layer. Without `programs`, each gets those of its layer."""
    groups: dict[tuple[Binary, str, bool], list[str]] = {}
    for test in tests:
        groups.setdefault((test.binary, test.layer, ALONE in test.tags), []).append(test.name)
    suites = [
        Suite(binary, layer, programs or layer, alone, tuple(names)) for (binary, layer, alone), names in groups.items()
    ]
    # The slow layers and the large suites start first, so that the short ones fill the gaps at the end.
    return sorted(suites, key=lambda suite: (suite.alone, -LAYERS.index(suite.layer), -len(suite.tests), suite.label))
