"""The command, on a database whose library has been upgraded and whose extension has not."""
import subprocess

import pytest
import release
import variant
from templates import released_database

UPDATE = "ALTER EXTENSION fence UPDATE"


@pytest.mark.parametrize("version", release.marked(release.VERSIONS))
@pytest.mark.expects_in_log("lacks the fixes")
def test_the_doctor_says_that_the_update_is_outstanding(server, version):
    def said(database):
        command = [variant.command(), "doctor", "--url", server.url(dbname=database)]
        printed = subprocess.run(command, capture_output=True, text=True).stdout
        with server.connect(dbname=database) as db:
            hints = []
            db.add_notice_handler(lambda notice: hints.append(notice.message_hint))
            db.execute("SELECT * FROM fence.fence_doctor()")
        return hints, UPDATE in printed

    with released_database(server, version) as old:
        # The function of 0.1.0 has no row for it, so the library warns.
        assert said(old) == ([f"Run {UPDATE}."] if version == "0.1.0" else [], True)
        server.sql(UPDATE, old)
        assert said(old) == ([], False)
