"""The route list: every route of a render, with its effective policy. `haptic docs plugins/routes` describes the fields.

A field that the list omits is empty, false or None. The list may gain fields, which are ignored, and values.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from haptic_plugin import PluginError, Position, Refused, RenderedOutput, lines, read_json

# The path of the list among the request's files.
PATH = "routes.v1.jsonl"
# The path of the changed lines, each after its number and a space. Without this file, all routes count as changed.
CHANGES_PATH = "routes.v1.changed"

# The most characters of a route's name, so that tenants' long paths do not exhaust the plugin's output limit.
MAX_NAME_CHARACTERS = 120
_UNPRINTABLE = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff]")

# The attributes whose names differ in the list.
_ATTRIBUTES = {
    "ignoreCase": "ignore_case",
    "sharedRate": "shared_rate",
    "bodyBytes": "body_bytes",
    "bytesPerSecond": "bytes_per_second",
    "portNumber": "port_number",
    "perSecond": "per_second",
    "namespaceLabels": "namespace_labels",
    "namespaceAnnotations": "namespace_annotations",
}


def routes(request: RenderedOutput) -> Iterator[Route]:
    """Yields the routes one by one. Raises `PluginError` if the operator has not enabled the list."""
    file = next((file for file in request.files if file.path == PATH), None)
    if file is None:
        raise PluginError("the request has no route list; set `routes: v1` on this plugin's entry in `validators`")
    return (_parse(line.number, line.text) for line in lines(file))


def changed_routes(request: RenderedOutput) -> Iterator[Route]:
    """Yields the routes that have changed since the last request or had a finding in it, with all others of their hosts.

    The plugin must report each violation in them, because a route without a finding is not marked again.
    """
    file = next((file for file in request.files if file.path == CHANGES_PATH), None)
    if file is None:
        return routes(request)
    numbered = (line.text.partition(b" ") for line in lines(file))
    return (_parse(int(number), text) for number, _, text in numbered)


class Route:
    """One host and one match. `str(route)` is its host and path, shortened and printable, which suits a message."""

    def __init__(self, line: int, fields: dict[str, Any]) -> None:
        self._line, self._fields = line, fields
        # A name or a wildcard. Empty for any host.
        self.host: str = fields.get("host", "")
        # `http`, `grpc`, `tls` or `tcp`.
        self.protocol: str = fields.get("protocol", "")
        # `forward`, `redirect`, `respond`, `closed`, `error` or `conflict`.
        self.action: str = fields["action"]
        # The name of its IngressClass or GatewayClass.
        self.class_name: str = fields.get("class", "")
        # `path` and `host`, if they may differ at the backend.
        self.rewrites: list[str] = fields.get("rewrites", [])
        # The merged options that are set, under the names of RoutePolicy's fields.
        self.options: dict[str, Any] = fields.get("options", {})
        # A validator has rejected the route. It is listed only to be reviewed again.
        self.skipped: bool = fields.get("skipped", False)

    @property
    def is_public(self) -> bool:
        """Whether any client can reach a backend without credentials.

        The action `error` counts, because such a route forwards requests as soon as its Service exists.
        """
        access = self._fields.get("access", {})
        return self.action in ("forward", "error") and not access.get("login") and not access.get("networks")

    def is_under(self, directory: str) -> bool:
        """Returns whether the route takes only paths below `directory`, which must end with `/`.

        A regular expression never counts, because it can take any path, however it starts.
        """
        match = self.match
        path = match.path + "/" if match.type == "prefix" else match.path
        return match.type in ("exact", "prefix", "begin") and path.startswith(directory)

    def has_label(self, name: str, value: str) -> bool:
        """Returns whether the owner has this label with this value."""
        owner = self.owner
        return owner is not None and owner.labels.get(name) == value

    @property
    def position(self) -> Position:
        """The position for `report.error` and `report.warn` that puts a finding on the route's owner."""
        return Position(PATH, self._line, 1)

    @property
    def owner(self) -> Owner | None:
        """The object that declares the route. A route of the configuration itself has none."""
        return _build(Owner, self._fields["owner"]) if "owner" in self._fields else None

    @property
    def listener(self) -> Listener | None:
        """None on the ports of the Ingresses."""
        return _build(Listener, self._fields["listener"]) if "listener" in self._fields else None

    @property
    def match(self) -> Match:
        """The requests that the route takes."""
        return _build(Match, self._fields.get("match", {}))

    @property
    def backends(self) -> list[Backend]:
        """Where the route forwards them."""
        return [_build(Backend, backend) for backend in self._fields.get("backends", [])]

    @property
    def tls(self) -> Tls:
        """How connections are encrypted."""
        return _build(Tls, self._fields.get("tls", {}))

    @property
    def access(self) -> Access:
        """Who can reach a backend."""
        return _build(Access, self._fields.get("access", {}))

    @property
    def limits(self) -> Limits:
        """The limits of requests and responses."""
        limits = self._fields.get("limits", {})
        return _build(Limits, limits | {"rates": [_build(Rate, rate) for rate in limits.get("rates", [])]})

    def __str__(self) -> str:
        name = (self.host or "*") + self.match.path
        ellipsis = "…" if len(name) > MAX_NAME_CHARACTERS else ""
        return _UNPRINTABLE.sub("\ufffd", name[:MAX_NAME_CHARACTERS]) + ellipsis


