"""What `make install` gives a user, and that what was written for 0.1.0 works with it."""
import re

import pytest
import release
import variant
from commands import BUILD, succeed

PROGRAM = "regress/client/programs/written_for_0_1_0.cc"


def test_install_and_uninstall():
    succeed("regress/support/check-install", BUILD)


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    path, folder = tmp_path_factory.mktemp("program") / "program", variant.built("client")
    succeed("g++", "-std=c++17", "-Wall", "-Wextra", "-Werror", "-Iclient/include", PROGRAM,
            f"-L{folder}", f"-Wl,-rpath,{folder}", "-lfence_client", "-o", path)
    return path


def test_a_program_written_for_0_1_0_compiles_and_runs(program, url):
    succeed(program, url)


def test_the_library_has_the_name_that_programs_linked_with_0_1_0_ask_for(program):
    assert "[libfence_client.so.0.1]" in succeed("readelf", "-d", program)


def without_value_names(flags):
    return {re.sub(r" [A-Z]+$", " VALUE", flag) for flag in flags}


@pytest.mark.parametrize("version", release.VERSIONS)
def test_every_subcommand_and_flag_of_the_release_is_still_there(version):
    released = release.recorded(release.CLIENT, version)
    today = release.command_flags(variant.built("client/fence"))
    if version < "0.7.0":  # These fixtures have only the first word of --no-wait and the like.
        today = {name: [re.sub(r"(--\w+)-.*", r"\1", one) for one in today[name]] for name in today}
    assert len(released) > 10
    for name, flags in released.items():
        assert flags and without_value_names(flags) <= without_value_names(today[name]), name
