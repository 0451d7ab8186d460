"""`fence run -- celery worker`, whose own children run its tasks."""
import sys
from pathlib import Path

import pytest
from client.command import status_of
from places import ON_SQLITE

TASKS = """
import os, time, celery
app = celery.Celery(broker="filesystem://", worker_enable_remote_control=False,
                    broker_transport_options={"data_folder_in": "mail", "data_folder_out": "mail"})

@app.task
def bill():
    print("task started")
    while not os.path.exists("go"):
        time.sleep(0.02)
    open("billed", "x").close()

celery.signals.worker_ready.connect(lambda **_: bill.delay(), weak=False)
"""


@ON_SQLITE
@pytest.mark.parametrize("flags", [["--single-child"], pytest.param([], marks=pytest.mark.long)])
def test_only_with_single_child_a_running_task_outlasts_term(run, flags):
    Path("tasks.py").write_text(TASKS)
    Path("mail").mkdir()
    worker = run(f"exec {sys.executable} -u -m celery -A tasks worker -c 1 2>&1", *flags)
    worker.wait_until_it_says("task started")
    worker.process.terminate()
    worker.wait_until_it_says("Warm shutdown")
    Path("go").touch()
    assert (status_of(worker), Path("billed").exists()) == (0, bool(flags))
