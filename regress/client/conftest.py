"""Fixtures of the tests of `fence run`."""
import sys

import pytest
import variant
from client.command import FENCE
from pgserver import PORT


@pytest.fixture(autouse=True)
def hide_the_developers_database(monkeypatch):
    for name in "DATABASE_URL", "FENCE_RUN_URL":
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(name="run")
def run_in_background(url, start, tmp_path, monkeypatch):
    monkeypatch.setenv("FENCE_URL", url)
    monkeypatch.chdir(tmp_path)
    return lambda script, *flags: start(FENCE, "run", "n", "k", *flags, "--", "sh", "-c", script)


@pytest.fixture(name="proxied")
def start_proxy(start, place_server, url):
    """The proxy, and the URL that leads through it."""
    proxy = start(sys.executable, variant.TOP / "regress/support/proxy.py",
                  f"{place_server.folder}/.s.PGSQL.{PORT}", takes_orders=True)
    return proxy, f"{url}&port={proxy.answer()}"
