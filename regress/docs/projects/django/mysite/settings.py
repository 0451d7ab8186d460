import os

SECRET_KEY = "test"
INSTALLED_APPS = ["shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql",
                         "NAME": os.environ["PGDATABASE"]}}
CELERY_BROKER_URL = "filesystem://"
CELERY_BROKER_TRANSPORT_OPTIONS = {
    "polling_interval": 0.05, "data_folder_in": "delivered", "data_folder_out": "sent"}
CELERY_WORKER_ENABLE_REMOTE_CONTROL = False
