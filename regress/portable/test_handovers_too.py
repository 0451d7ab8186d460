"""All tests of regress/pg/lease/test_handovers.py and test_evictions.py, on the SQL edition."""
from app_scene import app_scene, restricted_server  # noqa: F401
from lease.test_evictions import *  # noqa: F401, F403
from lease.test_handovers import *  # noqa: F401, F403
