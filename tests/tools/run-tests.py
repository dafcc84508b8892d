#!/usr/bin/env python3
"""Runs the test suites of the main workspace, and records how long each test took.

`cargo test` runs one binary after another, which leaves the CPU idle while its tests wait. cargo-nextest starts
a process per test, so tests could not share a cluster or compiled plugins. Run this through a make target,
which builds what the tests load and sets the environment.
"""

import argparse
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from test_plan import CORE, CORE_TARGET, CORES, LAYERS, LONG, ROOT, UNIT, Suite, Test, build, find_tests, group

LOGS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "test-logs"
RESULT = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. (ok|FAILED)$", re.MULTILINE)
PROGRESS_SECONDS = 120
SUITE_TIMEOUT_SECONDS = 45 * 60
# On a full disk, a test cluster does not start and every test waits for it.
MIN_FREE_BYTES = 2 << 30
NOT_IN_LAYER = "/not-available-in-this-layer"
PROGRAMS = ROOT / "tests/tools/programs.sh"


@dataclass(frozen=True)
class TestResult:
    suite: str
    name: str
    passed: bool
    seconds: float


class Process:
    """A suite that has been started."""

    def __init__(self, suite: Suite, arguments: list[str], scratch: str) -> None:
        self.suite = suite
        self.log = LOGS / (re.sub("[ /]", "-", suite.label) + ".log")
        self.started = time.monotonic()
        self.tests: list[TestResult] = []
        # The test harness starts the tests in order, each as soon as a thread is free. It reports no times itself.
        self.starts = [self.started] * suite.threads
        self.unread = b""
        with self.log.open("w") as log:
            self.child = subprocess.Popen(
                [str(PROGRAMS), "run", suite.programs, *suite.command, *arguments],
                cwd=suite.binary.directory,
                env=environment(suite.layer, scratch),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self.output = self.log.open("rb")

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.started

    @property
    def active_tests(self) -> int:
        return min(self.suite.threads, len(self.suite.tests) - len(self.tests))

    def poll(self) -> bool:
        """Records the tests that have finished, and returns whether the suite has."""
        has_exited, now = self.child.poll() is not None, time.monotonic()
        lines, _, self.unread = (self.unread + self.output.read()).rpartition(b"\n")
        for name, result in RESULT.findall(lines.decode(errors="replace")):
            if name in self.suite.tests:
                self.starts.append(now)
                seconds = now - self.starts[self.suite.tests.index(name)]
                self.tests.append(TestResult(self.suite.label, name, result == "ok", seconds))
        if has_exited:
            self.output.close()
            passed = self.child.returncode == 0
            # A failure that names no test gets a result without a name.
            if not self.tests or passed != all(test.passed for test in self.tests):
                self.tests.append(TestResult(self.suite.label, "", passed, self.seconds))
        return has_exited

    def stop(self, reason: str) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.child.pid, signal.SIGTERM)
        self.child.wait()
        with self.log.open("a") as log:
            log.write(f"\nerror: {reason}\n")


def environment(layer: str, scratch: str) -> dict[str, str]:
    """Returns the variables of a suite. Caches start empty, and the unit tests get neither the binary nor HAProxy."""
    variables = dict(os.environ, HAPTIC_SCRATCH=scratch, XDG_CACHE_HOME=f"{scratch}/cache")
    if layer == UNIT:
        variables["HAPTIC_HAPROXY_DIR"] = variables["HAPTIC_BIN"] = NOT_IN_LAYER
    return variables


def may_start(suite: Suite, running: list[Process]) -> bool:
    """Returns whether a core may be idle. Beside a busier suite, tests would get too little CPU time to be reliable."""
    if any(it.alone for it in [suite, *(process.suite for process in running)]):
        return not running
    return sum(process.active_tests for process in running) <= CORES


def run(queue: list[Suite], arguments: list[str], timeout: float, scratch: str) -> list[Process]:
    running: list[Process] = []
    finished = []
    printed = time.monotonic()
    try:
        while queue or running:
            while queue and may_start(queue[0], running):
                running.append(Process(queue.pop(0), arguments, scratch))
            time.sleep(0.05)
            for process in list(running):
                if process.seconds > timeout:
                    process.stop(f"the suite was stopped after {timeout:.0f} s")
                if process.poll():
                    running.remove(process)
                    finished.append(process)
                    status = "ok" if process.child.returncode == 0 else "FAILED"
                    print(f"{process.seconds:6.0f} s  {status:6}  {process.suite.label}", flush=True)
                    printed = time.monotonic()
            if time.monotonic() - printed > PROGRESS_SECONDS:
                print(f"{'':18}running {', '.join(process.suite.label for process in running)}", flush=True)
                printed = time.monotonic()
    finally:
        for process in running:
            process.stop("the run was interrupted")
    return finished


