"""The check of the servers' logs, seen from a pytest run of its own."""
import re
import sys

from commands import run

TESTS = '''
import pytest
from pgserver import Server

@pytest.fixture(scope="module")
def server():
    with Server(extension=False) as running:
        yield running

def provoke(server, what):
    with pytest.raises(Exception, match="probe"):
        server.sql(f"DO $$ BEGIN RAISE {what}; RAISE 'probe'; END $$")

def test_quiet(server):
    provoke(server, "LOG 'nothing'")

def test_warning(server):
    provoke(server, "WARNING 'probe'")

def test_internal_error(server):
    provoke(server, "'probe' USING ERRCODE = 'XX000'")

@pytest.mark.expects_in_log("WARNING:  probe")
def test_expected(server):
    provoke(server, "WARNING 'probe'")

def test_server_that_is_gone():
    with Server(extension=False) as own:
        provoke(own, "WARNING 'probe'")

def test_other_failure(server):
    server.sql("DO $$ BEGIN FOR n IN 1..150 LOOP RAISE LOG 'line %', n; END LOOP; END $$")
    pytest.fail("probe")
'''


def test_an_unexpected_line_fails_the_test_that_caused_it(tmp_path):
    (tmp_path / "test_probe.py").write_text(TESTS)
    _, printed = run(sys.executable, "-m", "pytest", "-q", "-rf", "-p", "no:cacheprovider",
                     "-p", "server_logs", "--rootdir", tmp_path, tmp_path / "test_probe.py")
    assert re.findall(r"^FAILED .*::test_(\w+)", printed, re.M) == [
        "warning", "internal_error", "server_that_is_gone", "other_failure"], printed
    shown = re.findall(r"LOG:  line (\d+)", printed)
    assert shown[-1] == "150" and "1" not in shown and "LOG:  nothing" not in printed
