"""Every public name of each client is in its generated reference, with a description."""
import re
import shutil

import public_names
import pytest
import variant
from commands import BUILD, succeed
from pgserver import TOP

pytestmark = pytest.mark.long

LANGUAGES = ["python", "node", "go", "cpp"]
# A field or a parameter: - **`name`** (`type`, default `value`): description
ITEM = re.compile(r"^- \*\*`(.*?)`\*\*(?: \(.*?[`)]\)(?=:|$))?(.*)", re.M)


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    """The folders of the references, and of the Node packages that made them."""
    for tool in TOP / BUILD / "docs-tools/bin/doxygen", "go", "npm", "clang++-22":
        if not shutil.which(tool):
            pytest.skip(f"{tool} is not installed; run `scripts/deps docs` and `make deps`")
    folder = tmp_path_factory.mktemp("references")
    # Folders of its own, because the site's test may run `make docs` meanwhile.
    with variant.locked("reference-test") as packages:
        succeed("make", "-f", "docs/site/reference/reference.mk", f"BUILD={BUILD}",
                f"REFERENCE_OUTPUT={folder}", f"REFERENCE_NODE={packages}", "client-references")
    return folder, packages / "node_modules"


def entries(page):
    """Yields each name in a reference, and whether it has a description there."""
    _, *parts = re.split(r"^#+ `(.*)`$", page.read_text("utf-8"), flags=re.M)
    for heading, body in zip(parts[::2], parts[1::2]):
        name = heading.replace("::", ".")
        for after_signature in re.split(r"```(?:python|ts|go|cpp)\n.*?```", body, flags=re.S)[1:]:
            yield name, bool(re.match(r"\s*(?!\*\*|- \*\*)\S", after_signature))
        for label, items in re.findall(r"(^\*\*\w+\*\*\n\n)?((?:^- \*\*`.*\n)+)", body, re.M):
            for item, text in ITEM.findall(items):
                yield f"{name}({item})" if "Parameters" in label else f"{name}.{item}", bool(text)
        for inherited in re.findall(r"^\*\*Inherited:.*", body, re.M):
            yield from ((f"{name}.{one}", True) for one in re.findall(r"`(.*?)`", inherited))


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_public_name_is_in_the_reference_with_a_description(generated, language, monkeypatch):
    folder, modules = generated
    exempt = set()
    if language == "python":
        monkeypatch.syspath_prepend(TOP / "client/python")
        public = public_names.of_python(__import__("fencedb"))
    elif language == "node":
        public = public_names.of_node(modules)
    elif language == "go":
        public = public_names.of_go()
    else:
        public, exempt = public_names.of_cpp(), public_names.of_cpp(public_names.HEADERS_OF_0_1_0)
    assert {"session.once", "owner.epoch", "entry.idx"} <= {name.lower() for name in public}
    found = list(entries(folder / f"{language}.md"))
    missing = public - {name for name, _ in found}
    undescribed = {name for name, described in found if not described} - exempt
    assert not missing | undescribed, f"missing: {missing}\nwithout a description: {undescribed}"