@dataclass(frozen=True)
class Owner:
    """The object that declares a route."""

    kind: str = ""
    namespace: str = ""
    name: str = ""
    # Its `creationTimestamp`. An older object has a smaller text.
    created: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    # None unless the operator has named `annotations` in `validators`.
    annotations: dict[str, str] | None = None
    # Both are None unless the configuration watches `namespaces`.
    namespace_labels: dict[str, str] | None = None
    namespace_annotations: dict[str, str] | None = None


@dataclass(frozen=True)
class Listener:
    """The listener that a route is attached to."""

    name: str = ""
    # `NAMESPACE/NAME`, for a listener of a Gateway.
    gateway: str = ""
    # A number as text, or `http` or `https` for a shared port.
    port: str = ""


@dataclass(frozen=True)
class Match:
    """The requests that a route takes."""

    # `exact`, `prefix`, `begin`, `regex` or `any`.
    type: str = ""
    path: str = ""
    ignore_case: bool = False
    # Further tests, such as `method POST`.
    conditions: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Backend:
    """A backend of a route. Only those of the bundled libraries name a Service."""

    name: str = ""
    weight: int | None = None
    namespace: str = ""
    service: str = ""
    port: str = ""
    port_number: int | None = None
    # `mirror` or `errors`. Empty for an ordinary backend.
    role: str = ""
    # Whether HAProxy uses TLS to it, and verifies its certificate.
    verified: bool = False


@dataclass(frozen=True)
class Tls:
    """The encryption of a route's connections."""

    # `own`, `other` or `default`. Empty without TLS.
    certificate: str = ""
    # This certificate names the host.
    valid: bool = False
    # All host names in the `spec.tls` of an Ingress.
    hosts: list[str] = field(default_factory=list)
    # The owner names a Secret for the host that is not in use yet.
    pending: bool = False
    required: bool = False
    passthrough: bool = False


@dataclass(frozen=True)
class Access:
    """The access control of a route. Only `login` and `networks` are guarantees."""

    # Every request needs credentials to reach a backend.
    login: bool = False
    # The only networks that reach a backend without credentials. Empty with `login`, and if any client can.
    networks: list[str] = field(default_factory=list)
    # Of `password`, `apiKey`, `jwt`, `oidc`, `external` and `clientCertificate`.
    methods: list[str] = field(default_factory=list)
    plugins: list[str] = field(default_factory=list)
    firewalls: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Rate:
    """A rate limit of one client in one pod."""

    per_second: float = 0
    burst: int = 0


@dataclass(frozen=True)
class Limits:
    """The limits of a route."""

    rates: list[Rate] = field(default_factory=list)
    shared_rate: bool = False
    connections: int | None = None
    body_bytes: int | None = None
    bytes_per_second: int | None = None


def _parse(number: int, text: bytes) -> Route:
    try:
        fields = read_json(text.decode())
    except (ValueError, Refused):
        fields = None
    if not isinstance(fields, dict) or not isinstance(fields.get("action"), str):
        raise PluginError(f"line {number} of {PATH} is not a route; `haptic render --routes` prints a valid list")
    return Route(number, fields)


def _build[Part](part: type[Part], fields: dict[str, Any]) -> Part:
    """Creates a dataclass from the fields that it knows."""
    renamed = ((_ATTRIBUTES.get(name, name), value) for name, value in fields.items())
    return part(**{name: value for name, value in renamed if name in part.__annotations__})
