"""What Player.java can be told to play."""
import re
from pathlib import Path

from client.current_owner import stage
from java_programs import java_command, jdbc_url
from program import wait_until

HERE = Path(__file__).parent
CASES = stage.CASES | stage.read_cases(HERE / "cases.txt")
TRAPS = {name: body for file in sorted(HERE.glob("*Traps.java"))
         for name, body in re.findall(r"^  public void (\w+)(.*?)^  }", file.read_text(),
                                      re.M | re.S)}
# Their leases must outlast a pause of the JVM on a busy machine.
MUST_BE_RENEWED = ("each_statement_is_progress", "a_loss_cancels_the_running_statement",
                   "a_busy_transaction_keeps_the_key_and_an_idle_one_loses_it")
COUNTS_CALLS = "oneAssertionOnTheShortPath"


def command():
    return java_command("fencedb.Player", HERE)


def play(request, players, name, pool, dsn=None, mode="", **order):
    """Plays a case, or calls a method, in the test's place."""
    place, database = map(request.getfixturevalue, ("place", "database"))
    if name in CASES:
        order["steps"] = CASES[name]
        # Each depose of an open transaction waits that long.
        database.rows("SELECT fence_config('evict_after', 100)"
                      if request.getfixturevalue("engine") == "sql"
                      else "SET fence.evict_after = 100")
    database.rows("GRANT CREATE ON SCHEMA public TO PUBLIC")
    if name in MUST_BE_RENEWED:
        order["shortLease"] = 6000
    if name == COUNTS_CALLS:
        [(dbname,)] = database.rows("SELECT current_database()")
        place.server.sql(f"ALTER DATABASE {dbname} SET track_functions = pl")
    is_proxied = "'trips'" in str(CASES.get(name)) or '"proxy"' in TRAPS.get(name, "")
    proxy = is_proxied and request.getfixturevalue("proxy")
    url = f"{jdbc_url(proxy.dsn if proxy else dsn or place[1])}&{mode}"
    players.play({"call": "steps" if name in CASES else name, "pool": pool, "url": url,
                  "ownUrl": jdbc_url(place[1]), **order}, stage.Stage(database), proxy)
    # A statement runs on if its connection is only closed.
    wait_until(lambda: not database.rows(
        f"SELECT 1 FROM {stage.OTHERS} AND wait_event = 'PgSleep'"))
