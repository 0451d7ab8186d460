"""All tests of regress/pg/lease/test_handovers.py, on the SQL edition."""
from app_scene import app_scene, restricted_server  # noqa: F401
from lease.test_handovers import *  # noqa: F401, F403
