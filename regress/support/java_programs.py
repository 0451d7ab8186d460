"""Compiles the Java client and the tests' programs, and gives the commands that run them.

It uses javac, because Maven takes several times as long. docs/test_spring_guide.py uses Maven."""
import functools
import hashlib
import shutil
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlencode

import pytest
import variant
from commands import succeed
from psycopg.conninfo import conninfo_to_dict

CLIENT: Path = variant.TOP / "client/java"
# These JVMs end before an optimising compiler or a concurrent collector would pay off.
QUICK_START = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")


def installed(name: str) -> Path:
    """A folder that `scripts/deps java` fills, or a skip."""
    folder: Path = variant.built(f"jvm/{name}")
    if not (folder.is_dir() and shutil.which("javac")):
        pytest.skip("a JDK or the Java libraries are not installed; run `scripts/deps java`")
    return folder


def jar(name: str) -> Path:
    """A JDBC driver, by the name of its artifact."""
    return next(installed("tools").glob(f"{name}-[0-9]*.jar"))


def class_path(libraries: str, *first: Path) -> str:
    return ":".join(map(str, [*first, *sorted(installed(libraries).glob("*.jar"))]))


@functools.cache
def compiled(sources: tuple[Path, ...], libraries: str, *needed: Path) -> Path:
    """The folder with the classes. It is named after all inputs, so other workers find it."""
    files = sorted(file for path in sources
                   for file in (path.rglob("*.java") if path.is_dir() else [path]))
    # `path` warns of jars that other jars' manifests name, and `classfile` of their annotations.
    command = ["javac", *(f"-J{flag}" for flag in QUICK_START), "-g",
               "-parameters", "-proc:none", "-encoding", "UTF-8", "-Xlint:all,-path,-classfile",
               "-Werror", "-cp", class_path(libraries, *needed), *map(str, files)]
    inputs = hashlib.sha256(repr([command, *map(Path.read_bytes, files)]).encode())
    with variant.locked(f"java-classes/{inputs.hexdigest()[:16]}") as place:
        classes: Path = place / "classes"
        if not classes.exists():
            succeed(*command, "-d", place / "unfinished")
            (place / "unfinished").rename(classes)
    return classes


@functools.cache
def built_client(libraries: str) -> tuple[Path, ...]:
    """What the client's jars hold. As in the jar, Boot 4 gets classes compiled against Boot 3."""
    core = compiled((CLIENT / "core/src/main/java",), "jdbc")
    with variant.locked("java-classes"):
        script = core / "fencedb/fence.sql"
        if not script.is_symlink():
            script.symlink_to(variant.TOP / "fence.sql")
    if libraries == "jdbc":
        return (core,)
    spring = CLIENT / "spring-boot/src/main"
    return core, compiled((spring / "java",), "boot3", core), spring / "resources"


def java_command(main: str, *sources: Path, libraries: str = "jdbc",
                 options: Sequence[str] = (), with_client: bool = True) -> list[str]:
    """The command that runs the class `main`. A source is a file or a folder, which may also hold
    resources. `libraries` is jdbc, boot3 or boot4, and `options` are the JVM's. Without
    `with_client`, the sources must include a client."""
    client = built_client(libraries) if with_client else ()
    folders = compiled(sources, libraries, *client), *filter(Path.is_dir, sources), *client
    sockets = installed("jdbc").glob("junixsocket-*.jar")
    return ["java", *QUICK_START, "--enable-native-access=ALL-UNNAMED",
            *options, "-cp", class_path(libraries, *folders, *sockets), main]


def jdbc_url(dsn: str) -> str:
    """The one host, database, user and password of a connection string or URL of libpq."""
    parts = {name: str(value) for name, value in conninfo_to_dict(dsn).items()}
    host, port = parts["host"], parts["port"]
    query: dict[str, str] = {name: parts[name] for name in ("user", "password") if name in parts}
    if host.startswith("/"):
        query |= {"socketFactory": "org.newsclub.net.unix.AFUNIXSocketFactory$FactoryArg",
                  "socketFactoryArg": f"{host}/.s.PGSQL.{port}", "sslmode": "disable"}
        host = "localhost"
    return f"jdbc:postgresql://{host}:{port}/{parts['dbname']}?{urlencode(query)}"
