"""What docs/ shows of PostgreSQL is what it does."""
import re

import psycopg
import pytest
import released_build
import transcript
from docs import psql_session
from manual import PAGES, statements
from pgserver import Server

DOCUMENTS = [path for path in transcript.PAGES if psql_session.sessions(path)]


def creates_the_extension(document):
    return any("CREATE EXTENSION" in line for session in psql_session.sessions(document)
               for line in psql_session.inputs(session))


def test_there_are_documents_with_sessions():
    assert {"python.md", "queues.md"} <= {path.name for path in DOCUMENTS}


@pytest.mark.newest(also="debian")
@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: path.name)
def test_what_is_shown_is_what_is_printed(document, page_server, tmp_path):
    if creates_the_extension(document):
        page_server.sql("DROP EXTENSION fence")
    set_up = statements(document, "PostgreSQL")
    for session in psql_session.sessions(document):
        while set_up and set_up[0][0] < session.line:
            page_server.sql(set_up.pop(0)[1])
        where = f"{document.name}:{session.line}"
        if session.language == "console":
            shown, printed = psql_session.run_psql(session, page_server)
            assert psql_session.squeeze(printed) == psql_session.squeeze(shown), (
                f"{where} prints\n{printed}")
        else:
            printed = psql_session.run_python(session, page_server, tmp_path)
            assert printed == session.printed, f"{where} prints\n{printed}"


@pytest.mark.long
def test_a_new_function_needs_a_new_session_after_the_upgrade_of_the_extension():
    def assert_fails_as_shown(sql, shown):
        with pytest.raises(psycopg.errors.UndefinedFunction) as raised:
            pooled.execute(sql)
        assert transcript.shows(shown + "…", raised.value.diag.message_primary)

    missing, old_library = re.findall(r"^\| 42883, `(.*?)`", PAGES["errors"], re.M)
    call = "SELECT fence.try_fence_lock('wallets', 7)"
    released = released_build.tree("0.8.0", "make", "-s", "CXXFLAGS=-O0 -g0", "pg")
    with Server(build=released / "build") as server, server.connect() as pooled:
        pooled.execute("SELECT fence.fence_lock('wallets', 7)")
        server.build = Server().build
        server.copy_extension()
        assert_fails_as_shown(call, missing)
        assert_fails_as_shown("ALTER EXTENSION fence UPDATE", old_library)

        server.sql("ALTER EXTENSION fence UPDATE")

        assert_fails_as_shown(call, old_library)
        pooled.execute("SELECT fence.fence_lock('wallets', 7)")
        assert server.sql(call) == "t"
