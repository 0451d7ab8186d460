"""How scripts/expand-sql makes the script from sql/portable."""
import difflib
import filecmp
import re
import shutil
import subprocess

import pytest
from commands import make_variable
from pgserver import TOP
from portable.sample import RELEASES, fence_objects, new_database
from sql_edition import GRANTS, INSTALLER, released_script
from variant import built

FUNCTION = """-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.trial(list text[], OUT answer text, other integer DEFAULT 1)
LANGUAGE sql RETURN 'new';
"""
OVERLOAD = "CREATE FUNCTION fence_internal.trial(retired uuid) RETURNS text RETURN 'old';\n"
SEQUENCE = "CREATE SEQUENCE fence_internal.trial_number;\n"
STEP = """IF old_version >= '{0,3,0}' AND old_version < '{0,99,0}' THEN
  ALTER TABLE fence_internal.warned ADD COLUMN trial text;
END IF;
"""


class Sources:
    """A copy of what the script is made from."""

    def __init__(self, folder):
        self.folder = folder
        shutil.copy(TOP / "Makefile", folder)
        for name in ("scripts", "core", "pg_ext", "sql", "migrations"):
            shutil.copytree(TOP / name, folder / name)

    def replace(self, name, old, new):
        text = (self.folder / name).read_text()
        assert text.count(old) == 1
        (self.folder / name).write_text(text.replace(old, new))

    def append(self, name, text):
        with (self.folder / name).open("a") as file:
            file.write(text)

    def expand(self):
        return subprocess.run([self.folder / "scripts/expand-sql", "sql/portable/install.sql"],
                              capture_output=True, text=True, check=False)


def test_the_build_needs_no_compiler(sql_server, tmp_path):
    for name in ("make", "sh", "sed", "find", "sort", "dirname", "mkdir", "nproc"):
        (tmp_path / name).symlink_to(shutil.which(name))
    (tmp_path / "awk").symlink_to(shutil.which("mawk") or shutil.which("awk"))
    done = subprocess.run(["make", "-s", f"BUILD={tmp_path}/build", "sql-edition"], cwd=TOP,
                          env={"PATH": str(tmp_path)}, capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert (tmp_path / "build/fence.sql").read_text("ascii") == sql_server.script.read_text()


@pytest.mark.quick
def test_the_committed_script_is_current():
    assert filecmp.cmp(TOP / "fence.sql", built("fence.sql"), shallow=False), "run make format"


@pytest.mark.quick
def test_the_script_is_fit_to_read():
    script = built("fence.sql").read_text()
    assert [line for line in script.splitlines() if len(line) > 100 or "layer:" in line] == []
    definitions = re.findall(r"^CREATE [A-Z ]+ [\w.]+(?:\([^)]*)?", script, re.M)
    assert len(definitions) == len(set(definitions)) > 300


def test_the_next_release_grows_only_by_what_it_adds(sql_server, tmp_path):
    sources, (version,) = Sources(tmp_path), make_variable("VERSION")
    frozen = shutil.copy(sql_server.script, tmp_path / f"migrations/portable/fence-{version}.sql")
    released = sql_server.script.read_text()
    assert "the script of exactly one release" in sources.expand().stderr
    (tmp_path / f"migrations/portable/fence-{RELEASES[-1]}.sql").unlink()
    assert sources.expand().stdout == released

    sources.replace("Makefile", f"VERSION := {version}", "VERSION := 0.99.0")
    sources.append("sql/portable/retired.sql", FUNCTION)
    sources.replace("sql/portable/tables.sql", "PRIMARY KEY (relation, at)",
                    "trial text, PRIMARY KEY (relation, at)")
    sources.append("migrations/portable/before.sql", STEP)
    script = sources.expand().stdout
    added = [line[1:] for line in difflib.unified_diff(
        released.splitlines(), script.replace("0.99.0", version).splitlines(), n=0)
        if re.match(r"\+[^+]", line)]
    expected = [*FUNCTION.replace("CREATE", "CREATE OR REPLACE").splitlines(), *STEP.splitlines()]
    # The column, the function in PUBLIC's list, and the release in the list of known ones.
    others = [line for line in added if line not in expected]
    assert len(added) - len(others) >= 5 and len(others) <= 6, others

    # A definition that the last release lacks must run in the upgrade from every release.
    sources.append("sql/portable/retired.sql", SEQUENCE)
    script = sources.expand().stdout
    assert "IF old_version < '{0,99,0}' THEN\n" + SEQUENCE in script

    (tmp_path / "next.sql").write_text(script)
    with new_database(sql_server, install=False) as new:
        assert new.psql(INSTALLER, tmp_path / "next.sql") == ""
        new.execute(INSTALLER, GRANTS)
        for start in (released_script(RELEASES[0]), frozen):
            with new_database(sql_server, install=False) as old:
                assert old.psql(INSTALLER, start) == ""
                old.execute(INSTALLER, GRANTS)
                assert old.psql(INSTALLER, tmp_path / "next.sql") == ""
                assert fence_objects(old) == fence_objects(new)
                assert "trial text" in fence_objects(old)


def test_a_mark_counts_for_one_signature(sql_server, tmp_path):
    sources = Sources(tmp_path)
    sources.append("sql/portable/retired.sql", FUNCTION + OVERLOAD)
    with new_database(sql_server, install=False) as database:
        database.execute(INSTALLER, sources.expand().stdout)
        assert database.rows(INSTALLER, """
            SELECT pronargs, has_function_privilege('public', oid, 'EXECUTE')
            FROM pg_proc WHERE proname = 'trial' ORDER BY 1""") == [(1, False), (2, True)]


@pytest.mark.parametrize("text, words", [
    ("-- [PUBLIC may exec]\n" + OVERLOAD, "unknown mark [PUBLIC may exec]"),
    ("-- [no search_path]\n\n" + OVERLOAD, "must stand directly above its definition")])
def test_a_wrong_mark_stops_the_build(tmp_path, text, words):
    sources = Sources(tmp_path)
    sources.append("sql/portable/retired.sql", text)
    done = sources.expand()
    assert (done.returncode, done.stdout) == (1, "")
    assert "retired.sql:" in done.stderr and words in done.stderr
