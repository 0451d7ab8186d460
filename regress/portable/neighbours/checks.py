"""For the tests of Fence beside other extensions."""
import pytest
import transcript
from portable.sample import SUPERUSER


def require(server, name):
    if not list(server.real["pkglibdir"].glob(f"{name}*.so")):
        pytest.skip(f"this server lacks {name}; `scripts/deps extensions` installs it")


def printed(page, words):
    """The one block of a page in docs/operations that has these words."""
    text = (transcript.TOP / "docs/operations" / page).read_text(encoding="utf-8")
    block, = (found[2] for found in transcript.BLOCK.finditer(text) if words in found[2])
    return block


def about_tables(database):
    """The doctor's findings, but for those about the test server's settings and roles."""
    return database.rows(SUPERUSER, "SELECT * FROM fence_doctor() WHERE object <> 'setting fsync'"
                                    " AND (object !~ '^role ' OR problem ~ 'create triggers')")
