# mypy: disable-error-code="import,misc"
import json
from pathlib import Path

from django.core.management import BaseCommand
from django.db import DatabaseError, transaction

from runs import fence
from runs.models import Run

LEASE_MS = 60_000  # longer work must call fence_renew


def count_words(path: str) -> int:
    return len(Path(path).read_text(encoding="utf-8").split())


def work(key: int) -> str:
    owner = json.loads(fence.call("try_fence_acquire", "runs", key, LEASE_MS))
    if not owner["owned"]:
        return "another worker has it"
    me = "runs", key, int(owner["epoch"]), owner["writer"]
    run = Run.objects.get(pk=key)  # read after the acquire, or a cancellation could be missed
    if run.state == "queued":
        run.state, run.words = "done", count_words(run.document.path)
        try:
            with transaction.atomic():  # inside the try, because COMMIT can be refused too
                fence.call("fence_assert", *me)
                run.save(update_fields=["state", "words"])  # keeps a note that was added meanwhile
        except DatabaseError as error:
            if fence.code(error) not in fence.NOT_THE_OWNER:
                raise
            return f"refused with {fence.code(error)}"
    fence.call("fence_release", *me)
    return str(run.state)


class Command(BaseCommand):
    help = "Works on each queued run, and exits."

    def handle(self, **options: object) -> None:
        for key in Run.objects.filter(state="queued").order_by("pk").values_list("pk", flat=True):
            self.stdout.write(f"run {key}: {work(key)}")
