"""Writes each client's reference as Markdown: generate.py FOLDER.

A reader for each language turns its parser's output into entries, and this file lays them out, so
that the four references look alike and have a heading for each type and function."""
import json
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any, Iterable, Iterator

import read_cpp
import read_python
from entry import Entry

HERE = Path(__file__).parent
# The common path. All other names follow in the order of the source.
FIRST = {
    "python": """lead Session Session.acquire Session.once Session.join Session.locate Session.claim
        Owner Owner.transaction Owner.assert_on Owner.finish Owner.wrap Fleet Shard FenceError
        Refused Contended StaleObject Conflict SetupError ConnectionLost UnknownOutcome lead_async
        AsyncSession AsyncOwner AsyncFleet AsyncShard""",
    "node": """lead LeadOptions Session SessionOptions AcquireOptions OnceOptions JoinOptions
        Session.constructor Session.acquire Session.once Session.join Session.locate Owner
        Owner.transaction Owner.assertOn Owner.finish Owner.wrap Fleet Shard FenceError Refused
        Contended Conflict SetupError ConnectionLost UnknownOutcome load loadablePath sqlEdition
        shardOf""",
    "go": """Session NewSession Session.Lead Session.Acquire Session.Once Session.OncePer
        Session.Join SessionOption WithLease Option WithWait Work Owner Owner.Transact
        Owner.Assert Owner.Finish Transact NativeTx Fleet JoinOption ShardWork Shard Error""",
    "cpp": """Session SessionOptions AcquireOptions Schedule Owner OwnerOptions Database Options
        Transaction Error ErrorKind Detail Cancellation Cancelled Waiting Log""",
}
RAISES = {"python": "Raises", "node": "Throws"}


def run_reader(*command: str | Path) -> list[Entry]:
    def entry(fields: dict[str, Any]) -> Entry:
        return Entry(**fields)

    entries: list[Entry] = json.loads(subprocess.check_output(command), object_hook=entry)
    return entries


def anchors(headings: Iterable[str]) -> dict[str, str]:
    """By GitHub's rule, which numbers a repeat: `ErrorKind` follows `Error::kind`."""
    found, seen = {}, Counter[str]()
    for heading in headings:
        anchor = re.sub(r"[^\w-]", "", heading).lower()
        found[heading] = f"{anchor}-{seen[anchor]}".removesuffix("-0")
        seen[anchor] += 1
    return found


def short(name: str) -> str:
    """`once` for `Session.once`, and `[Symbol.asyncDispose]` as it is."""
    return re.sub(r"^\w+(\.|::|(?=\[))", "", name)


class Page:
    def __init__(self, language: str, entries: list[Entry]) -> None:
        first = FIRST[language].split()
        self.language = language
        self.entries = sorted(entries, key=lambda one: (first + [one.name]).index(one.name))
        self.anchors = anchors(name for chapter in self.headings("")
                               for name in [chapter, *self.headings(chapter)])
        self.anchors |= {one.name: self.anchors[one.parent] for one in entries if one.is_field}

    def link(self, label: str, name: str) -> str:
        return f"[`{label}`](#{self.anchors[name]})" if name in self.anchors else f"`{label}`"

    def linked(self, text: str, within: str = "") -> str:
        """Links the names in a text, except that of the section. A name without backticks must be
        qualified or have two capitals, or `Work` at the start of a sentence would be one."""
        def replace(found: re.Match[str]) -> str:
            if found["page"]:
                title = Path(found[0].partition("#")[0]).read_text("utf-8").partition("\n")[0]
                return f"[{title.lstrip('# ')}](../{found['page']})"
            name = found["quoted"] or found["bare"] or ""
            plain = name.replace("\\", "").removesuffix("()")
            if plain == within or plain not in self.anchors:
                return found[0]
            return self.link(name.replace("\\", ""), plain)

        return re.sub(r"(?s:```.*?```)|`(?P<quoted>[^`]+)`|docs/(?P<page>[\w/-]+\.md(#[\w-]+)?)"
                      r"|\b(?P<bare>[A-Z]\w+(\.|::)(\w|\\_)+(\(\))?|[A-Z][a-z]+[A-Z]\w+)",
                      replace, text)

    def item(self, one: Entry) -> str:
        """A field or a parameter."""
        kind = re.split(r"[<\[]| \| (None|null)$", one.signature)[0]  # `Work` of `Work<Db, T>`
        facts = [self.link(one.signature, kind)] if one.signature else []
        facts += [f"default `{one.default}`"] if one.default else []
        head = f"- **`{short(one.name)}`**" + (f" ({', '.join(facts)})" if facts else "")
        return f"{head}: {self.linked(' '.join(one.text.split()))}" if one.text else head

    def section(self, level: str, name: str) -> Iterator[str]:
        yield f"{level} `{name}`"
        for one in self.entries:
            if one.name != name or one.is_field:
                continue
            yield f"```{self.language.replace('node', 'ts')}\n{one.signature}\n```"
            yield self.linked(one.text, name)
            if one.parameters:
                yield "**Parameters**"
                yield "\n".join(map(self.item, one.parameters))
            if one.returns:
                yield f"**Returns** {self.linked(one.returns)}"
            if one.errors:
                yield f"**{RAISES[self.language]}**"
                lines = (f"`{kind}` {why}" if kind else why for kind, why in one.errors)
                yield "\n".join("- " + self.linked(" ".join(line.split())) for line in lines)

    def members(self, name: str) -> list[Entry]:
        return [one for one in self.entries if one.parent == name]

    def headings(self, parent: str) -> list[str]:
        return list(dict.fromkeys(one.name for one in self.members(parent) if not one.is_field))

    def inherited(self, name: str) -> list[Entry]:
        bases = [base for one in self.entries if one.name == name for base in one.bases]
        own = {short(one.name) for one in self.members(name)} | {"constructor", *bases}
        found = {short(one.name): one for base in bases
                 for one in self.members(base) + self.inherited(base)}
        return [one for member, one in found.items() if member not in own]

    def chapter(self, name: str) -> Iterator[str]:
        yield from self.section("##", name)
        members, inherited = self.members(name), self.inherited(name)
        if name.endswith("Options"):  # a reader wants all options of a call in one list
            members, inherited = members + inherited, []
        if fields := [one for one in members if one.is_field]:
            yield "**Options**" if name.endswith("Options") else "**Members**"
            yield "\n".join(map(self.item, fields))
        if inherited:
            links = [self.link(short(one.name), one.name) for one in inherited]
            yield f"**Inherited:** {', '.join(links)}"
        for member in self.headings(name):
            yield from self.section("###", member)
            yield "\n".join(map(self.item, self.members(member)))  # of a nested enumeration

    def markdown(self) -> str:
        parts = (part for name in self.headings("") for part in self.chapter(name))
        return "\n\n".join(filter(None, parts)) + "\n"


def main() -> None:
    folder = Path(sys.argv[1])
    folder.mkdir(parents=True, exist_ok=True)
    clients = {
        "python": read_python.entries(Path("client/python")),
        "node": run_reader("node", HERE / "read_node.js", "client/node/index.d.ts"),
        "go": run_reader("go", "run", HERE / "read_go.go", "client/go"),
        "cpp": read_cpp.entries(Path("client/include/fence")),
    }
    for language, entries in clients.items():
        (folder / f"{language}.md").write_text(Page(language, entries).markdown(), "utf-8")


if __name__ == "__main__":
    main()
