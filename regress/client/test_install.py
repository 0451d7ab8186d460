"""What `make install` gives a user, and that programs for the last release work with it."""
import re

import pytest
import release
import variant
from commands import BUILD, succeed


def test_install_and_uninstall():
    succeed("regress/support/check-install", BUILD)


@pytest.fixture(name="program", scope="module",
                params=["relinked", pytest.param("recompiled", marks=pytest.mark.long)])
def program_of_the_last_release(request, tmp_path_factory):
    folder, library = tmp_path_factory.mktemp("program"), variant.built("client")
    succeed("tar", "-xf", release.CLIENT / f"{release.LAST}-headers.tar.xz", "-C", folder)
    headers = folder if request.param == "relinked" else "client/include"
    succeed("g++", "-std=c++23", "-Wall", "-Wextra", "-Werror", f"-I{headers}",
            "regress/client/programs/every_class.cc", f"-L{library}", f"-Wl,-rpath,{library}",
            "-lfence_client", "-pthread", "-o", folder / "program")
    return folder / "program"


def test_a_program_of_the_last_release_runs_unchanged(program, url):
    succeed(program, url)


def test_the_library_has_the_name_that_programs_of_the_last_release_ask_for(program):
    assert "[libfence_client.so.0.1]" in succeed("readelf", "-d", program)


def without_value_names(flags):
    return {re.sub(r" [A-Z]+$", " VALUE", flag) for flag in flags}


def test_every_subcommand_and_flag_of_the_last_release_is_still_there():
    released = release.recorded(release.CLIENT, release.LAST)
    today = release.command_flags(variant.built("client/fence"))
    assert len(released) > 10
    for name, flags in released.items():
        assert flags and without_value_names(flags) <= without_value_names(today[name]), name
