"""Decides which tests each make target runs, and how they are grouped into processes."""

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CARGO = os.environ.get("CARGO", "cargo")
BUILT = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "test-binaries.json"
CORES = os.cpu_count() or 1


class Tier(IntEnum):
    """The first make target that runs a test. Each includes the earlier ones."""

    CHECK = 0
    TEST = 1
    LONG = 2
    # Runs only if a filter selects it, as in `make test-upgrade`, `make test-images` and `make test-install`.
    SELECTED = 3


# Each pattern is matched against the start of "SUITE TEST", and the first match counts.
TIERS = [
    (r"e2e/charts (cert_manager|previous_release|published)::|e2e/tools from_source::", Tier.SELECTED),
    (r"e2e/charts recipes::every_recipe_runs_in_a_cluster", Tier.SELECTED),
    (r"e2e/standalone request_checks::(oidc::keycloak|rate_limits::failover)::", Tier.SELECTED),
    # A test of the harness, and the repeat of a scenario with Helm 3.
    (r"e2e/standalone harness::|e2e/charts install::helm_3", Tier.LONG),
    # These take a minute or more, and shorter tests cover their parts.
    (r"e2e/charts (quickstart::|gateway::gateway_keeps_its_address)", Tier.LONG),
    (r"e2e/tools authors::((javascript|python|rust)_guide|rust_builds_are_reproducible)", Tier.LONG),
    (r"e2e/standalone request_checks::authoring::(templates|python|javascript)_", Tier.LONG),
    (r"e2e/cluster retained::a_new_pod_gets_the_modules", Tier.LONG),
    (r"e2e/cluster migrate::serves_the_ingresses|e2e/charts (install::rejected|ports::rollout)", Tier.LONG),
    (r"e2e/standalone compatibility::overrides::third_release_works_with_all_libraries", Tier.LONG),
    (r"e2e/standalone annotations::(editions::|cases_pass_after_conversion)", Tier.LONG),
    # The model test of a large installation has the same libraries.
    (r"e2e/standalone model::annotations_and_gateway_routes", Tier.LONG),
    # These need root, Go, plugin toolchains or a browser.
    (r"\S+/(cluster\w*|charts|api|tools) |plugin-fetch/fetching (?!web::)", Tier.TEST),
    (r"e2e/standalone annotations::(http3|oauth2_proxy)::", Tier.TEST),
    (r"e2e/standalone (request_checks::(changes|confinement|oidc)|streams)::", Tier.TEST),
    # These take too long for every edit.
    (r"e2e/standalone (annotations::(a_sample|cases|pairs)|compatibility::overrides|compiler|kill|large|latency|model|properties)", Tier.TEST),
    (r"e2e/standalone (fetch|gateway|plugin_commands|recovery|tenants::limits|traffic)::", Tier.TEST),
    (r"agent/it (crash|load::thousands)|haproxy/plan_worker (tls|limits)|haproxy/check_jail memory", Tier.TEST),
    (r"plugin-testing/conformance (first_party|fallible|outputs::bench)|plugin-host/host haproxy_verdicts", Tier.TEST),
]
# A test that has a twin on HAProxy 3.4 is a repeat, unless it covers how changes reach a version without dynamic backends.
OLDER_HAPROXY = re.compile(r"_on_3_[02]$")
# The two `kill` tests are not twins: each covers half of the steps.
KEPT_ON_OLDER_HAPROXY = re.compile(
    r"e2e/standalone (serve::|(changes::|guard_entries::|kill::|model::a_deployed).*_on_3_0$)"
)
# Deadlines are the subject of these tests, so nothing runs beside them.
ALONE = re.compile(
    r"e2e/cluster leader::|e2e/standalone (latency::|harness::|tenants::guards::large_objects)"
    r"|plugin-host/host first_party::"
)
# The longest suites start first, so that the short ones fill the gaps at the end.
LONGEST_FIRST = ["e2e/cluster", "e2e/charts", "e2e/standalone", "e2e/tools", "agent/it", "plugin-host/host"]
# These tests spend part of their time waiting, so each core runs two of them.
WAITING = re.compile(r"e2e/(cluster|charts|standalone)|agent/it|\S+/(api|cluster_status)")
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
    """One test process. Its name is DIRECTORY/TARGET."""

    name: str
    command: list[str]
    directory: Path = ROOT
    # In the order in which they start. Empty for a script.
    tests: tuple[str, ...] = ()
    threads: int = CORES
    alone: bool = False

    @property
    def label(self) -> str:
        return f"{self.name}/alone" if self.alone else self.name


