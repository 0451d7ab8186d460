-- Advisory locks, all of them transaction-level so that a pooler never inherits one.
--
--   lock     mode       taken by                      purpose
--   key      shared     a commit, before its check    keeps the owner unchanged
--            exclusive  a claim, delete or release    waits for commits in progress
--   holder   shared     an assertion                  lets a successor find it, and blocks nothing
--   owner    exclusive  a trim, put or expected_last  orders the sessions of one owner
--   ticket   shared     a waiting acquire or lock     shows its place in the queue
--            exclusive  the next one, for an instant  waits until that place is left
--   waiting  shared     a waiting acquire or lock     shows that there is a queue
--   turn     shared     the same                      shows that no earlier campaign is left
--   won      shared     the same, once it has the key tells the next one that it is now first
--   deadlock shared     the first waiter              makes the others check for a deadlock
--   deadline shared     an acquire, lock or depose    shows until when it is not evicted
--   period   exclusive  a lock or try                 lets a try see that its lease still runs
--            shared     a try, for an instant         tests that
--   renewing shared     fence_renew_many              shows that it may hold rows of leases
--   renewer  shared     the same, under a savepoint   shows which session has that subtransaction
--   lease    shared     the commit of a renewal, or   makes fence_renew_many leave the key out
--                       a batch's first lease
--   revoke   shared     a claim                       keeps the grant that it stores in the record
--            exclusive  a revocation                  waits for those claims

-- Takes a shared lock that a later call or the commit relies on. Returns true.
--
-- A lock that is taken while a cursor runs belongs to that cursor. If a later fetch fails, the
-- server releases the lock, although ROLLBACK TO keeps the writes of the earlier fetches. But a
-- block with an EXCEPTION clause is a subtransaction, which passes its locks to the transaction or
-- savepoint that has those writes. So every lock that matters after its call is taken in such a
-- block. A block that writes nothing takes no transaction ID.
-- [no search_path]
CREATE FUNCTION fence_internal.keep_lock(id bigint) RETURNS boolean STRICT LANGUAGE plpgsql AS $$
BEGIN
  RETURN pg_advisory_xact_lock_shared(id) IS NOT NULL;
