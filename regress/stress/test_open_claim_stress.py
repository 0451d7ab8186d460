"""See open_claim_stress.py. PG_STRESS_SECONDS is how long a run takes, 30 by default."""
import os

import open_claim_stress
import pytest
import variant
from pgserver import Server
from sql_edition import APP, INSTALLER, SqlServer

pytestmark = [pytest.mark.slow,
              pytest.mark.expects_in_log("fence terminated process", "is not a PostgreSQL")]

SECONDS = float(os.environ.get("PG_STRESS_SECONDS", "30"))


def stress(edition, seconds, enough, without=None):
    if edition == "extension":
        build = without and variant.pg_build(without)
        with Server(build=build, conf=open_claim_stress.SETTINGS) as server:
            return open_claim_stress.run(server, seconds, enough)
    with SqlServer(build=without and variant.sql_build(without)) as server:
        server.sql_as(INSTALLER, "SELECT fence.fence_config('evict_after', 100)")
        return open_claim_stress.run(server, seconds, enough, user=APP)


@pytest.mark.parametrize("edition, more_codes", [("extension", set()), ("sql", {"40001"})],
                         ids=["extension", "sql"])
def test_no_late_write_stale_read_wrong_tail_or_lost_write(edition, more_codes):
    def has_met_everything(verdicts, codes):
        return verdicts.total() >= 100 and all(codes[code]
                                               for code in {"ZF001", "ZF012", None} | more_codes)

    verdicts, codes = stress(edition, SECONDS, has_met_everything)
    print(verdicts, codes)
    assert set(verdicts) == {"sound"}
    assert set(codes) <= open_claim_stress.EXPECTED | more_codes


def violations(edition, layer):
    verdicts, _ = stress(edition, 0, lambda found, _: set(found) - {"sound"}, layer)
    print(verdicts)
    return set(verdicts) - {"sound"}


def test_the_oracle_finds_a_violation_if_the_sql_edition_checks_nothing_at_commit():
    assert violations("sql", "commit_check")


@pytest.mark.long
@pytest.mark.parametrize("edition, layer", [
    *(("extension", layer) for layer in ("claim_rechecks", "claim_restores", "gate_probe",
                                         "takeover_snapshot")),
    *(("sql", layer) for layer in ("commit_lock", "commit_snapshot", "claim_rechecks"))])
def test_without_a_check_the_oracle_finds_a_violation(edition, layer):
    assert violations(edition, layer)
