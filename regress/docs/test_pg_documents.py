"""What docs/ shows of PostgreSQL is what it does."""
import re

import psycopg
import pytest
import transcript
from docs import psql_session
from manual import PAGES, statements
from pgserver import Server
from release import create_extension

DOCUMENTS = [path for path in transcript.PAGES if psql_session.sessions(path)]


def creates_the_extension(document):
    return any("CREATE EXTENSION" in line for session in psql_session.sessions(document)
               for line in psql_session.inputs(session))


def test_there_are_documents_with_sessions():
    assert {"python.md", "queues.md"} <= {path.name for path in DOCUMENTS}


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
    with Server() as server, server.connect() as pooled:
        # A library in which the function has another name stands for that of 0.8.0.
        library = server.own["pkglibdir"] / "fence.so"
        older = library.with_suffix(".older")
        older.write_bytes(library.read_bytes().replace(b"fence_pg_try_lock", b"fence_pg_try_none"))
        older.replace(library)
        pooled.execute(f"DROP EXTENSION fence; {create_extension(server, '0.8.0')}")
        pooled.execute("SELECT fence.fence_acquire('wallets', 7, 0)")
        server.copy_extension()
        assert_fails_as_shown(call, missing)
        assert_fails_as_shown("ALTER EXTENSION fence UPDATE", old_library)

        server.sql("ALTER EXTENSION fence UPDATE")

        assert_fails_as_shown(call, old_library)
        pooled.execute("SELECT fence.fence_acquire('wallets', 7, 0)")
        with server.connect() as fresh, fresh.transaction():
            assert fresh.execute(call).fetchone() == (True,)
