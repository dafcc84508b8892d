"""Builds small repositories with build_site.py and the real mdBook. `make test-site` runs this."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).with_name("build_site.py")
FILES = {
    "README.md": "# Project\n\n[Guide](docs/guide.md#http3-in-a_b)\n",
    "docs/README.md": "# Manual\n\n## Tasks\n\n| Page | Topic |\n|---|---|\n| [The guide](guide.md) | All |\n",
    "docs/guide.md": "# Guide\n\n## HTTP/3 in `a_b`\n\n[Values](../chart/README.md), [code](../src/), `[no](link.md)`\n",
    "chart/README.md": "# Values\n\n[Elsewhere](https://example.com/page)\n",
    "src/main.rs": "// ``` <script>\n",
    "src/key.pem": "-----BEGIN PRIVATE KEY-----\nhunter2\n",
}


class SiteTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root, self.site = Path(directory.name, "repository"), Path(directory.name, "site")

    def build(self, additions: dict[str, str]) -> subprocess.CompletedProcess[str]:
        for name in FILES | additions:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(FILES.get(name, "") + additions.get(name, ""))
        command = [str(SCRIPT), os.environ["SITE_TOOLS"], str(self.site), "--root", str(self.root)]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def test_the_site_has_the_linked_pages_and_sources_but_no_key(self) -> None:
        result = self.build({})
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("The guide", (self.site / "toc.html").read_text())
        self.assertIn('href="../source/src.html"', (self.site / "docs/guide.html").read_text())
        self.assertTrue((self.site / "chart/README.html").exists())
        sources = (self.site / "source/src.html").read_text()
        self.assertIn("``` &lt;script&gt;", sources)
        self.assertNotIn("hunter2", sources)

    def test_each_problem_fails_the_build_and_names_its_file(self) -> None:
        result = self.build(
            {
                "README.md": "[a](docs/guide.md#gone)\n[b](#gone)\n",
                "chart/README.md": "[c](gone.rs)\n![d](gone.png)\n![e](https://example.com/e.png)\n[f](../../f.md)\n",
                "docs/guide.md": "[g](gone.md)\n[h](../docs)\n\nAn <unquoted> word\n",
                "docs/unlisted.md": "# Unlisted\n",
            }
        )
        self.assertEqual(result.returncode, 1)
        self.assertFalse(self.site.exists())
        for expected in [
            "README.md:4: docs/guide.md has no heading for #gone",
            "README.md:5: README.md has no heading for #gone",
            "chart/README.md:4: chart/gone.rs does not exist",
            "chart/README.md:5: chart/gone.png does not exist",
            "chart/README.md:6: https://example.com/e.png is loaded from another host",
            "chart/README.md:7: ../../f.html is outside of the repository",
            "docs/guide.md:6: docs/gone.md does not exist",
            "docs/guide.md:7: docs is a directory",
            "docs/unlisted.md: the index lacks this page",
            "`<unquoted>`",
        ]:
            self.assertIn(expected, result.stderr)

    def test_a_directory_with_other_files_is_not_replaced(self) -> None:
        self.site.mkdir()
        (self.site / "mine.txt").touch()
        self.assertEqual(self.build({}).returncode, 1)
        self.assertEqual(os.listdir(self.site), ["mine.txt"])


if __name__ == "__main__":
    unittest.main()
