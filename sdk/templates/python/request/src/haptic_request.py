"""Requests, responses, decisions and grants of a request handler.

This module does not depend on WebAssembly, so a unit test can call the handler. It sets `host` to fake the grants.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Protocol, cast

Headers = Sequence[tuple[str, bytes]]


@dataclass(frozen=True)
class Request:
    """A request as the client sent it, with the header edits of the route's earlier checks."""

    method: str
    # `http` or `https`.
    scheme: str
    # The `Host` header, with its port if it has one.
    authority: str
    # The path and the query, still percent-encoded.
    target: str
    # Names are in lower case. A value need not be UTF-8.
    headers: Headers
    # The client's IP address.
    client: str
    route: str
    # The body, up to its limit. It is empty unless `request.bodyBytes` is set.
    body: bytes
    body_complete: bool
    # The claims that the route's latest `jwt` or `oidc` check has verified.
    claims: dict[str, Any] | None

    def header(self, name: str) -> str | None:
        """Returns a header's value, or None if it is missing, repeated or not UTF-8."""
        values = [value for other, value in self.headers if other == name.lower()]
        try:
            return values[0].decode() if len(values) == 1 else None
        except UnicodeDecodeError:
            return None


@dataclass(frozen=True)
class ResponseHead:
    """A response without its body. A handler gets it in the method `handle_response`, if it has one."""

    status: int
    headers: Headers
    # The bytes of `set_context`. They are empty if haptic has responded before the plugin's turn.
    context: bytes
    # The request, without its headers, body and claims.
    request: Request


@dataclass(frozen=True)
class Set:
    """Replaces all header fields of the name."""

    name: str
    value: bytes


@dataclass(frozen=True)
class Add:
    """Adds a header field, and keeps the others of the name."""

    name: str
    value: bytes


@dataclass(frozen=True)
class Remove:
    """Removes all header fields of the name."""

    name: str


@dataclass(frozen=True)
class Continue:
    """The request continues, with these edits of its headers and of the response's."""

    request: Sequence[Set | Add | Remove] = ()
    response: Sequence[Set | Add | Remove] = ()


@dataclass(frozen=True)
class Response:
    """A response for the client, or the response to `send`."""

    status: int
    headers: Headers = ()
    body: bytes = b""


class Host(Protocol):
    """The source of all grants: haptic, or a test's fake."""

    def secret(self, name: str) -> bytes | None: ...

    def send(self, method: str, url: str, headers: Headers, body: bytes) -> Response: ...

    def call(self, interface: str, function: str, *arguments: object) -> Any:
        """Calls a function of `state`, `data`, `exchange` or `telemetry`, and raises its error as a `PluginError`."""


# Set by component.py, or by a test.
host = cast(Host, None)


def secret(name: str) -> bytes | None:
    """Returns the value `NAME/KEY` of a granted Secret, or None. No grant works in the constructor."""
    return host.secret(name)


def send(method: str, url: str, headers: Headers = (), body: bytes = b"") -> Response:
    """Requests a granted URL. Raises `PluginError` if there is no response."""
    return host.send(method, url, headers, body)


def get_state(key: str) -> bytes | None:
    """Returns a value of the policy's shared state. This and the following functions raise `PluginError`."""
    return cast("bytes | None", host.call("state", "get", key))


def set_state(key: str, value: bytes, ttl_seconds: int) -> None:
    host.call("state", "set", key, bytes(memoryview(value)), ttl_seconds)


def increment(key: str, amount: int, ttl_seconds: int) -> int:
    """Atomically adds to a counter of the state, and returns the sum. Only a new counter gets the lifetime."""
    return int(host.call("state", "increment", key, amount, ttl_seconds))


def remove_state(key: str) -> None:
    host.call("state", "remove", key)


def data_size(name: str) -> int:
    return int(host.call("data", "size", name))


def read_data(name: str, offset: int, length: int) -> bytes:
    """Returns a part of a data file, of at most 1 MiB."""
    return bytes(host.call("data", "read", name, offset, length))


def set_path(path: str) -> None:
    """Replaces the percent-encoded path that the backend gets."""
    host.call("exchange", "set_path", path)


def set_query(query: str) -> None:
    """Replaces the query that the backend gets. An empty one removes it."""
    host.call("exchange", "set_query", query)


def set_context(context: bytes) -> None:
    """Keeps up to 1,024 bytes for `ResponseHead.context`."""
    host.call("exchange", "set_context", bytes(memoryview(context)))


def count(name: str, label: str = "", amount: int = 1) -> None:
    """Adds to a series of the metric `haptic_request_plugin_events_total`."""
    host.call("telemetry", "count", name, label, amount)


def set_log_field(name: str, value: str) -> None:
    host.call("telemetry", "set_log_field", name, value)
