"""The client's statements, in SQLite's spelling and in PostgreSQL's."""
import re
from collections.abc import Awaitable, Callable
from typing import Any


def qualified(sqlite: str) -> str:
    return re.sub(r" (?=fence|try_|oplog)", " fence.", sqlite)


class Sql:
    def __init__(self, sqlite: str, postgresql: str = "", writes: bool = True) -> None:
        self.sqlite, self.writes = sqlite, writes
        self.marked = postgresql or qualified(sqlite)
        self.numbered = self.marked
        for number in range(self.marked.count("?")):
            self.numbered = self.numbered.replace("?", f"${number + 1}", 1)


class Read(Sql):
    """A query that calls no volatile function of Fence, so pgpool-II would send it to a standby.

    A router must give a locking clause to the primary. This one does not reach into the WITH query,
    so it locks nothing, needs no privilege, and runs in a read-only transaction."""

    def __init__(self, sqlite: str, postgresql: str = "") -> None:
        super().__init__(sqlite, f"WITH on_primary AS ({postgresql or qualified(sqlite)})"
                                 " SELECT * FROM on_primary FOR SHARE", writes=False)


# Takes a statement and its values, and gives the first row or None.
Run = Callable[..., Awaitable[Any]]

# Citus forwards a call to the key's node only if it is in no cast or subquery.
CAMPAIGN = Sql("SELECT fence_campaign(?, ?, ?, ?, ?)")
RESIGN = Sql("SELECT fence_resign(?, ?, ?)")
CLAIM = Sql("SELECT oplog_metadata_upsert(?, ?, ?, ?)")
EVICT = Sql("SELECT fence_evict(?, ?, ?, ?)")
RENEW = Sql("SELECT fence_renew(?, ?, ?, ?, ?)")
RENEW_MANY = Sql("SELECT fence_renew_many(?, ?)")
RELEASE = Sql("SELECT fence_release(?, ?, ?, ?)")
CHECK = Sql("SELECT fence_check(?, ?, ?, ?)", writes=False)
ASSERT = Sql("SELECT fence_assert(?, ?, ?, ?)")
APPEND = Sql("SELECT fenced_append(?, ?, ?, ?, ?, ?)")
ONCE = Sql("SELECT fence_once(?, ?, ?, ?, ?, ?, ?, ?)")
FINISH = Sql("SELECT fence_finish(?, ?, ?, ?, ?, ?)")
RECORD = Read("SELECT CAST(epoch AS text), CAST(writer AS text) FROM oplog_metadata"
              " WHERE namespace = ? AND key = ?")
REMAINING = Read("SELECT remaining_ms FROM fence_leases WHERE namespace = ? AND key = ?"
                 " AND epoch = ?")
CLOCK = Read("SELECT CAST((julianday('now') - 2440587.5) * 86400000 AS integer)",
             "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::int8")  # in Unix ms
OPEN = Sql("SELECT fence_acquire(?, ?, 0)")
# A SQLite file may be older than the library. Without Fence it has no format, and this gives NULL.
HAS_OLD_FORMAT = "SELECT json_extract(fence_capabilities(), '$.format') + 0 < 7"

# A fleet's keys, the oldest first. Those of its members sort after those of its shards.
OWNERS, MEMBERS, LOCATE = (
    Read("SELECT key, epoch, label FROM fence_candidates WHERE namespace = ? AND position = 0"
         f"{condition} ORDER BY since, key")
    for condition in ("", " AND key >= 'member'", " AND (key = ? OR key >= 'member')"))

# A page of a replay has up to 1,000 entries, and ends with the one that reaches this size.
PAGE_BYTES = 4 << 20
# The server knows the length of a large payload without fetching it. Beyond the page it is NULL.
READ = Read("SELECT idx, epoch, payload FROM oplog_read(?, ?, ?, NULL, 1000)",
            "SELECT idx, epoch, CASE WHEN pg_catalog.sum(pg_catalog.length(payload))"
            f" OVER (ROWS UNBOUNDED PRECEDING) - pg_catalog.length(payload) < {PAGE_BYTES}"
            " THEN payload END FROM fence.oplog_read(?, ?, ?, NULL, 1000)")
# Gives a row if the log has reached an idx, and has been trimmed through it.
TRIMMED = Read("SELECT key FROM oplog_status WHERE namespace = ? AND key = ? AND last_idx >= ?"
               " AND coalesce(first_idx > ?, true)")
TRIMMED_THROUGH = Read("SELECT oplog_trimmed(?, ?)")
LAST = Read("SELECT last_idx FROM oplog_status WHERE namespace = ? AND key = ?")
# The catalog needs no privilege, and answers even if Fence refuses every call.
LACKS = ("NOT EXISTS (SELECT FROM pg_catalog.pg_proc WHERE proname = '{}'"
         " AND pronamespace = to_regnamespace('fence'))")
LACKS_TRIMMED = Read("SELECT count(*) = 0 FROM pragma_function_list WHERE name = 'oplog_trimmed'",
                     f"SELECT {LACKS.format('oplog_trimmed')}")

BEGIN = Sql("BEGIN IMMEDIATE", "BEGIN")
BEGIN_READ_COMMITTED = Sql("BEGIN IMMEDIATE", "BEGIN ISOLATION LEVEL READ COMMITTED")
COMMIT = Sql("COMMIT")
ROLLBACK = Sql("ROLLBACK")
# Only SQLite gets these. Releasing the savepoint ends the loan.
SAVEPOINT, RELEASE_SAVEPOINT = Sql("SAVEPOINT fence_owner"), Sql("RELEASE fence_owner")
LEND = Sql("SELECT fence_config('lent', 1)")


