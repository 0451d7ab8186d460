# mypy: disable-error-code="import,misc"
from django.db import models

from . import fence  # noqa: F401 (every SQLite connection must load Fence)


class Document(models.Model):
    path = models.TextField()


class Run(models.Model):
    """Counts the words of a document. Its key is its ID, in the namespace "runs"."""
    document = models.ForeignKey(Document, models.PROTECT)
    note = models.TextField(default="")
    # Only the key's owner can change these two.
    state = models.TextField(default="queued")  # then "done" or "cancelled"
    words = models.IntegerField(default=0)
