"""Connects plugin.py to the plugin contract. You do not need to edit this file."""

import json
from collections.abc import Callable
from typing import Any

import haptic_plugin
import haptic_request
import plugin
from componentize_py_types import Err
from wit_world import exports
from wit_world.exports import request_handler as contract
from wit_world.exports import response_handler
from wit_world.imports import data, exchange, http, secrets, state, telemetry, types

_INTERFACES = {"state": state, "data": data, "exchange": exchange, "telemetry": telemetry}

_handler: Any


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

    def call(self, interface: str, function: str, *arguments: object) -> Any:
        try:
            return getattr(_INTERFACES[interface], function)(*arguments)
        except Err as error:
            raise haptic_plugin.PluginError(error.value)


haptic_request.host = _Host()


class RequestHandler(exports.RequestHandler):  # type: ignore[misc]  # The build generates the base class.
    def configure(self, config: str, settings: str) -> None:
        global _handler
        try:
            _handler = plugin.Handler(json.loads(config), json.loads(settings))
        except haptic_plugin.ConfigError as error:
            raise Err(str(error))
        except Exception as error:  # noqa: BLE001 - haptic reports it
            raise Err(f"unhandled exception at {haptic_plugin.place(error)}")

    def handle(self, request: contract.Request) -> contract.Decision:
        claims = None if request.claims is None else json.loads(request.claims)
        return _decide(lambda: _handler.handle(haptic_request.Request(**vars(request) | {"claims": claims})))


class ResponseHandler(exports.ResponseHandler):  # type: ignore[misc]  # The build generates the base class.
    def is_enabled(self) -> bool:
        return getattr(_handler, "handle_response", None) is not None

    def handle_response(self, response: response_handler.ResponseHead) -> contract.Decision:
        fields = vars(response).copy()
        status, headers, context = (fields.pop(name) for name in ("status", "headers", "context"))
        request = haptic_request.Request(**fields, headers=(), body=b"", body_complete=False, claims=None)
        return _decide(lambda: _handler.handle_response(haptic_request.ResponseHead(status, headers, context, request)))


def _decide(call: Callable[[], haptic_request.Continue | haptic_request.Response]) -> contract.Decision:
    try:
        return _decision(call())
    except haptic_plugin.PluginError as error:
        raise Err(types.PluginError(str(error)))
    except Exception as error:  # noqa: BLE001 - haptic reports it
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
