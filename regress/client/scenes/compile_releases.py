"""Compiles what the long scenes use of the last release.

A scene would compile it at the first use. But beside the other scenes, the compiler gets
so little of the CPU that this can outlast the scene's time limit.
"""
import contextlib

import pytest
import released_build

if __name__ == "__main__":
    with contextlib.suppress(pytest.skip.Exception):  # The scenes report the missing history.
        released_build.library()
        released_build.made("build/regress/scene_actor")
