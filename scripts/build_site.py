#!/usr/bin/env python3
"""build_site.py DIRECTORY builds the manual as a site, and replaces DIRECTORY/site with it. Needs mdbook (scripts/tools.sh).

The pages are written for GitHub and lie all over the repository, but mdBook needs one directory and a SUMMARY.md. So this script
copies the pages that docs/README.md lists, and derives the summary from that index. A link to any other file leads to the repository
at the URL in the environment variable SOURCE, or without it to this clone.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
INDEX = DOCS / "README.md"
RUNBOOKS = DOCS / "runbooks/README.md"
ENTRY = re.compile(r"( *)(?:\*|\d\.) \[(.+?)\]\((.+?\.md)\)")
# Code comes first, so that something like `calls[0](x)` is not taken for a link.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]*`|\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL)


def read_index() -> tuple[str, set[Path]]:
    """Returns the text of SUMMARY.md, and the pages in it."""
    lines: list[str] = []
    pages: set[Path] = set()

    def add(bullet: str, title: str, page: Path) -> None:
        lines.append(f"{bullet}[{title}]({page.relative_to(ROOT)})")
        pages.add(page)

    add("", "Introduction", ROOT / "README.md")
    add("", "Contents", INDEX)
    index = INDEX.read_text(encoding="utf-8").splitlines()
    listed = {DOCS / entry[3] for entry in map(ENTRY.match, index) if entry}
    for line in index:
        if line.startswith("## "):
            lines.append(f"\n{line[1:]}\n")
        elif entry := ENTRY.match(line):
            indent, title, path = entry.groups()
            add(f"{indent}- ", title, (DOCS / path).resolve())
            if DOCS / path == RUNBOOKS:
                for runbook in sorted(set(RUNBOOKS.parent.glob("Bellwether*.md")) - listed):
                    add(f"{indent}  - ", runbook.stem.removeprefix("Bellwether"), runbook)
    return "\n".join(lines) + "\n", pages


def with_links_for_site(page: Path, files_of_site: set[Path]) -> str:
    source = os.environ.get("SOURCE")
    repository = f"{source}/blob/HEAD" if source else ROOT.as_uri()

    def rewrite(found: re.Match[str]) -> str:
        if not found["path"] or (target := (page.parent / found["path"]).resolve()) in files_of_site:
            return found[0]
        return f"]({repository}/{target.relative_to(ROOT)}{found['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, page.read_text(encoding="utf-8"))


def build(site: Path) -> None:
    summary, pages = read_index()
    if unlisted := sorted(str(page.relative_to(ROOT)) for page in set(DOCS.rglob("*.md")) - pages):
        sys.exit(f"The site would lack {', '.join(unlisted)}: add each page to the lists in docs/README.md")
    files = pages | set(DOCS.glob("*.svg"))
    with tempfile.TemporaryDirectory() as book:
        for file in files:
            copy = Path(book, "src", file.relative_to(ROOT))
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(with_links_for_site(file, files).encode() if file in pages else file.read_bytes())
        Path(book, "src/SUMMARY.md").write_text(summary, encoding="utf-8")
        for settings in DOCS.glob("book.*"):
            shutil.copy(settings, book)
        command = ["mdbook", "build", book, "--dest-dir", str(site)]
        built = subprocess.run(command, env={**os.environ, "MDBOOK_LOG": "warn"}, stderr=subprocess.PIPE, text=True, check=False)
    # mdBook only warns of text that it drops, such as a <name> outside of code.
    if built.returncode or built.stderr:
        sys.exit(built.stderr or built.returncode)
    print(site / "index.html")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build(Path(sys.argv[1], "site").resolve())
