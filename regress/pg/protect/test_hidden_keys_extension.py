"""The cases of test_hidden_keys.py that need the extension."""
import psycopg
import pytest
from scene import Scene

TABLE = """SET search_path = public, fence;
    CREATE TABLE person(id text NOT NULL) PARTITION BY LIST (id);
    CREATE TABLE others PARTITION OF person DEFAULT;
    INSERT INTO person VALUES ('ann@example.org')"""


@pytest.mark.parametrize("by", ["epoch", "shard", "delegation", "any"])
def test_only_the_refusal_log_has_the_key(home: Scene, by: str) -> None:
    role, db = home.writer_role()
    home.ask("SELECT fence.shard_space_create('s', 4)")
    home.ask("SELECT fence.fence_namespace_set('mail', 'required', false, 's')")
    home.observer.execute(f"""{TABLE}; GRANT DELETE ON person TO {role};
        SELECT fence_protect('person', 'mail', '["id"]', by => '{by}')""")

    def refusal() -> str:
        with pytest.raises(psycopg.Error, match="not_asserted") as caught:
            db.execute("DELETE FROM person")
        return str(caught.value)

    assert "ann@" not in refusal()
    assert home.ask("SELECT array_agg(key) FROM fence_refusals WHERE role = %s", role
                    ) == ["ann@example.org"]
    home.observer.execute(f"GRANT SELECT ON person TO {role}")
    assert "ann@" in refusal()
