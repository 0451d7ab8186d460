# mypy: disable-error-code="import,misc"
from django.core.management import BaseCommand
from fencedb import Contended, Refused

from runs.counting import work
from runs.models import Run


class Command(BaseCommand):
    help = "Works on each queued run, and exits."

    def handle(self, **options: object) -> None:
        for key in Run.objects.filter(state="queued").order_by("pk").values_list("pk", flat=True):
            try:
                self.stdout.write(f"run {key}: {work(key)}")
            except (Contended, Refused) as error:
                self.stdout.write(f"run {key}: refused with {error.code}")
