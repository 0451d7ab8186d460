"""The checks of the SQL edition that a mutant can lack. Its script has no trace of them, so a
mutant is a copy with these replacements, in which white space does not count."""
import re

READS_LATEST = "AND fence_internal.reads_latest() AND"
KEY_LOCK = "AND pg_try_advisory_xact_lock_shared(fence_internal.key_lock(NEW.namespace, NEW.key))"
TRIED_LOCK = ("AND fence_internal.try_lock_key(fence_internal.key_lock(NEW.namespace, NEW.key),"
              " NEW.released)")
OWNED = "AND r.deleted_at IS NULL AND r.site = fence_internal.site();"

# layer: {what the script has: what the mutant has instead}
LAYERS = {
    "acquire_rechecks": {"AND r <> turn.r THEN": "AND false THEN"},
    "acquire_snapshot": {"IF seen <> r THEN": "IF false THEN"},
    "acquirer_turn": {"= 0 AND (fence_internal.is_free(":
                      "= 0 AND (true OR fence_internal.is_free("},
    "announces_deadlock": {"PERFORM fence_internal.announce_deadlock(me);": "NULL;"},
    "aurora_instance": {"IF aurora IS NOT NULL THEN": "IF false THEN"},
    "awaits_renewer": {"OR fence_internal.lock_lease(me) THEN": "OR true THEN"},
    "body_checks_call": {"CASE WHEN NOT fence_internal.may_call(invoker, released)":
                         "CASE WHEN false"},
    "claim_rechecks": {"me.ns, me.key) AND NOT a.claimed;": "me.ns, me.key) AND false;"},
    "commit_check": {"PERFORM fence_internal.check_owner(me);": "",
                     f"AND r.epoch = NEW.epoch AND r.writer IS NOT NULL {OWNED}": ";",
                     f"AND r.epoch = NEW.epoch AND r.writer = NEW.writer {OWNED}": ";"},
    "commit_lock": {KEY_LOCK: "", TRIED_LOCK: "",
                    "fence_internal.lock_key(me, CASE WHEN releases THEN 'release' ELSE 'commit'"
                    " END, began)": "true"},
    "commit_snapshot": {READS_LATEST: "AND",
                        "superseded record PERFORM fence_internal.check_snapshot(me);": ""},
    "depose_epoch": {"IF epoch <> coalesce(r.epoch, -1) THEN": "IF false THEN"},
    "evict_spares": {"EXCEPT SELECT fence_internal.honoured_claimants(me)": ""},
    "evicts_as_login": {"set_config('role', 'none', true)": "NULL"},
    "finishes_own_rows": {"AND h.xmin = a.xmin AND coalesce": "AND coalesce"},
    "holder_passes": {"own.has_key IS NOT TRUE AND": "", "own.has_key OR own.has_turn": "false"},
    "honours_open": {"WHERE l.id BETWEEN fence_internal.deadline_lock(0)":
                     "WHERE false AND l.id BETWEEN 0"},
    "idle_grant": {"IF role IS NULL THEN -- see lock_if_idle": "IF false THEN"},
    "idle_rechecks": {"= (r.namespace, r.key, r.epoch) AND one.writer IS NULL;":
                      "= (r.namespace, r.key, one.epoch);"},
    "job_rechecks": {"job := fence_internal.check_job(me, tick, interval_ms, waited_ms); --": "--"},
    "keeps_key_lock": {"END IF; EXCEPTION WHEN OTHERS THEN -- see keep_lock\nRAISE; END;":
                       "END IF; END;"},
    "keeps_line": {"> 0 OR coalesce(ahead, 0) = 0": "> 0 OR true"},
    "keeps_locks": {"(id) IS NOT NULL; EXCEPTION WHEN OTHERS THEN RAISE;": "(id) IS NOT NULL;"},
    "known_renewer": {"AND (bool_or(l.id = coalesce(": "AND (true OR bool_or(l.id = coalesce("},
    "lease_restarts": {"AND l.xmin = a.xmin RETURNING": "AND false RETURNING"},
    "key_hidden": {"RETURN CASE WHEN fence_internal.is_reader(fence_internal.caller(), ns) OR has":
                   "RETURN CASE WHEN true OR has"},
    "lock_inside": {"AND fence_internal.only_takes_keys(query)": "AND false"},
    "reader_check": {"(SELECT fence_internal.refuse_stranger(current_user))": "false"},
    "release_asserts": {"PERFORM fence_internal.check_late_release(me, r);": "NULL;"},
    "resend_alone": {"PERFORM fence_internal.note_resend(me, idx);": "NULL;"},
    "only_new": {"IF stored < cardinality(idxs) THEN me :=": "IF false THEN me :="},
    "finish_alone": {"PERFORM fence_internal.note_repeat(me, NULL)": "PERFORM"},
    "try_snapshot": {"IF fence_internal.changed_hands(me, seen, r) THEN": "IF false THEN"},
    "lock_deadline": {"_shared(fence_internal.deadline_lock(lease_ms)) IS NOT NULL":
                      "_shared(0) IS NOT NULL"},
    "lock_deadlock": {"PERFORM fence_internal.check_deadlock(me);": "NULL;"},
    "lock_repeats": {"IF fence_internal.is_locked_here(r) THEN": "IF false THEN"},
    "lock_is_proven": {"AND fence_internal.status_since(one.xmin, pg_current_xact_id())"
                       " = 'in progress'": ""},
    "writer_per_key": {"epoch, octet_length(ns), ns, key)": "epoch)"},
    "override_ends": {"AND (o.xact, o.began) = (pg_current_xact_id(), now())": ""},
    "override_owner": {"AND fence_internal.caller_owns(o.relation)": ""},
    "own_ticket": {"SELECT l.pid, max(l.ticket) FILTER": "SELECT l.pid, min(l.ticket) FILTER"},
    "passes_silent": {"< CASE WHEN free_ms >=": "< CASE WHEN false AND free_ms >="},
    "period_fits": {"floor(ln(lease_ms / 30000::float8) / ln(4::float8))": "0"},
    "period_shared": {"IF fence_internal.is_claimed(key_lock # period)":
                      "IF NOT fence_internal.is_free(key_lock # period)"},
    "purge_keeps_logs": {"AND l.last = -1": ""},
    "renewal_evicts": {"paused := fence_internal.paused_locks();": ""},
    "renewal_snapshot": {"check_unrestricted(), fence_internal.check_snapshot(me);":
                         "check_unrestricted();"},
    "renewal_locks": {"RETURN NOT fence_internal.is_claimed(key_lock)": "RETURN true"},
    "repeat_waits": {"setval('fence_internal.wal_marker', 1)": "1"},
    "restricted": {"WHEN insufficient_privilege THEN RETURN true; END $$;":
                   "WHEN insufficient_privilege THEN RETURN false; END $$;"},
    "settings_lock": {"PERFORM fence_internal.run_in_tries(relation,"
                      " format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', relation));"
                      " PERFORM fence_internal.store_mode(": "PERFORM fence_internal.store_mode("},
    "settings_snapshot": {"AND one.xmax <> 0 FOR SHARE": ""},
    "shows_win": {"keep_lock(fence_internal.won_lock(": "keep_lock(1 # fence_internal.won_lock("},
    "skip_admits": {"has_recent_period(wanted) THEN PERFORM fence_internal.admit(me, 'own');":
                    "has_recent_period(wanted) THEN"},
    "skip_claimed": {"ELSIF fence_internal.is_claimed(wanted) AND": "ELSIF"},
    "spares_first": {"IF fence_internal.waits_for_itself(pg_backend_pid(), NULL) THEN":
                     "IF true THEN"},
    "step_run": {"IF parts[1] <> fence_internal.server_run()::text THEN":
                 "IF parts[1] = 'failed' THEN"},
    "step_savepoint": {"RETURNING top + ((a.xmin::text::bigint - top) & 4294967295)":
                       "RETURNING top"},
    "steps_stand": {"NOT IN ('committed', 'open here')": "IS NULL"},
    "sweep_acquired": {"r.epoch IS DISTINCT FROM h.epoch THEN NULL": "false THEN NULL"},
    "sweep_deletion_age": {"(r.deleted_at, clock_timestamp()) < age_ms": "(now(), now()) < 0"},
    "sweep_epoch_bound": {"WHEN r.epoch > extract(": "WHEN 0 > extract("},
    "sweep_floor": {"fence_internal.raise_floor(me.ns, highest,": "ROW("},
    "sweep_handover_age": {"(h.at, clock_timestamp()) < age_ms": "(now(), now()) < 0"},
    "sweep_keeps_intervals": {"jobs AND v.name IN (": "jobs AND v.name IN ('fence.started',"},
    "sweep_keeps_logs": {"WHEN fence_internal.log_end(r) >= 0 THEN NULL": ""},
    "sweep_keeps_values": {"WHEN fence_internal.has_values(r, jobs) THEN NULL": ""},
    "sweep_lease_age": {"WHEN fence_internal.ms_since_lease(r) < age_ms THEN NULL": ""},
    "sweep_rechecks": {"CONTINUE WHEN fence_internal.sweepable_epoch(":
                       "CONTINUE WHEN false AND fence_internal.sweepable_epoch("},
    "sweep_renewer": {"RETURN FOUND OR fence_internal.try_lock_lease(me, 1);": "RETURN true;"},
    "sweep_unused": {"WHEN fence_internal.has_holders(r.holder) THEN NULL": ""},
    "try_finds_holder": {"AND bool_or(l.id <> wanted);": ";"},
    "try_rechecks": {"AND fence_internal.changed_hands(me, r, turn.r) THEN": "AND false THEN"},
    "try_shows_no_ticket": {"IF asked.is_try THEN place.ticket": "IF false THEN place.ticket"},
    "try_spares": {"IF holder.deadline < fence_internal.deadline_lock(0) THEN": "IF FOUND THEN"},
}


def without(script: str, layers: str) -> str:
    """The script without those of these layers ("a,b") that the SQL edition has."""
    for layer in layers.split(","):
        for intact, broken in LAYERS.get(layer, {}).items():
            pattern = r"\s*".join(map(re.escape, re.findall(r"\w+|\S", intact)))
            script, places = re.subn(pattern, broken, script)
            assert places, f"the script no longer has: {intact}"
    return script
