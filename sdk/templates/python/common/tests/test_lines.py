"""Tests the helpers for lines and positions. Add your own unit tests next to this file."""

import unittest

from support import file, haptic_plugin


class Lines(unittest.TestCase):
    def split(self, content: bytes) -> list[tuple[int, bytes]]:
        return [(line.number, line.text) for line in haptic_plugin.lines(file("f", content))]

    def test_last_line_needs_no_line_feed(self) -> None:
        self.assertEqual(self.split(b""), [])
        self.assertEqual(self.split(b"\n"), [(1, b"")])
        self.assertEqual(self.split(b"a\r\n\nb"), [(1, b"a\r"), (2, b""), (3, b"b")])

    def test_reads_line_longer_than_a_chunk(self) -> None:
        long = b"x" * 200_000
        self.assertEqual(self.split(long + b"\n" + long), [(1, long), (2, long)])

    def test_handles_line_feed_at_chunk_boundary(self) -> None:
        for length in [65_535, 65_536, 131_071, 131_072]:
            long = b"x" * length
            self.assertEqual(self.split(long + b"\n"), [(1, long)])
            self.assertEqual(self.split(long + b"\n\ny"), [(1, long), (2, b""), (3, b"y")])

    def test_reads_line_of_maximum_file_size(self) -> None:
        long = b"x" * ((32 << 20) - 2)
        self.assertEqual([len(text) for _, text in self.split(long + b"\ny")], [len(long), 1])

    def test_converts_offset_to_line_and_column(self) -> None:
        place = file("f", b"").position
        self.assertEqual(place(b"ab\ncd\n", 2), haptic_plugin.Position("f", 1, 3))
        self.assertEqual(place(b"ab\ncd\n", 3), haptic_plugin.Position("f", 2, 1))
        self.assertEqual(place(b"ab\ncd\n", 600), haptic_plugin.Position("f", 3, 1))


if __name__ == "__main__":
    unittest.main()
