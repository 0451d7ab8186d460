"""Gives MkDocs the manual where it lies in the repository, and every file that the manual links to.

A page is known by its path in the repository, so MkDocs resolves and checks the links as they are
written for GitHub. The functions named on_* are MkDocs's events.
"""
import os
import re
from collections import Counter
from pathlib import Path
from typing import Any, Iterator

from mkdocs.exceptions import PluginError  # type: ignore[import-not-found]
from mkdocs.structure.files import File, InclusionLevel  # type: ignore[import-not-found]

TOP = Path(__file__).resolve().parents[2]
GENERATED = {f"docs/reference/{client}.md" for client in ("python", "node", "go", "cpp")}
# As HTML, which MkDocs does not check, because `make docs` adds that folder afterwards.
JAVADOC = '<a href="../../javadoc/index.html">Javadoc</a>'
# In a client's reference, a line that sends a reader of the Markdown to the site.
TO_THE_SITE = re.compile(r"^.*`make docs`.*\n", re.M)
LONG_CELL = 20  # characters
LINK = re.compile(r"\]\(([^)#:\s]+)[)#]")
ERRORS = "docs/reference/errors.md"
ERROR_ROW = re.compile(r"<tr>(\s*<td[^>]*>((ZF\d{3}).*?)</td>(.*?)</tr>)", re.S)
PICTURES = (".svg", ".png")
LONGEST_HIGHLIGHTED = 100_000  # characters; fence.sql would take seconds to build and to show
# A page's weight in the search, by the first pattern that fits. The search prefers rare words:
# unweighted, it would rank fence_assert_shard above fence_assert.
WEIGHTS = {r"docs/guide/(leaders|stalls)": 2.5,
           r"docs/\w+/(shards?|locks|delegation|citus)\.": 0.5,
           r"docs/reference/(python|node|go|java|cpp)\.": 0.5,
           r"docs/(guide|reference)/": 1.5,
           r"docs/(?!internals)|examples/|README": 1,
           r"": 0.2}


class Source(File):  # type: ignore[misc]
    """A file or folder that is not Markdown, shown as a page, because a server would offer most
    of them for download only."""

    def is_documentation_page(self) -> bool:
        return True


def address(path: str) -> str:
    """Many servers hide what begins with a dot, such as .github."""
    return re.sub(r"(^|/)\.", r"\1", path)


def listing(folder: Path) -> str:
    return "".join(f"- [`{entry.name}`]({folder.name}/{entry.name})\n"
                   for entry in sorted(folder.iterdir())
                   if not re.match(r"\.|__pycache__|node_modules", entry.name))


def code(file: Path) -> str:
    text = file.read_text("utf-8", errors="replace")
    language = file.suffix[1:] if len(text) < LONGEST_HIGHLIGHTED else ""
    fence = "`" * 10
    return (f'<a download href="{address(file.name)}">Download</a>\n\n'
            f"{fence}{language}\n{text}\n{fence}\n")


def files_for(path: str, config: Any) -> Iterator[Any]:
    """What the site has for a path of the repository."""
    place = TOP / path
    if path in GENERATED:
        generated = Path(config.extra["references"], place.name)
        if not generated.exists():
            raise PluginError(f"{generated} is missing; `make docs` generates it")
        text = TO_THE_SITE.sub("", place.read_text("utf-8"))
        yield File.generated(config, path, content=f"{text}\n{generated.read_text('utf-8')}")
    elif path == "docs/reference/java.md":
        text = TO_THE_SITE.sub("", place.read_text("utf-8"))
        yield File.generated(config, path, content=text.replace("Javadoc", JAVADOC, 1))
    elif path.endswith((".md", *PICTURES)):
        yield File.generated(config, path, abs_src_path=str(place))
    else:
        body = listing(place) if place.is_dir() else code(place)
        page = Source.generated(config, path, content=f"# `{path}`\n\n{body}")
        page.dest_uri = f"{address(path)}.html"
        yield page
        if place.is_file():
            download = File.generated(config, f"{path}.download", abs_src_path=str(place))
            download.dest_uri = address(path)
            yield download


def on_files(files: Any, config: Any) -> None:
    manual = ["README.md", *(str(path.relative_to(TOP)) for path in TOP.glob("docs/**/*.md"))]
    waiting = list(manual)
    while waiting:
        path = waiting.pop()
        # MkDocs reports a link to what is left out here.
        if path in files.src_uris or path.startswith("..") or not (TOP / path).exists():
            continue
        for file in files_for(path, config):
            # The internals are for contributors, and their own index leads to them.
            is_listed = path in manual and not path.startswith("docs/internals/")
            file.inclusion = InclusionLevel.INCLUDED if is_listed else InclusionLevel.NOT_IN_NAV
            files.append(file)
        if path.endswith(".md") or (TOP / path).is_dir():
            waiting += [os.path.relpath((TOP / path).parent / link, TOP)
                        for link in LINK.findall(files.src_uris[path].content_string)]


def on_page_markdown(markdown: str, page: Any, config: Any, files: Any) -> None:
    seen: Counter[str] = Counter()

    def github_anchor(heading: str, separator: str) -> str:
        anchor = re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", separator)
        seen[anchor] += 1
        return anchor if seen[anchor] == 1 else f"{anchor}-{seen[anchor] - 1}"

    config.mdx_configs["toc"]["slugify"] = github_anchor
    weight = next(WEIGHTS[pattern] for pattern in WEIGHTS if re.match(pattern, page.file.src_uri))
    page.meta["search"] = {"exclude": isinstance(page.file, Source), "boost": weight}
    if page.file.src_uri == "README.md":  # Its examples need the width.
        page.meta["hide"] = ["toc"]


def on_page_content(html: str, page: Any, config: Any, files: Any) -> str:
    """Keeps a cell with much text about as wide as it is high, or wider. On a phone, a browser
    would narrow it to its longest word, and CSS cannot tell how long a text is."""
    def widened(cell: re.Match[str]) -> str:
        length = len(re.sub("<.*?>", "", cell[1]))
        style = f' style="min-width: {length ** 0.5 + 1:.0f}em"' if length > LONG_CELL else ""
        # A connection string may break after an &, and an option may not break at its hyphens.
        text = cell[1].replace("&amp;", "&amp;<wbr>")
        text = re.sub(r"<code>(?=--[\w-]+<)", '<code style="white-space: nowrap">', text)
        return f"<td{style}>{text}</td>"

    return re.sub("<td>(.*?)</td>", widened, html)


def on_post_page(output: str, page: Any, config: Any) -> str:
    """Makes each row of the table of errors a result of the search, which knows only sections."""
    if page.file.src_uri != ERRORS:
        return output
    for _, title, number, cells in ERROR_ROW.findall(output):
        config.plugins["material/search"].search_index.entries.append({
            "location": f"{page.url}#{number}", "title": title.rstrip(" *"), "boost": 3,
            "text": f"<p>{re.sub('<.*?>', '', cells)}</p>"})
    return ERROR_ROW.sub(r'<tr id="\3">\1', output)
