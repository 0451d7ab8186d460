"""Compiles the releases that the long scenes use.

A scene would compile its release at the first use. But beside the other scenes, the compiler gets
so little of the CPU that this can outlast the scene's time limit.
"""
import contextlib

import pytest
import release
import released_build

if __name__ == "__main__":
    with contextlib.suppress(pytest.skip.Exception):  # The scenes report the missing history.
        released_build.library("0.3.0")
        for version in "0.3.0", release.VERSIONS[-1]:
            released_build.made(version, "build/regress/scene_actor")
