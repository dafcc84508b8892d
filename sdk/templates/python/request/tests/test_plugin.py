"""Tests the plugin locally against the cases in cases/. Add your own tests here."""

import json
import re
import sys
import unittest
from pathlib import Path

PROJECT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(PROJECT / "src"))

import haptic_plugin  # noqa: E402
import haptic_request  # noqa: E402
import plugin  # noqa: E402


class CaseHost:
    """The grants of a case. Its state never expires, and only `haptic plugin test` enforces limits."""

    def __init__(self, case: dict) -> None:
        self.secrets, self.calls = case.get("secrets", {}), case.get("http", [])
        self.state, self.effects = {}, set()

    def secret(self, name: str) -> bytes | None:
        return self.secrets[name].encode() if name in self.secrets else None

    def send(self, method: str, url: str, headers: haptic_request.Headers, body: bytes) -> haptic_request.Response:
        for call in self.calls:
            if (call.get("method", "GET"), call["url"]) == (method, url):
                if "error" in call:
                    raise haptic_plugin.PluginError(call["error"])
                response = call["response"]
                return haptic_request.Response(response["status"], fields(response), response.get("body", "").encode())
        raise AssertionError(f"the case has no response for `{method} {url}`")

    def call(self, interface: str, function: str, *arguments):
        match interface, function, arguments:
            case "state", "get", [key]:
                return self.state.get(key)
            case "state", "set", [key, value, _]:
                self.state[key] = value
            case "state", "increment", [key, amount, _]:
                if not re.fullmatch(b"-?[0-9]+", self.state.get(key, b"0")):
                    raise haptic_plugin.PluginError("the value is not a counter, or the counter would overflow")
                self.state[key] = b"%d" % (int(self.state.get(key, 0)) + amount)
                return int(self.state[key])
            case "state", "remove", [key]:
                self.state.pop(key, None)
            case "data", "size", [name]:
                return (PROJECT / "data" / name).stat().st_size
            case "data", "read", [name, offset, length]:
                return (PROJECT / "data" / name).read_bytes()[offset : offset + length]
            case "exchange", _, [value]:
                text = value.decode(errors="replace") if isinstance(value, bytes) else value
                self.effects.add(f"{function.removeprefix('set_')}: {text}")
            case "telemetry", "count", [name, label, amount]:
                self.effects.add(f"count: {name}({label}) +{amount}")
            case "telemetry", _, [name, value]:
                self.effects.add(f"log: {name}={value}")
        return None


def fields(message: dict) -> list[tuple[str, bytes]]:
    pairs = (line.split(":", 1) for line in message.get("headers", []))
    return [(name.lower(), value.removeprefix(" ").encode()) for name, value in pairs]


def request(text: dict) -> haptic_request.Request:
    """Builds a request from its form in a case."""
    scheme, authority, target = re.split("://([^/?]*)", text["url"], maxsplit=1)
    return haptic_request.Request(
        method=text.get("method", "GET"),
        scheme=scheme,
        authority=authority,
        target="/" + target.removeprefix("/"),
        headers=[("host", authority.encode()), *fields(text)],
        client=text.get("client", "192.0.2.1"),
        route=text.get("route", "test"),
        body=text.get("body", "").encode(),
        body_complete=text.get("bodyComplete", True),
        claims=text.get("claims"),
    )


def decide(handler: plugin.Handler, text: dict) -> dict:
    """Returns the decision in the form of a case's `expect`."""

    def line(name: str, value: bytes) -> str:
        return f"{name.lower()}: {value.decode(errors='replace')}"

    def edit(edit: haptic_request.Set | haptic_request.Add | haptic_request.Remove) -> dict:
        if isinstance(edit, haptic_request.Remove):
            return {"remove": edit.name.lower()}
        return {type(edit).__name__.lower(): line(edit.name, edit.value)}

    def without_empty(**parts: object) -> dict:
        return {name: part for name, part in parts.items() if part}

    try:
        if head := text.get("response"):
            response = haptic_request.ResponseHead(head["status"], fields(head), head.get("context", "").encode(), request(text))
            decision = handler.handle_response(response)
        else:
            decision = handler.handle(request(text))
    except haptic_plugin.PluginError as error:
        haptic_request.host.effects.clear()
        return {"failed": str(error)}
    if isinstance(decision, haptic_request.Response):
        headers, body = [line(*field) for field in decision.headers], decision.body.decode(errors="replace")
        return {"respond": without_empty(status=decision.status, headers=headers, body=body)}
    return {"continue": without_empty(request=[*map(edit, decision.request)], response=[*map(edit, decision.response)])}


class Cases(unittest.TestCase):
    maxDiff = None

    def test_cases(self) -> None:
        paths = sorted((PROJECT / "cases").glob("*/case.json"))
        self.assertTrue(paths, "no cases found")
        for path in paths:
            case = json.loads(path.read_text())
            with self.subTest(case["description"]):
                self.check(case)

    def check(self, case: dict) -> None:
        haptic_request.host = CaseHost({})
        try:
            handler = plugin.Handler(case.get("config", {}), case.get("settings", {}))
        except haptic_plugin.ConfigError as error:
            self.assertEqual({"config_refused": str(error)}, case.get("expect"))
            return
        self.assertNotIn("expect", case, "the plugin accepted its config and settings")
        haptic_request.host = CaseHost(case)
        for text in case.get("requests", []):
            self.assertEqual(decide(handler, text), text["expect"])
            self.assertEqual(haptic_request.host.effects, set(text.get("effects", [])))
            haptic_request.host.effects.clear()


if __name__ == "__main__":
    unittest.main()