def write_times(tests: list[TestResult]) -> None:
    slowest_first = sorted(tests, key=lambda test: -test.seconds)
    (LOGS / "times.tsv").write_text("".join(f"{test.seconds:.1f}\t{test.suite}\t{test.name}\n" for test in slowest_first))


def print_skipped(tests: list[Test]) -> None:
    """Prints the number of skipped tests for each target that runs them."""
    for target, count in Counter(test.target for test in tests).most_common():
        print(f"{count:6} skipped: make {target}")


def print_counts(tests: list[Test]) -> None:
    print(f"{'layer':14} tests  {CORE}  {LONG}")
    for layer in LAYERS:
        tags = [test.tags for test in tests if test.layer == layer]
        print(f"{layer:14} {len(tags):5} {sum(CORE in it for it in tags):5} {sum(LONG in it for it in tags):5}")
    print(f"{'total':14} {len(tests):5}")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layer", action="append", choices=LAYERS, help="run only tests of this layer")
    parser.add_argument("--core", action="store_true", help="run only tests with the tag `core`")
    parser.add_argument("--filter", action="append", default=[], help="run only tests whose name contains this")
    parser.add_argument("--count", action="store_true", help="print the number of tests in each layer, and run none")
    parser.add_argument("--show-output", action="store_true", help="also print the output of tests that pass")
    parser.add_argument("prefixes", nargs="*", metavar="SUITE", help="run only suites whose name starts with this")
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    is_long = os.environ.get("HAPTIC_LONG_TESTS") == "1"
    found = find_tests(build(), options.prefixes)
    if options.filter:
        found = [test for test in found if any(text in test.name for text in options.filter)]
    if options.count:
        print_counts(found)
        return
    selected = [test for test in found if test.layer in (options.layer or LAYERS)]
    if options.core:
        selected = [test for test in selected if CORE in test.tags]
    if not is_long and not options.filter:
        selected = [test for test in selected if LONG not in test.tags]
    if not selected:
        layers = ", ".join(sorted({test.layer for test in found})) or "no layer"
        sys.exit(f"error: no test of this target is selected: SUITES and FILTER match tests in {layers}")
    suites = group(selected, CORE_TARGET if options.core else None)
    LOGS.mkdir(parents=True, exist_ok=True)
    for directory in (LOGS, tempfile.gettempdir()):
        if shutil.disk_usage(directory).free < MIN_FREE_BYTES:
            sys.exit(f"error: the tests need {MIN_FREE_BYTES >> 30} GiB of free space in {directory}: try `make clean`")
    print(f"running {len(suites)} suites; their output is in {LOGS}", flush=True)

    started = time.monotonic()
    timeout = float("inf") if is_long or options.filter else SUITE_TIMEOUT_SECONDS
    with tempfile.TemporaryDirectory(prefix="haptic-", ignore_cleanup_errors=True) as scratch:
        finished = run(suites, ["--show-output"] if options.show_output else [], timeout, scratch)
    tests = [test for process in finished for test in process.tests]
    write_times(tests)
    for process in finished:
        if options.show_output or process.child.returncode != 0:
            lines = process.log.read_text(errors="replace").splitlines()
            print(f"\n--- output of {process.suite.label}", *(it for it in lines if not it.endswith(" ok")), sep="\n")
    make = f"{'HAPTIC_LONG_TESTS=1 ' if is_long else ''}make"
    failures = [(process, test) for process in finished for test in process.tests if not test.passed]
    for process, test in failures:
        print(f"\nFAILED {test.suite} {test.name}\n  log:   {process.log}")
        target = "test" if process.suite.layer == UNIT else process.suite.layer
        print(f"  rerun: {make} {target} SUITES={process.suite.binary.name}" + (f" FILTER={test.name}" if test.name else ""))
    skipped = set(found) - set(selected)
    print(f"\n{len(tests) - len(failures)} passed, {len(failures)} failed, {len(skipped)} skipped", end=" ")
    print(f"in {time.monotonic() - started:.0f} s")
    print_skipped([test for test in found if test in skipped])
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
