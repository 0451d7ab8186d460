# mypy: disable-error-code="import,misc,untyped-decorator"
from django.db import connection, transaction
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.views.decorators.http import require_POST
from fencedb import Contended, Refused

from . import fence
from .counting import work
from .models import Document, Run


@require_POST
def queue(request: HttpRequest, document: int) -> JsonResponse:
    run = Run.objects.create(document=get_object_or_404(Document, pk=document))
    return JsonResponse({"run": run.pk})


@require_POST
@transaction.atomic
def cancel(request: HttpRequest, run: int) -> JsonResponse:
    # Takes the key from the worker, if there is one, and lets this transaction write the row.
    fence.call("fence_depose", "runs", run)
    cancelled = Run.objects.filter(pk=run, state="queued").update(state="cancelled")
    return JsonResponse({"cancelled": bool(cancelled)})


@require_POST
def finish(request: HttpRequest, run: int) -> JsonResponse:
    """Under ATOMIC_REQUESTS, the key is released when the request's transaction commits."""
    try:
        return JsonResponse({"state": work(get_object_or_404(Run, pk=run).pk)})
    except (Contended, Refused) as error:
        if connection.in_atomic_block:
            transaction.set_rollback(True)  # after a refusal, it could not commit
        return JsonResponse({"refused": error.code}, status=409)


urlpatterns = [path("documents/<int:document>/queue", queue), path("runs/<int:run>/cancel", cancel),
               path("runs/<int:run>/finish", finish)]
