"""A protected table that its owner administers and an application's role writes, on either edition
of PostgreSQL."""
import psycopg
import pytest
from scene import owner

COLUMNS = "id text NOT NULL, state text, result json, cancel boolean"
PLAIN = f"CREATE TABLE {{t}}({COLUMNS}, PRIMARY KEY (id))"
# The partition's columns have other numbers than its parent's.
PARTITIONED = f"""
    CREATE TABLE {{t}}({COLUMNS}, part int NOT NULL DEFAULT 1) PARTITION BY LIST (part);
    CREATE TABLE {{t}}_1(part int NOT NULL, cancel boolean, result json, state text,
                         id text NOT NULL);
    ALTER TABLE {{t}} ATTACH PARTITION {{t}}_1 FOR VALUES IN (1);
    CREATE TABLE {{t}}_2 PARTITION OF {{t}} FOR VALUES IN (2)"""


class SharedTable:
    """In statements, {t} is the table, {key} the key of its one row, and {assert} the assertion of
    that key's owner."""

    def __init__(self, scene):
        self.scene = scene
        self.name = f"run_{scene.key}"
        self.admin_role = getattr(scene, "installer", scene.observer).info.user
        self.admin = self.connect(self.admin_role)
        self.role, _ = scene.writer_role("n")
        self.app = self.connect(self.role)
        scene.claim(1)

    def connect(self, role=None):
        connection = self.scene.connect("web", user=role or self.role)
        connection.execute("SET search_path = public, fence")
        connection.warnings = []
        connection.add_notice_handler(lambda notice: connection.warnings.extend(
            [(notice.sqlstate, notice.message_primary)] if notice.severity == "WARNING" else []))
        return connection

    def create(self, definition=PLAIN, protect=True):
        self.administer(definition + """;
            INSERT INTO {t}(id, state, result) VALUES ({key}, 'queued', '[1]');
            GRANT SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON ALL TABLES IN SCHEMA public
            TO {role}""")
        if protect:
            self.administer("""SELECT fence_protect('{t}', 'n', '["id"]')""")
        return self

    def fill(self, text):
        key = f"'{self.scene.key}'"
        for name, value in {"assert": f"SELECT fence_assert('n', {key}, 1, '{owner(1)}')",
                            "t": self.name, "key": key, "role": self.role}.items():
            text = text.replace(f"{{{name}}}", value)
        return text

    def administer(self, text):
        self.admin.execute(self.fill(text))

    def list_columns(self, columns='["state", "result"]', inserts="owner"):
        self.administer(f"SELECT fence_protect_columns('{{t}}', '{columns}', '{inserts}')")
        return self

    def code(self, *statements, by=None):
        """Of the first error, after which the transaction is rolled back, or None."""
        by = by or self.app
        try:
            for statement in statements:
                by.execute(self.fill(statement))
        except psycopg.Error as error:
            print(error.sqlstate, error.diag.message_primary)
            by.rollback()
            return error.sqlstate
        return None

    def ask(self, text):
        return self.admin.execute(self.fill(text)).fetchall()

    def settings(self, columns="columns, inserts, mode"):
        return self.ask(f"SELECT {columns} FROM fence_protected_settings"
                        " WHERE relation = '{t}'::regclass")[0]

    def findings(self):
        return self.ask("SELECT severity, problem, repair FROM fence_doctor()"
                        " WHERE object ~ '^table (public.)?{t}$'")


@pytest.fixture(name="table")
def shared_table(scene):
    table = SharedTable(scene)
    yield table
    scene.close()
    with scene.server.connect(user=table.admin_role) as admin:
        admin.execute(table.fill("""
            SELECT fence.fence_unprotect(relation) FROM fence.fence_protected
            WHERE relation::text LIKE '{t}%';
            DROP TABLE IF EXISTS {t}, {t}_parent CASCADE"""))
