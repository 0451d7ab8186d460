"""What a session remembers: it learns something, another session changes that and rewrites the
table by VACUUM FULL, and the first goes on. Each test names the layer without which it fails."""
import pytest
from pg.lives import past_guards
from pg.locks import Lock, outcome
from scene import owner, wait_until

# The mutant without cache_lineage could not adopt a copy of the template.
NEW_INSTALLATION = True


def rewrite(scene, table):
    scene.observer.execute(f"VACUUM FULL fence_internal.{table}")


def place(scene, table, key):
    return scene.ask(f"SELECT ctid::text FROM fence_internal.{table} WHERE key = %s", key)


def forget(scene, keys):
    for key in keys:
        scene.ask("SELECT fence.fenced_delete('n', %s, 1, %s)", key, owner(1))
    scene.ask("SELECT fence.fence_purge('n', 0)")


# ---- places of rows ---------------------------------------------------------------------

def test_record_that_was_replaced_is_not_taken_for_the_present(home):
    """cache_version"""
    writer = home.connect()
    home.claim(1)
    home.append(1, 1, by=writer)
    rewrite(home, "record")
    home.claim(2)
    assert outcome(home.append, 1, 2, by=writer) == "ZF001"
    assert home.append(2, 2, by=writer) == 2


@pytest.mark.parametrize("in_block", [False, True])
@pytest.mark.parametrize("neighbour", [("n", "other"), ("other", "a")])
def test_record_of_another_key_at_its_place_opens_nothing(home, in_block, neighbour):
    """cache_name"""
    writer = home.connect()
    home.claim(1, "a")
    home.ask("SELECT fence.oplog_metadata_upsert(%s, %s, 1, %s)", *neighbour, owner(1))
    home.append(1, 1, key="a", by=writer)
    home.claim(2, "a")
    first = "SELECT namespace, key FROM fence_internal.record WHERE ctid = '(0,1)'"
    wait_until(lambda: rewrite(home, "record") or home.observer.execute(first).fetchone() == neighbour)
    if in_block:
        writer.execute("BEGIN")
    assert outcome(home.append, 1, 2, key="a", by=writer) == "ZF001"


@pytest.mark.parametrize("vacuum", ["VACUUM FULL", "VACUUM (INDEX_CLEANUP ON)"])
def test_record_is_not_looked_for_behind_the_end_of_the_table(home, vacuum):
    """cache_page. A plain VACUUM cuts the file short, and keeps it."""
    writer, keys = home.connect(), [f"{number:0250}" for number in range(40)]
    for key in keys:
        home.claim(1, key)
    assert place(home, "record", keys[-1]).startswith("(2,")
    home.append(1, 1, key=keys[-1], by=writer)
    forget(home, keys[1:])
    wait_until(lambda: home.observer.execute(f"{vacuum} fence_internal.record") and
               home.ask("SELECT fence.fence_purge('n', 0)") == 0 and
               home.ask("SELECT pg_relation_size('fence_internal.record')") == 8192)
    home.claim(2, keys[-1])
    assert home.append(2, 1, key=keys[-1], by=writer) == 1


def test_delegation_of_another_key_at_its_place_opens_nothing(home):
    """cache_name"""
    holder, lock = home.connect(), Lock(home.observer, "a")
    token = lock.grant(1, by=holder).token
    lock.write(1, token, "first", by=holder)
    Lock(home.observer, "other").grant(1)
    lock.release(1, token)
    token = lock.grant(2).token
    wait_until(lambda: rewrite(home, "delegation") or place(home, "delegation", "other") == "(0,1)")
    lock.write(2, token, "second", by=holder)
    assert lock.value() == "second"


def test_life_that_has_ended_is_not_taken_for_the_present(home):
    """cache_version"""
    holder, lock = home.connect(), Lock(home.observer, "a")
    token = lock.grant(1, by=holder).token
    rewrite(home, "life")
    home.observer.execute(past_guards("life", "DELETE FROM fence_internal.life"))
    assert outcome(lock.write, 1, token, "late", by=holder) == "ZF008"


def test_trim_of_another_session_is_heeded(home):
    """cache_version: it stands in the record."""
    writer = home.connect()
    home.claim(1)
    home.append(1, 5, by=writer)
    rewrite(home, "record")
    home.ask("SELECT fence.fenced_drop_prefix('n', %s, 1, %s, 5)", home.key, owner(1))
    assert outcome(home.append, 1, 4, by=writer) == "ZF013"


@pytest.mark.parametrize("limit", ["max_delegations", "max_delegations_per_holder"])
def test_room_that_another_session_has_used_is_gone(home, limit):
    """cache_room"""
    holder = home.connect(options=f"-c fence.{limit}=2")
    Lock(holder, "a").grant(1)
    Lock(home.observer, "b").grant(1)
    rewrite(home, "delegation")
    assert outcome(Lock(holder, "c").grant, 1) == "ZF011"


