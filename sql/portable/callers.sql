-- Whose privileges count. Inside a SECURITY DEFINER function current_user is the installer, so a
-- call checks the session's role. In a security-restricted operation the code that calls may belong
-- to any role, so there the session's role lends nothing, and only reads are allowed.

\ir ../pg/admin/restricted.sql

-- [no search_path]
CREATE FUNCTION fence_internal.check_unrestricted() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_restricted() THEN
    RAISE insufficient_privilege
      USING MESSAGE = 'permission denied to use Fence within a security-restricted operation',
      HINT = 'during ANALYZE, VACUUM, REINDEX, CLUSTER or REFRESH, a function can only read the'
        ' namespaces that both its object''s owner and the session''s role may read';
  END IF;
END $$;

CREATE FUNCTION fence_internal.caller() RETURNS name STABLE LANGUAGE sql
RETURN coalesce(nullif(current_setting('role'), 'none')::name, session_user);

-- The role through which the caller may read or write the namespace, or NULL.
-- [no search_path]
CREATE FUNCTION fence_internal.grantee(ns text, writes boolean) RETURNS oid LANGUAGE plpgsql AS $$
DECLARE
  caller name := fence_internal.caller();
  granted oid;
BEGIN
  SELECT a.role::oid INTO granted FROM fence_internal.access AS a
  WHERE coalesce(a.namespace, '') IN (ns COLLATE "C", '') AND a.may_write >= writes
    AND pg_has_role(caller, a.role, 'USAGE');
  IF FOUND THEN
    RETURN granted;
  END IF;
  RETURN CASE
    WHEN pg_has_role(caller, current_user, 'USAGE') THEN quote_ident(current_user)::regrole END;
END $$;

-- purpose is 'read', 'check', 'write' (of a key's content) or 'own' (any other change).
--
-- An owner's calls skip this if the session has the role in the key's record. They leave a deferred
-- trigger, which the server refuses in a security-restricted operation.
-- [no search_path]
CREATE FUNCTION fence_internal.admit(me fence_internal.claimant, purpose text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  writes boolean := purpose IN ('write', 'own');
BEGIN
  IF writes AND current_setting('transaction_read_only')::boolean
    OR purpose = 'check' AND pg_is_in_recovery()
  THEN
    RAISE read_only_sql_transaction
      USING MESSAGE = 'cannot use ownership in a read-only transaction or on a standby';
  ELSIF fence_internal.is_restricted() THEN
    PERFORM fence_internal.check_unrestricted();
  ELSIF fence_internal.grantee(me.ns, writes) IS NULL THEN
    RAISE insufficient_privilege
        USING MESSAGE = format('permission denied for namespace "%s"',
            fence_internal.plain(me.ns, @shown_name_bytes)),
      HINT = format('ask the installer to call %sfence_grant_writer for the role of this session',
          CASE WHEN NOT writes THEN 'fence_grant_reader or ' END);
  ELSIF me.epoch IS NULL AND purpose <> 'read' THEN
    PERFORM fence_internal.refuse(
      CASE
        WHEN purpose = 'write'
          THEN CASE WHEN me.writer IS NULL THEN @no_claimant ELSE @epoch_missing END
        WHEN me.writer IS NULL THEN @bad_writer
        ELSE @owner_epoch_missing END,
      me.ns, me.key);
  END IF;
END $$;

-- Where the calling code's own role matters, the released function runs with its caller's
-- privileges, and passes current_user to a SECURITY DEFINER body as this domain. The server checks
-- a value only when it is made, so a stored one would stay valid. No other role therefore has USAGE
-- on the domain, and the name only ever narrows what the session's role may do.
CREATE DOMAIN fence_internal.invoker AS name CHECK (VALUE = current_user);

-- PUBLIC may execute such a body, so it first checks what the server does for the released
-- function. The domain admits NULL, for which this is false.
CREATE FUNCTION fence_internal.may_call(invoker name, released regprocedure)
RETURNS boolean STABLE LANGUAGE sql
RETURN (has_function_privilege(invoker, released::oid, 'EXECUTE')
  AND has_schema_privilege(invoker, 'fence'::regnamespace::oid, 'USAGE')) IS TRUE;

CREATE FUNCTION fence_internal.refuse_call(released regprocedure)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  RAISE insufficient_privilege
    USING MESSAGE = format('permission denied for function %s', released),
    HINT = 'the current role needs EXECUTE on that function and USAGE on schema fence';
END $$;

-- The planner inlines this one, so a call that is allowed enters no function.
CREATE FUNCTION fence_internal.require_call(invoker name, released regprocedure)
RETURNS void LANGUAGE sql
RETURN CASE WHEN NOT fence_internal.may_call(invoker, released)
  THEN fence_internal.refuse_call(released) END;

-- [no search_path]
CREATE FUNCTION fence_internal.is_reader(reader name, ns text)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM FROM fence_internal.access AS a
  WHERE coalesce(a.namespace, '') IN (ns COLLATE "C", '') AND pg_has_role(reader, a.role, 'USAGE');
  RETURN FOUND OR pg_has_role(reader, current_user, 'USAGE');
END $$;

-- What both roles may read is allowed everywhere. Otherwise admit decides, by the session's role.
-- [no search_path]
CREATE FUNCTION fence_internal.admit_reader(invoker name, ns text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF NOT (fence_internal.is_reader(invoker, ns) AND (invoker = fence_internal.caller()
    OR fence_internal.is_reader(fence_internal.caller(), ns)))
  THEN
    PERFORM fence_internal.admit(ROW(ns, NULL, NULL, NULL), 'read');
  END IF;
END $$;

-- Raises 42501 if the role may read no namespace, because a monitor would take an empty view for
-- good news. Otherwise it returns false.
-- [PUBLIC may execute] It tells a role only about itself.
CREATE FUNCTION fence_internal.refuse_stranger(reader fence_internal.invoker)
RETURNS boolean STABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF has_table_privilege(reader, 'fence_internal.record'::regclass, 'SELECT') IS NOT TRUE
    AND NOT EXISTS (SELECT FROM fence_internal.access WHERE pg_has_role(reader, role, 'USAGE'))
  THEN
    RAISE insufficient_privilege
      USING MESSAGE = format('permission denied for Fence''s views: role "%s" may read no'
          ' namespace', fence_internal.plain(reader, @shown_name_bytes)),
      HINT = 'ask the installer to call fence_grant_reader or fence_grant_writer';
  END IF;
  RETURN false;
END $$;

-- The namespaces that current_user may read, with '' for all, as in the index of the grants.
--
-- The last branch has no row. A search for '' leaves it out, so a view reaches it only when it is
-- about to hide a row, and a tenant's query for its own rows does not read all the grants.
CREATE VIEW fence_internal.readable AS
SELECT coalesce(a.namespace, '') AS namespace FROM fence_internal.access AS a
WHERE pg_has_role(a.role, 'USAGE')
UNION ALL SELECT '' WHERE has_table_privilege('fence_internal.record'::regclass, 'SELECT')
UNION ALL SELECT '-' WHERE (SELECT fence_internal.refuse_stranger(current_user));
