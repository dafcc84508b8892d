"""Tests the plugin locally on lines of the route list. `haptic render --routes` prints such lines."""

import unittest

from test_plugin import file, haptic_plugin, plugin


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
            '{"action":"forward","match":{"type":"prefix","path":"/.well-known/acme-challenge"}}',
            '{"action":"forward","match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}',
        )
        self.assertEqual(found, [(5, "*/.well-known/acme-challenge/|/admin")])
