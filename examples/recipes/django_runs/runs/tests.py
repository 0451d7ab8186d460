# mypy: ignore-errors
from contextlib import contextmanager
from unittest import mock

from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.models.signals import pre_migrate
from django.dispatch import receiver
from django.test import TestCase, TransactionTestCase
from fencedb import Refused

from . import counting, fence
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


def while_counting(meanwhile):
    """Calls `meanwhile` between the worker's acquire and its write."""
    def count_words(path):
        meanwhile()
        return 3
    return mock.patch.object(counting, "count_words", count_words)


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
        with self.assertRaisesRegex(DatabaseError, "not_asserted"):
            Run.objects.update(state="cancelled")


class WorkerTests(TransactionTestCase):
    """In a TestCase, nothing commits, so a release would never take effect."""

    def setUp(self):
        prepare_database()
        self.addCleanup(fence.session.cache_clear)
        self.addCleanup(fence.session().close)  # or its connections would keep the database open

    def _fixture_teardown(self):
        with override():
            super()._fixture_teardown()

    def test_the_worker_writes_only_its_own_columns(self):
        with while_counting(lambda: Run.objects.update(note="urgent")):
            self.assertEqual(counting.work(1), "done")
        self.assertEqual((row(1), Run.objects.get(pk=1).note), (("done", 3), "urgent"))

    def test_a_request_stores_its_result_and_releases_the_key(self):
        with while_counting(lambda: None):
            for _ in range(2):
                self.assertEqual(self.client.post("/runs/1/finish").json(), {"state": "done"})
        self.assertEqual(row(1), ("done", 3))

    def test_a_request_leaves_a_run_to_its_worker(self):
        fence.call("fence_acquire", "runs", 1)
        self.assertEqual(self.client.post("/runs/1/finish").json(), {"refused": "ZF016"})

    def test_a_cancelled_run_stays_cancelled(self):
        with while_counting(lambda: self.client.post("/runs/1/cancel")):
            self.assertRaisesRegex(Refused, "ZF003", counting.work, 1)
        self.assertEqual(row(1), ("cancelled", 0))

    def test_a_superseded_worker_stores_nothing(self):
        def take_over():
            fence.call("fence_depose", "runs", 1)  # instead of waiting for the lease to expire
            fence.call("fence_acquire", "runs", 1)
        with while_counting(take_over):
            self.assertRaises(Refused, counting.work, 1)
        self.assertEqual(row(1), ("queued", 0))

    def test_a_forgotten_assertion_fails(self):
        with fence.session().acquire("runs", 1):
            with self.assertRaisesRegex(DatabaseError, "not_asserted"):
                Run.objects.filter(pk=1).update(state="done")
