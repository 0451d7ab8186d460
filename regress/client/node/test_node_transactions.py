"""The Node client's transactions: under OpenTelemetry, and when the application ends them."""
import pytest
from client.node.test_node_client import passes
from pooler import Pooler
from psycopg.conninfo import conninfo_to_dict


@pytest.mark.parametrize("engine, program", [
    ("postgresql", "early_ends"), ("sql", "early_ends"), ("postgresql", "tracing")])
@pytest.mark.expects_in_log("fence terminated process")
def test_on_postgresql(place, database, program):
    address = conninfo_to_dict(place[1])
    with Pooler(place.server, connections=2) as pooler:
        passes(database, {**place.server.variables(), "PGUSER": address["user"],
                          "PGDATABASE": address["dbname"], "POOLER": str(pooler.folder)}, [program])


@pytest.mark.parametrize("engine", ["sqlite"])
def test_on_sqlite(place, database):
    passes(database, {"SQLITE_FILE": place[1]}, ["early_close"])