# ---- what is read anew when the server tells of a change --------------------------------

@pytest.mark.parametrize("partitions", [1, 2])
def test_index_that_was_built_anew_is_found(home, partitions):
    """cache_tables, cache_partitions"""
    home.install_anew(partitions)
    writer = home.connect()
    home.claim(1)
    home.append(1, 1, by=writer)
    home.observer.execute("REINDEX TABLE CONCURRENTLY fence_internal.entry")
    rewrite(home, "entry")
    assert outcome(home.append, 1, 1, "other", by=writer) == "ZF013"


def test_mode_that_was_changed_counts(home):
    """cache_rules"""
    writer, unfenced = home.connect(), "SELECT fence.fenced_append('n', 'a', NULL, %s, %s, 'p')"
    home.ask("SELECT fence.fence_namespace_set('n', 'optional')")
    assert home.ask(unfenced, owner(1), 1, by=writer) == 1
    home.ask("SELECT fence.fence_namespace_set('n', 'required')")
    rewrite(home, "namespace")
    assert outcome(home.ask, unfenced, owner(1), 2, by=writer) == "ZF012"


def test_right_that_was_revoked_is_gone(home):
    """cache_rights"""
    role, writer = home.writer_role("n", "other")
    home.claim(1, by=writer)
    home.ask("SELECT fence.fence_revoke_writer(%s, 'n')", role)
    rewrite(home, "access")
    assert outcome(home.append, 1, 1, by=writer) == "42501"


def test_space_closes_with_the_namespace_that_opened_it(home):
    """cache_entrance"""
    _, writer = home.writer_role("jobs")
    home.ask("SELECT fence.shard_space_create('s', 1)")
    home.ask("SELECT fence.fence_namespace_set('jobs', 'required', false, 's')")
    assert home.ask("SELECT fence.shard_of('s', 'k')", by=writer) == 0
    home.ask("SELECT fence.fence_namespace_set('jobs', 'required', false, NULL)")
    assert outcome(home.ask, "SELECT fence.shard_of('s', 'k')", by=writer) == "42501"


def test_database_that_has_become_a_copy_takes_no_write(home):
    """cache_lineage"""
    writer = home.connect()
    home.claim(1, by=writer)
    home.observer.execute(past_guards("install", "UPDATE fence_internal.install SET install = gen_random_uuid()"))
    rewrite(home, "install")
    assert outcome(home.append, 1, 1, by=writer) == "ZF007"


def test_table_that_is_protected_in_another_way_is_judged_so(home):
    """cache_protection"""
    holder, lock = home.connect(), Lock(home.observer, "a")
    token = lock.grant(1).token
    lock.write(1, token, "first", by=holder)
    home.ask("SELECT fence.fence_unprotect('account')")
    home.ask("SELECT fence.fence_protect('account', 'n', key => 'all')")
    rewrite(home, "protected")
    assert outcome(lock.write, 1, token, "second", by=holder) == "ZF005"


def test_membership_that_was_installed_counts(home):
    """cache_home"""
    asker, question = home.connect(), "SELECT fence.membership_current() ->> 'epoch'"
    assert home.ask(question, by=asker) == "1"
    home.ask("SELECT fence.membership_stage(2, '[\"elsewhere\"]')")
    rewrite(home, "home")
    assert home.ask(question, by=asker) == "2"


def test_lease_in_a_scope_that_has_become_external_is_noted(home):
    """cache_scopes"""
    holder = home.connect()
    Lock(holder, "a").grant(1)
    home.ask("SELECT fence.delegation_scope_set('files', 'external')")
    rewrite(home, "external_scope")
    Lock(holder, "a", "files").grant(1, 123_000)
    assert home.ask("SELECT longest_ms FROM fence_internal.external_scope") == 123_000


def test_more_namespaces_and_writers_than_are_remembered_are_told_apart(home):
    spaces = [f"n{number}" for number in range(40)]
    _, writer = home.writer_role(*spaces[::2])
    for number, ns in enumerate(spaces, 1):
        home.ask("SELECT fence.oplog_metadata_upsert(%s, 'a', 1, %s)", ns, owner(number))
    for idx, count in enumerate((40, 8, 8, 40)):
        for number, ns in enumerate(spaces[:count], 1):
            answers = [outcome(home.ask, "SELECT fence.fenced_append(%s, 'a', 1, %s, %s, 'p')", ns, owner(who), idx,
                               by=writer) for who in (number, number + 1)]
            assert answers == ([idx, "ZF002"] if number % 2 else ["42501"] * 2)
