"""`owning` above and below the decorators of other libraries."""
import contextlib
import functools
from unittest.mock import Mock
from uuid import uuid4

import pytest
from client.python.either import connector, fencedb
from program import wait_until

pytestmark = pytest.mark.parametrize("engine", ["sql"])


def key():
    return getattr(fencedb.current_owner(), "key", None)


# Each of these returns a queue's decorator, and a function that runs a task without a broker.
def celery_task():
    from celery import Celery
    app = Celery(broker="memory://")
    return lambda function: app.task(function, name=uuid4().hex), lambda task: task.apply().result


def celery_shared_task():
    from celery import shared_task
    return lambda function: shared_task(function, name=uuid4().hex), celery_task()[1]


def django_task():
    from django.conf import settings
    from django.tasks import task
    if not settings.configured:
        settings.configure()
    return task, lambda one: one.call()


def dramatiq_actor():
    from dramatiq import actor
    from dramatiq.brokers.stub import StubBroker
    return lambda function: actor(function, broker=StubBroker()), lambda task: task()


def huey_task():
    from huey import MemoryHuey
    return lambda function: MemoryHuey(immediate=True).task()(function), lambda task: task().get()


@pytest.mark.parametrize("queue", [celery_task, celery_shared_task, django_task, dramatiq_actor,
                                   huey_task])
def test_owning_must_stand_below_a_queues_decorator(session, queue):
    (task, run), owning = queue(), session.owning("app", "a")
    assert run(task(owning(key))) == "a"
    for wrong in task(key), fencedb.unfenced()(task(key)):
        with pytest.raises(TypeError, match="put owning below"):
            owning(wrong)


def test_a_command_of_click_gets_a_warning_because_a_direct_call_works(session, caplog):
    import click
    group, owning = click.Group(), session.owning("app", "a")
    group.command("below")(owning(key))
    command = group.command("above")(key)
    assert group(["below"], standalone_mode=False) == "a"
    assert owning(group)(["above"], standalone_mode=False) == "a"
    assert not caplog.messages
    assert owning(command)([], standalone_mode=False) == "a"
    assert "'above'" in caplog.text and "put owning below" in caplog.text


def test_a_context_manager_is_refused_like_its_generator(session):
    async def steps():
        yield

    for wrong in contextlib.contextmanager(lambda: (yield)), contextlib.asynccontextmanager(steps):
        for decorate in session.owning("app", "a"), fencedb.carry:
            with pytest.raises(TypeError, match="without its owner"):
                decorate(wrong)


def test_other_callables_get_the_key(session, caplog):
    class Task:
        def __call__(self):
            return key()
        delay = send = __call__

    def keys():
        yield key()

    for function in (Task(), Task().delay, functools.partial(key), functools.cache(key),
                     Mock(wraps=key), functools.wraps(keys)(lambda: next(keys())),
                     celery_task()[0](key).run):
        assert session.owning("app", "a")(function)() == "a"
    assert not caplog.messages


def test_no_work_may_return_a_generator(place, session, caplog):
    def work(*_):
        return (n for n in range(3))

    with pytest.raises(TypeError, match="has returned a generator"):
        fencedb.lead(lambda: connector(place, False)(place[1]), "app", "a", work)
    for handle in session.leader("app", "a", work), session.every("app", "a", "1d", work):
        caplog.clear()
        with handle:
            wait_until(lambda: "has returned a generator" in caplog.text)
