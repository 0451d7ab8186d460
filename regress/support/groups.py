"""Puts each test in one group, which `pytest -m GROUP` selects. See ../README.md."""
import os
from fnmatch import fnmatch
from typing import Any, Generator

import pytest

# Patterns of test ids. The first group that matches wins; a test in none of them is `quick`.
GROUPS = {
    "mutations": ["stress/mutations/*::test_*_is_noticed*"],
    "tidy": ["support/test_tidy.py*"],
    "threads": ["stress/threads/*"],
    "majors": ["*::test_pg_upgrade_to_another_major*", "*::test_each_server_loads_*",
               "*::test_a_server_needs_no_access_*", "*::test_a_running_server_keeps_*"],
    "fuzz": ["stress/fuzz/*"],
    "platforms": ["conformance/test_platforms.py*"],
    "ha": ["stress/ha/*"],
    "model": ["model/*"],
    "packages": ["packages/*"],
    "long": [
        # These show that another test can fail, with a build or a model that is wrong.
        "*without_the_check*", "*without_a_check*", "*notices_a_wrong_rule*", "*two_builds*",
        "stress/test_soak.py*", "sqlite/newest/*", "*::test_nor_on_the_sql_edition*",
        # Gigabytes of arguments.
        "*::test_what_users_bring_*", "*::test_large_input_*Bytes in*",
        "*::test_large_input_*Entries in*", "*::test_large_input_*Keys in*",
        # One attempt for each allocation, step or byte. CI runs them under the sanitizers.
        "*::RepairMemory.*", "*::DoctorMemory.*", "*/MemoryAtUpgrade.*", "*::CancelledUpgrade.*",
        "*::CancelledInstall.*", "*::VerifyReading.finds_every*", "*::VerifyReading.survives*",
    ],
    "examples": ["docs/test_examples_*"],
    "slow": [
        # Several servers, a whole catalog or very many rows for each case.
        "pg/tools/test_maintenance.py*", "pg/tools/test_subscription.py*",
        "pg/citus/*", "pg/diagnose/*", "*/test_ddl_guard.py*", "*/test_many_keys.py*",
        "*/test_protect_copy.py*", "*/test_replication.py*", "*/test_delegation_copies.py*",
        "pg/state/test_restore.py*", "pg/state/test_copy.py*", "pg/state/test_lineage.py*",
        "pg/state/test_failover.py*", "portable/test_move.py*", "portable/test_restore.py*",
        "portable/test_install.py*",
        "pg/matrix/*::test_every_call[[]*", "pg/matrix/*::test_the_doctor_*",
        "pg/base/test_memory.py*", "*/test_scale.py*",
        "portable/test_waits.py*", "portable/test_crash.py*", "portable/test_as_the_extension.py*",
        "portable/test_paused.py*",
        "pg/view/test_lock_views.py*", "docs/test_demo_pg.py*",
        "docs/test_guides.py*", "pg/oplog/test_dead_versions.py*",
        "*/test_quorum*.py*",
        "pg/txn/test_large_claims.py*",
        "*::test_payload_of_100_mb", "*::test_views_return_the_rows_of_a_plain_table*",
        "*::test_every_repeated_call_waits_*", "*depend_on_no_inode*", "pg/tools/test_cron.py*",
        "pg/lease/test_takeovers.py*", "pg/protect/test_protect_freeze.py*",
        # The same cases again, on the catalog of a release or on partitioned entries.
        "*not_upgraded*", "conformance/*[[]partitioned-*", "pg/admin/test_upgrade.py*",
        "conformance/test_arguments.py*", "*::test_an_excluded_file_*",
        "sqlite/oplog/scale_test.cc*", "*::test_it_passes_with_the_settings_*",
        "*/test_homes.py*", "*/test_entry_table.py*", "client/test_client.py*",
        "client/*[[]sql[]-]*", "client/test_cli_edition.py*",
        "client/test_cli_memory.py*", "client/test_cli.py::test_modes_of_a_file*",
        "*/test_leases.py::*waits_the_lease_out", "*/test_delegation_lives.py*",
        "*/test_differential.py*", "*/doctor_test.cc*", "*/durability_test.cc*",
        "pg/engine/test_caches.py*", "pg/engine/test_evidence.py*", "stress/test_shard_fleet.py*",
        "client/locks_test.cc*", "client/executor_test.cc*", "*/test_delegation_processes.py*",
        "*/test_delegation_quarantine.py*", "*/test_delegation_turns.py*",
        # Each permutation creates the extension. The specs of the commit check itself are quick.
        *(f"*specs/{name}?" for name in ("protect_*", "*_concurrent", "leftovers", "same_idx",
                                         "shard_late_commit", "two_keys", "expected_last")),
        # These run for a given time, or need another build, Node or a newer Python.
        "stress/test_*stress.py*", "stress/test_kill.py*", "sqlite/admin/versions/*",
        "stress/test_contention.py*", "drivers/test_programs.py*",
        "sqlite/tools/test_builds.py*", "*newer_iterdump*",
        "sqlite/node/*", "*::test_the_node_programs_*", "*::test_mode_without_autocommit_*",
        "docs/test_bench.py::test_a_run_*",
        # These wait for leases to expire.
        "client/python/*", "client/node/*",
        "client/owner_test.cc::*Renewal*", "client/owner_test.cc::*AcquiredAgain*",
        "client/owner_test.cc::CutOffOwners.*", "client/test_run.py::*before_another_starts*",
        "client/test_run.py::*locked_out*", "client/test_run.py::*takeover_ends*",
        "client/test_run.py::*postgresql*",
    ],
}

# In CI a skip is a failure, because scripts/deps has missed something. The exceptions: no
# registry has Citus, and some cases need a later PostgreSQL or SQLite than Debian's.
MAY_SKIP = ("has no Citus", "not in this major", "sql_in_a_progress_handler")


def matches(item: pytest.Item, patterns: list[str]) -> bool:
    return any(fnmatch(item.nodeid, pattern) for pattern in patterns)


def pytest_configure(config: pytest.Config) -> None:
    for group in ("quick", *GROUPS):
        config.addinivalue_line("markers", f"{group}: see support/groups.py")


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(next((name for name in GROUPS if matches(item, GROUPS[name])), "quick"))


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report = (yield).get_result()
    reason = report.longrepr[2] if report.skipped else ""
    if reason and os.environ.get("CI") and not any(words in reason for words in MAY_SKIP):
        report.outcome, report.longrepr = "failed", f"must not skip in CI: {reason}"