def begin(db: Any) -> Sql:
    """Keeps the isolation level that a connection of psycopg was given."""
    level = getattr(db.isolation_level, "name", "")
    return Sql(f"BEGIN ISOLATION LEVEL {level.replace('_', ' ')}") if level else BEGIN


# The rest is for PostgreSQL only.
# Each poll in a form that resigns if it loses, and so takes the first three values again. A
# volatile function in FROM runs once, and only CASE fixes the order of evaluation.
TRIES = {poll: Sql("", f"SELECT answer FROM {poll.marked.removeprefix('SELECT ')} AS answer"
                       " WHERE CASE WHEN answer->'position' IS NULL THEN true"
                       " ELSE fence.fence_resign(?, ?, ?) IS NOT NULL END")
         for poll in (CAMPAIGN, ONCE)}
IS_DISTRIBUTED = ("EXISTS (SELECT FROM pg_catalog.pg_class WHERE relname = 'distributed'"
                  " AND relnamespace = to_regnamespace('fence_internal'))")
# Every release has fence_version, and those from 0.4.0 on have fence_once.
GREET = Read("SELECT current_setting('transaction_isolation') = 'read committed',"
             f" current_setting('transaction_read_only') = 'on', {LACKS.format('fence_version')},"
             f" {LACKS.format('fence_once')}, NOT {IS_DISTRIBUTED}, current_user::text,"
             " NOT has_schema_privilege(to_regnamespace('fence'), 'USAGE')")
PING = Read("SELECT 1")
DISTRIBUTED = Read(f"SELECT {IS_DISTRIBUTED}")
# Fence comes first, because the SQL edition's short path needs a transaction that has no ID yet.
ASSERT_WITH_BACKEND = Sql("", "SELECT fence.fence_assert(?, ?, ?, ?)::text,"
                              " pg_backend_pid()::int8, txid_current()")
# A read-only transaction gets no row. A driver's flag would miss a SET TRANSACTION or a standby.
ASSERT_IF_WRITABLE = Sql("", f"{ASSERT_WITH_BACKEND.marked}"
                             " WHERE current_setting('transaction_read_only') = 'off'")
# Whether a backend's transaction has written, apart from its assertions. Each of those takes a
# transaction ID, so only the locks tell. A table that it has created or dropped may have no row.
HAS_WRITTEN = Read("", "SELECT EXISTS (SELECT FROM pg_catalog.pg_locks AS l"
                       " LEFT JOIN pg_catalog.pg_class AS c ON c.oid = l.relation"
                       " WHERE l.pid = ? AND l.locktype IN ('relation', 'object')"
                       " AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')"
                       " AND (c.relkind IN ('i', 'S', 't') OR c.relname = 'assertion'"
                       " AND c.relnamespace = to_regnamespace('fence_internal')) IS NOT TRUE)")
# The label and epoch of the first known owner after an epoch, whether or not it still is one.
SUCCESSOR = Read("", "SELECT next_label, next_epoch FROM fence.fence_history"
                     " WHERE namespace = ? AND key = ? AND next_epoch > ?"
                     " UNION ALL SELECT label, epoch FROM fence.fence_candidates"
                     " WHERE namespace = ? AND key = ? AND position = 0 AND epoch > ?"
                     " ORDER BY 2 LIMIT 1")
# These fail in any later transaction, on PostgreSQL with 22P02. Plain SQL has no RAISE.
SAME_TRANSACTION = Read("", "SELECT CASE WHEN txid_current() = ? THEN '0'"
                            " ELSE 'the transaction of fencedb has ended early' END::int8")
# What the owner's open transaction waits for. After SET ROLE, only its locks may be visible.
WAITS_FOR = Read("SELECT 'process ' || pid || CASE WHEN cardinality(blockers) > 0"
                 " THEN ' waits for a lock of process ' || array_to_string(blockers, ' or ')"
                 " WHEN idle_since IS NOT NULL THEN ' waits for the application'"
                 " ELSE ' waits for no lock' END"
                 " FROM fence_holders, pg_blocking_pids(pid) AS blockers"
                 " WHERE namespace = ? AND key = ? AND state = 'current'"
                 " ORDER BY cardinality(blockers) DESC, since LIMIT 1")
STATUS = Read("SELECT txid_status(?)")
BACKEND = Read("", "SELECT 1::int8 FROM pg_catalog.pg_stat_activity WHERE pid = ?")
# Ends the statement of a transaction whose connection was cut, and so frees its locks.
# Not libpq's cancel request, which has no deadline. The ID keeps it from any later transaction.
# The process belongs to the login, whose rights another role may lack, so this statement drops it.
# A hook may have sent COMMIT with the statement. If that were cancelled while it waits for a
# synchronous standby, it would report success.
CANCEL, CANCEL_UNLESS_COMMIT = (
    Read("SELECT CASE WHEN set_config('role', 'none', true) IS NOT NULL"
         " THEN (SELECT pg_cancel_backend(pid) FROM pg_catalog.pg_stat_activity"
         f" WHERE pid = ? AND backend_xid::text = (?::int8 % 4294967296)::text{condition}) END")
    for condition in ("", " AND query <> 'COMMIT'"))
