"""The command `fence` prints long logs and listings in bounded memory."""
import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import variant
from log_file import new_writer

pytestmark = pytest.mark.plain_build

FENCE = variant.built("client/fence")
WRITER = new_writer()


def output_and_peak(url: str, words: str, size: int) -> tuple[bytes, int]:
    """The first `size` bytes of the output, and the peak memory in MB until then. The output must
    go on for more than a pipe holds, so that the process is still there."""
    with subprocess.Popen([FENCE, "-d", url, *words.split()], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout
            output = process.stdout.read(size)
            status = Path(f"/proc/{process.pid}/status").read_text()
        finally:
            process.kill()
    return output, int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1024


@pytest.mark.long(but="sqlite")
def test_tail_of_tiny_and_huge_entries(database: Any, url: str) -> None:
    database.rows("SELECT oplog_metadata_upsert('n', 'k', 1, ?)", WRITER)
    payloads = [b"x"] * 1500 + [b"y" * 2**20] * 80
    database.rows("BEGIN")
    for idx, payload in enumerate(payloads):
        database.rows("SELECT fenced_append('n', 'k', 1, ?, ?, ?)", WRITER, 2 * idx, payload)
    database.rows("COMMIT")
    wanted = b"".join(b"%d\t1\t%s\n" % (2 * idx, one) for idx, one in enumerate(payloads[:-1]))
    for follow in "", "--follow":
        output, peak = output_and_peak(url, f"tail n k -n 5000 {follow}", len(wanted))
        assert (output == wanted, peak < 50) == (True, True), peak


@pytest.mark.long(but="postgresql")
def test_status_of_many_keys(database: Any, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [f"{number:05}".ljust(1000, "k") for number in range(20_000)]
    for first in range(0, len(keys), 1000):
        claims = [{"key": key, "epoch": 1} for key in keys[first:first + 1000]]
        database.rows("SELECT oplog_metadata_upsert_many('n', ?, ?)", json.dumps(claims), WRITER)
    for form in "--all", "--json":
        assert output_and_peak(url, f"status {form}", 19_000_000)[1] < 30

    def status(*words: str) -> str:
        return subprocess.check_output([FENCE, "-d", url, "status", "-n1500", *words], text=True)

    spooled = status(), status("--json")
    assert [row["key"] for row in json.loads(spooled[1])["keys"]] == keys[:1500]
    assert "keys (more rows not shown):" in spooled[0]
    monkeypatch.setenv("TMPDIR", "/nonexistent")
    assert (status(), status("--json")) == spooled
