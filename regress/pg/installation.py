"""Either edition, of this version or of a release, in an empty database of a SqlServer."""
from pgserver import USER
from sql_edition import INSTALLER, released_script


class Installation:
    def __init__(self, server, database, edition):
        self.server, self.database, self.edition = server, database, edition
        self.installer = INSTALLER if edition == "sql" else USER

    def run(self, role, sql):
        with self.server.connect(user=role, dbname=self.database) as db:
            cursor = db.execute(sql)
            return cursor.description and cursor.fetchall()

    def install(self, version=None):
        if self.edition == "extension":
            self.run(USER, "CREATE EXTENSION fence" + (f" VERSION '{version}'" if version else ""))
        else:
            script = released_script(version) if version else self.server.script
            self.run(INSTALLER, script.read_text())

    def upgrade(self):
        if self.edition == "extension":
            self.run(USER, "ALTER EXTENSION fence UPDATE")
        else:
            self.install()
