# mypy: ignore-errors
from contextlib import contextmanager
from unittest import mock

from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.models.signals import pre_migrate
from django.dispatch import receiver
from django.test import TestCase, TransactionTestCase

from . import fence
from .management.commands import work
from .models import Run


@receiver(pre_migrate)
def adopt_clone_of_template(**_):
    if connection.vendor == "postgresql":
        fence.call("fence_test_reset")


@contextmanager
def override():
    with transaction.atomic():
        fence.call("fence_override", "runs_run")
        yield


def prepare_database():
    fence.call("fence_test_reset")  # for the clones of --parallel, and earlier tests' leases
    with override():
        call_command("loaddata", "runs", verbosity=0)


def flush():
    with override():
        call_command("flush", interactive=False, verbosity=0)


def work_while(meanwhile):
    """Works on run 1, and calls `meanwhile` between the acquire and the write."""
    def count_words(path):
        meanwhile()
        return 3
    with mock.patch.object(work, "count_words", count_words):
        return work.work(1)


def row(key):
    return Run.objects.values_list("state", "words").get(pk=key)


class ViewTests(TestCase):
    @classmethod
    def setUpClass(cls):
        # Commits the fixtures first. An override in the class's transaction would last through
        # all its tests, and hide forgotten assertions.
        prepare_database()
        cls.addClassCleanup(flush)
        super().setUpClass()

    def test_a_request_queues_a_run(self):
        key = self.client.post("/documents/1/queue").json()["run"]
        self.assertEqual(row(key), ("queued", 0))

    def test_only_a_queued_run_is_cancelled(self):
        self.assertTrue(self.client.post("/runs/1/cancel").json()["cancelled"])
        self.assertFalse(self.client.post("/runs/2/cancel").json()["cancelled"])
        self.assertEqual([row(1), row(2)], [("cancelled", 0), ("done", 7)])

    def test_other_code_cannot_change_the_state(self):
        with self.assertRaises(DatabaseError) as refused:
            Run.objects.update(state="cancelled")
        self.assertEqual(fence.code(refused.exception), "ZF005")


class WorkerTests(TransactionTestCase):
    """In a TestCase, the acquire would assert the key for the rest of the test."""

    def setUp(self):
        prepare_database()

    def _fixture_teardown(self):
        with override():
            super()._fixture_teardown()

    def test_the_worker_writes_only_its_own_columns(self):
        self.assertEqual(work_while(lambda: Run.objects.update(note="urgent")), "done")
        self.assertEqual((row(1), Run.objects.get(pk=1).note), (("done", 3), "urgent"))

    def test_a_cancelled_run_stays_cancelled(self):
        outcome = work_while(lambda: self.client.post("/runs/1/cancel"))
        self.assertEqual((outcome, row(1)), ("refused with ZF003", ("cancelled", 0)))

    def test_a_superseded_worker_stores_nothing(self):
        def take_over():
            fence.call("fence_depose", "runs", 1)  # instead of waiting for the lease to expire
            fence.call("fence_acquire", "runs", 1)
        self.assertEqual((work_while(take_over), row(1)), ("refused with ZF001", ("queued", 0)))

    def test_a_forgotten_assertion_fails(self):
        fence.call("fence_acquire", "runs", 1)
        with self.assertRaises(DatabaseError) as refused:
            Run.objects.filter(pk=1).update(state="done")
        self.assertEqual(fence.code(refused.exception), "ZF005")