EXCEPTION WHEN OTHERS THEN
  RAISE;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.key_lock(ns text, key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended(key COLLATE "C", hashtextextended(ns COLLATE "C", 0));

CREATE FUNCTION fence_internal.waiting_lock(ns text, key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) # 1;

CREATE FUNCTION fence_internal.turn_lock(ns text, key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) # 2;

CREATE FUNCTION fence_internal.lease_lock(key_lock bigint) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN key_lock # 3;

CREATE FUNCTION fence_internal.deadlock_lock(ns text, key text) RETURNS bigint IMMUTABLE
LANGUAGE sql RETURN fence_internal.key_lock(ns, key) # 4;

CREATE FUNCTION fence_internal.won_lock(ns text, key text, ticket integer)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashint4extended(ticket, fence_internal.key_lock(ns, key));

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.renewing_lock() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended('fence renewing', 0);

CREATE FUNCTION fence_internal.renewer_lock(subtransaction xid) RETURNS bigint STABLE LANGUAGE sql
RETURN hashtextextended(subtransaction::text, fence_internal.renewing_lock());

CREATE FUNCTION fence_internal.revoke_lock() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended('fence revoke', 0);

-- The Unix time that many milliseconds from now, in units of 64 ms so that a loop of acquires
-- shares a few locks.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.deadline_lock(after_ms bigint) RETURNS bigint LANGUAGE sql
RETURN (hashtextextended('fence deadline', 0) >> 40 << 40)
  + ((date_part('epoch', clock_timestamp()) * 1000)::bigint + after_ms) / 64;

-- Whether the lock is a deadline lock, even if its time has passed.
CREATE FUNCTION fence_internal.is_deadline_lock(id bigint) RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN id >> 40 = hashtextextended('fence deadline', 0) >> 40;

-- Whether no other session has the lock. Unlike pg_locks, this costs the same however many locks
-- the server has. Only a session-level lock can be released at once, and no interrupt is served
-- within one expression.
CREATE FUNCTION fence_internal.is_free(id bigint) RETURNS boolean LANGUAGE sql
RETURN CASE WHEN pg_try_advisory_lock(id) THEN pg_advisory_unlock(id) ELSE false END;

-- Whether another session has the key's exclusive lock, or waits for it.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_claimed(key_lock bigint) RETURNS boolean LANGUAGE sql
RETURN NOT CASE
  WHEN pg_try_advisory_lock_shared(key_lock) THEN pg_advisory_unlock_shared(key_lock)
  ELSE false END;

CREATE FUNCTION fence_internal.try_lock_key(key_lock bigint, exclusively boolean)
RETURNS boolean LANGUAGE sql
RETURN CASE
  WHEN exclusively THEN pg_try_advisory_xact_lock(key_lock)
  ELSE pg_try_advisory_xact_lock_shared(key_lock) END;

-- The high 48 bits identify the key. The last argument numbers its holder locks.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.holder_lock(ns text, key text, epoch bigint)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN (~fence_internal.key_lock(ns, key) & ~65535) | (epoch % 65521);

-- The owners of a key take turns with four holder locks, so that has_holders need test only a few.
-- A claim skips those that earlier owners still hold, and goes beyond the four if it must.
-- [no search_path]
CREATE FUNCTION fence_internal.next_holder_lock(me fence_internal.claimant, last bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  id bigint;
BEGIN
  FOR step IN 1..65520 LOOP
    id := fence_internal.holder_lock(me.ns, me.key,
      CASE WHEN step < 4 THEN (coalesce(last & 3, 3) + step) & 3 ELSE step END);
    EXIT WHEN id IS DISTINCT FROM last AND fence_internal.is_free(id);
  END LOOP;
  RETURN id;
END $$;

-- Whether another transaction may have asserted the key whose record names this holder lock.
CREATE FUNCTION fence_internal.has_holders(id bigint) RETURNS boolean LANGUAGE sql
RETURN id IS NOT NULL
  AND NOT (fence_internal.is_free(id & ~65535) AND fence_internal.is_free(id & ~65535 | 1)
    AND fence_internal.is_free(id & ~65535 | 2) AND fence_internal.is_free(id & ~65535 | 3)
    AND (id & 65535 < 4 OR fence_internal.is_free(id)));

-- The same for a key whose record may have been purged while an owner's transaction stayed open.
CREATE FUNCTION fence_internal.was_asserted(me fence_internal.claimant, holder bigint)
RETURNS boolean LANGUAGE sql
RETURN fence_internal.has_holders(coalesce(holder, fence_internal.holder_lock(me.ns, me.key, 0)));

-- The same for the transactions of earlier owners. It does not touch the owner's own lock, which
-- its appends try. An owner beyond the four had such transactions when it began.
CREATE FUNCTION fence_internal.has_earlier_holders(id bigint) RETURNS boolean LANGUAGE sql
RETURN NOT (id & 65532 = 0 AND fence_internal.is_free(id # 1) AND fence_internal.is_free(id # 2)
  AND fence_internal.is_free(id # 3));

CREATE FUNCTION fence_internal.lock_owner(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(
    hashtextextended(me.epoch::text, fence_internal.key_lock(me.ns, me.key)));
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- A ticket is a lock with two 32-bit arguments, which are this queue and a number.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.queue(ns text, key text) RETURNS integer IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) & 2147483647;

-- For a holder lock, held is the key's first one.
CREATE VIEW fence_internal.lock AS
SELECT l.pid, l.objsubid = 2 AS is_ticket, l.classid::bigint AS queue, l.objid::bigint AS ticket,
  (l.classid::bigint << 32) | l.objid::bigint AS id,
  (l.classid::bigint << 32) | (l.objid::bigint & ~65535) AS held
FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database
WHERE l.locktype = 'advisory' AND l.granted AND d.datname = current_database();

-- The same without tickets, for functions that run as their caller.
-- [PUBLIC may select] It reads pg_locks with the privileges of current_user.
CREATE VIEW fence_internal.hold WITH (security_invoker) AS
SELECT l.pid, l.virtualtransaction AS xact, (l.classid::bigint << 32) | l.objid::bigint AS id,
  (l.classid::bigint << 32) | (l.objid::bigint & ~65535) AS held
FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database
WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1 AND d.datname = current_database();

-- The other sessions that have the key's lock.
CREATE FUNCTION fence_internal.lockers(me fence_internal.claimant)
RETURNS integer[] LANGUAGE plpgsql AS $$
BEGIN
  RETURN ARRAY(SELECT DISTINCT l.pid FROM fence_internal.hold AS l
    WHERE l.id = fence_internal.key_lock(me.ns, me.key) AND l.pid <> pg_backend_pid());
END $$;

-- The sessions whose uncommitted acquire, campaign or depose only a claim at a chosen epoch may
-- evict.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.honoured() RETURNS SETOF integer LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT l.pid FROM fence_internal.hold AS l
  WHERE l.id BETWEEN fence_internal.deadline_lock(0)
    AND fence_internal.deadline_lock(@most_key_lease_ms);
END $$;

-- Those of them that have claimed this key.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.honoured_claimants(me fence_internal.claimant)
RETURNS SETOF integer LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    RETURN QUERY
    SELECT l.pid FROM fence_internal.hold AS l
    WHERE l.id = fence_internal.key_lock(me.ns, me.key)
      AND l.pid IN (SELECT fence_internal.honoured());
  END IF;
END $$;

CREATE FUNCTION fence_internal.is_honoured(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (SELECT FROM fence_internal.honoured_claimants(me));
END $$;

-- For how much longer one of these sessions is honoured, rounded up, or NULL.
CREATE FUNCTION fence_internal.honoured_ms(pids integer[]) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT (max(l.id) - fence_internal.deadline_lock(0) + 1) * 64
    FROM fence_internal.hold AS l
    WHERE l.pid = ANY (pids) AND l.id >= fence_internal.deadline_lock(0)
      AND l.id <= fence_internal.deadline_lock(@most_key_lease_ms));
END $$;

-- Whether one of these sessions waits for this one, directly or behind others. The second waiter
-- for a row waits for the first, and not for the row's holder.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.waits_for_us(pids integer[]) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN pg_backend_pid() IN (
    WITH RECURSIVE blocker(pid) AS (
      SELECT unnest(pids)
      UNION SELECT unnest(pg_blocking_pids(b.pid)) FROM blocker AS b) TABLE blocker);
END $$;

CREATE FUNCTION fence_internal.lock_wait_ms() RETURNS bigint LANGUAGE sql
RETURN least(fence_internal.setting_ms('commit_wait'),
  nullif(extract(epoch FROM current_setting('lock_timeout')::interval) * 1000, 0));

-- The end of a message about a lock, or NULL.
CREATE FUNCTION fence_internal.held_by(pids integer[]) RETURNS text STABLE LANGUAGE sql
RETURN '; it is held by process ' || nullif(array_to_string(pids, ', '), '');

-- After a caught lock_timeout. If both timeouts are pending, the server reports only the earlier.
-- began must lie within the statement. statement_timestamp() is the start of its query string.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.check_statement_timeout(began timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF clock_timestamp() - began > nullif(current_setting('statement_timeout')::interval, '0') THEN
    RAISE query_canceled USING MESSAGE = 'canceling statement due to statement timeout';
  END IF;
END $$;

-- One attempt to lock the key for a 'claim' at a chosen epoch, another call that must 'take' it, a
-- 'release' or a 'commit'. Callers repeat it, and check in between that they are not superseded, so
-- that they never evict their successor. An attempt that times out loses its place in the lock's
-- queue, so each waits as long as all before it. A caller that passes most_ms watches the time
-- itself; the others get 55P03.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_key(me fence_internal.claimant, purpose text, began timestamptz,
  most_ms bigint DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  takes boolean := purpose IN ('claim', 'take');
  callers_timeout text;
  waited_ms bigint;
  slice_ms bigint;
  listed_at timestamptz;
  pids integer[];
BEGIN
  BEGIN
    IF fence_internal.try_lock_key(wanted, purpose <> 'commit') THEN
      RETURN true;
    END IF;
  EXCEPTION WHEN OTHERS THEN  -- see keep_lock
    RAISE;
  END;
  callers_timeout := current_setting('lock_timeout');
  waited_ms := fence_internal.ms_since(began);
  slice_ms := coalesce(most_ms, fence_internal.lock_wait_ms()) - waited_ms;
  IF slice_ms <= 0 AND most_ms IS NULL THEN
    RAISE lock_not_available
        USING MESSAGE = format('could not lock key "%s/%s" within %s ms%s',
            fence_internal.plain(me.ns, @shown_name_bytes),
            fence_internal.plain(me.key, @shown_name_bytes), waited_ms,
            fence_internal.held_by(fence_internal.lockers(me))),
      HINT = 'retry; if that process is paused, end it with pg_terminate_backend';
  END IF;
  IF waited_ms >= 20 THEN  -- pg_locks is too expensive for an ordinary wait
    listed_at := clock_timestamp();
    pids := fence_internal.lockers(me);
    -- The server would let the new owner lose, whose wait for our row began first.
    IF NOT takes AND fence_internal.waits_for_us(pids) THEN
      RAISE deadlock_detected
          USING MESSAGE = 'deadlock detected between this commit and a claim of its key',
        HINT = 'retry the transaction';
    END IF;
    slice_ms := least(slice_ms,
      (fence_internal.terminate_idle(me,
        ARRAY(SELECT unnest(pids) EXCEPT SELECT fence_internal.honoured() WHERE purpose <> 'claim'),
        listed_at, fence_internal.setting_ms('evict_after'))).due_ms);
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout',
      greatest(1, least(slice_ms, greatest(waited_ms, 20), CASE WHEN NOT takes THEN 100 END))::text,
      true);
    PERFORM CASE purpose
      WHEN 'commit' THEN pg_advisory_xact_lock_shared(wanted)
      ELSE pg_advisory_xact_lock(wanted) END;
    PERFORM set_config('lock_timeout', callers_timeout, true);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    PERFORM fence_internal.check_statement_timeout(began) WHERE takes;
    RETURN false;
  END;
END $$;
