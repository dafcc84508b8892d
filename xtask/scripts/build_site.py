#!/usr/bin/env python3
"""Builds the manual as a site with mdBook, and checks the links and anchors of every Markdown file.

The site has the layout of the repository, so that links need no translation. docs/README.md gives the navigation.
"""

import argparse
import os
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

HERE = Path(__file__).resolve().parent
INDEX = "docs/README.md"
IMAGES = (".png", ".svg", ".jpg")
# Build output, and the keys of the example.
SKIPPED = {".git", "target", "node_modules", "generated", "__pycache__"}
# The directory of the site that shows the source files which pages link to.
SOURCE = "source"
# A site is replaced only if it has this file.
MARKER = ".haptic-site"
LINK = re.compile(r"\[([^\]]*)\]\(([^()\s]+)\)")
PRIVATE_KEY = re.compile(r"^\s*-----BEGIN [A-Z ]*PRIVATE KEY-----", re.MULTILINE)
LANGUAGES = {".rs": "rust", ".yaml": "yaml", ".json": "json", ".toml": "toml", ".lua": "lua", ".sh": "sh"}


class Repository:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.files = sorted(self.walk())
        self.pages = {name: self.read(name) for name in self.files if name.endswith(".md")}

    def walk(self) -> Iterator[str]:
        for directory, children, names in os.walk(self.root):
            children[:] = set(children) - SKIPPED
            paths = (Path(directory, name) for name in names)
            yield from (path.relative_to(self.root).as_posix() for path in paths if path.is_file())

    def read(self, name: str) -> str:
        return (self.root / name).read_text(encoding="utf-8", errors="replace")

    def sources(self, path: str) -> list[str]:
        """Returns the source files that a link to this file or directory shows."""
        if path in self.pages or path.endswith(IMAGES) or path.split("/")[0] == "docs":
            return []
        return [name for name in self.files if name == path or name.startswith(f"{path}/")]

    def locate(self, page: str, url: str) -> str:
        """Returns the file and, if possible, the line of a link in the HTML of a page."""
        spellings = {url, re.sub(r"\.html(?=#|$)", ".md", url)}
        for number, line in enumerate(self.pages.get(page, "").splitlines(), start=1):
            if any(f"]({spelling})" in line for spelling in spellings):
                return f"{page}:{number}"
        return page


class Html(HTMLParser):
    """The anchors of a built page, the links in its content, and everything that it loads."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        self.loads: list[str] = []
        self.is_in_content = False
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = {name: value or "" for name, value in attrs}
        if "id" in values:
            self.anchors.add(values["id"])
        if tag == "main":
            self.is_in_content = True
        elif tag == "a" and self.is_in_content and "href" in values:
            self.links.append(values["href"])
        elif tag == "link" or "src" in values:
            self.loads.append(values.get("src") or values.get("href", ""))

    def handle_endtag(self, tag: str) -> None:
        if tag == "main":
            self.is_in_content = False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tools", type=Path, help="the directory with bin/mdbook and node_modules")
    parser.add_argument("out", type=Path, help="the directory of the site, which is replaced")
    parser.add_argument("--root", type=Path, default=HERE.parents[1], help="the repository")
    arguments = parser.parse_args()
    out, root = arguments.out.resolve(), arguments.root.resolve()
    if out.is_relative_to(root):
        sys.exit(f"error: {out} is in the repository: set SITE to a directory outside of it")
    if out.exists() and not (out / MARKER).exists() and (out.is_file() or any(out.iterdir())):
        sys.exit(f"error: {out} is not a site that this command built: set SITE to a new or empty directory")

    repository = Repository(root)
    with tempfile.TemporaryDirectory() as temporary:
        book = Path(temporary)
        problems = stage(repository, arguments.tools, book)
        problems += run_mdbook(arguments.tools, book)
        problems += check(repository, book / "book")
        if problems:
            sys.exit("\n".join([*dict.fromkeys(problems), "error: the site was not built: fix the problems above"]))
        shutil.rmtree(out, ignore_errors=True)
        shutil.copytree(book / "book", out)
    (out / MARKER).touch()
    print(f"built {len(repository.pages)} pages; open {out / 'index.html'}")


def resolve(page: str, url: str) -> str:
    """Returns the path in the repository that a relative link names."""
    path = unquote(urlsplit(url).path)
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page


def is_external(url: str) -> bool:
    return bool(urlsplit(url).scheme or urlsplit(url).netloc)


def stage(repository: Repository, tools: Path, book: Path) -> list[str]:
    """Writes the input of mdBook. Returns a problem for each page of the manual that the index lacks."""
    sources: dict[str, str] = {}

    def link_to_source(page: str, link: re.Match[str]) -> str:
        path = resolve(page, link[2])
        if is_external(link[2]) or not (files := repository.sources(path)):
            return link[0]
        name = f"{SOURCE}/{path}.md"
        sources[name] = source_page(repository, path, files)
        return f"[{link[1]}]({posixpath.relpath(name, posixpath.dirname(page) or '.')})"

    def with_source_links(page: str) -> str:
        return LINK.sub(lambda link: link_to_source(page, link), repository.pages[page])

    texts = {page: with_source_links(page) for page in repository.pages}
    summary, listed = navigation(repository)
    unlisted = [page for page in repository.pages if page not in listed]
    summary += "\n# Repository\n\n"
    for title, name, entries in [
        ("Other pages", f"{SOURCE}/other-pages.md", {page: page for page in unlisted}),
        ("Source files", f"{SOURCE}/README.md", {it: it[len(SOURCE) + 1 : -len(".md")] for it in sorted(sources)}),
    ]:
        texts[name] = f"# {title}\n\n" + "".join(f"- [`{label}`](../{it})\n" for it, label in entries.items())
        summary += f"- [{title}]({name})\n" + "".join(f"  - [{label}]({it})\n" for it, label in entries.items())

    contents = {name: text.encode() for name, text in (texts | sources | {"SUMMARY.md": summary}).items()}
    contents |= {name: (repository.root / name).read_bytes() for name in repository.files if name.endswith(IMAGES)}
    mermaid = tools / "node_modules/@mermaid-js/tiny"
    contents["mermaid.js"] = (mermaid / "dist/mermaid.tiny.js").read_bytes()
    contents["mermaid-LICENSE.txt"] = (mermaid / "LICENSE").read_bytes()
    for name, content in contents.items():
        (book / "src" / name).parent.mkdir(parents=True, exist_ok=True)
        (book / "src" / name).write_bytes(content)
    for name in ["book.toml", "site.css", "diagrams.js"]:
        shutil.copy(HERE / "site" / name, book)
    # The search covers only the manual. Test data would rank above the pages that it tests.
    with (book / "book.toml").open("a") as settings:
        settings.write("\n[output.html.search.chapter]\n")
        settings.writelines(f'"{path}" = {{ enable = false }}\n' for path in [SOURCE, INDEX, *unlisted])
    return [f"{page}: the index lacks this page: add a row to {INDEX}" for page in unlisted if page.startswith("docs/")]


def navigation(repository: Repository) -> tuple[str, set[str]]:
    """Returns mdBook's summary and the pages in it: the headings of the index, and the first column of its tables."""
    summary, listed = f"[Overview](README.md)\n[Contents]({INDEX})\n", {"README.md", INDEX}
    for line in repository.pages[INDEX].splitlines():
        if line.startswith("## "):
            summary += f"\n{line[1:]}\n\n"
        for title, url in LINK.findall(line.split("|")[1] if line.startswith("|") else ""):
            page = resolve(INDEX, url)
            if page in listed or page not in repository.pages:
                continue
            summary += f"- [{title}]({page})\n"
            listed.add(page)
            # The README of each built-in plugin appears below their overview.
            for child in repository.pages if page == "plugins/README.md" else []:
                if name := re.fullmatch(r"plugins/[^/]+/([^/]+)/README\.md", child):
                    summary += f"  - [{name[1]}]({child})\n"
                    listed.add(child)
    return summary, listed


