#!/usr/bin/env python3
"""Compares the controller's CPU time for a new route with and without an exception for every other route."""

import argparse
import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench_site import route, write_site

ADDRESS = "127.77.0.1"
# The controller stores its plan in the background after a start.
SETTLE_SECONDS = 5
PAUSE_SECONDS = 0.25


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--routes", type=int, default=2_000)
    parser.add_argument("--changes", type=int, default=40)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    def measure(has_exceptions: bool) -> float:
        with tempfile.TemporaryDirectory() as directory:
            site = Path(write_site(Path(directory) / "site", options.routes, []))
            (site / "values.haptic.yaml").write_text(json.dumps(values(options.routes if has_exceptions else 0)))
            return milliseconds_per_change(options.binary, site, options.changes)

    rounds = [(measure(True), measure(False)) for _ in range(options.rounds)]
    excepted, plain = (statistics.median(times) for times in zip(*rounds, strict=True))
    print(f"| | {options.routes} exceptions | None | Ratio |\n|---|--:|--:|--:|")
    print(f"| A new route, CPU ms | {excepted:.1f} | {plain:.1f} | {excepted / plain:.2f} |")


def values(exceptions: int) -> dict[str, object]:
    """Returns values with a rule that all routes of the site violate if there are exceptions, and otherwise none."""
    prefix = "app" if exceptions else "none"
    rule = {"name": "host", "expression": f"!route.host.startsWith('{prefix}-')", "message": "has a reserved host"}
    return {
        "config": {"extraContext": {"bind_address": ADDRESS}},
        "metrics": {"haproxy": {"enabled": False}},
        "routeRules": {"rules": [rule], "exceptions": [exception(number) for number in range(exceptions)]},
    }


def exception(number: int) -> dict[str, str]:
    name = f"app-{number}"
    return {"rule": "host", "object": f"Ingress/team-{number % 100}/{name}", "host": f"{name}.example.com", "match": "prefix /api"}


def milliseconds_per_change(binary: str, site: Path, changes: int) -> float:
    command = [binary, "run", str(site), "--state", str(site.parent / "state"), "--debug-listen", f"{ADDRESS}:8081"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for_route("app-1.example.com")
            time.sleep(SETTLE_SECONDS)

            before = cpu_seconds(process.pid)
            for number in range(changes):
                # Without its Service, the route answers at once.
                ingress = json.dumps(route(3 * number + 1)[0]).replace("app-", "new-")
                (site / f"new-{number}.yaml").write_text(ingress)
                time.sleep(PAUSE_SECONDS)
                wait_for_route(f"new-{3 * number + 1}.example.com")
            return (cpu_seconds(process.pid) - before) * 1000 / changes
        finally:
            process.terminate()


def wait_for_route(host: str) -> None:
    deadline = time.monotonic() + 300
    while not is_served(host):
        if time.monotonic() > deadline:
            sys.exit(f"error: {host} is not served")
        time.sleep(PAUSE_SECONDS)


def is_served(host: str) -> bool:
    connection = http.client.HTTPConnection(ADDRESS, 8080, timeout=30)
    try:
        connection.request("GET", "/api", headers={"Host": host})
        return connection.getresponse().status >= http.HTTPStatus.INTERNAL_SERVER_ERROR
    except OSError:
        return False
    finally:
        connection.close()


def cpu_seconds(pid: int) -> float:
    """Returns the time of the process without its children, such as HAProxy."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    main()
