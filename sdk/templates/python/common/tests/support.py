"""Helpers for unit tests. Importing this module makes the modules in src/ importable."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "src"))

import haptic_plugin


class MemoryFile:
    """An in-memory fake of the contract's file handle."""

    def __init__(self, path: str, content: bytes) -> None:
        self._path, self._content = path, content

    def path(self) -> str:
        return self._path

    def size(self) -> int:
        return len(self._content)

    def read_all(self) -> bytes:
        return self._content

    def read(self, offset: int, length: int) -> bytes:
        return self._content[offset : offset + length]


def file(path: str, content: bytes) -> haptic_plugin.File:
    return haptic_plugin.File(MemoryFile(path, content))
