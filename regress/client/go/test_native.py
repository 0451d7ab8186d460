"""The Go client with pgx's own transactions, with GORM, and behind a library."""
import shutil

import pytest
import transcript
import variant
from client.scenes.scene_stage import Stage
from commands import run, succeed
from databases import one
from go_programs import application, go, go_program
from places import NOT_ON_SQLITE, ON_POSTGRESQL

GUIDE = (variant.TOP / "docs/guide/go.md").read_text(encoding="utf-8")
AROUND_THE_BLOCKS = """package main

import (
    "context"
    "database/sql"
    "fmt"

    "fencedb"
    "github.com/jackc/pgx/v5"
    "github.com/jackc/pgx/v5/pgxpool"
    "github.com/jackc/pgx/v5/stdlib"
    "gorm.io/driver/postgres"
    "gorm.io/gorm"
    "gorm.io/gorm/logger"
)

type Invoice struct {
    Customer int `gorm:"primaryKey"`
    Cents    int
}

func (Invoice) TableName() string { return "invoice" }

func check(err error) {
    if err != nil {
        panic(err)
    }
}

func main() {
    ctx := context.Background()
    %s
    db, err := gorm.Open(postgres.Open(""),
        &gorm.Config{Logger: logger.Default.LogMode(logger.Info)})
    check(err)
    %s
    fmt.Println("writer:", owner.Writer())
    query, values, _ := owner.Assertion()
    db.Exec(query, values...)
}
"""


@pytest.fixture(name="address")
def address_with_tables(place, database):
    database.rows("CREATE TABLE plain(key text)")
    return Stage("go", place, database, None).url()


def run_tests(address, *flags):
    program = go_program("native", tests=True)
    return succeed("env", f"DATABASE_URL={address}", program, "-test.v", "-test.timeout=180s",
                   "-test.parallel=6", *flags).count("--- PASS")


@pytest.mark.long(but="sql")
@NOT_ON_SQLITE
@pytest.mark.expects_in_log("there is no transaction in progress|fence terminated process")
def test_pgx_5(address, engine):
    flags = ["-test.skip=Progress"] if engine == "sql" else []  # it waits for two leases
    assert run_tests(address, *flags) >= 15


@ON_POSTGRESQL
def test_pgx_4(address, database):
    program = go_program("native/pgx4", "pgx4")
    assert [succeed(program, address).strip() for _ in range(2)] == ["true <nil>", "false <nil>"]
    assert one(database, "SELECT count(*) FROM work") == 3


@pytest.mark.long
@ON_POSTGRESQL
def test_the_guide_on_pgx_and_gorm_whose_logger_sees_no_writer(place, database, tmp_path):
    blocks = tuple(next(body for _, body in transcript.BLOCK.findall(GUIDE) if words in body)
                   for words in ("fencedb.Transact(", "Statement.ConnPool"))
    database.rows("CREATE TABLE invoice(customer integer PRIMARY KEY, cents integer)")
    database.rows("""SELECT fence_protect('invoice', 'invoices', '["customer"]')""")
    variables = {**place.server.variables(),
                 "PGDATABASE": one(database, "SELECT current_database()")}
    said = succeed("env", *map("=".join, variables.items()),
                   application(tmp_path, AROUND_THE_BLOCKS % blocks))

    by_the_guide, _, rest = said.partition("writer: ")
    writer, by_assertion = rest.split("\n", 1)
    assert 'UPDATE "invoice" SET "cents"=150' in by_the_guide
    assert (writer in by_the_guide, writer in by_assertion) == (False, True)
    assert one(database, "SELECT cents FROM invoice") == 150


def test_a_program_that_has_fence_through_a_library(tmp_path):
    def module(name, source):
        (tmp_path / name).mkdir()
        (tmp_path / name / "source.go").write_text(source)
        go("mod", "init", f"example.com/{name}", module=tmp_path / name)
        return tmp_path / name

    command = next(line for line in GUIDE.splitlines() if line.startswith("go mod edit"))
    add_fence = command.replace("/path/to", str(tmp_path)).split()[1:]
    shutil.copytree(variant.TOP / "client/go", tmp_path / "fence/client/go")
    in_library = module("library", 'package library; import "fencedb"; var F = fencedb.SQLEdition')
    go(*add_fence, module=in_library)
    # Go's own print stops where a signal interrupts its write to a full pipe.
    in_program = module("program", 'package main; import ("example.com/library"; "fmt");'
                        " func main() { fmt.Print(library.F()) }")
    go("mod", "edit", "-require=example.com/library@v0.0.0",
       "-replace=example.com/library=../library", module=in_program)
    error = 'malformed module path "fencedb"'
    assert error in run(variant.TOP / "scripts/go", "-C", in_program, "mod", "tidy")[1]

    assert [words for words in (error, "repeat that command", "`go mod vendor`")
            if words not in " ".join(GUIDE.split())] == []
    for words in add_fence, ["mod", "tidy"], ["mod", "vendor"]:
        go(*words, module=in_program)
    shutil.rmtree(tmp_path / "fence")
    assert "fence_assert" in go("run", ".", module=in_program)