def source_page(repository: Repository, path: str, files: list[str]) -> str:
    page = f"# `{path}`\n"
    for name in files:
        text = repository.read(name)
        page += "" if name == path else f"\n## `{posixpath.relpath(name, path)}`\n"
        if "\0" in text or PRIVATE_KEY.search(text):
            page += "\nThis file is binary or has a private key, so it is not shown.\n"
            continue
        fence = "`" * (1 + max(map(len, re.findall("`+", text + " ``"))))
        page += f"\n{fence}{LANGUAGES.get(Path(name).suffix, 'text')}\n{text.rstrip()}\n{fence}\n"
    return page


def run_mdbook(tools: Path, book: Path) -> list[str]:
    """Returns mdBook's warnings, such as for `<name>` outside of code, which a browser would not show."""
    command = [str(tools / "bin/mdbook"), "build", str(book)]
    environment = os.environ | {"MDBOOK_LOG": "warn", "NO_COLOR": "1"}
    result = subprocess.run(command, env=environment, stderr=subprocess.PIPE, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"{result.stderr}error: mdBook failed")
    return [line.strip() for line in result.stderr.splitlines() if line.strip()]


def check(repository: Repository, site: Path) -> list[str]:
    """Checks the built pages, so that a link counts as working only if it works in a browser."""
    built = {page: Html((site / page).with_suffix(".html").read_text(encoding="utf-8")) for page in repository.pages}
    problems = []
    for page, html in built.items():
        for url in [*html.loads, *html.links]:
            path, anchor = resolve(page, url), unquote(urlsplit(url).fragment)
            target = re.sub(r"\.html$", ".md", path)
            if is_external(url):
                if url not in html.loads or url.startswith("data:"):
                    continue
                problem = f"{url} is loaded from another host: add the file to docs/images"
            elif path.startswith(("/", "../")):
                problem = f"{url} is outside of the repository: write a relative path"
            elif (site / path).is_dir() or (path.split("/")[0] == "docs" and (repository.root / path).is_dir()):
                problem = f"{target} is a directory: link to one of its pages"
            elif not (site / path).is_file() and path != page:
                problem = f"{target} does not exist: correct the link"
            elif anchor and target in built and anchor not in built[target].anchors:
                problem = f"{target} has no heading for #{anchor}: correct the link"
            else:
                continue
            problems.append(f"{repository.locate(page, url)}: {problem}")
    return problems


if __name__ == "__main__":
    main()
