"""Reads the view of haproxy.cfg. `haptic docs plugins/config-view` describes its fields."""

import json
from collections.abc import Iterator
from typing import Any

from haptic_plugin import PluginError, RenderedOutput, lines

# The path of the view among a request's files.
VIEW_PATH = "haproxy.v1.jsonl"


def sections(request: RenderedOutput) -> Iterator[dict[str, Any]]:
    """Yields the sections of haproxy.cfg."""
    view = next((file for file in request.files if file.path == VIEW_PATH), None)
    if view is None:
        raise PluginError("the request has no view; set `configView: v1` in plugin.yaml, and build again")

    for line in lines(view):
        yield json.loads(line.text)
