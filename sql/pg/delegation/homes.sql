-- Who arbitrates record locks.

CREATE FUNCTION fence.membership_install(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_install';
COMMENT ON FUNCTION fence.membership_install(bigint, jsonb, jsonb) IS
'Stages and activates a membership in one step, for a single database or while no record locks are in use. Raises ZF015 if a higher epoch exists, or the same epoch with different names. For administrators, outside a transaction block.';

CREATE FUNCTION fence.membership_stage(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_stage';
COMMENT ON FUNCTION fence.membership_stage(bigint, jsonb, jsonb) IS
'Stages a membership with a higher epoch (1 to 2^63-1), its homes and its participants (JSON arrays of up to 1024 names; NULL participants allows any node), and returns it. This database then grants no locks and refuses all tokens until membership_activate, and staging the same epoch again keeps only the names common to both calls. For administrators, outside a transaction block; raises ZF015 if the epoch is too low or already active with different names.';

CREATE FUNCTION fence.membership_activate(epoch bigint, digest text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_activate';
COMMENT ON FUNCTION fence.membership_activate(bigint, text) IS
'Activates the membership staged with this epoch; call it once every old and new home has staged it. Pass another home''s digest to check that both staged the same names, or NULL to skip the check. For administrators; raises ZF015 if the epoch or digest differs.';

CREATE FUNCTION fence.membership_current()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_current';
COMMENT ON FUNCTION fence.membership_current() IS
'Returns the membership as {"epoch", "state", "homes", "participants", "home", "digest"}. state is "active" or "staged", participants is null if any node may hold locks, and home is this database''s name. Homes with the same membership have the same digest.';

CREATE FUNCTION fence.home_set_name(name text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_set_name';
COMMENT ON FUNCTION fence.home_set_name(text) IS
'Sets this database''s name as a home of record locks (1 to 255 bytes, unique among the homes, initially local) and returns the membership. After a change, no locks are granted until a membership with a higher epoch is installed. For administrators.';

CREATE FUNCTION fence.home_of(scope text, key text)
RETURNS text STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_of';
COMMENT ON FUNCTION fence.home_of(text, text) IS
'Returns the home that grants record locks on a key, or NULL if no membership is active or it has no homes. The home is the one with the highest hash of its name, the scope and the key.';