@dataclass(frozen=True)
class Binary:
    name: str
    path: str
    directory: Path

    def tests(self) -> list[str]:
        listed = subprocess.check_output([self.path, "--list", "--format=terse"], cwd=self.directory, text=True)
        return [line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test")]


def plan(binaries: list[Binary], tier: Tier, prefixes: list[str], filters: list[str]) -> list[Suite]:
    """Returns the suites whose name has one of the prefixes. Filters select tests of any tier."""
    others = [
        (Tier.TEST, Suite("gateway/conformance", ["tests/tools/conformance.sh", "run", *GATEWAY_TESTS])),
        (Tier.LONG, Suite("workspace/doc", [CARGO, "test", "--workspace", "--doc"])),
    ]
    names = sorted([binary.name for binary in binaries] + [suite.name for _, suite in others])
    for prefix in prefixes:
        if not any(name.startswith(prefix) for name in names):
            sys.exit(f"error: no suite matches `{prefix}`; choose from {', '.join(names)}")
    wanted = tuple(prefixes or [""])
    suites = [suite for it in binaries if it.name.startswith(wanted) for suite in suites_of(it, tier, filters)]
    suites += [suite for first, suite in others if first <= tier and suite.name.startswith(wanted) and not filters]
    if not suites:
        sys.exit("error: no test is selected: check SUITES and FILTER")
    rank = {name: index for index, name in enumerate(LONGEST_FIRST)}
    return sorted(suites, key=lambda suite: (suite.alone, rank.get(suite.name, len(rank)), suite.name))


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
    BUILT.write_text(json.dumps([[it.name, it.path, str(it.directory)] for it in binaries]))
    return binaries


def last_built() -> list[Binary]:
    """Returns the binaries of the last build, and builds only if there is none."""
    rows = json.loads(BUILT.read_text()) if BUILT.exists() else []
    binaries = [Binary(name, path, Path(directory)) for name, path, directory in rows]
    is_usable = binaries and all(Path(it.path).exists() and it.directory.is_relative_to(ROOT) for it in binaries)
    return binaries if is_usable else build()


def suites_of(binary: Binary, tier: Tier, filters: list[str]) -> list[Suite]:
    tests = binary.tests()
    groups: dict[bool, list[str]] = {}
    for test in tests:
        if any(text in test for text in filters) if filters else tier_of(binary.name, test, tests) <= tier:
            groups.setdefault(bool(ALONE.match(f"{binary.name} {test}")), []).append(test)
    threads = 2 * CORES if WAITING.fullmatch(binary.name) else CORES
    command = [binary.path, f"--test-threads={threads}", "--exact"]
    return [
        Suite(binary.name, command + names, binary.directory, tuple(names), threads, alone)
        for alone, names in groups.items()
    ]


def tier_of(suite: str, test: str, tests: list[str]) -> Tier:
    name, twin = f"{suite} {test}", OLDER_HAPROXY.sub("_on_3_4", test)
    tier = next((tier for pattern, tier in TIERS if re.match(pattern, name)), Tier.CHECK)
    is_repeat = twin != test and twin in tests and not KEPT_ON_OLDER_HAPROXY.match(name)
    return max(tier, Tier.LONG) if is_repeat else tier
