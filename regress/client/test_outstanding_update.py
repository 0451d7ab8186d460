"""The command, on a database whose library has been upgraded and whose extension has not."""
import subprocess

import pytest
import release
import variant
from templates import released_database

UPDATE = "ALTER EXTENSION fence UPDATE"


@pytest.mark.parametrize("version", release.marked(release.SERVED))
def test_the_doctor_says_that_the_update_is_outstanding(server, version):
    def said(database):
        command = [variant.command(), "doctor", "--url", server.url(dbname=database)]
        return subprocess.run(command, capture_output=True, text=True).stdout

    with released_database(server, version) as old:
        assert UPDATE in said(old)
        server.sql(UPDATE, old)
        assert UPDATE not in said(old)
