#!/usr/bin/env python3
"""Runs the test suites of the main workspace, two at a time, and prints how long each took.

`cargo test` runs one binary after another, which leaves the CPU idle while its tests wait. cargo-nextest starts
a process per test, so tests could not share a cluster or compiled plugins. Run this through `make check` or
`make test`, which build what the tests load and set the environment.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CARGO = os.environ.get("CARGO", "cargo")
LOGS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "test-logs"

# Test targets that need root, Go, plugin toolchains or a browser. `make check` runs all others.
EXTERNAL_TARGETS = re.compile(r"cluster.*|charts|api|tools|fetching")
# The longest suites start first, so that the short ones fill the gaps at the end.
LONGEST_FIRST = ["tools", "standalone", "charts", "go", "api", "cluster_status", "host", "conformance"]
# The cluster tests spend part of their time waiting, so three of them keep two cores busy.
CLUSTER_THREADS = max(3, os.cpu_count() or 1)
PROGRESS_SECONDS = 60
# One Gateway API conformance test for each kind of route, and one for addresses. `make conformance` runs them all.
GATEWAY_TESTS = [
    "GatewayStaticAddresses",
    "GRPCExactMethodMatching",
    "HTTPRouteSimpleSameNamespace",
    "TCPRouteReferenceGrant",
    "TLSRouteSimpleSameNamespace",
]


@dataclass(frozen=True)
class Suite:
    """One test process."""

    package: str
    target: str
    command: list[str]
    directory: Path = ROOT
    module: str = ""
    external: bool = False
    alone: bool = False

    @property
    def name(self) -> str:
        return "/".join(filter(None, [self.package, self.target, self.module]))

    @property
    def log(self) -> Path:
        return LOGS / (self.name.replace("/", "-") + ".log")

    def split(self, module: str, **changes: Any) -> list["Suite"]:
        """Returns this suite without the tests of `module`, and a suite of only those tests."""
        rest = replace(self, command=[*self.command, "--skip", f"{module}::"])
        return [rest, replace(self, command=[*self.command, f"{module}::"], module=module, **changes)]


@dataclass(frozen=True)
class Outcome:
    suite: Suite
    passed: bool
    seconds: float

    def __str__(self) -> str:
        return f"{self.seconds:6.0f} s  {'ok' if self.passed else 'FAILED':6}  {self.suite.name}"


def build_suites() -> list[Suite]:
    """Builds the test binaries and returns every suite."""
    command = [CARGO, "test", "--workspace", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]
    build = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if build.returncode != 0:
        sys.exit("error: cannot build the tests")
    suites: list[Suite] = []
    for artifact in map(json.loads, build.stdout.splitlines()):
        if artifact.get("executable") and artifact["profile"]["test"]:
            suites += suites_of(artifact)
    if not suites:
        sys.exit("error: cargo reported no test binaries")
    go_root = Path(os.environ["HAPTIC_REGISTRY_TOOLS_DIR"]).parent
    suites.append(Suite("cluster", "go", ["tests/tools/install-cluster.sh", str(go_root), "test"], external=True))
    suites.append(Suite("gateway", "conformance", ["tests/tools/conformance.sh", "run", *GATEWAY_TESTS], external=True))
    suites.append(Suite("workspace", "doc", [CARGO, "test", "--workspace", "--doc"]))
    rank = {target: index for index, target in enumerate(LONGEST_FIRST)}
    return sorted(suites, key=lambda suite: (rank.get(suite.target, len(rank)), suite.name))


def suites_of(artifact: dict[str, Any]) -> list[Suite]:
    directory = Path(artifact["manifest_path"]).parent
    target = artifact["target"]["name"] if artifact["target"]["kind"] == ["test"] else artifact["target"]["kind"][0]
    command = [artifact["executable"]]
    suite = Suite(directory.name, target, command, directory, external=bool(EXTERNAL_TARGETS.fullmatch(target)))
    if suite.name == "e2e/cluster":
        # Leases and request rates have deadlines that a second suite could make these tests miss.
        return [replace(suite, command=[*command, f"--test-threads={CLUSTER_THREADS}"], alone=True)]
    if suite.name == "e2e/standalone":
        rest, latency = suite.split("latency", alone=True)
        rest, http3 = rest.split("annotations::http3", external=True)
        return [*rest.split("oauth2_proxy", external=True), http3, latency]
    if suite.name == "e2e/charts":
        # These need more builds, so only `make test-upgrade` and `make test-images` select them.
        return suite.split("previous_release")[0].split("published")[:1]
    if suite.name == "e2e/tools":
        # These build haptic or its plugins again, so only `make test-install` selects them.
        return suite.split("from_source")[:1]
    if suite.name == "plugins/host":
        # These tests check that large inputs fit into the default timeout of a plugin call.
        return suite.split("first_party", alone=True)
    if suite.name == "modules/fetching":
        return suite.split("web", external=False)
    return [suite]


def run(suite: Suite) -> Outcome:
    started = time.monotonic()
    with suite.log.open("w") as log:
        process = subprocess.run(
            suite.command, cwd=suite.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=False
        )
    passed = process.returncode == 0
    if suite.module and "running 0 tests" in suite.log.read_text(errors="replace"):
        suite.log.write_text(f"no test is in module `{suite.module}`: update {Path(__file__).name}\n")
        passed = False
    return Outcome(suite, passed, time.monotonic() - started)


def run_all(suites: list[Suite], jobs: int) -> list[Outcome]:
    outcomes: list[Outcome] = []
    pool = ThreadPoolExecutor(jobs)
    try:
        pending = {pool.submit(run, suite): suite for suite in suites}
        while pending:
            done, _ = wait(pending, timeout=PROGRESS_SECONDS, return_when=FIRST_COMPLETED)
            for future in done:
                del pending[future]
                outcomes.append(future.result())
                print(outcomes[-1], flush=True)
            if not done:
                running = [suite.name for future, suite in pending.items() if future.running()]
                print(f"{'':18}running {', '.join(running)}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return outcomes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--local", action="store_true", help="skip suites that need root, Go, Node.js or a browser")
    parser.add_argument("--jobs", type=int, default=2, help="number of suites to run at once (default: 2)")
    parser.add_argument("--filter", action="append", default=[], help="run only tests whose name contains this")
    parser.add_argument("--show-output", action="store_true", help="also print the output of suites that pass")
    parser.add_argument("prefixes", nargs="*", metavar="SUITE", help="run only suites whose name starts with this")
    options = parser.parse_args()

    suites = [suite for suite in build_suites() if not (options.local and suite.external)]
    for prefix in options.prefixes:
        if not any(suite.name.startswith(prefix) for suite in suites):
            sys.exit(f"error: no suite matches `{prefix}`; choose from {', '.join(suite.name for suite in suites)}")
    suites = [suite for suite in suites if suite.name.startswith(tuple(options.prefixes or [""]))]
    if options.filter:
        # One process per test binary: a filter replaces the split into modules.
        binaries = {it.command[0]: it for it in suites if not it.module and Path(it.command[0]).is_absolute()}
        suites = [replace(suite, command=[path, "--nocapture", *options.filter]) for path, suite in binaries.items()]
    LOGS.mkdir(parents=True, exist_ok=True)
    print(f"running {len(suites)} suites; their output is in {LOGS}", flush=True)

    started = time.monotonic()
    outcomes = run_all([suite for suite in suites if not suite.alone], options.jobs)
    outcomes += run_all([suite for suite in suites if suite.alone], 1)
    failures = [outcome.suite for outcome in outcomes if not outcome.passed]
    for suite in suites if options.show_output else failures:
        print(f"\n--- output of {suite.name}\n{suite.log.read_text(errors='replace')}", flush=True)
    if failures:
        sys.exit(f"error: failed suites: {', '.join(suite.name for suite in failures)}")
    print(f"all {len(outcomes)} suites passed in {time.monotonic() - started:.0f} s")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
