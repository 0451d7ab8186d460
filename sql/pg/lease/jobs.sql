-- Scheduled jobs: a campaign that ends once the job is done, and the mark that says so.

CREATE FUNCTION fence.fence_once(namespace text, key text, writer text, tick bigint DEFAULT NULL, min_interval_ms bigint DEFAULT NULL, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL, waited_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_once';
COMMENT ON FUNCTION fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint) IS
'Polls like fence_campaign, unless the tick is done or a success began less than min_interval_ms before the first poll, which was waited_ms ago. Returns "state": "yours" with the "run" for fence_finish, or "busy", each with the members of fence_campaign; or "done" or "overtaken" with the stored "tick", after resigning the writer. Raises ZF010 without a tick or an interval, and ZF012 for a stored mark that is no integer or a stored tick that is far ahead.';

CREATE FUNCTION fence.fence_step(namespace text, key text, epoch bigint, writer text, steps text DEFAULT NULL)
RETURNS text LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_step';
COMMENT ON FUNCTION fence.fence_step(text, text, bigint, text, text) IS
'Deprecated: only the clients of 0.10.0 call it, and the release after 0.11.0 removes it. Use fence_assert.';

CREATE FUNCTION fence.fence_finish(namespace text, key text, epoch bigint, writer text, run text, steps text DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_finish';
COMMENT ON FUNCTION fence.fence_finish(text, text, bigint, text, text, text) IS
'Asserts the key, marks a run of fence_once as done in this transaction, and returns true. Without steps, the commit raises ZF013 if another transaction has marked the run and this one has written rows of your tables. With steps '''' or ''failed'', it returns true at once if this epoch has marked the run; otherwise '''' marks it, and ''failed'' returns false without writing. Raises ZF010 for a malformed run or steps, and one of ZF001 to ZF004 if the epoch and writer do not own the key.';
