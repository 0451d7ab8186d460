"""Every place from which a call can be made on PostgreSQL.

A context turns a call and the numbers of some repetitions into protocol messages. Each result comes
back as a row, a line of COPY or a notice. Where repetitions share a transaction, the context also
probes the session's locks and memory inside it."""
import struct
from typing import Callable, NamedTuple

from matrix.calls import ALONE, BLOCK, IMPLICIT, PROBED, REPETITIONS, STATEMENT, Scope
from pg_calls import FORCE_PARALLEL
from wire import COPY_DONE, SYNC, bind, copy_data, execute, extended, message, parse, query, text

SCHEMA = f"""
CREATE TABLE fires(i int);
CREATE PROCEDURE probe() LANGUAGE plpgsql AS $$ BEGIN
  RAISE NOTICE 'probe % %', (SELECT sum(used_bytes) FROM pg_backend_memory_contexts), (
    SELECT coalesce(string_agg(DISTINCT coalesce(to_hex(objsubid::int) || ':' || mode, locktype),
                               ' '), '')
    FROM pg_locks WHERE pid = pg_backend_pid() AND locktype <> 'virtualxid'
      AND relation IN ('pg_locks'::regclass, 'pg_backend_memory_contexts'::regclass) IS NOT TRUE);
END $$;
CREATE FUNCTION note(i int, result text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
  RAISE NOTICE 'row %', coalesce(result, 'NULL');
  IF i % {REPETITIONS} IN {PROBED} THEN CALL probe(); END IF;
END $$;
CREATE FUNCTION in_worker(leader int) RETURNS boolean PARALLEL SAFE LANGUAGE plpgsql AS $$ BEGIN
  ASSERT pg_backend_pid() <> leader, 'the plan is not parallel';
  RETURN true;
END $$"""

COMMITS_FIRST = "matrix.commits_first"


class Context(NamedTuple):
    messages: Callable  # (call, numbers)
    scope: Scope
    defines: Callable = lambda call: ""  # SQL that the messages rely on
    keeps: int = 0  # the bytes that the server itself keeps of each repetition, as long as it runs
    in_routine: bool = False  # a DO block or procedure, where assertions need no BEGIN
    writes: bool = False  # Its transaction inserts a row, so it must not resend an entry.


# ---- the forms of a call -------------------------------------------------------------------------

def statement(call, number="i"):
    return ("" if call.is_write else "SELECT ") + call.sql.replace("$1", str(number))


def value(call):
    """As an expression of i. An INSERT is not one, so it needs sql_function."""
    return "called(i)" if call.is_write else call.sql.replace("$1", "i")


def series(numbers):
    return f"generate_series({numbers[0]}, {numbers[-1]}) AS i"


def rows(call, numbers):
    """As a query with a row for each repetition. A row without columns is no result."""
    return f"SELECT FROM (SELECT note(i, ({value(call)})::text) FROM {series(numbers)}) AS noted"


def noticed(call, number="i"):
    """As PL/pgSQL."""
    return f"{statement(call, number)} INTO result; PERFORM note({number}, result);"


def plpgsql(body):
    return f"$$ DECLARE result text; BEGIN {body} END $$ LANGUAGE plpgsql"


def routine(body):
    """A DO block or procedure, which a cell can tell to begin with a COMMIT."""
    return plpgsql(f"IF current_setting('{COMMITS_FIRST}', true) = 'on' THEN COMMIT; END IF;"
                   f" {body}")


def sent(call, number, send=query):
    """As the client's own statement."""
    if call.line:
        return [send("COPY fenced_append FROM STDIN"),
                copy_data(call.line.replace("$1", str(number))), COPY_DONE, send("SELECT ''")]
    return [send(statement(call, number))]


def probe_after(number, *first, send=query):
    return [*first, send("CALL probe()")] if number % REPETITIONS in PROBED else []


def sql_function(call):
    return (f"CREATE OR REPLACE FUNCTION called(int) RETURNS text"
            f" AS $$ {statement(call, '$1')} $$ LANGUAGE sql")


def trigger(kind, options=""):
    return lambda call: f"""
        CREATE OR REPLACE FUNCTION fire() RETURNS trigger
          AS {plpgsql(noticed(call, 'NEW.i') + 'RETURN NEW;')};
        DROP TRIGGER IF EXISTS fire ON fires;
        CREATE {kind} INSERT ON fires {options} FOR EACH ROW EXECUTE FUNCTION fire()"""


def procedure(call):
    body = f"FOR i IN low..high LOOP {noticed(call)} COMMIT; END LOOP;"
    return f"CREATE OR REPLACE PROCEDURE commits(low int, high int) AS {routine(body)}"


# ---- a transaction for each repetition -----------------------------------------------------------

def each(template):
    return lambda call, numbers: [query(template.format(call=statement(call, number), i=number))
                                  for number in numbers]


def autocommit(before=(), after=()):
    return lambda call, numbers: [
        *before, *(one for number in numbers for one in sent(call, number)), *after]


def prepared(call, numbers):
    integer = struct.pack("!hi", 1, 23)  # one parameter, and the OID of its type
    return [message("C", b"S", text("call")),
            message("P", text("call"), text(statement(call, "$1")), integer), SYNC,
            *(one for number in numbers for one in (bind(number, name="call"), execute(), SYNC))]


# ---- one transaction for all repetitions ---------------------------------------------------------

def once(template):
    def messages(call, numbers):
        sql = template.format(rows=rows(call, numbers), series=series(numbers), value=value(call),
                              noticed=noticed(call), call=statement(call),
                              low=numbers[0], high=numbers[-1])
        return [query(sql)]
    return messages


def do(body):
    return once(f"DO {routine(body)}")


