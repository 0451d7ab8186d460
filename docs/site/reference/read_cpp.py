"""Reads the C++ headers from Doxygen's XML."""
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Iterator
from xml.etree.ElementTree import Element, parse

from entry import Entry, call

DOXYFILE = """
INPUT = "{headers}"
INPUT_FILTER = "{python} {filter}"
OUTPUT_DIRECTORY = "{output}"
EXTRACT_ALL = YES
GENERATE_XML = YES
GENERATE_HTML = NO
GENERATE_LATEX = NO
MARKDOWN_SUPPORT = NO
QUIET = YES
WARN_AS_ERROR = YES
"""


def code(element: Element, path: str) -> str:
    """Source text, spaced as the headers are."""
    text = "".join(part for found in element.findall(path) for part in found.itertext())
    return re.sub(r"(?<=<) | (?=[>&*])", "", " ".join(text.split()))


def markdown(element: Element) -> str:
    """A comment's indented lines are a list if they begin with a dash, and else preformatted."""
    def block(found: re.Match[str]) -> str:
        if not found[0].startswith(" "):
            return re.sub(r"([*\[\]])", r"\\\1", found[0]).replace("<", "&lt;")
        lines = re.sub(r"^  ", "", found[0], flags=re.M)
        return f"\n{lines}\n" if lines.startswith("- ") else f"\n```text\n{lines}```\n\n"

    text = element.findtext("detaileddescription//verbatim", "").strip("\n ") + "\n"
    return re.sub(r"(^  .*\n)+|^.+\n", block, text, flags=re.M).strip()


def parameter(element: Element) -> str:
    declared = f"{code(element, 'type')} {code(element, 'declname')}".strip()
    return f"{declared} = {code(element, 'defval')}".removesuffix(" = ")


def template(element: Element) -> str:
    names = list(map(parameter, element.findall("templateparamlist/param")))
    return f"template <{', '.join(names)}>\n" if names else ""


def function(member: Element) -> str:
    words = [word for word in ("static", "explicit") if member.get(word) == "yes"]
    head = " ".join(filter(None, [*words, code(member, "type"), code(member, "name")]))
    parameters = list(map(parameter, member.findall("param")))
    tail = code(member, "argsstring").rpartition(")")[2].replace("=", " = ")
    return template(member) + call(head, parameters, tail.removesuffix(" = 0")) + ";"


def members(compound: Element, owner: Entry | None) -> Iterator[Entry]:
    parent = owner.name if owner else ""
    for member in sorted(compound.findall("*/memberdef[@prot='public']"), key=position):
        own, kind, text = code(member, "name"), member.get("kind"), markdown(member)
        name = f"{parent}::{own}" if parent else own
        if kind == "variable":
            value = re.sub(r"^= |^\{(.*)\}$", r"\1", code(member, "initializer"))
            value += " ms" * (code(member, "type") == "Duration" and value.isdigit())
            static = "static " * (member.get("static") == "yes")
            yield Entry(name, static + code(member, "type"), text, parent, True,
                        "" if static else value)
        elif kind == "typedef":
            yield Entry(name, f"using {own} = {code(member, 'type')};", text, parent)
        elif kind == "enum":
            yield Entry(name, f"enum class {own};", text, parent)
            for value_of in member.findall("enumvalue"):
                yield Entry(f"{own}::{code(value_of, 'name')}", code(value_of, "initializer"),
                            markdown(value_of), name, True)
        elif kind == "function":
            if owner and not text and function(member).endswith(("= default;", "= delete;")):
                owner.signature += "\n" + function(member)
            else:
                yield Entry(name, function(member), text, parent)


def position(element: Element) -> tuple[str, int]:
    location = element.findall("location")[0]
    return location.attrib["file"], int(location.attrib["line"])


def entries(headers: Path) -> list[Entry]:
    with tempfile.TemporaryDirectory() as output:
        subprocess.run(["doxygen", "-"], check=True, text=True, input=DOXYFILE.format(
            headers=headers, python=sys.executable, output=output,
            filter=Path(__file__).with_name("doxygen_filter.py")))
        compounds = [parse(path).findall("compounddef")[0] for path in Path(output, "xml").iterdir()
                     if re.fullmatch(r"(class|struct|namespace)fence.*\.xml", path.name)]
    found: list[Entry] = []
    for one in sorted(compounds, key=lambda one: (one.get("kind") == "namespace", position(one))):
        if one.get("kind") == "namespace":
            # The members of an inline namespace are listed in its parent too.
            found += [entry for entry in members(one, None) if entry not in found]
        elif one.get("prot") == "public":
            name = code(one, "compoundname").rpartition("::")[2]
            base = re.sub(r"^fence::(client::)?", "", code(one, "basecompoundref"))
            head = f"{one.get('kind')} {name}" + (f" : public {base}" if base else "")
            include = f"#include <fence/{Path(position(one)[0]).name}>\n\n"
            owner = Entry(name, f"{include}{template(one)}{head};", markdown(one),
                          bases=re.findall(r"^\w+", base))
            found += [owner, *members(one, owner)]
    return found
