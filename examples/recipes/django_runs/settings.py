"""SQLite if SQLITE names a file, and otherwise the PostgreSQL of the PG variables."""
import os

database: dict[str, object]
if "SQLITE" in os.environ:
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["SQLITE"]}
else:
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"],
                "TEST": {"TEMPLATE": "test_template"}}  # made by setup.sql
DATABASES = {"default": database}
INSTALLED_APPS = ["runs"]
ROOT_URLCONF = "runs.views"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ALLOWED_HOSTS = ["localhost"]
SECRET_KEY = "only for this example"
