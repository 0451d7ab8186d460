"""SQLite if SQLITE names a file, and otherwise the PostgreSQL of the PG variables."""
# mypy: disable-error-code=import
import os

database: dict[str, object]
if "SQLITE" in os.environ:
    # No ATOMIC_REQUESTS, whose write lock would block the session. The tests use a file, because
    # the session's connections cannot see a database in memory.
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["SQLITE"],
                "TEST": {"NAME": os.environ["SQLITE"] + ".test"}}
    # After a plain BEGIN, the write that follows an assertion can fail with SQLITE_BUSY.
    database["OPTIONS"] = {"transaction_mode": "IMMEDIATE"}
else:
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"],
                "ATOMIC_REQUESTS": True,
                "TEST": {"TEMPLATE": "test_template"}}  # made by setup.sql
DATABASES = {"default": database}
INSTALLED_APPS = ["runs"]
ROOT_URLCONF = "runs.views"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ALLOWED_HOSTS = ["localhost"]
SECRET_KEY = "only for this example"
