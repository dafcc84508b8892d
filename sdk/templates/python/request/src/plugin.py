"""Rejects requests from outdated clients."""

import re

from haptic_plugin import ConfigError, options
from haptic_request import Continue, Request, Response, Set

VERSION = re.compile("[0-9]{1,9}")


class Handler:
    """The request handler of one policy, created from the operator's `config` and the policy's `settings`."""

    def __init__(self, config: dict[str, object], settings: dict[str, object]) -> None:
        # The header with the client's version.
        self.header = options(config, header="x-client-version").header.lower()
        # The oldest version that may continue.
        self.min_version = options(settings, minVersion=1).minVersion
        if self.min_version < 0:
            raise ConfigError("`minVersion` must not be negative")

    def handle(self, request: Request) -> Continue | Response:
        """Decides on one request."""
        version = request.header(self.header) or ""
        if not VERSION.fullmatch(version) or int(version) < self.min_version:
            message = f"{self.header} must be at least {self.min_version}\n"
            return Response(400, [("content-type", b"text/plain")], message.encode())
        return Continue(
            request=[Set("x-verified-version", b"%d" % int(version))],
            response=[Set("x-min-version", b"%d" % self.min_version)],
        )
