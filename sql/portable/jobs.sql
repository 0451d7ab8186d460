-- Scheduled jobs. These are the rules of core/lease/job.cc.

-- NULL unless the text is a 64-bit decimal integer.
CREATE FUNCTION fence_internal.integer_in(word text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN CASE WHEN word COLLATE "C" ~ '^-{0,1}[0-9]{1,19}$' THEN CASE
    WHEN word::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN word::bigint
  END END;

CREATE FUNCTION fence_internal.unix_ms() RETURNS bigint LANGUAGE sql
RETURN floor(extract(epoch FROM clock_timestamp()) * 1000);

-- One of the key's values. All NULL if it has none of that name.
CREATE FUNCTION fence_internal.mark(me fence_internal.claimant, mark_name text, OUT epoch bigint,
  OUT number bigint)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT CASE WHEN v.value IS NOT NULL THEN v.epoch END,
    fence_internal.integer_in(encode(substr(v.value, 1, 21), 'escape'))
  INTO epoch, number
  FROM fence_internal.value AS v JOIN fence_internal.record AS r USING (namespace, key)
  WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, mark_name COLLATE "C") AND v.epoch > r.buried
  ORDER BY v.epoch DESC LIMIT 1;
END $$;

CREATE FUNCTION fence_internal.put_mark(me fence_internal.claimant, mark_name text, number bigint)
RETURNS boolean STRICT LANGUAGE sql
RETURN fence_internal.set_value(me, mark_name, convert_to(number::text, 'UTF8'));

-- The result of fence_once if the job is not due. Otherwise skipped is NULL, and date_ms is the
-- date of a run with an interval.
CREATE FUNCTION fence_internal.check_job(me fence_internal.claimant, tick bigint,
  interval_ms bigint, waited_ms bigint, OUT skipped jsonb, OUT date_ms bigint)
LANGUAGE plpgsql AS $$
DECLARE
  stored record := fence_internal.mark(me, 'fence.tick');
  started record := fence_internal.mark(me, 'fence.started');
  now_ms bigint := fence_internal.unix_ms();
  -- From the call, or those who waited for a run that outlasts the interval would all repeat it.
  called_ms bigint := now_ms - least(waited_ms, @longest_interval_ms);
  bad_mark text := CASE
    WHEN tick IS NOT NULL AND stored.epoch IS NOT NULL AND stored.number IS NULL THEN 'fence.tick'
    WHEN interval_ms > 0 AND started.epoch IS NOT NULL AND started.number IS NULL
      THEN 'fence.started' END;
BEGIN
  IF bad_mark IS NOT NULL THEN
    PERFORM fence_internal.refuse(@mark_is_no_integer, me.ns, me.key,
      jsonb_build_object('f', bad_mark));
  -- One tick in milliseconds would otherwise stop the job for good, without a word.
  ELSIF tick BETWEEN @least_time_tick AND now_ms / 1000 + @day_s
    AND stored.number > now_ms / 1000 + 2 * @day_s
  THEN
    PERFORM fence_internal.refuse(@tick_far_ahead, me.ns, me.key,
      jsonb_build_object('f', tick, 'n', stored.number));
  -- A start that is far ahead was written by a wrong clock.
  ELSIF stored.number >= tick OR interval_ms > 0
    AND started.number > called_ms - interval_ms AND started.number <= now_ms + interval_ms
  THEN
    skipped := jsonb_build_object('owned', false, 'tick', stored.number::text,
      'state', CASE WHEN stored.number > tick THEN 'overtaken' ELSE 'done' END);
  -- A retry keeps the date of the first attempt. Dated by its own start, a late one would make the
  -- next period look too close.
  ELSIF interval_ms > 0 THEN
    SELECT min(d.ms) INTO date_ms
    FROM unnest(ARRAY[now_ms, called_ms, (fence_internal.mark(me, 'fence.attempted')).number])
      AS d(ms)
    WHERE d.ms > now_ms - interval_ms;
  END IF;
END $$;