def loop(body):
    return do(f"DECLARE i int; BEGIN FOR i IN SELECT * FROM {{series}} LOOP {body} END LOOP; END;")


def block(begin=(), before=(), after=(), sometimes=()):
    return lambda call, numbers: [
        query("BEGIN"), *begin,
        *(one for number in numbers
          for one in (*before, *sent(call, number), *after, *probe_after(number, *sometimes))),
        query("COMMIT")]


def pipeline(call, numbers):
    # As its first statement, a claim would commit at once.
    return [extended("SELECT"),
            *(one for number in numbers
              for one in (*sent(call, number, extended), *probe_after(number, send=extended))),
            SYNC]


def in_portal(call, numbers):
    return [query("BEGIN"), parse(rows(call, numbers)), bind(portal="p"),
            *[execute(7, "p")] * (len(numbers) // 7 + 1), SYNC, query("COMMIT")]


def copy_from(call, numbers):
    return [query("COPY fires FROM STDIN"), *(copy_data(f"{number}\n") for number in numbers),
            COPY_DONE]


OPEN_CURSORS = (query("DECLARE plain NO SCROLL CURSOR FOR SELECT FROM pg_am; FETCH plain;"
                      " DECLARE scrolls SCROLL CURSOR FOR SELECT FROM pg_am; FETCH scrolls"),
                parse("SELECT FROM pg_am"), bind(portal="p"), execute(1, "p"), SYNC)
HELD_CURSOR = query("DECLARE held CURSOR WITH HOLD FOR SELECT FROM pg_am; FETCH held")
PARALLEL_SCAN = query(f"""SAVEPOINT forced; {FORCE_PARALLEL.format(local='true')};
    SELECT FROM set_config('matrix.leader', pg_backend_pid()::text, true);
    SELECT FROM pg_am WHERE in_worker(current_setting('matrix.leader')::int); ROLLBACK TO forced;
    RELEASE forced""")
DEFERRED = trigger("CONSTRAINT TRIGGER fire AFTER", "INITIALLY DEFERRED")

CONTEXTS = {
    "autocommit": Context(autocommit(), ALONE),
    "prepared": Context(prepared, ALONE),
    "sql_function": Context(each("SELECT called({i})"), ALONE, sql_function),
    "trigger": Context(each("INSERT INTO fires VALUES ({i})"), ALONE,
                       trigger("TRIGGER fire AFTER"), writes=True),
    "deferred_trigger": Context(each("INSERT INTO fires VALUES ({i})"), ALONE, DEFERRED,
                                writes=True),
    "procedure": Context(once("CALL commits({low}, {high})"), ALONE, procedure, keeps=40,
                         in_routine=True),
    "cte": Context(each("WITH called AS MATERIALIZED ({call}) SELECT * FROM called"), ALONE),
    "copy_to": Context(each("COPY ({call}) TO STDOUT (NULL 'NULL')"), ALONE),
    "parallel": Context(autocommit([query(FORCE_PARALLEL.format(local="false"))],
                                   [query("RESET ALL")]), ALONE),
    "beside_held_cursor": Context(autocommit([HELD_CURSOR], [query("CLOSE held")]), ALONE),

    "pipeline": Context(pipeline, IMPLICIT),
    "lateral": Context(
        once("SELECT FROM {series}, LATERAL (SELECT note(i, ({value})::text)) AS n"), STATEMENT),
    "copy_from": Context(copy_from, STATEMENT, trigger("TRIGGER fire BEFORE"), writes=True),
    "loop": Context(loop("{noticed}"), STATEMENT, in_routine=True),
    "in_query_of_loop": Context(do("FOR result IN {rows} LOOP END LOOP;"), STATEMENT,
                                in_routine=True),
    # The first attempt must leave nothing behind, or the second finds its work done.
    "exception_handler": Context(
        loop("BEGIN {call} INTO result; RAISE division_by_zero;"
             " EXCEPTION WHEN division_by_zero THEN {noticed} END;"), IMPLICIT, in_routine=True),

    "exception_block": Context(loop("BEGIN {noticed} EXCEPTION WHEN OTHERS THEN"
                                    " RAISE NOTICE 'error %', SQLSTATE; END;"), BLOCK),
    "block": Context(block(), BLOCK),
    "savepoint": Context(block(before=[query("SAVEPOINT s")], after=[query("RELEASE s")]), BLOCK),
    "beside_cursors": Context(block(begin=OPEN_CURSORS), BLOCK),
    "beside_parallel_scan": Context(block(sometimes=[PARALLEL_SCAN]), BLOCK),
    "deferred_to_commit": Context(once("BEGIN; INSERT INTO fires SELECT * FROM {series}; COMMIT"),
                                  BLOCK, DEFERRED, writes=True),
    "in_cursor": Context(once("BEGIN; DECLARE c NO SCROLL CURSOR FOR {rows};"
                              " FETCH c; FETCH 50 c; FETCH ALL c; COMMIT"), BLOCK, keeps=40),
    # Without the CTE, the server would make the calls again on its way back.
    "in_scroll_cursor": Context(once(
        "BEGIN; DECLARE c SCROLL CURSOR FOR WITH r AS MATERIALIZED ({rows}) SELECT * FROM r;"
        " MOVE 50 c; MOVE BACKWARD ALL c; MOVE ALL c; COMMIT"), BLOCK, keeps=80),
    # COMMIT makes all calls but the first.
    "in_held_cursor": Context(once("BEGIN; DECLARE c NO SCROLL CURSOR WITH HOLD FOR {rows};"
                                   " FETCH c; COMMIT; FETCH ALL c; CLOSE c"), BLOCK, keeps=40),
    "in_portal": Context(in_portal, BLOCK),
}
# Those that are a routine().
ROUTINES = [name for name, context in CONTEXTS.items()
            if context.in_routine or name == "exception_block"]
