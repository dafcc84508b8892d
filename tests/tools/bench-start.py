#!/usr/bin/env python3
"""Compares the cost of a start between two haptic binaries of the same profile. See docs/development/testing.md#benchmarks."""

import argparse
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench_site import manifest, write_site

LIBRARIES = [{"name": name, "bundled": True} for name in ["base", "ssl", "ingress", "annotations"]]
CONFIG = manifest(
    "haptic.rs/v1alpha1",
    "HAProxyTemplateConfig",
    {"name": "bench"},
    spec={"libraryRefs": LIBRARIES, "extraContext": {"bind_address": "127.77.0.1"}},
)
# The controller stores its plan in the background, and then returns the memory of the first render.
SETTLE_SECONDS = 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("current")
    parser.add_argument("baseline")
    parser.add_argument("--routes", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    def compare(label: str, measure: Callable[[str], float]) -> None:
        rounds = [(measure(options.current), measure(options.baseline)) for _ in range(options.rounds)]
        current, baseline = (statistics.median(values) for values in zip(*rounds))
        print(f"| {label} | {current:.2f} | {baseline:.2f} | {current / baseline:.2f} |", flush=True)

    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        small, large = write_site(root / "small", 5, [CONFIG]), write_site(root / "large", options.routes, [CONFIG])
        caches: dict[str, str] = {}

        def cpu(binary: str, *arguments: str) -> float:
            return cpu_seconds([binary, *arguments], caches[binary])

        def validate_cold(binary: str) -> float:
            caches[binary] = tempfile.mkdtemp(dir=root)
            return cpu(binary, "validate", small)

        print("| | Current | Baseline | Ratio |\n|---|--:|--:|--:|")
        compare("`validate`, empty cache, CPU s", validate_cold)
        compare("`validate`, warm cache, CPU s", lambda binary: cpu(binary, "validate", small))
        compare("`render`, CPU s", lambda binary: cpu(binary, "render", large))
        compare("Controller, MiB", lambda binary: resident_mebibytes(binary, large, caches[binary]))


def cpu_seconds(command: list[str], cache: str) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = subprocess.run(command, env=os.environ | {"XDG_CACHE_HOME": cache}, capture_output=True, check=False)
    if result.returncode != 0:
        sys.exit(f"error: {' '.join(command)} failed:\n{result.stderr.decode()[:2000]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def resident_mebibytes(binary: str, site: str, cache: str) -> float:
    """Returns the memory of standalone mode after its first deployment. HAProxy is another process."""
    with tempfile.TemporaryDirectory() as state:
        command = [binary, "run", site, "--state", state, "--debug-listen", "127.77.0.1:8081"]
        probe = [binary, "probe", "http://127.77.0.1:8080/", "--status", "404", "--within", "600"]
        with subprocess.Popen(command, env=os.environ | {"XDG_CACHE_HOME": cache}, stdout=subprocess.DEVNULL) as process:
            try:
                subprocess.run(probe, stdout=subprocess.DEVNULL, check=True)
                time.sleep(SETTLE_SECONDS)
                pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
                return pages * resource.getpagesize() / 2**20
            finally:
                process.terminate()


if __name__ == "__main__":
    main()