-- write_attempt of core/lease/job.h. r is the key's record before me has won it.
CREATE FUNCTION fence_internal.note_attempt(me fence_internal.claimant, r fence_internal.record,
  due boolean, date_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  epoch_before bigint := coalesce(CASE WHEN r.deleted_at IS NULL THEN r.epoch END, 0);
BEGIN
  IF NOT due THEN
    PERFORM fence_internal.put_mark(me, 'fence.skipped', me.epoch);
    RETURN;
  ELSIF me.epoch - 1 > epoch_before AND epoch_before <= greatest(0,
    (fence_internal.mark(me, 'fence.finished')).epoch,
    (fence_internal.mark(me, 'fence.skipped')).number)
  THEN
    PERFORM fence_internal.put_mark(me, 'fence.skipped', me.epoch - 1);
  END IF;
  IF date_ms IS NOT NULL OR (fence_internal.mark(me, 'fence.attempted')).epoch IS NULL THEN
    PERFORM fence_internal.put_mark(me, 'fence.attempted', coalesce(date_ms, 0));
  END IF;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.once(invoker fence_internal.invoker, namespace text, key text,
  writer text, tick bigint, min_interval_ms bigint, lease_ms bigint, label text, waited_ms bigint,
  first_try boolean)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  interval_ms bigint := least(coalesce(min_interval_ms, 0), @longest_interval_ms);
  job record;
  r fence_internal.record;
  polled fence_internal.outcome;
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint)'),
    fence_internal.require(interval_ms >= 0, @bad_interval, me.ns, me.key),
    fence_internal.require(tick IS NOT NULL OR interval_ms > 0, @no_schedule, me.ns, me.key),
    fence_internal.require(lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
      @bad_campaign_lease_ms, me.ns, me.key),
    CASE WHEN label <> ''
      THEN fence_internal.checked(label, @longest_name, @bad_label, me.ns, me.key) END,
    fence_internal.require(waited_ms >= 0, @bad_waited_ms, me.ns, me.key),
    fence_internal.admit(me, 'own');
  job := fence_internal.check_job(me, tick, interval_ms, waited_ms);
  IF job.skipped IS NULL THEN
    r := fence_internal.read_record(me);
    polled := fence_internal.run_campaign(current_user, namespace, key, writer, lease_ms, label,
      first_try);
    IF polled.result->'owned' IS DISTINCT FROM 'true' THEN
      RETURN ROW(polled.result || '{"state": "busy"}', polled.evictions);
    END IF;
    -- The previous owner may have finished meanwhile. Now it can commit nothing more.
    job := fence_internal.check_job(me, tick, interval_ms, waited_ms);  -- with a new snapshot
    me.epoch := polled.result->>'epoch';
    PERFORM fence_internal.note_attempt(me, r, job.skipped IS NULL, job.date_ms);
  END IF;
  IF job.skipped IS NOT NULL THEN
    PERFORM fence.fence_resign(namespace, key, writer), fence_internal.commit_like_a_write();
    RETURN ROW(job.skipped, polled.evictions);
  END IF;
  RETURN ROW(
    polled.result || jsonb_build_object('state', 'yours', 'run', concat(tick, '/', job.date_ms)),
    polled.evictions);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_once(namespace text, key text, writer text, tick bigint DEFAULT NULL,
  min_interval_ms bigint DEFAULT NULL, lease_ms bigint DEFAULT @default_key_lease_ms,
  label text DEFAULT NULL, waited_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.once(current_user, namespace, key, writer, tick, min_interval_ms,
      lease_ms, label, waited_ms, due_ms IS NULL);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

-- A step is this number, the ID of its transaction and that of its subtransaction. After a crash,
-- an ID that was never flushed is used again. Every crash also resets the statistics.
CREATE FUNCTION fence_internal.server_run() RETURNS bigint STABLE LANGUAGE sql
RETURN coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()) * 1000000, 0);

-- The words of a list of steps.
CREATE FUNCTION fence_internal.checked_steps(me fence_internal.claimant, steps text)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  words text[] := array_remove(string_to_array(steps COLLATE "C", ' '), '');
BEGIN
  PERFORM fence_internal.refuse(@bad_steps, me.ns, me.key) FROM unnest(words) AS w(word)
  WHERE w.word COLLATE "C" !~ '^(failed|((0|[1-9][0-9]{0,17})[.]){2}(0|[1-9][0-9]{0,17}))$';
  RETURN words;
END $$;

