"""Makes a test's own server cheap: it lies in memory, and is a copy of a cluster that has Fence.

A copy has been adopted by fence_test_reset. A file that tests what a new installation does sets
NEW_INSTALLATION = True, and its servers and its database `fence` are then installed anew."""
import functools
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from pgserver import DATABASE, Server
from pgtree import is_public
from sql_edition import SqlServer
from templates import COPY, adopt_copy

MAKE, INITDB, ENTER = Server.make, Server.initdb, Server.__enter__


def has_room_for_servers(folder: str) -> bool:
    if not os.path.isdir(folder):
        return False
    volume = os.statvfs(folder)
    return not volume.f_flag & os.ST_NOEXEC and volume.f_bavail * volume.f_frsize > 16 * 2**30


def make_in_memory(server: Server) -> None:
    """On a disk a server's writes cost time, and hold up every flush of a SQLite file."""
    # The tree of a server that is not public is made of hard links.
    if has_room_for_servers("/dev/shm") and is_public(Path(server.pg_config).parent):
        server.within = server.within or "/dev/shm"
    MAKE(server)


def copy(source: Path, target: Path) -> None:
    subprocess.run(["cp", "-a", source, target], check=True)


def initdb_with_fence(server: Any) -> None:
    """Another server installs it, so that this one's settings and log do not get into the copy."""
    original = type(server)(build=server.build, extension=server.extension,
                            pg_config=server.pg_config)
    original.initdb = functools.partial(INITDB, original)
    try:
        ENTER(original).sql(f"ALTER DATABASE {DATABASE} RENAME TO {COPY}", "postgres")
        original.stop()
        copy(original.data, server.data)
    finally:
        original.remove()


class Clusters:
    """Servers that exist at the same time get different clusters, because Fence compares system
    identifiers."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        # Each cluster has its kind, and the data directory that was last copied from it.
        self.clusters: dict[Path, tuple[object, Path]] = {}

    def fill(self, server: Any, kind: object, create: Callable[[Server], None]) -> None:
        cluster = next((one for one, (its_kind, data) in self.clusters.items()
                        if its_kind == kind and not data.exists()), None)
        if cluster:
            copy(cluster, server.data)
        else:
            create(server)
            cluster = self.folder / str(len(self.clusters))
            copy(server.data, cluster)
        self.clusters[cluster] = kind, server.data

    def enter_with_fence(self, server: Any) -> Any:
        """Takes the place of Server.__enter__. These settings can affect an installation."""
        has_fence = type(server) is SqlServer or type(server) is Server and server.extension
        if not has_fence or any("preload" in name or name == "fence.entry_partitions"
                                for name in server.settings):
            return ENTER(server)
        kind = type(server), server.build, server.pg_config
        server.initdb = functools.partial(self.fill, server, kind, initdb_with_fence)
        server.create_database = functools.partial(adopt_copy, server)
        try:
            return ENTER(server)
        finally:
            del server.initdb, server.create_database


@pytest.fixture(name="clusters", scope="session", autouse=True)
def reuse_empty_clusters(pytestconfig: pytest.Config,
                         tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clusters]:
    clusters = Clusters(tmp_path_factory.mktemp("clusters"))
    with pytest.MonkeyPatch.context() as patch:
        if "long-main" not in pytestconfig.option.part:  # Some of its servers need gigabytes.
            patch.setattr(Server, "make", make_in_memory)
        patch.setattr(Server, "initdb", lambda one: clusters.fill(one, one.pg_config, INITDB))
        yield clusters
    shutil.rmtree(clusters.folder)


@pytest.fixture(name="installs_anew", scope="module", autouse=True)
def reuse_installations(clusters: Clusters, request: pytest.FixtureRequest) -> Iterator[bool]:
    installs_anew = getattr(request.module, "NEW_INSTALLATION", False)
    with pytest.MonkeyPatch.context() as patch:
        if not installs_anew:
            patch.setattr(Server, "__enter__", lambda one: clusters.enter_with_fence(one))
        yield installs_anew
