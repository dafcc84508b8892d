"""Tests the plugin locally on lines of the route list. `haptic render --routes` prints such lines."""

import dataclasses
import importlib
import json
import unittest
from pathlib import Path

from support import file, haptic_plugin

haptic_routes = importlib.import_module("haptic_routes")
plugin = importlib.import_module("plugin")
EVERY_FIELD = Path(__file__).parent.parent / "cases/every-field/files/routes.v1.jsonl"


def errors(*lines: str) -> list[tuple[int, str]]:
    """Validates a route list, and returns the line and the first word of each error."""
    route_list = file("routes.v1.jsonl", "\n".join(lines).encode())
    report = plugin.Validator({}).validate(haptic_plugin.RenderedOutput(file("haproxy.cfg", b""), [route_list], 0))
    return [(error.position.line, error.message.split()[0]) for error in report.errors]


class Routes(unittest.TestCase):
    def test_only_a_public_route_without_an_exemption_is_reported(self) -> None:
        found = errors(
            '{"action":"forward","access":{"login":true,"methods":["future"]},"future":{}}',
            '{"action":"forward","access":{"networks":["10.0.0.0/8"]}}',
            '{"action":"forward","owner":{"labels":{"example.com/public":"true"},"future":1}}',
            '{"action":"forward","owner":{},"match":{"type":"prefix","path":"/.well-known/acme-challenge"}}',
            '{"action":"error","owner":{},"match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}',
            '{"action":"forward","owner":{},"rewrites":["path"],"match":{"type":"begin","path":"/.well-known/acme-challenge/"}}',
            '{"action":"forward","protocol":"tcp"}',
        )
        self.assertEqual(found, [(5, "*/.well-known/acme-challenge/|/admin"), (6, "*/.well-known/acme-challenge/")])

    def test_only_the_changed_routes_are_read(self) -> None:
        files = [file("routes.v1.changed", b'9 {"action":"forward","owner":{}}'), file("routes.v1.jsonl", b"")]
        report = plugin.Validator({}).validate(haptic_plugin.RenderedOutput(file("haproxy.cfg", b""), files, 0))
        self.assertEqual([error.position.line for error in report.errors], [9])

    def test_a_route_has_every_field_of_the_list(self) -> None:
        fields = json.loads(EVERY_FIELD.read_text())
        route = haptic_routes.Route(1, fields)
        for name, expected in fields.items():
            self.assertEqual(leaves(getattr(route, "class_name" if name == "class" else name)), leaves(expected), name)


def leaves(value):
    """Returns the plain values within a value, so that the spelling of names does not matter."""
    if dataclasses.is_dataclass(value):
        value = dataclasses.asdict(value)
    if isinstance(value, dict):
        value = list(value.values())
    return sorted(leaf for item in value for leaf in leaves(item)) if isinstance(value, list) else [repr(value)]
