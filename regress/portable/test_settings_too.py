"""The tests of regress/pg on the settings of protected tables, on the SQL edition."""
from app_scene import app_scene, restricted_server  # noqa: F401
from protect.test_owned_columns import *  # noqa: F401, F403
from protect.test_warn_mode import *  # noqa: F401, F403