-- 'committed', 'open here', 'open elsewhere' or 'lost'.
CREATE FUNCTION fence_internal.step_state(step text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  parts text[] := string_to_array(step COLLATE "C", '.');
BEGIN
  IF parts[1] <> fence_internal.server_run()::text THEN
    RETURN 'lost';
  END IF;
  RETURN CASE pg_xact_status(parts[3]::xid8)
    WHEN 'committed' THEN 'committed'
    WHEN 'in progress' THEN CASE
      WHEN parts[2]::xid8 = pg_current_xact_id_if_assigned() THEN 'open here'
      ELSE 'open elsewhere' END
    ELSE 'lost' END;
EXCEPTION WHEN invalid_parameter_value THEN  -- no transaction has that ID yet
  RETURN 'lost';
END $$;

-- Only the clients of 0.10.0 call fence_step. Remove it in the release after 0.11.0.
CREATE FUNCTION fence.fence_step(namespace text, key text, epoch bigint, writer text,
  steps text DEFAULT NULL)
RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  words text[];
  top bigint;
  own bigint;
  step text;
BEGIN
  -- A hook usually sends no steps. fence_assert then checks the arguments, if it needs to.
  IF steps COLLATE "C" <> '' THEN
    words := fence_internal.checked_steps(fence_internal.arguments(namespace, key, epoch, writer),
      steps);
  END IF;
  PERFORM fence.fence_assert(namespace, key, epoch, writer);
  top := pg_current_xact_id()::text;
  -- Only a new row version tells the subtransaction's ID, and only its lower 32 bits.
  UPDATE fence_internal.assertion AS a SET lease_ms = a.lease_ms
  WHERE (a.xact, a.namespace, a.key)
    = (pg_current_xact_id(), namespace COLLATE "C", key COLLATE "C")
  RETURNING top + ((a.xmin::text::bigint - top) & 4294967295) INTO STRICT own;
  step := concat_ws('.', fence_internal.server_run(), top, own);
  IF words IS NULL THEN
    RETURN step;
  END IF;
  RETURN concat_ws(' ', step, (SELECT string_agg(w.word, ' ') FROM unnest(words) AS w(word)
    WHERE fence_internal.step_state(w.word) = 'open elsewhere'));
END $$;

-- Whether this epoch has marked this run. One owner may run several ticks.
CREATE FUNCTION fence_internal.has_finished(me fence_internal.claimant, tick bigint, date_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN ((fence_internal.mark(me, 'fence.finished')).epoch = me.epoch
  AND (tick IS NULL OR tick = (fence_internal.mark(me, 'fence.tick')).number)
  AND (date_ms IS NULL OR date_ms = (fence_internal.mark(me, 'fence.started')).number)) IS TRUE;

CREATE FUNCTION fence.fence_finish(namespace text, key text, epoch bigint, writer text, run text,
  steps text DEFAULT NULL)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  parts text[] := string_to_array(run COLLATE "C", '/', '');
  tick bigint := fence_internal.integer_in(parts[1]);
  date_ms bigint := fence_internal.integer_in(parts[2]);
  words text[];
BEGIN
  PERFORM fence_internal.require(cardinality(parts) = 2 AND num_nonnulls(tick, date_ms) > 0
    AND num_nonnulls(tick, date_ms) = num_nonnulls(parts[1], parts[2]), @bad_run, me.ns, me.key);
  words := fence_internal.checked_steps(me, steps);
  PERFORM fence_internal.admit(me, 'own');
  IF words IS NOT NULL THEN
    IF fence_internal.has_finished(me, tick, date_ms) THEN
      PERFORM fence_internal.commit_like_a_write();
      RETURN true;
    END IF;
    PERFORM fence_internal.check_owner(me), fence_internal.check_snapshot(me);
    IF EXISTS (SELECT FROM unnest(words) AS w(word)
      WHERE fence_internal.step_state(w.word) NOT IN ('committed', 'open here'))
    THEN
      RETURN false;
    END IF;
  ELSE
    -- Another session of the owner may be marking this run.
    PERFORM fence_internal.admit(me, 'write'), fence_internal.own(me),
      fence_internal.lock_owner(me);
    IF fence_internal.has_finished(me, tick, date_ms) THEN
      -- fence.finished would not tell who has marked it, because two runs can end in a millisecond.
      PERFORM fence_internal.note_repeat(me, NULL) WHERE NOT EXISTS (
        SELECT FROM fence_internal.value AS v
        WHERE (v.namespace, v.key, v.epoch) = (me.ns, me.key, me.epoch)
          AND v.name IN ('fence.tick', 'fence.started')
          AND fence_internal.status_since(v.xmin, pg_current_xact_id()) = 'in progress');
    END IF;
  END IF;
  -- This locks out the owner's other sessions, one of which may be marking a later tick.
  PERFORM fence_internal.put_mark(me, 'fence.finished', fence_internal.unix_ms());
  PERFORM fence_internal.put_mark(me, 'fence.started', date_ms),
    CASE WHEN ((fence_internal.mark(me, 'fence.tick')).number > tick) IS NOT TRUE
      THEN fence_internal.put_mark(me, 'fence.tick', tick) END;
  RETURN true;
END $$;
