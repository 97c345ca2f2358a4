"""Copies the manual into the folder in the argument, in the form that mdBook reads.

The navigation is the list in docs/README.md. Each file or example that a page links to becomes a
page, too, so that such links work without a network. Links to the product's packages lead to the
repository, because those have thousands of files.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

INDEX = Path("docs/README.md")
ENTRY = re.compile(r"( *)(?:-|\d+\.) \[(.+?)\]\(([^)#]+\.md)\)")
CODE = r"```.*?```|`[^`\n]*`|^ {4,}[^-\d\s][^\n]*"  # an indented line is code, unless it is an item of a list
CODE_OR_LINK = re.compile(CODE + r"|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL | re.MULTILINE)
COPIED_FOLDERS = {"docs", "examples", "packaging"}
REPOSITORY = "https://github.com/waltz-log/waltz/tree/main"
PICTURES = {".png", ".jpg", ".svg"}


def resolve(page: Path, link: str) -> Path:
    target = Path(os.path.normpath(page.parent / link))
    if not target.exists() or ".." in target.parts or target.is_absolute():
        sys.exit(f"{page} links to {link}, which is not in the repository")
    return target


def navigation() -> tuple[list[str], list[Path]]:
    """Returns the lines of mdBook's SUMMARY.md, and their pages. The first is the front page."""
    lines = ["[Waltz](README.md)", f"[Contents]({INDEX})"]
    pages = [Path("README.md"), INDEX]

    for line in INDEX.read_text("utf-8").splitlines():
        if line.startswith("## "):
            lines.append(f"\n{line[1:]}\n")
        elif entry := ENTRY.match(line):
            indent, title, link = entry.groups()
            page = resolve(INDEX, link)
            if page not in pages:
                lines.append(f"{indent}- [{title}]({page})")
                pages.append(page)

    for page in Path("docs").rglob("*.md"):
        if page not in pages:
            sys.exit(f"{INDEX} lacks {page}: add a list item that begins with a link to it")
    return lines, pages


def place(path: Path) -> Path:
    """Returns where a file or folder of the repository is in the book."""
    if path.suffix == ".md" or path.suffix in PICTURES:
        return path
    return Path("source", f"{path}.md")


class Book:
    def __init__(self, folder: Path, pages: list[Path]) -> None:
        self.folder = folder
        self.paths = list(pages)  # grows with each link to something new

    def link(self, page: Path, target: Path) -> str:
        if (target / "README.md").exists():
            target /= "README.md"
        if target.is_dir() and target.parts[0] not in COPIED_FOLDERS:
            return f"{REPOSITORY}/{target}"

        if target not in self.paths:
            self.paths.append(target)
        return os.path.relpath(place(target), place(page).parent)

    def markdown(self, path: Path) -> str:
        def relink(found: re.Match[str]) -> str:
            if not found["path"]:
                return found[0]
            address = self.link(path, resolve(path, found["path"]))
            return f"]({address}{found['anchor'] or ''})"

        if path.is_dir():
            tracked = subprocess.check_output(["git", "ls-files", path], text=True).splitlines()
            files = [Path(file) for file in tracked if "/testdata/" not in file]
            items = [f"- [`{file.relative_to(path)}`]({self.link(path, file)})\n" for file in files]
            return f"# `{path}`\n\n" + "".join(items)

        text = path.read_text("utf-8")
        if path.suffix == ".md":
            return CODE_OR_LINK.sub(relink, text)
        return f"# `{path}`\n\n``````{path.suffix[1:]}\n{text.rstrip()}\n``````\n"

    def write(self) -> None:
        for path in self.paths:
            to = self.folder / place(path)
            to.parent.mkdir(parents=True, exist_ok=True)
            if path.suffix in PICTURES:
                shutil.copy(path, to)
            else:
                to.write_text(self.markdown(path), "utf-8")


def main() -> None:
    summary, pages = navigation()
    book = Book(Path(sys.argv[1]), pages)
    book.write()

    # mdBook renders only what is in the navigation.
    linked = sorted(path for path in book.paths if path not in pages and path.suffix not in PICTURES)
    items = [f"  - [{path}]({place(path)})" for path in linked]
    summary += ["\n---\n", "- [Linked files](files.md)", *items]
    (book.folder / "files.md").write_text("\n".join(["# Linked files\n", *items]), "utf-8")
    (book.folder / "SUMMARY.md").write_text("\n".join(summary), "utf-8")


if __name__ == "__main__":
    main()
