"""What ships in the package: the SQLite extension, and the SQL edition for PostgreSQL."""
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from ._errors import TOO_OLD, SetupError

if TYPE_CHECKING:  # a Python without sqlite3 can still use PostgreSQL
    import sqlite3

# Unlike a plain annotation, typing.get_type_hints leaves it unevaluated.
type Sqlite3Connection = sqlite3.Connection
SUFFIX = {"darwin": ".dylib", "win32": ".dll"}.get(sys.platform, ".so")
NO_AIOSQLITE = ("fencedb does not support aiosqlite; use sqlite3 with Session, or PostgreSQL. To"
                " call Fence's SQL through aiosqlite, run `await db.enable_load_extension(True);"
                " await db.load_extension(fencedb.loadable_path())`")


def is_of_aiosqlite(db: object) -> bool:
    return "aiosqlite" in type(db).__module__  # SQLAlchemy's adapter counts too


def sql_edition() -> str:
    """Returns the one SQL statement that installs the SQL edition in a PostgreSQL database. Execute
    it without parameters. Raises SetupError if the package has none."""
    path = Path(__file__).with_name("fence.sql")
    if not path.exists():
        raise SetupError("fencedb was installed without the SQL edition; reinstall fencedb")
    return path.read_text(encoding="ascii")


def loadable_path() -> str:
    """Returns the path of the SQLite extension. Raises SetupError if the package has none."""
    path = Path(__file__).with_name("fence" + SUFFIX)
    if not path.exists():
        raise SetupError("fencedb was installed without its SQLite extension; reinstall fencedb"
                         " from the wheel for this platform, or from source with a C++ compiler,"
                         " make and SQLite's headers, and without FENCE_SQLITE=no. uv and pip can"
                         " reuse the earlier build from their cache, so give them"
                         " --force-reinstall --no-cache-dir")
    return str(path)


def load(connection: Sqlite3Connection) -> None:
    """Loads Fence into a SQLite connection that does not have it, and leaves extension loading
    disabled. Raises `SetupError` if that is impossible, or if the connection has a Fence older
    than 0.4.0.

    Args:
        connection: One of your own. Fence loads itself into those that `connect` returns.
    """
    if is_of_aiosqlite(connection):
        raise SetupError(NO_AIOSQLITE)
    cursor = connection.cursor()
    cursor.row_factory = None
    try:
        (version,), = cursor.execute("SELECT fence_version()").fetchall()
    except connection.OperationalError as error:
        if "no such function" not in str(error):
            raise
    else:
        if [int(number) for number in version.split(".")[:2]] < [0, 4]:
            raise SetupError(TOO_OLD)
        return
    if not hasattr(connection, "enable_load_extension"):
        raise SetupError("this Python cannot load SQLite extensions; use one that was built with"
                         " --enable-loadable-sqlite-extensions, such as Debian's or conda-forge's")
    connection.enable_load_extension(True)
    try:
        connection.load_extension(loadable_path())
    except connection.OperationalError as error:
        raise SetupError(f"could not load the SQLite extension: {error}") from error
    finally:
        connection.enable_load_extension(False)
