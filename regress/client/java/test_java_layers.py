"""The layers that the package-info of Java's core names."""
import re

from java_programs import CLIENT

CORE = CLIENT / "core/src/main/java/fencedb"
NO_REFERENCES = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'\\?.\''
                           r"|Fence\.(?:Action|Call|Connector)\b", re.S)


def test_each_class_has_a_layer_and_refers_to_no_higher_one():
    layers = re.findall(r"<li>[^:]*:([^.]*)\.", (CORE / "package-info.java").read_text())
    heights = {name: at for at, names in enumerate(layers) for name in re.findall(r"\w+", names)}
    sources = {file.stem: NO_REFERENCES.sub("", file.read_text())
               for file in CORE.glob("[A-Z]*.java")}

    assert heights.keys() == sources.keys()
    assert {(name, word) for name, source in sources.items() for word in re.findall(r"\w+", source)
            if heights.get(word, 0) > heights[name]} == set()
