# mypy: disable-error-code="import,misc,no-any-return"
from pathlib import Path

from django.db import connection, transaction

from . import fence
from .models import Run


def count_words(path: str) -> int:
    return len(Path(path).read_text(encoding="utf-8").split())


def read(key: int) -> Run:
    if connection.vendor == "postgresql":
        # FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
        for run in Run.objects.raw("WITH on_primary AS (SELECT * FROM runs_run WHERE id = %s)"
                                   " SELECT * FROM on_primary FOR SHARE", [key]):
            return run
        raise Run.DoesNotExist(key)
    return Run.objects.get(pk=key)


def work(key: int) -> str:
    """Finishes a queued run, and returns its state. Raises fencedb.Contended if another process is
    working on it, and fencedb.Refused if this one has lost it."""
    with fence.session().acquire("runs", key, wait=0) as owner:
        run = read(key)  # after the acquire, or a cancellation could be missed
        if run.state == "queued":
            run.state, run.words = "done", count_words(run.document.path)
            with transaction.atomic():
                if fence.ENABLED:
                    owner.assert_on(transaction.get_connection())
                run.save(update_fields=["state", "words"])  # keeps a note that was added meanwhile
    return str(run.state)
