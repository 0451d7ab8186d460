"""Python and Node recognize the same transaction control."""
import json
import shutil

import pytest
import variant
from client.python.either import fencedb
from commands import succeed

pytestmark = pytest.mark.quick
VECTORS = variant.TOP / "regress/conformance/vectors/control.json"
TEXTS = json.loads(VECTORS.read_text())["texts"]


def test_python():
    def row(text):
        control = fencedb._transaction.control.classify(text, None)
        kind = "mixed" if control.is_mixed else control.kind.name.lower()
        return [text, kind, *filter(None, [control.savepoint])]

    assert [row(text) for text, *_ in TEXTS] == TEXTS


@pytest.mark.skipif(not shutil.which("node"), reason="Node is not installed")
def test_node():
    program = """const [, module, vectors] = process.argv;
        JSON.stringify(require(vectors).texts
          .map(([text]) => [text, ...Object.values(require(module).classify(text))]))"""
    module = variant.TOP / "client/node/transaction/control.js"
    assert json.loads(succeed("node", "-p", program, module, VECTORS)) == TEXTS
