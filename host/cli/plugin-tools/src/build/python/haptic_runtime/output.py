"""Sends standard output, standard error and `logging` to the plugin's log."""

import importlib
import io
import logging
import os
import sys
import types

from wit_world import imports

from haptic_runtime import phase

# The host truncates a message to fewer bytes, and would count the rest against the plugin's output limit.
MAX_CHARACTERS = 2048

# The name has a prefix if the world imports several versions.
_names = [name for name in os.listdir(imports.__path__[0]) if "logging" in name]
_host = importlib.import_module(f"wit_world.imports.{_names[0].removesuffix('.py')}") if _names else None
_build_output = sys.stderr


class _Lines(io.RawIOBase):
    """Logs each line that is written to it."""

    pending = b""

    def writable(self):
        return True

    def write(self, data):
        *lines, rest = (self.pending + bytes(data)).split(b"\n")
        self.pending = rest[:MAX_CHARACTERS]
        for line in filter(None, lines):
            _log("INFO", line.decode(errors="replace"))
        return len(data)


_lines = (_Lines(), _Lines())
_streams = [io.TextIOWrapper(lines, "utf-8", "backslashreplace", write_through=True) for lines in _lines]


def install():
    sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__ = _streams
    emit = logging.StreamHandler.emit

    # Replacing this method, instead of adding a handler, keeps `logging.basicConfig` working.
    def emit_with_level(self, record):
        if self.stream not in _streams:
            emit(self, record)
            return
        try:
            _log(_level(record.levelno), self.format(record))
        except Exception:  # noqa: BLE001 - the contract of `emit`
            self.handleError(record)

    logging.StreamHandler.emit = emit_with_level
    logging.root.setLevel(logging.INFO)
    logging.lastResort.setLevel(logging.NOTSET)
    # A record has a timestamp, also in a plugin without a clock.
    logging.time = types.SimpleNamespace(**vars(logging.time) | {"time": lambda: 0.0, "time_ns": lambda: 0})


def flush():
    """Logs the output that does not end with a line feed."""
    for lines in _lines:
        if lines.pending:
            lines.write(b"\n")


def _level(number):
    if number >= logging.ERROR:
        return "ERROR"
    if number >= logging.WARNING:
        return "WARN"
    return "INFO" if number >= logging.INFO else "DEBUG"


def _log(level, message):
    message = message[:MAX_CHARACTERS].encode(errors="backslashreplace").decode()
    if phase.is_building:
        print(message, file=_build_output)
    elif _host:
        _host.log(_host.Level[level], message)
