"""Connects plugin.py to the plugin contract. You do not need to edit this file."""

from __future__ import annotations

import json

import haptic_plugin
import haptic_request
import plugin
from componentize_py_types import Err
from wit_world import exports
from wit_world.exports import request_handler as contract
from wit_world.imports import http, secrets, types

_handler: plugin.Handler


class _Host:
    def secret(self, name: str) -> bytes | None:
        value: bytes | None = secrets.get(name)
        return value

    def send(self, method: str, url: str, headers: haptic_request.Headers, body: bytes) -> haptic_request.Response:
        try:
            response = http.send(method, url, _headers(headers), _bytes(body))
        except Err as error:
            raise haptic_plugin.PluginError(error.value)
        return haptic_request.Response(response.status, response.headers, response.body)


haptic_request.host = _Host()


class RequestHandler(exports.RequestHandler):  # type: ignore[misc]  # The build generates the base class.
    def configure(self, config: str, settings: str) -> None:
        global _handler
        try:
            _handler = plugin.Handler(json.loads(config), json.loads(settings))
        except haptic_plugin.ConfigError as error:
            raise Err(str(error))
        except Exception as error:
            raise Err(f"unhandled exception at {haptic_plugin.place(error)}")

    def handle(self, request: contract.Request) -> contract.Decision:
        try:
            claims = None if request.claims is None else json.loads(request.claims)
            return _decision(_handler.handle(haptic_request.Request(**vars(request) | {"claims": claims})))
        except haptic_plugin.PluginError as error:
            raise Err(types.PluginError(str(error)))
        except Exception as error:
            raise Err(types.PluginError(f"unhandled exception at {haptic_plugin.place(error)}"))


def _decision(decision: haptic_request.Continue | haptic_request.Response) -> contract.Decision:
    if isinstance(decision, haptic_request.Response):
        response = http.Response(decision.status, _headers(decision.headers), _bytes(decision.body))
        return contract.Decision_Respond(response)
    edits = contract.Edits([_edit(edit) for edit in decision.request], [_edit(edit) for edit in decision.response])
    return contract.Decision_Continue(edits)


def _edit(edit: haptic_request.Set | haptic_request.Add | haptic_request.Remove) -> contract.HeaderEdit:
    if isinstance(edit, haptic_request.Remove):
        return contract.HeaderEdit_Remove(edit.name)
    kind = contract.HeaderEdit_Set if isinstance(edit, haptic_request.Set) else contract.HeaderEdit_Add
    return kind((edit.name, _bytes(edit.value)))


def _headers(headers: haptic_request.Headers) -> list[tuple[str, bytes]]:
    return [(name, _bytes(value)) for name, value in headers]


def _bytes(value: bytes | str) -> bytes:
    """Encodes text, which would otherwise trap in the bindings."""
    return value.encode() if isinstance(value, str) else bytes(memoryview(value))
