"""Requests, decisions, Secrets and HTTP calls of a request handler.

This module does not depend on WebAssembly, so a plugin can be tested natively. See tests/.
"""

from __future__ import annotations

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
    # The start of the body. It is empty unless `request.bodyBytes` is set.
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
    """The source of Secrets and HTTP responses: haptic, or a test's fake."""

    def secret(self, name: str) -> bytes | None: ...

    def send(self, method: str, url: str, headers: Headers, body: bytes) -> Response: ...


# Set by component.py, or by a test.
host = cast(Host, None)


def secret(name: str) -> bytes | None:
    """Returns the value `NAME/KEY` of a granted Secret, or None. It works only in `handle`."""
    return host.secret(name)


def send(method: str, url: str, headers: Headers = (), body: bytes = b"") -> Response:
    """Requests a granted URL. Raises `PluginError` if there is no response. It works only in `handle`."""
    return host.send(method, url, headers, body)
