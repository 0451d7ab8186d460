"""The module embeds its own copy of the SQL edition."""
import filecmp

import pytest
from variant import TOP, built


@pytest.mark.quick
def test_the_committed_script_is_current():
    copy = TOP / "client/go/fence.sql"
    assert filecmp.cmp(copy, built("fence.sql"), shallow=False), "run make format"
