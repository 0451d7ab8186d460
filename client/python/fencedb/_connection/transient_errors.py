"""The table of errors: which are transient, which mean a lost key, and which are final."""
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from .._errors import Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError
from .._logger import escape

TYPES: dict[str, type[FenceError]] = {
    **dict.fromkeys(("ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009", "ZF020"), Refused),
    "ZF012": SetupError, "ZF013": Conflict, "ZF016": Contended, "ZF017": Contended}
# libpq gives no SQLSTATE for a failed login, so only the words tell. Unknown ones are transient,
# because the server may be saying in another language that it is starting.
REFUSED_LOGIN = re.compile(
    # PostgreSQL's, about the role, the database and a setting
    "authentication failed|pg_hba.conf|not permitted to log in"
    '|(role|database) ".*" (does not exist|is not currently accepting)'
    "|permission denied (for database|to set)|invalid command-line argument|requires a value"
    '|(configuration|value for|range for|FATAL: *) parameter "'
    # PgBouncer's
    "|no such (user|database)|login rejected|: +not allowed|SSL required|unsupported startup"
    # libpq's own
    "|no password supplied|server certificate|certificate (verify failed|file)|SSL was required"
    r"|alert (.*certificate|unknown ca)|channel binding|invalid (\w+ value|port number)")
GIVING_UP = "; giving up, because logins have been refused for ten leases"
PASSWORD = re.compile(r"(?<=://)([^\s:/@]*:)\S*(?=@)|(password ?= ?)(?:'(?:\\.|[^'])*'|[^\s&]+)")


def driver_error(error: BaseException) -> Any:
    """The driver's error behind one of Django or SQLAlchemy."""
    while type(error).__module__.startswith(("django.db", "sqlalchemy")) and error.__cause__:
        error = error.__cause__
    return error


def sqlstate(error: BaseException) -> str:
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or ""


def code_of(error: BaseException) -> str | None:
    """Fence's code, the SQLSTATE, or the name of SQLite's code."""
    if isinstance(error, FenceError):
        return error.code or error._code
    return sqlstate(error) or getattr(error, "sqlite_errorname", None)


def one_line(error: BaseException) -> str:
    """Without the server's detail and context, which can quote a writer, and without passwords."""
    text = getattr(getattr(error, "diag", None), "message_primary", None) or str(error)
    if not is_of_database(error):
        text = f"{type(error).__name__}: {text}"
    return PASSWORD.sub(r"\1\2***", " ".join(text.split()))


def connection_lost(error: BaseException) -> ConnectionLost:
    lost = ConnectionLost(f"no connection to the database: {one_line(error)}")
    lost._code = code_of(error)
    return lost


def is_of_database(error: BaseException) -> bool:
    """False for what a signal handler has raised in the middle of a call, such as a time limit."""
    return isinstance(error, FenceError) or type(error).__module__.startswith(
        ("psycopg", "sqlite3"))


@contextmanager
def ignoring_database_errors() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if not is_of_database(error):
            raise


def is_fatal(error: BaseException) -> bool:
    """Whether the server has ended the connection with this error. A router may send only the
    severity that can be translated."""
    fields = getattr(error, "diag", error)  # asyncpg has no diag
    return any(getattr(fields, name, None) in ("FATAL", "PANIC")
               for name in ("severity_nonlocalized", "severity_en", "severity"))


def is_disconnect(error: BaseException) -> bool:
    """Whether an error of any supported driver says that its connection broke."""
    error = driver_error(error)
    if state := sqlstate(error):
        # A wrong number of parameters has the code of PgBouncer's errors, 08P01.
        return is_fatal(error) or (state.startswith(("08", "57P", "25P03", "25P04"))
                                   and "bind message" not in str(error))
    if type(error).__module__ == "psycopg" and type(error).__name__ == "InternalError":
        # One command had several errors: the server's last one, and then a pooler's or libpq's.
        return bool(re.match(r"received \d+ results from command", str(error)))
    return isinstance(error, ConnectionLost) or (
        type(error).__module__.startswith(("psycopg", "asyncpg"))
        and type(error).__name__ in ("OperationalError", "InterfaceError", "DatabaseError"))


def is_locked(error: BaseException) -> bool:
    return type(error).__module__ == "sqlite3" and "is locked" in str(error)


def is_interrupted(error: BaseException) -> bool:
    return type(error).__module__ == "sqlite3" and str(error) == "interrupted"


def is_disk_full(error: BaseException) -> bool:
    error = driver_error(error)
    return sqlstate(error) == "53100" or (
        type(error).__module__ == "sqlite3" and str(error) == "database or disk is full")


def is_contention(error: BaseException) -> bool:
    """Whether a statement failed only because of other transactions, or of a timeout."""
    error = driver_error(error)
    return is_locked(error) or sqlstate(error) in ("40001", "40P01", "55P03", "57014")


def is_transient(error: BaseException) -> bool:
    """Whether the same call may succeed later. docs/reference/errors.md has the table."""
    if is_disconnect(error):
        return not REFUSED_LOGIN.search(str(error))
    return is_contention(error) or sqlstate(driver_error(error)) in ("25006", "53300")


def has_transient_cause(error: BaseException | None) -> bool:
    """An ORM may have wrapped the driver's error in one of its own."""
    seen = []
    while error and error not in seen:
        if is_transient(error):
            return True
        seen.append(error)
        error = error.__cause__
    return False


def refusal_in(raised: BaseException) -> FenceError | None:
    """Converts a driver's error, if it carries one of Fence's codes."""
    error = driver_error(raised)
    if (state := sqlstate(error)).startswith("ZF"):
        # Not str(error), whose context can quote the statement or a line of COPY.
        diag = getattr(error, "diag", None)  # asyncpg has none
        problem, hint, detail = ((diag.message_primary, diag.message_hint, diag.message_detail)
                                 if diag else (error.message, error.hint, error.detail))
        message, detail = f"{state} {problem}; hint: {hint}", detail or ""
    elif type(error).__module__ == "sqlite3" and str(error).startswith("ZF"):
        # Names before the detail can hold anything. Inside it, their quotes are escaped.
        head, mark, rest = str(error).rpartition(' {"code":"ZF')
        message, detail = (head, mark + rest) if mark else (rest, "")
    else:
        return None
    code = message[:5]
    try:
        members = json.loads(detail) if detail.lstrip().startswith("{") else None
    except ValueError:  # a name in a message that has no detail
        members = None
    return TYPES.get(code, FenceError)(escape(message), code, members)
