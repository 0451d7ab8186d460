"""Either edition, of this version or of a release, in an empty database of a SqlServer."""
from typing import Any

from pgserver import USER
from release import create_extension
from sql_edition import INSTALLER, SqlServer, released_script


class Installation:
    def __init__(self, server: SqlServer, database: str, edition: str) -> None:
        self.server, self.database, self.edition = server, database, edition
        self.installer = INSTALLER if edition == "sql" else USER

    def run(self, role: str, sql: str) -> Any:
        with self.server.connect(user=role, dbname=self.database) as db:
            cursor = db.execute(sql)
            return cursor.description and cursor.fetchall()

    def install(self, version: str | None = None) -> None:
        if self.edition == "extension":
            self.run(USER, create_extension(self.server, version))
        else:
            script = released_script(version) if version else self.server.script
            self.run(INSTALLER, script.read_text())

    def upgrade(self) -> None:
        if self.edition == "extension":
            self.run(USER, "ALTER EXTENSION fence UPDATE")
        else:
            self.install()
