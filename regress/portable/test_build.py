"""How scripts/expand-sql makes the script from sql/portable."""
import difflib
import filecmp
import re
import shutil
import subprocess

import pytest
import release
from commands import make_variable
from pgserver import TOP
from portable.sample import RELEASES, fence_objects, new_database
from sql_edition import GRANTS, INSTALLER, released_script
from variant import built

CHANGED = "migrations/portable/changed.txt"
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


def guards(script):
    """For each definition that an upgrade runs only in a database of an earlier release, by its
    name in changed.txt: that release, and what must stay the same for it to remain true."""
    found = {}
    for since, block in re.findall(r"(?ms)^IF old_version < '{(.*?)}' THEN$(.*?)^END IF;", script):
        block = re.sub(r"--.*", "", block).replace("CREATE OR REPLACE", "CREATE")
        for text in re.split(r"(?m)^(?=CREATE |ALTER )", block)[1:]:
            name = re.match(r"ALTER .*|CREATE [A-Z ]+ [\w.]+", text)[0]
            # before.sql makes the changes to a table or type.
            is_altered = re.match(r"CREATE (UNLOGGED )?(TABLE|TYPE)", text)
            found[name] = since.replace(",", "."), "" if is_altered else "".join(text.split())
    return found


def wrong_guards(script, last_script, version):
    """The lines that changed.txt lacks for this script."""
    last, wrong = guards(last_script), []
    for name, (since, text) in guards(script).items():
        right = last[name][0] if name in last and last[name][1] == text else version
        if since != right:
            wrong.append(f"{right} {name}")
    return wrong


@pytest.mark.quick
def test_the_list_of_changed_definitions_is_right():
    script, (version,) = built("fence.sql").read_text(), make_variable("VERSION")
    assert wrong_guards(script, released_script(release.LAST).read_text(), version) == [], \
        f"put these lines into {CHANGED}"
    listed = re.findall(r"(?m)^[\d.]+ (.*)", (TOP / CHANGED).read_text())
    assert len(listed) == len(set(listed)) and set(listed) - set(guards(script)) == set()


def test_a_forgotten_change_is_noticed(tmp_path):
    sources, script = Sources(tmp_path), built("fence.sql").read_text()
    sources.append("sql/portable/lacking.sql", SEQUENCE)
    sources.replace("sql/portable/tables.sql", "WHERE deleted_at IS NOT NULL", "WHERE true")
    assert wrong_guards(sources.expand().stdout, script, "next") == [
        "next CREATE INDEX record_deleted", "next CREATE SEQUENCE fence_internal.trial_number"]


def test_the_next_release_grows_only_by_what_it_adds(sql_server, tmp_path):
    sources, (version,) = Sources(tmp_path), make_variable("VERSION")
    released = sql_server.script.read_text()
    (tmp_path / f"migrations/pg/fence--{version}--0.99.0.sql").touch()
    sources.replace("Makefile", f"VERSION := {version}", "VERSION := 0.99.0")
    sources.append("sql/portable/lacking.sql", FUNCTION)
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
    sources.append("sql/portable/lacking.sql", SEQUENCE)
    sources.append(CHANGED, "0.99.0 CREATE SEQUENCE fence_internal.trial_number\n")
    script = sources.expand().stdout
    assert "IF old_version < '{0,99,0}' THEN\n" + SEQUENCE in script

    (tmp_path / "next.sql").write_text(script)
    with new_database(sql_server, install=False) as new:
        assert new.psql(INSTALLER, tmp_path / "next.sql") == ""
        new.execute(INSTALLER, GRANTS)
        for start in (released_script(RELEASES[0]), sql_server.script):
            with new_database(sql_server, install=False) as old:
                assert old.psql(INSTALLER, start) == ""
                old.execute(INSTALLER, GRANTS)
                assert old.psql(INSTALLER, tmp_path / "next.sql") == ""
                assert fence_objects(old) == fence_objects(new)
                assert "trial text" in fence_objects(old)


def test_a_mark_counts_for_one_signature(sql_server, tmp_path):
    sources = Sources(tmp_path)
    sources.append("sql/portable/lacking.sql", FUNCTION + OVERLOAD)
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
    sources.append("sql/portable/lacking.sql", text)
    done = sources.expand()
    assert (done.returncode, done.stdout) == (1, "")
    assert "lacking.sql:" in done.stderr and words in done.stderr
