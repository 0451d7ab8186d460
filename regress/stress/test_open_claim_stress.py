"""See open_claim_stress.py. PG_STRESS_SECONDS is how long a run takes, 30 by default."""
import os

import open_claim_stress
import pytest
import variant
from pgserver import Server

SECONDS = float(os.environ.get("PG_STRESS_SECONDS", "30"))


def test_no_late_write_stale_read_or_wrong_tail():
    def has_met_everything(verdicts, codes):
        return verdicts.total() >= 100 and all(codes[code] for code in ("ZF001", "ZF012", None))

    with Server(conf=open_claim_stress.SETTINGS) as server:
        verdicts, codes = open_claim_stress.run(server, SECONDS, has_met_everything)
    print(verdicts, codes)
    assert set(verdicts) == {"sound"}
    assert set(codes) <= open_claim_stress.EXPECTED


@pytest.mark.parametrize("layer", ["claim_rechecks", "claim_restores", "gate_probe",
                                   "takeover_snapshot"])
def test_without_a_check_the_oracle_finds_a_violation(layer):
    with Server(build=variant.pg_build(layer), conf=open_claim_stress.SETTINGS) as server:
        verdicts, _ = open_claim_stress.run(server, 0, lambda found, _: set(found) - {"sound"})
    print(verdicts)
    assert set(verdicts) - {"sound"}
