"""The Scene of regress/pg on the SQL edition, where every session is the application's."""
import psycopg
import pytest
from pgserver import Server
from protected import make_table
from scene import NUMBERS, Scene, owner
from sql_edition import APP, INSTALLER

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


class Restricted:
    """A SqlServer whose dsn() is the application's and whose sql() is the installer's."""

    def __init__(self, server):
        self.provider = server

    def __getattr__(self, name):
        return getattr(self.provider, name)

    def dsn(self, **more):
        return self.provider.dsn(**{"user": APP, **more})

    connect = Server.connect

    def sql(self, text):
        return self.provider.sql_as(INSTALLER, text)


class AppScene(Scene):
    def __init__(self, server):
        super().__init__(server)
        self.installer = self.connect("installer", user=INSTALLER)

    def configure(self, **settings):
        for name, value in settings.items():
            self.ask("SELECT fence.fence_config(%s, %s)", name, value, by=self.installer)

    def writer_role(self, *namespaces):
        role = f"writer{next(NUMBERS)}"
        self.server.provider.sql(f"CREATE ROLE {role} LOGIN")
        for namespace in namespaces:
            self.ask("SELECT fence.fence_grant_writer(%s, %s)", role, namespace, by=self.installer)
        return role, self.connect(user=role)

    def fill(self, text, epoch=1):
        """{owner} stands for the first four arguments of a fenced call."""
        return text.replace("{owner}", f"'n', '{self.key}', {epoch}, '{owner(epoch)}'") \
                   .replace("{key}", f"'{self.key}'").replace("{writer}", f"'{owner(epoch)}'")

    def run(self, by, *statements, epoch=1):
        """The code of the first error, or None."""
        try:
            for statement in statements:
                by.execute(self.fill(statement, epoch))
        except psycopg.Error as error:
            print(error.sqlstate, error.diag.message_primary)
            return error.sqlstate or "closed"
        return None

    def content(self):
        """All that is stored under the key."""
        return self.observer.execute(self.fill("""
            SELECT 'entry', idx::text, convert_from(payload, 'UTF8') FROM fence.oplog_entries
            WHERE key = {key} UNION ALL
            SELECT 'value', name, convert_from(value, 'UTF8') FROM fence.fenced_values
            WHERE key = {key} UNION ALL
            SELECT 'row', part::text, v FROM job WHERE id = {key} ORDER BY 1, 2""")).fetchall()


@pytest.fixture(name="server", scope="module")
def restricted_server(sql_server):
    server = Restricted(sql_server)
    make_table(server)
    return server


@pytest.fixture(name="scene")
def app_scene(server):
    scene = AppScene(server)
    scene.configure(evict_after=3_600_000, commit_wait=10_000)
    yield scene
    scene.close()
