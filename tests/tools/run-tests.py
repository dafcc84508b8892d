#!/usr/bin/env python3
"""Runs the test suites of the main workspace, two at a time, and records how long each test took.

`cargo test` runs one binary after another, which leaves the CPU idle while its tests wait. cargo-nextest starts
a process per test, so tests could not share a cluster or compiled plugins. Run this through `make check` or
`make test`, which build what the tests load and set the environment.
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
from dataclasses import dataclass
from pathlib import Path

from test_plan import ROOT, Lane, Suite, Tier, plan

LOGS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "test-logs"
RESULT = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. (ok|FAILED) <([\d.]+)s>$", re.MULTILINE)
PROGRESS_SECONDS = 120
SUITE_TIMEOUT_SECONDS = 30 * 60
# On a full disk, a test cluster does not start and every test waits for it.
MIN_FREE_BYTES = 2 << 30
SLOWEST_SHOWN = 10


@dataclass(frozen=True)
class TestResult:
    suite: str
    name: str
    passed: bool
    seconds: float


class Process:
    """A suite that has been started."""

    def __init__(self, suite: Suite, arguments: list[str]) -> None:
        self.suite = suite
        self.log = LOGS / (suite.label.replace("/", "-") + ".log")
        self.started = time.monotonic()
        # The test harness accepts --report-time if the variable is set. Its value unlocks nothing in the compiler.
        environment = {**os.environ, "RUSTC_BOOTSTRAP": "no_crate"}
        with self.log.open("w") as log:
            self.child = subprocess.Popen(
                suite.command + (arguments if "--exact" in suite.command else []),
                cwd=suite.directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.started

    def stop(self, reason: str) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.child.pid, signal.SIGTERM)
        self.child.wait()
        with self.log.open("a") as log:
            log.write(f"\nerror: {reason}\n")

    def results(self) -> list[TestResult]:
        """Returns the result of each test. A failure that names no test, or a script's result, has an empty name."""
        lines = RESULT.findall(self.log.read_text(errors="replace"))
        tests = [TestResult(self.suite.name, name, result == "ok", float(seconds)) for name, result, seconds in lines]
        passed = self.child.returncode == 0
        if not tests or passed != all(test.passed for test in tests):
            tests.append(TestResult(self.suite.name, "", passed, self.seconds))
        return tests


def take_next(queue: list[Suite], running: list[Process]) -> Suite | None:
    """Removes and returns the suite that may start now. It prefers a lane that is idle."""
    busy = [process.suite.lane for process in running]
    shared = [suite for suite in queue if suite.lane != Lane.ALONE]
    if Lane.ALONE in busy or len(running) >= 2:
        return None
    candidates = sorted(shared, key=lambda suite: suite.lane in busy) or ([] if running else queue)
    return queue.pop(queue.index(candidates[0])) if candidates else None


def run(queue: list[Suite], arguments: list[str], timeout: float) -> list[tuple[Process, list[TestResult]]]:
    running: list[Process] = []
    finished = []
    printed = time.monotonic()
    try:
        while queue or running:
            while suite := take_next(queue, running):
                running.append(Process(suite, arguments))
            time.sleep(0.05)
            for process in list(running):
                if process.seconds > timeout:
                    process.stop(f"the suite was stopped after {timeout:.0f} s")
                if process.child.poll() is not None:
                    running.remove(process)
                    finished.append((process, process.results()))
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


def report_times(tests: list[TestResult]) -> None:
    rows = [f"{it.seconds:.3f}\t{it.suite}\t{it.name}" for it in sorted(tests, key=lambda it: -it.seconds)]
    (LOGS / "times.tsv").write_text("".join(f"{row}\n" for row in rows))
    print(f"\nthe slowest tests, in seconds; {LOGS / 'times.tsv'} has all:", *rows[:SLOWEST_SHOWN], sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--local", action="store_true", help="run only the tests of `make check`")
    parser.add_argument("--filter", action="append", default=[], help="run only tests whose name contains this")
    parser.add_argument("--show-output", action="store_true", help="also print the output of tests that pass")
    parser.add_argument("prefixes", nargs="*", metavar="SUITE", help="run only suites whose name starts with this")
    options = parser.parse_args()
    is_long = os.environ.get("HAPTIC_LONG_TESTS") == "1"
    suites = plan(Tier.CHECK if options.local else Tier.LONG if is_long else Tier.TEST, options.prefixes, options.filter)
    LOGS.mkdir(parents=True, exist_ok=True)
    for directory in (LOGS, tempfile.gettempdir()):
        if shutil.disk_usage(directory).free < MIN_FREE_BYTES:
            sys.exit(f"error: the tests need {MIN_FREE_BYTES >> 30} GiB of free space in {directory}: try `make clean`")
    print(f"running {len(suites)} suites; their output is in {LOGS}", flush=True)

    started = time.monotonic()
    timeout = float("inf") if is_long or options.filter else SUITE_TIMEOUT_SECONDS
    finished = run(suites, ["--show-output"] if options.show_output else [], timeout)
    tests = [test for _, results in finished for test in results]
    report_times(tests)
    for process, _ in finished:
        if options.show_output or process.child.returncode != 0:
            lines = process.log.read_text(errors="replace").splitlines()
            print(f"\n--- output of {process.suite.label}", *(it for it in lines if " ... ok <" not in it), sep="\n")
    make = f"{'HAPTIC_LONG_TESTS=1 ' if is_long else ''}make {'check' if options.local else 'test'}"
    failures = [(process, test) for process, results in finished for test in results if not test.passed]
    for process, test in failures:
        print(f"\nFAILED {test.suite} {test.name}\n  log:   {process.log}")
        print(f"  rerun: {make} SUITES={test.suite}" + (f" FILTER={test.name}" if test.name else ""))
    print(f"\nthe tests took {time.monotonic() - started:.0f} s")
    print(f"{len(tests) - len(failures)} passed, {len(failures)} failed", flush=True)
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
