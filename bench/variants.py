"""The ways to append that are compared. Each stores the same row, in a table of its own name."""
from work import Work

TITLES = {"floor": "plain INSERT", "fence": "**Fence**", "for_update": "BEGIN, FOR UPDATE, INSERT, COMMIT",
          "cte": "one CTE", "plpgsql": "PL/pgSQL", "unnest": "INSERT … unnest", "copy": "COPY, binary"}

ROW = "{idx}, {epoch}, {namespace}, {key}, {payload}"
OWNER = "{namespace}, {key}, {epoch}, {writer}"
CHECK = ("SELECT 1 FROM owner WHERE namespace = {namespace} AND key = {key} AND epoch = {epoch}"
         " AND writer = {writer} FOR UPDATE")
INSERT = f"INSERT INTO floor VALUES ({ROW})"
APPEND = f"SELECT fence.fenced_append({OWNER}, {{idx}}, {{payload}})"
FUNCTION = f"SELECT append_by_hand({OWNER}, {{idx}}, {{payload}})"
# Its epoch rises each time.
CLAIM = "SELECT fence.oplog_metadata_upsert({namespace}, {key}, {idx}, {writer})"

PAIR = {"floor": Work([INSERT]), "fence": Work([APPEND])}
BY_HAND = {
    "for_update": Work(["BEGIN", CHECK, f"INSERT INTO for_update VALUES ({ROW})", "COMMIT"], slow=True),
    "cte": Work([f"WITH owned AS ({CHECK}) INSERT INTO cte SELECT {ROW} FROM owned"], slow=True),
    "plpgsql": Work([FUNCTION], slow=True)}
ALL = PAIR | BY_HAND

SCHEMA = """
CREATE TABLE owner(namespace text COLLATE "C", key text COLLATE "C", epoch bigint NOT NULL,
  writer text NOT NULL, PRIMARY KEY (namespace, key)) WITH (fillfactor = 70);
CREATE FUNCTION append_by_hand(text, text, bigint, text, bigint, bytea) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM FROM owner WHERE namespace = $1 AND key = $2 AND epoch = $3 AND writer = $4 FOR UPDATE;
  IF NOT FOUND THEN
    RAISE 'not the owner';
  END IF;
  INSERT INTO plpgsql VALUES ($5, $3, $1, $2, $6);
  RETURN $5;
END $$"""


def changed(works, **changes):
    return {name: work.but(**changes) for name, work in works.items()}


def in_block(count):
    return {name: Work(["BEGIN", *work.statements * count, "COMMIT"], entries=count)
            for name, work in PAIR.items()}


def batches(size):
    """What the rows have in common is sent once, except by COPY, which cannot."""
    rows = ", ".join(f"({ROW})".replace("idx", f"idx_{i}").replace("payload", f"payload_{i}") for i in range(size))
    statements = {
        "floor": f"INSERT INTO floor VALUES {rows}",
        "fence": f"SELECT fence.fenced_append_many({OWNER}, {{idxs}}, {{payloads}})",
        "unnest": "INSERT INTO unnest SELECT unnest({idxs}), {epoch}, {namespace}, {key}, unnest({payloads})",
        "copy": f"COPY copy({ROW}) FROM STDIN (FORMAT binary)"}
    return {name: Work([text], entries=size, batch=size) for name, text in statements.items()}
