"""Python, Node and the command read the same texts as the same durations, and Python doubts a
number in the wrong unit."""
import contextlib
import itertools
import json
import os
import re

import psycopg
import pytest
import variant
from client.command import FENCE
from client.python.either import fencedb
from commands import run, succeed
from node_modules import node_path
from psycopg.conninfo import conninfo_to_dict

VECTORS = json.loads((variant.TOP / "regress/conformance/vectors/durations.json").read_bytes())
INTERVALS = {text: ms for text, ms in VECTORS["milliseconds"].items() if ms}
ZEROS = VECTORS["milliseconds"].keys() - INTERVALS.keys()
SENT = re.compile(r"\$2 = 'min_interval ([^']+)', .*? \$5 = '(\d+)'")
NODE = """
const [, address, jobs] = process.argv, { dbname: database, ...others } = JSON.parse(address);
const { Session } = require('fencedb'), { Client } = require('pg');
const session = new Session(() => new Client({ database, ...others }));
const run = ([option, text]) => session.once('n', `${option} ${text}`, 1,
  { [option.replace('_i', 'I')]: text }, () => {}).then(() => true, (error) => {
  if (error instanceof RangeError) return false;
  throw error;
});
Promise.all(JSON.parse(jobs).map(run)).then((accepted) => console.log(JSON.stringify(accepted)))
  .finally(() => session.close());"""


# Each of these runs a job for every option and text, and says which ones it accepted.
def python(url, jobs):
    def accepts(session, option, text):
        with contextlib.suppress(ValueError), \
                session.once("n", f"{option} {text}", 1, **{option: text}):
            return True
        return False

    with fencedb.Session(lambda: psycopg.connect(url)) as session:
        return [accepts(session, *job) for job in jobs]


def node(url, jobs):
    """On a slow machine, the session would warn that its calls wait for each other."""
    return json.loads(succeed("node", "--no-warnings", "-e", NODE,
                              json.dumps(conninfo_to_dict(url)), json.dumps(jobs),
                              env={**os.environ, "NODE_PATH": node_path(or_only_pg=True)}))


def command(url, jobs):
    def accepts(option, text):
        status, output = run(FENCE, "--url", url, "run", "n", f"{option} {text}", "--tick=1",
                             f"--{option.replace('_', '-')}={text}", "--", "true")
        assert status == 0 or "must be a duration" in output, output
        return status == 0

    return [accepts(*job) for job in jobs]


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("parser", [python, node, command])
def test_the_vectors(parser, url, place):
    valid = [*(("min_interval", text) for text in INTERVALS), *(("wait", text) for text in ZEROS)]
    jobs = [*valid, *(("min_interval", text) for text in ZEROS),
            *itertools.product(["min_interval", "wait"], VECTORS["malformed"])]
    before = len(place.server.log())
    accepted = parser(f"{url}&options=-clog_statement%3Dall", jobs)

    assert {job for job, yes in zip(jobs, accepted) if yes} == set(valid)
    sent = {text: int(ms) for text, ms in SENT.findall(place.server.log()[before:])}
    assert sent == pytest.approx(INTERVALS, abs=0.99999) and all(sent.values())


@pytest.mark.parametrize("engine", ["postgresql"])
def test_python_logs_an_interval_that_looks_like_milliseconds_once(url, caplog):
    with fencedb.Session(lambda: psycopg.connect(url)) as session:
        for key, interval in enumerate([79200000, 79200000, 300000.0, "79200000s", "22h", 79200,
                                        72000, 30 * 86400, 365 * 86400]):
            with session.once("n", key, min_interval=interval) as owner:
                assert owner

    assert [message.partition(";")[0] for message in caplog.messages] == [
        "min_interval=79200000 is in seconds, so the job runs at most once in 916.7 days",
        "min_interval=300000.0 is in seconds, so the job runs at most once in 3.5 days"]
