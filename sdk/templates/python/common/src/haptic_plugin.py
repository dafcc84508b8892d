"""Helpers for writing a haptic plugin: files, lines, positions, reports and configs.

This module does not depend on WebAssembly, so a plugin can be tested locally on in-memory files. See tests/.
"""

import json
import re
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any, Iterator, Protocol

# The number of bytes that `lines` reads at a time.
CHUNK_BYTES = 64 << 10

# The maximum nesting depth of a filter argument. Parsing deeper JSON would overflow the stack.
MAX_DEPTH = 100
_JSON_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[\[{]|[\]}]', re.DOTALL)


class ConfigError(Exception):
    """The config is invalid, so haptic does not load the plugin. Name the field and the expected value."""


class PluginError(Exception):
    """The plugin itself failed. Report problems with the input as findings instead."""


class Refused(Exception):
    """A filter's value or arguments are invalid. Only the output being rendered with them is skipped."""


class Failed(Exception):
    """A filter failed, regardless of its arguments. The whole render fails."""


class Handle(Protocol):
    """The contract's handle to a file in the host. A fake needs these four methods."""

    def path(self) -> str: ...

    def size(self) -> int: ...

    def read_all(self) -> bytes: ...

    def read(self, offset: int, length: int) -> bytes: ...


@dataclass(frozen=True)
class Position:
    """A position in a file. The line and byte column are 1-based, or 0 if unknown."""

    path: str
    line: int = 0
    column: int = 0


@dataclass(frozen=True)
class Finding:
    """An error or warning about a file."""

    position: Position
    message: str


@dataclass
class Report:
    """A validator's findings. The verdict is derived from them."""

    warnings: list[Finding] = field(default_factory=list)
    errors: list[Finding] = field(default_factory=list)

    def error(self, position: Position, message: str) -> None:
        """Adds an error, which blocks publication. Describe the problem and how to fix it."""
        self.errors.append(Finding(position, message))

    def warn(self, position: Position, message: str) -> None:
        """Adds a warning, which does not block publication."""
        self.warnings.append(Finding(position, message))

    @property
    def verdict(self) -> str:
        """`valid`, `warning` or `error`."""
        return "error" if self.errors else "warning" if self.warnings else "valid"


class File:
    """A rendered file. Its content stays in the host until it is read, so read only the range you need."""

    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self.path = handle.path()

    @property
    def size(self) -> int:
        """The size in bytes. This does not read the content."""
        return self._handle.size()

    def read_all(self) -> bytes:
        """Reads the whole content, which may not be valid UTF-8."""
        return self._handle.read_all()

    def read(self, offset: int, length: int) -> bytes:
        """Reads up to `length` bytes from `offset`. Returns fewer bytes, or none, at the end of the file."""
        return self._handle.read(offset, length)

    def whole(self) -> Position:
        """Returns a position that refers to the whole file."""
        return Position(self.path)

    def position(self, content: bytes, offset: int) -> Position:
        """Returns the position of the byte at `offset` in `content`, which must be this file's content."""
        before = content[: max(offset, 0)]
        return Position(self.path, before.count(b"\n") + 1, len(before) - (before.rfind(b"\n") + 1) + 1)


@dataclass(frozen=True)
class Line:
    """One line of a file. `text` excludes the LF but includes a preceding CR."""

    file: File
    number: int
    text: bytes

    def at(self, index: int) -> Position:
        """Returns the position of the byte at `index` in this line. Lines and byte columns are 1-based."""
        return Position(self.file.path, self.number, index + 1)


def lines(file: File) -> Iterator[Line]:
    """Yields the lines of a file, buffering one chunk and the current line. A final LF does not start a line."""
    number, offset = 0, 0
    # The current line so far, with one part per chunk.
    pending: list[bytes] = []
    while chunk := file.read(offset, CHUNK_BYTES):
        offset += len(chunk)
        first, *others = chunk.split(b"\n")
        pending.append(first)
        for text in others:
            number += 1
            yield Line(file, number, b"".join(pending))
            pending = [text]
    if rest := b"".join(pending):
        yield Line(file, number + 1, rest)


@dataclass(frozen=True)
class AuxiliaryFile:
    """A request to an auxiliary-file validator."""

    file: File
    # All files that the `dataFiles` globs match, sorted by path.
    data_files: list[File]
    # The current time in seconds since the Unix epoch. Plugins have no other clock.
    now: int


@dataclass(frozen=True)
class RenderedOutput:
    """A request to a rendered-output validator."""

    # `haproxy.cfg`, byte for byte as HAProxy would load it.
    config: File
    # Every other rendered file, sorted by path.
    files: list[File]
    # The current time in seconds since the Unix epoch. Plugins have no other clock.
    now: int


def options(config: Any, **defaults: Any) -> SimpleNamespace:
    """Merges `config` over `defaults`. Rejects unknown fields, and values whose type differs from the default's."""
    if not isinstance(config, dict):
        raise ConfigError(f"the config must be an object, not {json.dumps(config)}")
    for name, value in config.items():
        if name not in defaults:
            known = [f"`{known}`" for known in defaults]
            expected = f"one of {', '.join(known)}" if len(known) > 1 else known[0] if known else "no fields"
            raise ConfigError(f"unknown field `{name}`, expected {expected}")
        if type(value) is not type(defaults[name]):
            raise ConfigError(f"`{name}` must have the same type as {json.dumps(defaults[name])}, got {json.dumps(value)}")
    return SimpleNamespace(**(defaults | config))


def read_json(text: str) -> Any:
    """Parses a filter argument. Raises `Refused` for deep nesting, which would otherwise trap."""
    if text.count("[") + text.count("{") > MAX_DEPTH:
        depth = 0
        for token in _JSON_TOKEN.finditer(text):
            depth += {"[": 1, "{": 1, "]": -1, "}": -1}.get(token.group(), 0)
            if depth > MAX_DEPTH:
                raise Refused(f"an argument is nested more than {MAX_DEPTH} levels deep")
    return json.loads(text)


def bind(parameters: list[str], positional: list[Any], named: dict[str, Any]) -> dict[str, Any]:
    """Matches filter arguments to parameters by position or name. Omitted arguments are not in the result."""
    if len(positional) > len(parameters):
        raise Refused(f"expected at most {len(parameters)} arguments, got {len(positional)}")
    bound = dict(zip(parameters, positional))
    for name, value in named.items():
        if name not in parameters:
            known = ", ".join(f"`{known}`" for known in parameters) or "none"
            raise Refused(f"unknown argument `{name}`; valid arguments: {known}")
        if name in bound:
            raise Refused(f"duplicate argument `{name}`")
        bound[name] = value
    return bound


def place(error: Exception) -> str:
    """Formats an unexpected exception with the file and line where it was raised."""
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        # The caller of an unavailable function is more useful than its replacement.
        if "/haptic_runtime/" in trace.tb_next.tb_frame.f_code.co_filename:
            break
        trace = trace.tb_next
    where = f"{trace.tb_frame.f_code.co_filename.rsplit('/', 1)[-1]}:{trace.tb_lineno}" if trace else "an unknown location"
    return f"{where}: {type(error).__name__}: {error}"
