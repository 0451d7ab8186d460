"""The Scene of regress/pg on the SQL edition, where every session is the application's."""
from typing import Any

import psycopg
import pytest
from pg_calls import owner
from pgserver import Server
from protected import make_table
from scene import NUMBERS, Scene
from sql_edition import APP, INSTALLER

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


def editions(*marks: Any, names: tuple[str, ...] = ("sql",)) -> Any:
    """Runs a test of regress/pg on both editions. The marks are for the SQL edition."""
    sql = [pytest.param(name, marks=[pytest.mark.sql_edition, *marks]) for name in names]
    return pytest.mark.parametrize("edition", ["extension", *sql], indirect=True)


ON_BOTH_EDITIONS = editions()
ALSO_WITHOUT_GRANT = editions(names=("sql", "sql without grant"))
# For a test that sets the extension's parameter fence.evict_after, which the SQL edition ignores.
EVICTS_ON_BOTH_EDITIONS = editions(pytest.mark.evict_after(200),
                                   pytest.mark.expects_in_log("fence terminated process"))


class Restricted:
    """A SqlServer whose dsn() is the application's and whose sql() is the installer's."""

    def __init__(self, server: Any) -> None:
        self.provider = server
        make_table(self)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.provider, name)

    def dsn(self, **more: str) -> Any:
        return self.provider.dsn(**{"user": APP, **more})

    connect = Server.connect

    def sql(self, text: str) -> Any:
        return self.provider.sql_as(INSTALLER, text)


class AppScene(Scene):
    def __init__(self, server: Any) -> None:
        super().__init__(server)
        self.installer = self.connect("installer", user=INSTALLER)
        self.configure(evict_after=3_600_000, commit_wait=10_000)

    def configure(self, **settings: int) -> None:
        for name, value in settings.items():
            self.ask("SELECT fence.fence_config(%s, %s)", name, value, by=self.installer)

    def writer_role(self, *namespaces: str) -> tuple[str, Any]:
        role = f"writer{next(NUMBERS)}"
        self.server.provider.sql(f"CREATE ROLE {role} LOGIN")
        for namespace in namespaces:
            self.ask("SELECT fence.fence_grant_writer(%s, %s)", role, namespace, by=self.installer)
        return role, self.connect(user=role)

    def fill(self, text: str, epoch: int = 1) -> str:
        """{owner} stands for the first four arguments of a fenced call."""
        return text.replace("{owner}", f"'n', '{self.key}', {epoch}, '{owner(epoch)}'") \
                   .replace("{key}", f"'{self.key}'").replace("{writer}", f"'{owner(epoch)}'")

    def run(self, by: Any, *statements: str, epoch: int = 1) -> str | None:
        """The code of the first error, or None."""
        try:
            for statement in statements:
                by.execute(self.fill(statement, epoch))
        except psycopg.Error as error:
            print(error.sqlstate, error.diag.message_primary)
            return error.sqlstate or "closed"
        return None

    def content(self) -> Any:
        """All that is stored under the key."""
        return self.observer.execute(self.fill("""
            SELECT 'entry', idx::text, convert_from(payload, 'UTF8') FROM fence.oplog_entries
            WHERE key = {key} UNION ALL
            SELECT 'value', name, convert_from(value, 'UTF8') FROM fence.fenced_values
            WHERE key = {key} UNION ALL
            SELECT 'row', part::text, v FROM job WHERE id = {key} ORDER BY 1, 2""")).fetchall()
